//go:build linux

package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// outlierRig has three workers. The scheduler prefers sick among equals.
type outlierRig struct {
	*testcluster.Cluster
	t       *testing.T
	sick    *testcluster.Worker
	clients map[string]*client.Client
	jobs    int
}

func run(t *testing.T, masters, cores int, scenario func(*testing.T, *outlierRig)) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(masters)
		for _, host := range []string{"w1", "w2", "w3"} {
			c.StartWorkerOn(host, workerd.Config{Cores: cores, MemoryMiB: 4096, Labels: map[string]string{"host": host}})
		}
		c.Settled(20 * time.Second)
		c.AwaitWorkers(3, 20*time.Second)
		r := &outlierRig{Cluster: c, t: t, sick: c.Worker(0), clients: map[string]*client.Client{}}
		for _, w := range c.Workers() {
			if w.ID() > r.sick.ID() {
				r.sick = w
			}
		}
		scenario(t, r)
	})
}

func job(argv ...string) model.JobSpec {
	spec := testcluster.Sleepers("", 1)
	spec.Kind, spec.Completions, spec.Command.Argv = model.KindBatch, 1, argv
	return spec
}

func (r *outlierRig) as(user string) *client.Client {
	if r.clients[user] == nil {
		r.clients[user] = r.ClientAs(user, "laptop")
	}
	return r.clients[user]
}

func (r *outlierRig) submit(user string, spec model.JobSpec) model.JobID {
	r.jobs++
	spec.Name = fmt.Sprint("job-", r.jobs)
	reply, err := r.as(user).SubmitJob(r.t.Context(), spec)
	if err != nil {
		r.t.Fatal(err)
	}
	return reply.Job
}

func (r *outlierRig) awaitIdle() {
	r.Until("all work ends", 5*time.Minute, func() error {
		if n := r.View().CountActiveApps() + r.View().CountActiveDrivers(); n > 0 {
			return fmt.Errorf("%d are active", n)
		}
		return nil
	})
}

// failures runs n jobs of alternating users, and returns how many have failed.
func (r *outlierRig) failures(n, users int, burst bool, spec model.JobSpec) (failed int) {
	var apps []model.JobID
	for i := range n {
		if apps = append(apps, r.submit(fmt.Sprint("user", i%users), spec)); !burst {
			r.awaitIdle()
		}
	}
	r.awaitIdle()
	for _, id := range apps {
		if rec, _ := r.View().HistoryRecord(id); rec.State != model.JobFinished {
			failed++
		}
	}
	return failed
}

func (r *outlierRig) record() *model.Worker {
	w, _ := r.View().Worker(r.sick.ID())
	return w
}

func (r *outlierRig) wantNeverSetAside() {
	r.t.Helper()
	if audit := fmt.Sprint(r.View().Audit(1000)); strings.Contains(audit, "set worker aside") {
		r.t.Error("a worker was set aside")
	}
}

func TestSimSickWorker_FailsAtMostTenJobs(t *testing.T) {
	for name, tc := range map[string]struct {
		jobs, users, cores int
		burst, aside       bool
		seconds            string
	}{
		"one at a time":      {30, 2, 4, false, true, "1"},
		"burst":              {testtier.Size(30, 300), 2, 4, true, true, "2"},
		"burst of long jobs": {30, 2, 8, true, true, "30"},
		"lone user":          {30, 1, 4, true, false, "1"},
		"one job each":       {20, 20, 4, false, false, "1"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, tc.cores, func(t *testing.T, r *outlierRig) {
				r.sick.ReplaceCommands("fail", "1")
				got := r.failures(tc.jobs, tc.users, tc.burst, job("sleep", tc.seconds))
				x, _ := r.record().Exclusion(model.ExclusionScope{AllUsers: true})
				if t.Log(got, "failed"); got == 0 || got > 10 || x.Confirmed != tc.aside {
					t.Errorf("%d jobs failed and the worker is %q, want 1 to 10 and set aside: %t", got, r.record().Health(), tc.aside)
				}
			})
		})
	}
}

