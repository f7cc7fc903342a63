//go:build linux

package launcher

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
)

// applyTimeZone gives the process of a scheduled run the schedule's zone, unless the job has set TZ. That overrides
// the worker's own TZ, which describes the host. For Spark, package launch has already decided.
//
// The C library silently takes a zone for UTC if the host lacks its file. The process then gets the offset that the
// zone has at the due time.
func (c *command) applyTimeZone(spec *wire.LaunchSpec) {
	zone := spec.TimeZone
	if zone == "" {
		return
	}
	chosen, isSet := launch.ParseEnv(c.env)["TZ"]
	if !isSet && !spec.UsesSpark() {
		chosen, c.env = zone, append(slices.Clip(c.env), "TZ="+zone)
	}
	if chosen != zone || zone == "UTC" {
		return
	}
	dir := cmp.Or(launch.ParseEnv(slices.Concat(c.inherited, c.env))["TZDIR"], "/usr/share/zoneinfo")
	if _, err := os.Stat(filepath.Join(dir, zone)); err == nil {
		return
	}
	due, err := time.Parse(time.RFC3339, spec.ScheduledTime)
	if err != nil {
		return
	}
	_, east := due.Zone()
	west := due.In(time.FixedZone("", -east)).Format("-07:00") // POSIX counts westwards
	c.env = append(slices.Clip(c.env), fmt.Sprintf("TZ=<%s>%s", due.Format("-0700"), west))
	c.warnings = append(c.warnings, fmt.Sprintf(
		"this worker has no rules for the time zone %s, so TZ has the fixed offset %s; install tzdata on it",
		zone, due.Format("-07:00")))
}
