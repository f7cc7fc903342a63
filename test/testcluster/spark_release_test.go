//go:build linux

package testcluster_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// releaseCluster starts three masters and one worker with fake releases for Scala 2.12.
func releaseCluster(t *testing.T, c *testcluster.Cluster, versions ...string) {
	t.Helper()
	var homes []string
	for _, version := range versions {
		homes = append(homes, sparktest.Home(t, "2.12-"+version))
	}
	c.Environ, c.Tune = []string{"JAVA_HOME=" + homes[0]}, openSparkPorts
	c.StartMasters(3)
	c.Settled(20 * time.Second)
	c.StartWorkerOn("w1", workerd.Config{Cores: 2, MemoryMiB: 1024, Spark: config.WorkerSpark{Homes: homes}})
	c.AwaitWorkers(1, 10*time.Second)
	time.Sleep(time.Second) // for the standbys' replicas
}

func TestSimSpark_ExecutorsMatchTheDriversSeries(t *testing.T) {
	const remedy = ": set spark.executorEnv.HEARTH_SPARK_VERSION"
	for _, tc := range []struct{ installed, driver, require, why, log string }{
		{"3.5.10 3.4.4", "3.4.4", "3.4 3.4.4", "", "is harmless"},
		{"3.5.10", "3.4.4", "3.4", "NO_SPARK the job needs Spark 3.4 build 3.4-3.5, but workers have only 3.5.10", "is harmless"},
		{"3.5.9 3.5.10", "3.5.10", "3.5 3.5.10", "SPARK_RELEASE", "3.5.9, 3.5.10), and executors run 3.5.10" + remedy},
		{"3.4.4 3.5.10", "3.4.4-vendor", "3.5.10", "SPARK_RELEASE", "3.4.4, 3.5.10), and executors run 3.5.10" + remedy},
	} {
		testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
			releaseCluster(t, c, strings.Fields(tc.installed)...)
			d := startSparkDriver(t, c, sparktest.App{Name: "job", MaxCores: 1, Version: "3.5.6", Release: tc.driver}, c.Masters()...)
			defer d.close()
			app := d.awaitApp(time.Second)
			time.Sleep(time.Second)
			wantApps(t, c, 1)
			a, _ := c.View().Job(app)
			if got := versionLabels(a.Spec.Require); got != tc.require+" build/3.4-3.5" {
				t.Errorf("%+v: the application requires %s", tc, got)
			}
			why, err := c.Client().Why(t.Context(), string(app))
			var reasons string
			for _, r := range why.Reasons {
				reasons += fmt.Sprintln(r.Code, r.Text)
			}
			if err != nil || !strings.Contains(reasons, tc.why) || tc.why == "" && strings.Contains(reasons, "SPARK") {
				t.Errorf("%+v: got reasons %q and error %v", tc, reasons, err)
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			if !strings.Contains(d.log, tc.log) {
				t.Errorf("%+v: the driver logged %q", tc, d.log)
			}
		})
	}
}

func versionLabels(require map[string]string) string {
	return strings.ReplaceAll(strings.Join(slices.Sorted(maps.Keys(require)), " "), model.SparkLabelPrefix, "")
}

// spark-submit polls all masters once the first has responded, so a poll can precede its reply.
func TestSimSpark_ClusterModeMatchesTheSubmittersSeries(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		releaseCluster(t, c, "3.5.10", "3.4.4")
		request := sparktest.RequestSubmitDriver(message.RequestSubmitDriver{
			JarURL: "file:/a.jar", Cores: 9, MemoryMiB: 64, Scala: "2.12",
			Command: message.Command{Args: []string{"", "", "App"}, JavaOpts: []string{"-Dspark.app.submitTime=1"}},
		})
		// The second master gets no reply to its question, and must still find the same driver.
		var ids []any
		for i, m := range c.Masters()[:2] {
			nc, err := c.Net.Host("client").DialTimeout(m.SparkAddr(), time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			check := sparktest.Content("3.5.6/CheckExistence")
			for id, content := range [][]byte{check, request, sparktest.RequestDriverStatus("driver-0")} {
				env := message.Envelope{Sender: message.Address{Host: "client", Port: 4500}, Content: content}
				_ = frame.Write(nc, frame.Frame{Type: frame.Request, ID: int64(id), Body: env.Marshal()}) // Read fails too
			}
			for len(ids) == i {
				f, err := frame.Read(nc, 1<<20)
				if err != nil {
					t.Fatal(err)
				}
				if env, _ := message.ParseEnvelope(f.Body); f.Type == frame.Request && i == 0 {
					_ = frame.Write(nc, sparktest.Verify("3.4.4", env.Content))
				} else if response, _ := sparktest.Parse(f.Body); response.Class == "SubmitDriverResponse" {
					ids = append(ids, response.Fields["driverId"])
				}
			}
		}
		d, ok := c.View().Job(model.JobID(fmt.Sprint(ids[0])))
		if !ok || ids[1] != ids[0] {
			t.Fatalf("got drivers %v, want the same one twice", ids)
		}
		if got, want := versionLabels(d.Spec.Require), "3.4 build/3.4-3.5"; got != want {
			t.Errorf("the driver requires %s, want %s", got, want)
		}
	})
}
