package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/app"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// runJobs runs a test on a cluster with one master and one worker.
func runJobs(t *testing.T, test func(*testing.T, *simCLI)) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		test(t, s)
	})
}

// startDriver submits a driver of the CLI's user, at a time that no other ID has, and waits until it runs.
func (s *simCLI) startDriver(name string, maxFailures int, argv ...string) model.JobID {
	s.t.Helper()
	time.Sleep(time.Second)
	r, err := s.c.Client().SubmitJob(s.t.Context(), model.JobSpec{
		Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 128},
		Name: name, User: client.UserName(), Supervise: true,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: argv}, MaxFailures: maxFailures},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.awaitAttempt(r.Job, 1)
	return r.Job
}

func (s *simCLI) awaitAttempt(id model.JobID, attempt int) {
	s.t.Helper()
	s.c.Until(fmt.Sprint("attempt ", attempt, " runs"), 2*time.Minute, func() error {
		if e, ok := s.c.View().Executor(id.Ref(attempt)); !ok || e.State != model.ExecutorRunning {
			return fmt.Errorf("it is %+v", e)
		}
		return nil
	})
}

// registerFor registers a task application with one executor on behalf of a driver's attempt.
func (s *simCLI) registerFor(driver model.JobID, attempt int, name string, cores int, env ...string) model.JobID {
	s.t.Helper()
	spec := model.JobSpec{Name: name, Executors: 1, Profile: model.Profile{Cores: cores, MemoryMiB: 64}}
	spec.User, spec.Driver, spec.Attempt, spec.Command.Env = client.UserName(), driver, attempt, env
	return s.c.StartDriverWith(spec).App()
}

// waysToName returns everything that a user may call a job with the names NAME.py and NAME.
func waysToName(driver model.JobID, app model.JobID, name string) []string {
	prefix := func(id string) string { return id[:strings.LastIndex(id, "-")] }
	return []string{string(driver), string(app), prefix(string(driver)), prefix(string(app)), name + ".py", name}
}

func TestSimJob_EveryCommandTakesEitherIDOrAName(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		driver := s.startDriver("etl.py", 0, "sleep", "forever")
		first := s.registerFor(driver, 1, "etl", 1)
		s.c.Running(first, 1, 10*time.Second)
		id, ways := string(driver), waysToName(driver, first, "etl")

		for n, job := range ways {
			s.want("app "+job, 0, id+"  etl.py (etl)  RUNNING", "of 2 allocated cores", "of 192m memory", string(first)+"/0")
			s.want("why "+job, 0, id+"  etl.py  RUNNING")
			s.want("driver status "+job, 0, id, "the driver's own process", "of 1 allocated core,", "the whole job", "of 2 allocated cores")
			s.want("wait --timeout 1s "+job, cmdutil.ExitTimeout)
			s.want("driver wait --timeout 1s "+job, cmdutil.ExitTimeout)
			executor, target := fmt.Sprintf("%s/%d", first, n), fmt.Sprintf("%s/%d", job, n)
			if !strings.HasPrefix(job, "app-") {
				s.want("kill "+target, cmdutil.ExitUsage, "is an attempt", "`hearth kill "+executor+"`", "`hearth kill "+id+"`")
				target = executor
			}
			s.want("kill "+target, 0, "stopping "+executor)
			time.Sleep(5 * time.Second) // for the replacement
		}
		jobs := runJSON[app.AppsView](s, "apps").Apps
		if len(jobs) != 1 || jobs[0].Kind != model.KindDriver || jobs[0].Allocated.Cores != 2 || jobs[0].Running != 1 {
			t.Errorf("got %+v, want one job with a driver and an executor", jobs)
		}
		s.want("kill "+string(first), 0, "stopping "+id)
		time.Sleep(30 * time.Second)

		var totals []int64
		for _, phase := range []string{"ended", "evicted"} {
			for _, job := range ways {
				s.want("app "+job, 0, id+"  etl.py (etl)  KILLED", "1 attempt\n", "peak size   2 executors, 3 cores, 256 MiB")
				s.want("why "+job, 0, id+"  etl.py  KILLED")
				s.want("driver status "+job, 0, id, "application "+string(first), "the whole job")
				s.want("wait "+job, cmdutil.ExitKilled, id)
				s.want("driver wait "+job, cmdutil.ExitKilled, id)
				s.want("kill "+job, 0, id+" (already KILLED)")
			}
			job, status := runJSON[api.JobView](s, "app", id), runJSON[app.DriverStatusView](s, "driver", "status", id)
			if job.Evicted != (phase == "evicted") || job.EndedExecutors[model.CauseKill] != len(ways)+1 {
				t.Errorf("%s: got evicted %t and exits %v", phase, job.Evicted, job.EndedExecutors)
			}
			if diff := cmp.Diff([]model.JobID{first}, status.Apps); diff != "" || status.Job.CoreMs != job.CoreMs || job.CoreMs <= status.CoreMs {
				t.Errorf("%s: the job has %d core-ms, and driver status says %+v", phase, job.CoreMs, status)
			}
			totals = append(totals, job.CoreMs)
			for _, name := range []string{"etl.py", "etl"} {
				rows := runJSON[api.HistoryView](s, "history", "--name", name, "--state", "killed").Records
				if len(rows) != 1 || rows[0].ID != id || rows[0].AppName != "etl" || rows[0].CoreMs != job.CoreMs {
					t.Errorf("%s: history --name %s has %+v, want the job", phase, name, rows)
				}
			}
			if phase == "ended" {
				if jobs := runJSON[app.AppsView](s, "apps", "--all").Apps; len(jobs) != 1 {
					t.Errorf("got %+v, want one job", jobs)
				}
				s.evictTerminated(client.UserName())
			}
		}
		if totals[0] != totals[1] {
			t.Errorf("the eviction changed the job's core-ms: %v", totals)
		}
	})
}

