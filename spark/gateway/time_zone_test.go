package gateway

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestZoneHint_OnlyIfExecutorsCannotFollowTheDriver(t *testing.T) {
	l := &link{g: &Gateway{cfg: Config{TimeZone: func() string { return "Asia/Tokyo" }}}, spec: model.JobSpec{Spark: &model.SparkSpec{}}}
	if got := l.zoneHint(); !strings.Contains(got, "Asia/Tokyo") {
		t.Errorf("got %q, want the cluster's zone", got)
	}
	l.spec.Spark.JavaOpts = []string{sparkconf.DriverZoneOption + "UTC"}
	if got := l.zoneHint(); got != "" {
		t.Errorf("got %q for a driver that reports its zone", got)
	}
}