func TestSimSickWorker_CountsEveryKindOfWork(t *testing.T) {
	for _, symptom := range []string{"missing", "fail 1"} {
		t.Run(symptom, func(t *testing.T) {
			run(t, 1, 16, func(t *testing.T, r *outlierRig) {
				r.sick.ReplaceCommands(strings.Fields(symptom)...)
				array := job("sleep", "1")
				array.Executors, array.Completions, array.Retries = 3, 3, 3
				driver := model.JobSpec{Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64}, Name: "driver", ProcessSpec: array.ProcessSpec}
				for range 15 {
					if _, err := r.as("ann").SubmitJob(t.Context(), driver); err != nil {
						t.Fatal(err)
					}
					r.awaitIdle()
				}
				if x, _ := r.record().Exclusion(model.ExclusionScope{User: "ann"}); x.Failures != 3 {
					t.Errorf("%d drivers failed, want 3", x.Failures)
				}
				for _, spec := range []model.JobSpec{array, testcluster.Sleepers("", 3), job("sleep", "1")} {
					r.submit("bob", spec)
					time.Sleep(3 * time.Second)
				}
				if !r.record().SetAside() {
					t.Errorf("the worker is %q, want it set aside", r.record().Health())
				}
			})
		})
	}
}

func TestSimSickWorker_IsTriedWithOneJobAcrossFailover(t *testing.T) {
	run(t, 3, 4, func(t *testing.T, r *outlierRig) {
		r.sick.ReplaceCommands("fail", "1")
		r.failures(10, 2, false, job("sleep", "1"))
		r.Transfer(20 * time.Second)
		r.Settled(20 * time.Second)
		if got := r.failures(12, 2, true, job("sleep", "1")); got != 0 {
			t.Errorf("after the failover: %d jobs failed, want none", got)
		}
		time.Sleep(time.Minute)
		array := job("sleep", "1")
		array.Executors, array.Completions, array.Retries = 12, 12, 1
		id := r.submit("user0", array)
		failed := r.failures(12, 3, true, job("sleep", "1"))
		if a, _ := r.View().Job(id); failed != 0 || a.NextExecutor != 13 || !r.record().SetAside() {
			t.Errorf("trial: %d launches, %d later failures, worker %q; want 13, none and set aside", a.NextExecutor, failed, r.record().Health())
		}
		r.sick.ReplaceCommands()
		time.Sleep(4*time.Minute + 5*time.Second)
		r.failures(1, 1, false, job("fail", "1")) // this user has had a trial
		r.submit("user1", testcluster.Sleepers("", 1))
		time.Sleep(15 * time.Second)
		if _, excluded := r.record().Exclusion(model.ExclusionScope{AllUsers: true}); excluded {
			t.Errorf("after the repair, the worker is %q", r.record().Health())
		}
	})
}

func TestSimSickWorker_ReturnsWhenItIsTheLast(t *testing.T) {
	run(t, 1, 4, func(t *testing.T, r *outlierRig) {
		r.sick.ReplaceCommands("fail", "1")
		r.failures(10, 2, false, job("sleep", "1"))
		r.sick.ReplaceCommands()
		for _, w := range r.Workers() {
			if w != r.sick {
				r.StopWorker(w)
			}
		}
		r.Running(r.submit("user0", testcluster.Sleepers("", 1)), 1, 10*time.Second)
	})
}

func TestSimBrokenJobs_TakeNoWorkerFromOthers(t *testing.T) {
	run(t, 1, 4, func(t *testing.T, r *outlierRig) {
		pinned := job("fail", "1")
		pinned.Require = map[string]string{"host": r.sick.Host}
		if r.failures(10, 2, false, pinned); r.record().Health() != "" {
			t.Errorf("after pinned jobs, the worker is %q", r.record().Health())
		}
		r.sick.ReplaceCommands("fail", "1") // as if the job looked at the host name
		r.failures(10, 1, false, job("sleep", "1"))
		r.sick.ReplaceCommands()
		waiting := r.submit("user0", testcluster.Sleepers("", 9))
		r.Running(waiting, 8, 5*time.Second)
		if why, err := r.Client().Why(t.Context(), string(waiting)); !strings.Contains(fmt.Sprint(why.Reasons), "avoided after quick failures of user user0") {
			t.Errorf("why: got %+v, %v, want the exclusion", why.Reasons, err)
		}
		r.Running(r.submit("other", testcluster.Sleepers("", 3)), 3, 5*time.Second)
		r.wantNeverSetAside()

		if _, err := r.Client().UndrainWorkers(t.Context(), api.WorkerChoice{IDs: []string{string(r.sick.ID())}}); err != nil {
			t.Fatal(err)
		}
		r.Running(waiting, 9, 5*time.Second)
	})
}

