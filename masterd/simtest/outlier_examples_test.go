//go:build linux

package simtest

// These tests are examples of the rules in masterd/outlier/DESIGN.md. Its w3 is outlierRig.sick.

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// outcome is how and where a process has ended.
type outcome struct{ Succeeded, OnW3 bool }

var (
	failsOnW3         = outcome{OnW3: true}
	failsElsewhere    = outcome{}
	succeedsOnW3      = outcome{Succeeded: true, OnW3: true}
	succeedsElsewhere = outcome{Succeeded: true}
)

func goodJob() model.JobSpec { return job("sleep", "1") }

func mistypedJob() model.JobSpec { return job("fail", "127") }

// wantJobs runs one job for each outcome, one after the other, and checks how and where it ends.
func (r *outlierRig) wantJobs(user string, spec model.JobSpec, outcomes ...outcome) {
	r.t.Helper()
	for _, want := range outcomes {
		id := r.submit(user, spec)
		r.awaitIdle()
		app, _ := r.View().Job(id)
		e := app.Finished[0]
		got := outcome{Succeeded: e.Cause == model.CauseClean, OnW3: e.Worker == r.sick.ID()}
		if got != want {
			r.t.Fatalf("job %d, of %s: got %+v, want %+v; w3 is %q", r.jobs, user, got, want, r.record().Health())
		}
	}
}

func (r *outlierRig) wantSetAside(want bool) {
	r.t.Helper()
	if got := r.record().SetAside(); got != want {
		r.t.Fatalf("after job %d: w3 is %q, want set aside: %t", r.jobs, r.record().Health(), want)
	}
}

func (r *outlierRig) wantNoExclusions() {
	r.t.Helper()
	for w := range r.View().Workers {
		if len(w.Exclusions) > 0 {
			r.t.Errorf("after job %d: %s is %q, want no exclusion", r.jobs, w.ID, w.Health())
		}
	}
}

// confirmFailures gives a user a confirmed streak on w3, which must be broken.
func (r *outlierRig) confirmFailures(user string) {
	r.t.Helper()
	r.wantJobs(user, goodJob(), failsOnW3, failsOnW3, failsOnW3, succeedsElsewhere, failsOnW3)
}

func TestSimExample_TwoUsersSetAWorkerAside(t *testing.T) {
	run(t, 1, 4, func(t *testing.T, r *outlierRig) {
		r.sick.ReplaceCommands("fail", "1")
		r.confirmFailures("ann")
		r.wantJobs("ann", goodJob(), succeedsElsewhere, succeedsElsewhere)
		r.wantSetAside(false)

		pinned := goodJob()
		pinned.Require = map[string]string{"host": r.sick.Host}
		r.wantJobs("ann", pinned, failsOnW3)
		if x, _ := r.record().Exclusion(model.ExclusionScope{User: "ann"}); x.Failures != 4 {
			t.Errorf("%d failures count, want the 4 before the pinned job", x.Failures)
		}

		r.confirmFailures("bob")
		r.wantSetAside(true)
		r.wantJobs("cy", goodJob(), succeedsElsewhere)
	})
}

func TestSimExample_FixedTypoClearsTheFailures(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		r.wantJobs("ann", mistypedJob(), failsOnW3, failsOnW3, failsOnW3)
		r.wantJobs("ann", goodJob(), succeedsElsewhere, succeedsOnW3)
		r.wantNoExclusions()
	})
}

func TestSimExample_ManyUsersWithOneJobEach(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		r.sick.ReplaceCommands("fail", "1")
		for n := range 6 {
			r.wantJobs(fmt.Sprint("student", n), goodJob(), failsOnW3)
		}
		r.wantJobs("student6", goodJob(), succeedsElsewhere)
		r.wantNeverSetAside()
	})
}

func TestSimExample_BurstAfterAFailure(t *testing.T) {
	run(t, 1, 4, func(t *testing.T, r *outlierRig) {
		r.sick.ReplaceCommands("brittle", "*", "5")
		spec := job("sleep", "8")
		r.wantJobs("user0", spec, failsOnW3)
		if got := r.failures(10, 1, true, spec); got != 2 {
			t.Errorf("%d of 10 jobs failed, want 2", got)
		}
	})
}

func TestSimExample_JobThatFailsEverywhere(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		r.wantJobs("ann", mistypedJob(), failsOnW3, failsOnW3, failsOnW3)
		r.wantJobs("ann", mistypedJob(), failsElsewhere, failsElsewhere, failsElsewhere, failsElsewhere)
		r.wantNoExclusions()
	})
}

// No worker is broken here. The users' command fails by itself, on whichever worker it runs.
func TestSimExample_FlakyJobsNeedLongerStreaks(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		runJobs := func(user string, n int, fail bool) {
			if fail {
				r.replaceEverywhere("fail", "1")
				defer r.replaceEverywhere()
			}
			for range n {
				r.submit(user, goodJob())
				r.awaitIdle()
			}
		}
		users := []string{"dee", "eve"}
		for _, user := range users {
			for range 5 {
				runJobs(user, 1, true)
				runJobs(user, 1, false)
			}
		}
		for _, user := range users {
			runJobs(user, 3, true)
			runJobs(user, 1, false)
			runJobs(user, 1, true)
		}
		r.wantNeverSetAside()
		r.wantNoExclusions()
	})
}

