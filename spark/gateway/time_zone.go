package gateway

import (
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/timezone"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// zoneHint is for a client-mode driver that has not reported its time zone, if the cluster has one. Nothing in
// Spark's protocol reveals the driver's zone, so its executors cannot follow it.
func (l *link) zoneHint() string {
	startsWith := func(prefix string) func(string) bool {
		return func(text string) bool { return strings.HasPrefix(text, prefix) }
	}
	known := slices.ContainsFunc(l.spec.Spark.JavaOpts, startsWith(sparkconf.DriverZoneOption)) ||
		slices.ContainsFunc(l.spec.Command.Env, startsWith(timezone.Variable+"="))
	if known || model.IsDriver(model.JobID(l.credential)) || l.g.cfg.TimeZone == nil {
		return ""
	}
	zone := l.g.cfg.TimeZone()
	if zone == "" {
		return ""
	}
	return "the executors have the cluster's time zone, " + zone + ", because this driver has not reported its own: " +
		"use a current file of `hearth spark properties`, or set " + sparkconf.ExecutorZone
}
