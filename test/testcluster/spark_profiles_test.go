//go:build linux

package testcluster_test

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

// Spark repeats every profile that it has ever used in each request.
func TestSimSpark_OldProfilesDoNotBlockNewOnes(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Dynamic: true}, sparkCluster(t, c))
		defer d.close()
		app := d.awaitApp(time.Second)
		targets := make([]message.Target, model.MaxProfiles+50)
		for id := 1; id < len(targets); id++ {
			targets[id].Profile = message.Profile{ID: id, Cores: 1, MemoryMiB: 512}
		}
		targets[len(targets)-1].Total = 2
		if !d.askMaster(sparktest.RequestExecutors(string(app), targets...)) {
			t.Fatal("RequestExecutors: got false")
		}
		c.Running(app, 2, 5*time.Second)
	})
}