func TestSimExample_Trials(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		r.sick.ReplaceCommands("fail", "1")
		r.confirmFailures("ann")
		r.confirmFailures("bob")
		r.wantSetAside(true)
		setAside := time.Now()
		atMinute := func(minute int) { // each wait begins with a trial, so the delays add up
			time.Sleep(time.Until(setAside.Add(time.Duration(minute) * (time.Minute + 3*time.Second))))
		}

		atMinute(1)
		r.wantJobs("ann", goodJob(), failsOnW3)
		atMinute(3)
		r.sick.ReplaceCommands()
		r.wantJobs("bob", goodJob(), succeedsElsewhere)
		atMinute(5)
		r.wantJobs("ann", goodJob(), succeedsElsewhere)
		r.wantJobs("bob", goodJob(), succeedsOnW3)
		r.wantJobs("cy", goodJob(), succeedsOnW3)
		r.wantJobs("ann", goodJob(), succeedsElsewhere)
		atMinute(9)
		r.wantJobs("ann", goodJob(), succeedsOnW3)
		r.wantNoExclusions()
	})
}

func TestSimExample_SuccessInBetweenClearsTheCrowd(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		for n := range 5 {
			r.wantJobs(fmt.Sprint("student", n), mistypedJob(), failsOnW3)
		}
		r.wantJobs("cy", goodJob(), succeedsOnW3)
		r.wantJobs("student5", mistypedJob(), failsOnW3)
		r.wantJobs("cy", goodJob(), succeedsOnW3)
	})
}

func TestSimExample_ApplicationCountsOnce(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		r.sick.ReplaceCommands("brittle", "*", "2")
		array := job("sleep", "3")
		array.Executors, array.Completions = 9, 9 // three on each worker
		r.submit("ann", array)
		r.awaitIdle()
		r.wantNoExclusions()
	})
}

func TestSimExample_SuccessOfAnOlderJobClearsNothing(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		for range 3 { // one on each worker
			r.Running(r.submit("ann", job("sleep", "8")), 1, 5*time.Second)
		}
		r.sick.ReplaceCommands("fail", "1")
		for range 3 {
			r.submit("ann", goodJob())
			time.Sleep(time.Second)
		}
		r.awaitIdle()
		r.wantJobs("ann", goodJob(), succeedsElsewhere)
	})
}

func TestSimExample_TwoBrokenWorkersOfThree(t *testing.T) {
	for name, burst := range map[string]bool{"one at a time": false, "burst": true} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, 4, func(t *testing.T, r *outlierRig) {
				r.replaceEverywhere("brittle", "*", "2") // a burst fills all workers before the first failure
				lastChoice := slices.MinFunc(r.Workers(), func(a, b *testcluster.Worker) int {
					return strings.Compare(string(a.ID()), string(b.ID()))
				})
				lastChoice.ReplaceCommands()
				if got := r.failures(20, 1, burst, job("sleep", "3")); got > 10 {
					t.Errorf("%d of 20 jobs failed, want at most 10", got)
				}
			})
		})
	}
}

func TestSimExample_FaultOnAllWorkersClearsTheCrowd(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		r.replaceEverywhere("fail", "1")
		for n := range 6 {
			r.wantJobs(fmt.Sprint("user", n%4), goodJob(), failsOnW3)
		}
		r.wantJobs("user0", goodJob(), failsElsewhere, failsElsewhere, failsElsewhere, failsElsewhere)
		r.wantNoExclusions()
	})
}

// addWorkers starts n more healthy workers with 4 cores each.
func (r *outlierRig) addWorkers(n int, resources model.Resources) {
	for range n {
		host := fmt.Sprint("w", len(r.Workers())+1)
		r.StartWorkerOn(host, workerd.Config{Cores: 4, MemoryMiB: 4096, Resources: resources})
	}
	r.AwaitWorkers(len(r.Workers()), time.Minute)
}

// No worker is broken here. Two users debug their GPU jobs, while their other jobs succeed.
func TestSimExample_SuccessWithoutGPUConfirmsNoGPUFailure(t *testing.T) {
	run(t, 1, 8, func(_ *testing.T, r *outlierRig) {
		r.addWorkers(4, model.Resources{"gpu": {"0"}})
		cpuJob := goodJob()
		cpuJob.Profile.Cores = 8 // too large for a GPU worker, where its success would end the streak
		for attempt := range 10 {
			gpuJob := job("fail", fmt.Sprint(attempt+1))
			gpuJob.Profile.Resources = map[string]int{"gpu": 1}
			r.failures(2, 2, false, gpuJob)
			r.failures(2, 2, false, cpuJob)
			time.Sleep(30 * time.Second)
		}
		r.wantNeverSetAside()
	})
}

// wantAllWorkersAfterFix lets Ann submit a mistyped job again and again, and then the right one. It checks that
// her next application gets every core of the cluster.
func (r *outlierRig) wantAllWorkersAfterFix(mistypedJobs int, interval time.Duration) {
	r.t.Helper()
	for range mistypedJobs {
		r.submit("ann", mistypedJob())
		r.awaitIdle()
		time.Sleep(interval)
	}
	r.submit("ann", goodJob())
	r.awaitIdle()
	cores := 4 * len(r.Workers())
	r.Running(r.submit("ann", testcluster.Sleepers("", cores)), cores, 20*time.Second)
}

func TestSimExample_FixClearsWorkThatFailedEverywhere(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		r.addWorkers(5, nil)
		r.wantAllWorkersAfterFix(50, 5*time.Second)
	})
}

func TestSimExample_EightFailingWorkersBlameTheUser(t *testing.T) {
	run(t, 1, 4, func(_ *testing.T, r *outlierRig) {
		r.addWorkers(9, nil)
		r.wantAllWorkersAfterFix(30, 3*time.Second) // too few to reach all twelve workers
	})
}