func TestSimFaultOnAllWorkers_SetsNoneAside(t *testing.T) {
	run(t, 1, 4, func(t *testing.T, r *outlierRig) {
		began := time.Now()
		for _, burst := range []bool{false, true} {
			r.failures(22, 2, burst, job("fail", "1"))
			r.failures(4, 2, burst, job("sleep", "1"))
		}
		r.wantNeverSetAside()
		if r.Running(r.submit("user0", testcluster.Sleepers("", 12)), 12, 5*time.Second); time.Since(began) > 30*time.Second {
			t.Errorf("the jobs took %s, so they have waited for an exclusion", time.Since(began))
		}
	})
}

// variant returns a job that takes a second, and has a different command line for each n.
func variant(n int) model.JobSpec { return job("sleep", strings.Repeat("0", n)+"1") }

func TestSimUsersMistakes_ExcludeNoWorker(t *testing.T) {
	late := job("sleep", "60")
	late.MaxRuntimeMs = 2000
	typo := func(r *outlierRig, user string) { r.submit(user, job("fail", "127")) } // inside a shell
	for name, tc := range map[string]struct {
		users   int
		mistake func(r *outlierRig, user string)
	}{
		"typo":           {2, typo},
		"five users":     {5, typo},
		"no such binary": {2, func(r *outlierRig, user string) { r.submit(user, job("missing")) }},
		"three typos":    {2, func(r *outlierRig, user string) { r.submit(user, job("fail", fmt.Sprint(r.jobs+1))) }},
		"max runtime":    {2, func(r *outlierRig, user string) { r.submit(user, late) }},
		"missing input": {2, func(r *outlierRig, user string) { // the right command, before its file exists
			r.replaceEverywhere("fail", "1")
			r.submit(user, variant(0))
			r.awaitIdle()
			r.replaceEverywhere()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, 4, func(t *testing.T, r *outlierRig) {
				for i := range tc.users {
					user := fmt.Sprint("user", i)
					for range 3 {
						tc.mistake(r, user)
						r.awaitIdle()
					}
					r.submit(user, variant(0))
					r.awaitIdle()
					time.Sleep(time.Second)
					for w := range r.View().Workers {
						if w.Health() != "" {
							t.Errorf("after the right command of %s, %s is %q", user, w.ID, w.Health())
						}
					}
				}
				r.wantNeverSetAside()
			})
		})
	}
}

func (r *outlierRig) replaceEverywhere(argv ...string) {
	for _, w := range r.Workers() {
		w.ReplaceCommands(argv...)
	}
}

func TestSimUsersMistakes_AFurtherOneSetsNoWorkerAside(t *testing.T) {
	run(t, 1, 4, func(t *testing.T, r *outlierRig) {
		r.failures(6, 2, false, job("fail", "1"))
		r.failures(2, 2, false, variant(0))
		r.failures(2, 2, false, job("fail", "2"))
		r.failures(2, 2, false, variant(0))
		time.Sleep(time.Minute)
		r.failures(2, 2, false, job("fail", "2")) // the trials
		r.failures(2, 2, false, variant(0))
		r.wantNeverSetAside()
	})
}

func TestSimSickWorker_IsSetAsideIfNoTwoJobsAreAlike(t *testing.T) {
	run(t, 1, 4, func(t *testing.T, r *outlierRig) {
		r.sick.ReplaceCommands("fail", "1")
		failed := 0
		for i := range 12 {
			failed += r.failures(2, 2, false, variant(i))
			time.Sleep(10 * time.Second)
		}
		if failed > 10 || !strings.Contains(fmt.Sprint(r.View().Audit(1000)), "set worker aside") {
			t.Errorf("%d jobs failed and the worker is %q, want at most 10 and set aside", failed, r.record().Health())
		}
	})
}