func TestSimJob_KillStopsASupervisedDriver(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		for way := range 6 {
			name := fmt.Sprint("stream", way)
			driver := s.startDriver(name+".py", 0, "sleep", "forever")
			own := s.registerFor(driver, 1, name, 1)
			s.want("kill "+waysToName(driver, own, name)[way], 0, "stopping "+string(driver))
			s.want("wait --timeout 1m "+string(own), cmdutil.ExitKilled)
		}
		time.Sleep(time.Minute)
		if jobs := runJSON[app.AppsView](s, "apps").Apps; len(jobs) != 0 {
			t.Errorf("got %+v, want no active job", jobs)
		}
	})
}

func TestSimJob_WhatADriverSubmitsIsAJobOfItsOwn(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		driver := s.startDriver("scheduler", 0, "sleep", "forever")
		inside := *s
		inside.s.Env = []string{"HOME=/nonexistent", "HEARTH_DRIVER_ID=" + string(driver), "HEARTH_DRIVER_ATTEMPT=1"}
		submit := func(spec model.JobSpec, name string, argv ...string) string {
			spec.Name, spec.User, spec.Driver, spec.Attempt, spec.Command.Argv = name, client.UserName(), driver, 1, argv
			return string(s.c.Submit(spec))
		}
		failed, etl := submit(quickJob(), "broken", "fail", "3"), submit(quickJob(), "etl", "sleep", "forever")
		web := submit(testcluster.Sleepers("", 1), "web", "sleep", "forever")
		s.want("wait --timeout 1m broken", 3)
		rows := runJSON[api.HistoryView](s, "history", "--state", "failed").Records
		if len(rows) != 1 || rows[0].ID != failed || rows[0].Driver != driver {
			t.Errorf("got the history %+v, want the failed batch job with its driver", rows)
		}
		s.c.Running(model.JobID(web), 1, 10*time.Second)
		jobs := runJSON[app.AppsView](s, "apps").Apps
		if len(jobs) != 3 || jobs[0].Allocated.Cores != 1 || len(jobs[0].ClusterDriver.Apps) != 0 {
			t.Errorf("got %+v, want the driver on its own, a batch job and a service", jobs)
		}
		s.want("app web", 0, web+"  web  RUNNING", string(driver))
		s.want("usage --by job", 0, string(driver), etl, web)
		s.want("kill --wait etl", 0, "killed "+etl)

		step := submit(quickJob(), "step", "sleep", "forever")
		s.c.Running(model.JobID(step), 1, 10*time.Second)
		inside.want("kill step", 0, "stopping "+step)
		inside.want("wait --timeout 1m step", cmdutil.ExitKilled)
		inside.want("logs --follow --timeout 1m step", 1, "output of "+step+"/0") // simulated processes have no log

		s.want("app scheduler", 0, "scheduler  RUNNING")
		s.want("kill scheduler", 0)
		s.want("wait --timeout 1m web", cmdutil.ExitKilled)
	})
}

