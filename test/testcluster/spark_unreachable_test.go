//go:build linux

package testcluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

// The reset stands for TCP keep-alive, which closes a real connection after 20 s.
func TestSimSpark_UnreachableDriverFails(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c)
		d := startSparkDriver(t, c, sparktest.App{Name: "job", MaxCores: 1}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		c.Running(app, 1, 5*time.Second)
		for _, m := range c.Masters() {
			c.Net.Reset(m.Host, "driver")
		}
		c.Net.Isolate("driver")

		time.Sleep(28 * time.Second)
		c.Running(app, 1, time.Second)
		if reason := awaitSparkEnd(c, app, model.JobFailed, 8*time.Second); !strings.Contains(reason, "no master could reach the driver") {
			t.Errorf("got reason %q, want an unreachable driver", reason)
		}
	})
}
