//go:build e2e && spark

package spark

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// smokeVariable lists the releases that only get a smoke test.
const smokeVariable = "HEARTH_E2E_SPARK_SMOKE"

// One worker has all releases, so its first one for a Scala version is wrong for most drivers. None of
// them names its version. Traffic is encrypted, because masters must be able to ask through that.
func TestSparkAllocation_Smoke(t *testing.T) {
	installs := slices.Concat(sparkInstalls(t)[:1], smokeInstalls(t))
	c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, installs...)
	requireSparkSecret(t, c)
	url, conf := e2e.SparkURL(c.Masters...), e2e.SparkAuthenticated(e2e.SparkConf{"spark.network.crypto.enabled": "true"})
	for _, s := range installs[1:] {
		t.Run(s.Version, func(t *testing.T) {
			countInMatrix(t, s.Version)
			d := s.StartDriver(t, url, conf)
			pid := e2e.RunningExecutors(c.AwaitRunning(t, d.App, 1))[0].PID
			if got := e2e.ReadText(t, fmt.Sprintf("/proc/%d/cmdline", pid)); !strings.Contains(got, s.Home) {
				t.Fatalf("the executor runs %q, want jars from %s", got, s.Home)
			}
			d.Want(t, "shuffle()", e2e.ShuffleResult)
			if log := d.Log(t); strings.Contains(log, "InvalidClassException") != strings.Contains(log, "above is harmless") {
				t.Error("the driver's log does not explain the failure that revealed its version")
			}
			d.Finish(t, c)

			id := submitSum(t, s, url, sumJar(t, s), conf).AwaitLog(t, submittedAs)[1]
			wantDriverOutput(t, c, id, sumResult)
			want := "Running Spark version " + s.Version
			if got := c.Run(t, "logs", "--stderr", id).Stderr; !strings.Contains(got, want) {
				t.Errorf("%s logged %q, want %q in it", id, e2e.Clip(got), want)
			}
		})
	}
}
