//go:build linux

package testcluster_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/recovery"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// singleCommand returns what a client sends for a command if its user says nothing about retries.
func singleCommand(argv ...string) model.JobSpec {
	spec := testcluster.Sleepers("command", 1)
	spec.Kind, spec.Completions, spec.Command.Argv = model.KindBatch, 1, argv
	return spec
}

func soleWorker(c *testcluster.Cluster, cores int) *testcluster.Worker {
	c.StartMasters(1)
	w := c.StartWorkerOn("w1", workerd.Config{Cores: cores, MemoryMiB: 1024})
	c.Settled(20 * time.Second)
	c.AwaitWorkers(1, 10*time.Second)
	return w
}

// wantEnd waits for the end of a job. A failure must say how to allow a restart.
func wantEnd(t *testing.T, c *testcluster.Cluster, id model.JobID, want model.JobState) {
	t.Helper()
	c.Until("the job has ended", 3*time.Minute, func() error {
		if j := describe(t, c, id); !j.State.Terminal() {
			return fmt.Errorf("it is %s", j.State)
		}
		return nil
	})
	j := describe(t, c, id)
	explained := j.ExitCode == model.ExitDriverLost && strings.HasSuffix(j.Reason, "with --retries 1, it would start again")
	if j.State != want || explained != (want == model.JobFailed) {
		t.Errorf("got %s with code %d (%s), want %s", j.State, j.ExitCode, j.Reason, want)
	}
}

func wantStarts(t *testing.T, c *testcluster.Cluster, want int) {
	t.Helper()
	if got := c.Starts(); got != want {
		t.Errorf("%d processes have started, want %d", got, want)
	}
}

// Ann's four commands fill the worker, and Bob submits a fifth.
func TestSimAtMostOnce_ColleaguesJobRepeatsNoCommand(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		soleWorker(c, 4)
		set(t, c, map[string]string{model.SettingPolicy: "fair"})
		var jobs []model.JobID
		for i := range 4 {
			jobs = append(jobs, submitJob(c, "ann", 1, 1, "40"))
			c.Running(jobs[i], 1, 10*time.Second)
		}
		c.ForgetSubmission("ann") // her jobs share a name
		for _, id := range append(jobs, submitJob(c, "bob", 1, 1, "1")) {
			wantEnd(t, c, id, model.JobFinished)
		}
		wantStarts(t, c, 5)
	})
}

func TestSimAtMostOnce_PreemptedOnlyAfterTheWait(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		soleWorker(c, 2)
		set(t, c, map[string]string{model.SettingPolicy: "fair", model.SettingPreemptGrace: "1s"}) // a wait of one minute
		c.Running(submitJob(c, "ann", 1, 1, "forever"), 1, 10*time.Second)
		newer := submitJob(c, "ann", 1, 1, "forever")
		c.Running(newer, 1, 10*time.Second)
		c.ForgetSubmission("ann") // her jobs share a name
		bobs := submitJob(c, "bob", 1, 1, "forever")
		time.Sleep(58 * time.Second)
		c.Running(newer, 1, time.Second)
		c.Running(bobs, 1, 4*time.Second)
		wantEnd(t, c, newer, model.JobFailed)
	})
}

// Each case begins with a command that runs for a minute on w1. A second worker would be free to repeat it.
func TestSimAtMostOnce_DefaultCommandNeverStartsTwice(t *testing.T) {
	type rig struct {
		*testing.T
		c *testcluster.Cluster
		w *testcluster.Worker
	}
	for name, tc := range map[string]struct {
		happen func(r rig)
		want   model.JobState
	}{
		"drain":          {func(r rig) { drain(r.T, r.c, r.w, model.DrainTerms{}) }, model.JobFinished},
		"drain deadline": {func(r rig) { drain(r.T, r.c, r.w, model.DrainTerms{DeadlineMs: 5000}) }, model.JobFailed},
		"worker stops":   {func(r rig) { r.c.StopWorker(r.w) }, model.JobFailed},
		"worker killed":  {func(r rig) { r.c.KillWorker(r.w) }, model.JobFailed},
		"worker killed and restarted": {func(r rig) {
			r.c.KillWorker(r.w)
			r.c.RestartWorker(r.w)
		}, model.JobFailed},
		"worker reloaded": {func(r rig) {
			r.c.HandOver(r.w, time.Minute)
			r.c.RestartWorker(r.w)
		}, model.JobFinished},
		"worker cut off": {func(r rig) { r.c.Net.Isolate(r.w.Host) }, model.JobFailed},
		"power loss":     {func(r rig) { r.c.PowerOff(r.w.Host) }, model.JobFailed},
		"reboot": {func(r rig) {
			r.c.PowerOff(r.w.Host)
			r.c.RestartWorker(r.w)
		}, model.JobFailed},
		"full disk": {func(r rig) { r.c.BreakDisk(r.w.Host, syscall.ENOSPC) }, model.JobFinished},
		"master restarts": {func(r rig) {
			r.c.KillMaster(r.c.Master(0))
			r.c.RestartMaster(r.c.Master(0))
			r.c.AwaitLeader(10 * time.Second)
		}, model.JobFinished},
		"restore while it runs": {func(r rig) {
			if err := restore(r.c, save(r.T, r.c, false)); err != nil {
				r.Fatal(err)
			}
		}, model.JobFinished},
		"restore after its end": {func(r rig) {
			snapshot := save(r.T, r.c, false)
			time.Sleep(70 * time.Second)
			if err := restore(r.c, snapshot); err != nil {
				r.Fatal(err)
			}
		}, model.JobFailed},
		"recovery while it runs": {func(r rig) { recoverOnlyMaster(r.T, r.c) }, model.JobFinished},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
				w := soleWorker(c, 1)
				id := c.Submit(singleCommand("sleep", "60"))
				c.Running(id, 1, 10*time.Second)
				c.StartWorkerOn("w2", workerd.Config{Cores: 1, MemoryMiB: 1024})
				c.AwaitWorkers(2, 10*time.Second)
				tc.happen(rig{t, c, w})
				wantEnd(t, c, id, tc.want)
				wantStarts(t, c, 1)
			})
		})
	}
}

