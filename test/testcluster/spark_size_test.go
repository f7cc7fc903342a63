//go:build linux

package testcluster_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/submit"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

// largeSparkWorker starts three masters with the given settings, and a worker with 32 cores and 128 GiB.
func largeSparkWorker(t *testing.T, c *testcluster.Cluster, settings map[string]string, capabilities ...string) *testcluster.FakeWorker {
	t.Helper()
	c.Tune = openSparkPorts
	c.StartMasters(3)
	c.Settled(20 * time.Second)
	set(t, c, settings)
	w := c.NewFakeWorker("large")
	offer := &w.Hello.Offer
	offer.Cores, offer.MemoryMiB = 32, 128<<10
	offer.Labels = (&launch.Installation{Version: "4.0.1", Scala: "2.13"}).Labels()
	for _, name := range capabilities {
		offer.Labels[name] = model.CapabilityValue
	}
	w.Connect()
	c.Agree()
	return w
}

func TestSimSpark_RegistrationGetsTheDefaultSize(t *testing.T) {
	unset := message.Profile{MemoryMiB: 1024} // what a driver sends for no settings, and also for 1g
	written := map[string]string{sizing.Variable: sizing.Defaults{Size: sizing.Size{Cores: 4, HeapMiB: 11200}}.String()}
	for name, tc := range map[string]struct {
		policy, userCores string
		app               sparktest.App
		want              string // the cores and heap of an executor
	}{
		"nothing":        {app: sparktest.App{Profile: unset}, want: "4 11200"},
		"fifo":           {policy: "fifo", app: sparktest.App{Profile: unset}, want: "0 1024"},
		"an explicit 1g": {app: sparktest.App{Profile: unset, Properties: []string{sizing.MemoryProperty}}, want: "1 1024"},
		"only cores":     {app: sparktest.App{Profile: message.Profile{Cores: 8, MemoryMiB: 1024}}, want: "8 22336"},
		"large tasks":    {app: sparktest.App{Profile: unset, TaskCores: 6}, want: "6 16704"},
		"a user's limit": {userCores: "2", app: sparktest.App{Profile: unset}, want: "2 5568"},
		"a total":        {app: sparktest.App{Profile: unset, MaxCores: 3}, want: "3 8384"},
		"a gang":         {app: sparktest.App{Profile: unset, MaxCores: 4, Env: map[string]string{"HEARTH_MIN_EXECUTORS": "2"}}, want: "2 5568"},
		"dynamic":        {app: sparktest.App{Profile: unset, Dynamic: true}, want: "1 2752"},
		"cores in code":  {app: sparktest.App{Profile: message.Profile{Cores: 2, MemoryMiB: 11200}, Env: written}, want: "2 5568"},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				largeSparkWorker(t, c, map[string]string{
					model.SettingPolicy: cmp.Or(tc.policy, "fair"), model.SettingUserCores: cmp.Or(tc.userCores, "0"),
				})
				tc.app.Name = "job"
				d := startSparkDriver(t, c, tc.app, c.Masters()...)
				defer d.close()
				app := d.awaitApp(time.Second)
				a, _ := c.View().Job(app)
				if got := fmt.Sprint(a.Spec.Profile.Cores, a.Spec.Profile.HeapMiB()); got != tc.want {
					t.Errorf("got executors of %s, want %s", got, tc.want)
				}
				time.Sleep(time.Second)
				d.mu.Lock()
				defer d.mu.Unlock()
				told := strings.Count(d.log, "executors get")
				if fair := tc.policy == ""; fair != (told == 1) || !strings.Contains(d.log, a.Spec.Spark.Sizing) {
					t.Errorf("the driver's log has %q; want %q once", d.log, a.Spec.Spark.Sizing)
				}
			})
		})
	}
}

func TestSimSpark_ProfileInheritsTheDefaultSizeAfterFailover(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		largeSparkWorker(t, c, map[string]string{model.SettingPolicy: "fair"})
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Profile: message.Profile{MemoryMiB: 1024}}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		c.KillMaster(d.primary())
		d.await(30*time.Second, "MasterChanged")
		if !d.askMaster(sparktest.RequestExecutors(string(app), message.Target{Profile: message.Profile{ID: 1, TaskOnly: true}, Total: 1})) {
			t.Fatal("RequestExecutors: got false")
		}
		a, _ := c.View().Job(app)
		if got := a.Profiles[1]; got.Cores != 4 || got.HeapMiB() != 11200 {
			t.Errorf("got %+v, want the size of the default profile", got)
		}
		if !a.Profiles[0].Elastic() || a.Profiles[1].Elastic() {
			t.Errorf("got %+v, want only the default profile to be elastic", a.Profiles)
		}
	})
}