func TestSimJob_SupervisedDriverThatKeepsFailing(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		driver := s.startDriver("etl.py", 5, "brittle", "*", "20")
		first := s.registerFor(driver, 1, "etl", 99)
		second := s.registerFor(driver, 1, "etl", 99)
		s.want("why "+string(driver), 0, "NEVER_FITS", "application "+string(first))
		if list := runJSON[api.WaitingView](s, "queue").Waiting; len(list) != 1 || list[0].ID != string(driver) || list[0].Wanted != 2 {
			t.Errorf("got the queue %+v, want one job that wants two executors", list)
		}
		for attempt := 2; attempt <= 5; attempt++ {
			s.awaitAttempt(driver, attempt)
			if got := runJSON[app.AppsView](s, "apps").Apps[0].Crashing; got != (attempt > 3) {
				t.Errorf("attempt %d: got crashing %t", attempt, got)
			}
			s.want("wait --timeout 1s "+string(first), cmdutil.ExitTimeout)
		}
		s.want("why "+string(first), 0, "CRASHING", "last in attempt 4")
		if rows := runJSON[api.HistoryView](s, "history").Records; len(rows) != 0 {
			t.Errorf("the history has %+v of an active job", rows)
		}

		const cause = "executor 0 failed: exit code 52"
		last := s.registerFor(driver, 5, "etl", 1, "SIM_CRASH=1")
		s.want("wait "+string(first), 1, cause, "failed 5 times")
		job := runJSON[api.JobView](s, "wait", string(s.c.Submit(quickJob()))) // JSON needs exit code 0
		if job.ClusterDriver != nil || job.State != model.JobFinished {
			t.Errorf("got %+v, want a finished job without a driver", job)
		}
		s.want("driver status "+string(job.ID), cmdutil.ExitUsage, "use hearth app")
		for range 2 {
			job := runJSON[api.JobView](s, "app", string(second))
			if diff := cmp.Diff([]model.JobID{first, second, last}, job.ClusterDriver.Apps); diff != "" {
				t.Errorf("applications (-want +got):\n%s", diff)
			}
			if job.Crashing || job.State != model.JobFailed || strings.Count(job.Reason, cause) != 1 {
				t.Errorf("got %s (%s) with crashing %t, want a failure with %q", job.State, job.Reason, job.Crashing, cause)
			}
			s.want("history --state failed", 0, cause)
			if !job.Evicted {
				s.evictTerminated(client.UserName())
			}
		}
	})
}

func quickJob() model.JobSpec {
	spec := testcluster.Sleepers("quick", 1)
	spec.Kind, spec.Completions, spec.Command.Argv = model.KindBatch, 1, []string{"sleep", "1"}
	return spec
}

func TestSimJob_NameIsTheCallersOwn(t *testing.T) {
	runTeam(t, 3, func(t *testing.T, x team) {
		ann, bob := x.invite("add ann"), x.invite("add bob")
		submit := func(user *simCLI, name string) string {
			line, _, _ := strings.Cut(user.runWithArgs("submit", "--detach", "--name", name), "\n")
			return line
		}
		bobs := submit(bob, "etl")
		for _, prefix := range []string{"a", "app", "app-", "d", "driver", "driver-"} {
			x.want("kill "+prefix, cmdutil.ExitUsage, "is too short") // although there is only one job
		}
		old := submit(ann, "etl")
		x.want("kill etl", cmdutil.ExitUnknownJob, "none of yours has this name", "--user") // an operator
		ann.want("kill etl", 0, "killed "+old)
		ann.want("app etl", 0, old+"  etl  KILLED")

		active := submit(ann, "etl")
		ann.want("why etl", 0, active)
		other := submit(ann, "etl")
		ann.want("kill etl", cmdutil.ExitUsage, "matches 2 jobs", active+" (WAITING, submitted 20", other)
		ann.want("kill "+active+" "+other, 0)
		ann.want("wait etl", cmdutil.ExitUsage, "matches 3 jobs", old+" (KILLED")

		submit(ann, bobs)
		ann.want("app "+bobs, 0, bobs+"  etl  WAITING")
		for _, name := range []string{"app", "a", "d", "driver", "a/b"} {
			id := submit(ann, name)
			if name != "a/b" {
				x.want("kill "+name, cmdutil.ExitUsage, "none of your jobs has this name")
			}
			ann.want("kill "+name, 0, "killed "+id)
		}
	})
}

// runWithArgs is run for a subcommand that takes a command to execute.
func (s *simCLI) runWithArgs(args ...string) string {
	s.t.Helper()
	var out strings.Builder
	streams := s.s
	streams.Out, streams.Err = &out, &strings.Builder{}
	if code := execute(s.t.Context(), append(args, "--masters", s.addr, "--", "true"), streams); code != cmdutil.ExitOK {
		s.t.Fatalf("hearth %s: exit code %d: %s", strings.Join(args, " "), code, streams.Err)
	}
	return out.String()
}

func TestDriverCommands_NameTheirReplacement(t *testing.T) {
	for line, want := range map[string]string{
		"drivers":               "use `hearth apps`",
		"drivers --all":         "use `hearth apps`",
		"driver list -o json":   "use `hearth apps`",
		"driver kill driver-1":  "use `hearth kill`",
		"driver kill-all --yes": "use `hearth kill --all-drivers`",
	} {
		if code, _, stderr := runLine(t, strings.Fields(line)...); code != cmdutil.ExitUsage || !strings.Contains(stderr, want) {
			t.Errorf("hearth %s: got exit code %d and %q, want %q", line, code, stderr, want)
		}
	}
}
