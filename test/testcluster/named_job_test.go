//go:build linux

package testcluster_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func TestSimNamedJob_RecoversAcrossAFailover(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		c.Settled(20 * time.Second)
		c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192})
		wantCrashing := func(want string) {
			t.Helper()
			series := regexp.MustCompile(`hearth_job_trouble\{kind="crashing",name="driver".*\} (\d)`)
			for _, m := range c.Masters() {
				_, body := get(t, c, m, "/metrics")
				if got := series.FindStringSubmatch(body); got == nil || got[1] != want {
					t.Fatalf("%s exports %q, want the value %s", m.Host, got, want)
				}
			}
		}
		submitDriver(t, c, driverSpec(true, "", "fail", "3"))
		time.Sleep(20 * time.Second)
		wantCrashing("1")

		fixed := driverSpec(true, "", "sleep", "forever")
		fixed.Replace = true
		submitDriver(t, c, fixed)
		newLeader(c)
		time.Sleep(4*time.Minute + 30*time.Second)
		wantCrashing("1")
		time.Sleep(time.Minute)
		wantCrashing("0")
	})
}