func TestSimSpark_PolicyFairSizesADriverAndLetsItsHeapBorrow(t *testing.T) {
	for name, tc := range map[string]struct {
		policy       string
		capabilities []string
		wantCores    string
		wantLimitMiB int64
	}{
		"fair":            {"fair", []string{model.CapabilityMemoryLimit}, "4", 128<<10 - 384},
		"without cgroups": {"fair", nil, "4", 0},
		"fifo":            {"fifo", []string{model.CapabilityMemoryLimit}, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				w := largeSparkWorker(t, c, map[string]string{model.SettingPolicy: tc.policy}, tc.capabilities...)
				spec, err := submit.Request{Resource: "job.py"}.Spec([]string{"master:7077"})
				if err != nil {
					t.Fatal(err)
				}
				resp, err := c.Client().SubmitJob(t.Context(), spec)
				if err != nil || strings.Contains(resp.Sizing, "4 cores") != (tc.wantCores != "") {
					t.Fatalf("got %+v, %v", resp, err)
				}
				request := w.Next("the driver's launch", testcluster.IsLaunch).Launch
				if got := request.Spec.SparkProperties[sizing.CoresProperty]; got != tc.wantCores {
					t.Errorf("got executors of %q cores, want %q", got, tc.wantCores)
				}
				if request.HeapLimitMiB != tc.wantLimitMiB {
					t.Errorf("the heap may grow to %d MiB, want %d", request.HeapLimitMiB, tc.wantLimitMiB)
				}
			})
		})
	}
}

func TestSimSpark_DefaultSizeLeavesRoomForRunningDrivers(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		w := largeSparkWorker(t, c, map[string]string{
			model.SettingPolicy: "fair", model.SettingUserCores: "4", model.SettingUserMemory: "8g",
		})
		for _, name := range []string{"stream.py", "job.py"} {
			spec, err := submit.Request{Resource: name}.Spec([]string{"master:7077"})
			if err == nil {
				_, err = c.Client().SubmitJob(t.Context(), spec)
			}
			if err != nil {
				t.Fatal(err)
			}
			launch := w.Next("the launch of "+name, testcluster.IsLaunch).Launch
			w.Report(testcluster.RunningReport(launch.Ref))
		}
	})
}

func TestSimSpark_MemoryLimitKeepsTheHeapFixed(t *testing.T) {
	for limit, borrows := range map[string]bool{"": true, "2g": false} {
		testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
			w := largeSparkWorker(t, c, map[string]string{model.SettingPolicy: "fair"}, model.CapabilityMemoryLimit)
			app := sparktest.App{Name: "job", MaxCores: 1}
			if limit != "" {
				app.Env = map[string]string{"HEARTH_MEMORY_LIMIT": limit}
			}
			d := startSparkDriver(t, c, app, c.Masters()...)
			defer d.close()
			if got := w.Next("an executor's launch", testcluster.IsLaunch).Launch.HeapLimitMiB; (got > 0) != borrows {
				t.Errorf("HEARTH_MEMORY_LIMIT=%s: the heap may grow to %d MiB", limit, got)
			}
		})
	}
}

func TestSimSpark_DriverLearnsTheCoresThatItMayGet(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		first := largeSparkWorker(t, c, map[string]string{model.SettingPolicy: "fair"})
		app := sparktest.App{
			Name: "job", Dynamic: true, Profile: message.Profile{Cores: 4, MemoryMiB: 2048},
			Env: map[string]string{sizing.Variable: sizing.Defaults{Dynamic: true}.String()},
		}
		plain := startSparkDriverOn(t, c, "plain", app, c.Masters()...)
		defer plain.close()
		app.JavaOpts = []string{"-D" + jvm.ParallelismProperty + "=true"}
		d := startSparkDriver(t, c, app, c.Masters()...)
		defer d.close()
		d.await(time.Second, "Integer", "value", 32)

		second := c.NewFakeWorker("second")
		second.Hello.Offer.Cores, second.Hello.Offer.MemoryMiB, second.Hello.Offer.Labels = 64, 256<<10, first.Hello.Offer.Labels
		second.Connect()
		d.await(3*time.Second, "Integer", "value", 96)
		time.Sleep(time.Minute)
		if got := d.matching("Integer"); len(got) != 2 {
			t.Errorf("got %v, want one message for each change", got)
		}

		c.KillMaster(d.primary())
		d.await(30*time.Second, "MasterChanged")
		set(t, c, map[string]string{model.SettingUserCores: "10"})
		d.await(3*time.Second, "Integer", "value", 8)

		if got := plain.matching("Integer"); len(got) > 0 {
			t.Errorf("a driver without the plugin got %v", got)
		}
		for driver, want := range map[*sparkDriver]bool{plain: true, d: false} {
			driver.mu.Lock()
			if strings.Contains(driver.log, "has not loaded Hearth's plugin") != want {
				t.Errorf("got the log %q, want a warning: %t", driver.log, want)
			}
			driver.mu.Unlock()
		}
	})
}

func TestSimSpark_BarrierReportOutlivesAFailover(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		w := largeSparkWorker(t, c, map[string]string{model.SettingPolicy: "fair"})
		d := startSparkDriver(t, c, sparktest.App{Name: "job", Profile: message.Profile{MemoryMiB: 1024}}, c.Masters()...)
		defer d.close()
		app := d.awaitApp(time.Second)
		if got := w.Next("an executor's launch", testcluster.IsLaunch).Launch.FullHeapMiB; got != 11200 {
			t.Errorf("got a full heap of %d MiB, want 11200", got)
		}
		send := func(id string, want bool) {
			t.Helper()
			acked := d.askMaster(sparktest.KillExecutors(string(app), id))
			if a, _ := c.View().Job(app); !acked || a.InBarrier != want {
				t.Errorf("%s: got the ack %t and InBarrier %t, want %t", id, acked, a.InBarrier, want)
			}
		}
		send("hearth-report barrier true false", true)
		c.KillMaster(d.primary())
		d.await(30*time.Second, "MasterChanged")
		send("0", true)
		send("hearth-report barrier false false", false)
	})
}