func recoverOnlyMaster(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	c.StopMaster(c.Master(0))
	if _, err := recovery.Recover(c.Master(0).DataDir(), time.Now()); err != nil {
		t.Fatal(err)
	}
	c.RestartMaster(c.Master(0))
	c.AwaitLeader(10 * time.Second)
}

// A recovery may have lost the command's start. A restore into the same cluster knows that there was none.
func TestSimAtMostOnce_WaitingCommandSurvivesARestoreButNoRecovery(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		soleWorker(c, 1)
		id := submitJob(c, "ann", 1, 2, "1")
		if err := restore(c, save(t, c, false)); err != nil {
			t.Fatal(err)
		}
		if j := describe(t, c, id); j.State != model.JobWaiting {
			t.Errorf("after the restore, it is %s (%s), want WAITING", j.State, j.Reason)
		}
		recoverOnlyMaster(t, c)
		wantEnd(t, c, id, model.JobFailed)
	})
}

func TestSimAtMostOnce_FailedLaunchTriesAnotherWorker(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		soleWorker(c, 1)
		c.StartWorkerOn("w2", workerd.Config{Cores: 1, MemoryMiB: 1024, Labels: map[string]string{"second": "yes"}})
		c.AwaitWorkers(2, 10*time.Second)
		spec := singleCommand("missing", "w2")
		spec.Prefer = map[string]string{"second": "yes"}
		id := c.Submit(spec)
		c.Running(id, 1, 10*time.Second)
		if exits := describe(t, c, id).Finished; len(exits) != 1 || exits[0].Cause != model.CauseStart {
			t.Errorf("got the exits %+v, want one failed launch", exits)
		}
	})
}

// The master first has the feature level of a version that restarts commands, and is then upgraded.
func TestSimAtMostOnce_StoredSubmissionsKeepTheirMeaning(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, _ *masterd.Config, d *masterd.Deps) { d.MaxFeatureLevel = fsm.BaseFeatureLevel }
		soleWorker(c, 4)
		cl, yearly := c.Client(), singleCommand("sleep", "1")
		yearly.Name, yearly.Named = "yearly", true
		wantOnce := func(what string, id model.JobID, err error, want bool) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			wantEnd(t, c, id, model.JobFinished)
			if got := describe(t, c, id).Spec.AtMostOnce; got != want {
				t.Errorf("%s: AtMostOnce is %t, want %t", what, got, want)
			}
			time.Sleep(time.Second)
		}
		schedule := func() {
			t.Helper()
			if _, err := cl.SetSchedule(t.Context(), api.SetScheduleRequest{Submission: yearly, Cron: "0 2 29 2 *"}); err != nil {
				t.Fatal(err)
			}
		}
		run := api.RunScheduleRequest{Schedule: api.ScheduleRef{Name: yearly.Name}}
		old := c.Submit(singleCommand("sleep", "1"))
		wantOnce("before the upgrade", old, nil, false)
		schedule()

		c.StopMaster(c.Master(0))
		c.Tune = nil
		c.RestartMaster(c.Master(0))
		if _, err := cl.FinalizeUpgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.ForgetSubmission("command") // the rerun has the same name
		resp, err := cl.Rerun(t.Context(), api.RerunRequest{ID: old})
		wantOnce("a rerun", resp.ID, err, false)
		resp, err = cl.RunSchedule(t.Context(), run)
		wantOnce("a run of the stored schedule", resp.ID, err, false)
		schedule()
		resp, err = cl.RunSchedule(t.Context(), run)
		wantOnce("a run after it was submitted again", resp.ID, err, true)
	})
}
