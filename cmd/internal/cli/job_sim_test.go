package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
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
			s.want("job show -o wide "+job, 0, id+"  etl.py (etl)  RUNNING",
				"of 2 allocated cores", "of 192m memory", string(first)+"/0", "driver size 1 core,")
			s.want("why "+job, 0, "Job "+id+" (etl.py) is RUNNING")
			s.want("wait --timeout 1s "+job, cmdutil.ExitTimeout)
			executor, target := fmt.Sprintf("%s/%d", first, n), fmt.Sprintf("%s/%d", job, n)
			if !strings.HasPrefix(job, "app-") {
				s.want("kill "+target, cmdutil.ExitUsage, "is an attempt", "`hearth kill "+executor+"`", "`hearth kill "+id+"`")
				target = executor
			}
			s.want("kill "+target, 0, "stopping "+executor)
			time.Sleep(5 * time.Second) // for the replacement
		}
		jobs := runJSON[api.JobsResponse](s, "job", "list").Jobs
		if len(jobs) != 1 || jobs[0].Kind != model.KindService || jobs[0].Allocated.Cores != 2 || jobs[0].Running != 1 {
			t.Errorf("got %+v, want one job with a driver and an executor", jobs)
		}
		s.want("kill "+string(first), 0, "stopping "+id)
		time.Sleep(30 * time.Second)

		var totals []int64
		for _, phase := range []string{"ended", "evicted"} {
			for _, job := range ways {
				s.want("job show -o wide "+job, 0, id+"  etl.py (etl)  KILLED", "attempts    1\n", "peak size   2 executors, 3 cores, 256m")
				s.want("why "+job, 0, "Job "+id+" (etl.py) was KILLED")
				s.want("job show -o wide "+job, 0, id, "application "+string(first))
				s.want("wait "+job, cmdutil.ExitKilled, id)
				s.want("kill "+job, 0, id+" (already KILLED)")
			}
			job := runJSON[api.JobView](s, "job", "show", id)
			if job.Evicted != (phase == "evicted") || job.EndedExecutors[model.CauseKill] != len(ways)+1 {
				t.Errorf("%s: got evicted %t and exits %v", phase, job.Evicted, job.EndedExecutors)
			}
			if diff := cmp.Diff([]model.JobID{first}, job.Apps); diff != "" || job.CoreMs <= job.Driver.CoreMs {
				t.Errorf("%s: the job has %d core-ms, and its driver is %+v", phase, job.CoreMs, job.Driver)
			}
			totals = append(totals, job.CoreMs)
			for _, name := range []string{"etl.py", "etl"} {
				rows := runJSON[api.JobsResponse](s, "job", "list", "--all", "--name", name, "--state", "killed").Jobs
				if len(rows) != 1 || rows[0].ID != driver || rows[0].AppName != "etl" || rows[0].CoreMs != job.CoreMs {
					t.Errorf("%s: job list --name %s has %+v, want the job", phase, name, rows)
				}
			}
			if phase == "ended" {
				if jobs := runJSON[api.JobsResponse](s, "job", "list", "--all").Jobs; len(jobs) != 1 {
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
		if jobs := runJSON[api.JobsResponse](s, "job", "list").Jobs; len(jobs) != 0 {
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
		rows := runJSON[api.JobsResponse](s, "job", "list", "--all", "--state", "failed").Jobs
		if len(rows) != 1 || string(rows[0].ID) != failed || rows[0].Parent != driver {
			t.Errorf("got the history %+v, want the failed batch job with its driver", rows)
		}
		s.c.Running(model.JobID(web), 1, 10*time.Second)
		jobs := runJSON[api.JobsResponse](s, "job", "list").Jobs
		if len(jobs) != 3 || jobs[0].Allocated.Cores != 1 || len(jobs[0].Apps) != 0 {
			t.Errorf("got %+v, want the driver on its own, a batch job and a service", jobs)
		}
		s.want("job show web", 0, web+"  web  RUNNING", string(driver))
		s.want("usage --by job", 0, string(driver), etl, web)
		s.want("kill --wait etl", 0, "killed "+etl)

		step := submit(quickJob(), "step", "sleep", "forever")
		s.c.Running(model.JobID(step), 1, 10*time.Second)
		inside.want("kill step", 0, "stopping "+step)
		inside.want("wait --timeout 1m step", cmdutil.ExitKilled)
		inside.want("logs --follow --timeout 1m step", 1, "output of "+step+"/0") // simulated processes have no log

		s.want("job show scheduler", 0, "scheduler  RUNNING")
		s.want("kill scheduler", 0)
		s.want("wait --timeout 1m web", cmdutil.ExitKilled)
	})
}

func TestSimJob_SupervisedDriverThatKeepsFailing(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		driver := s.startDriver("etl.py", 5, "brittle", "*", "20")
		first := s.registerFor(driver, 1, "etl", 99)
		second := s.registerFor(driver, 1, "etl", 99)
		s.want("why -o wide "+string(driver), 0, "can never get the executors", "Application "+string(first))
		if list := runJSON[api.JobsResponse](s, "job", "list", "--state", "waiting").Jobs; len(list) != 1 || list[0].ID != driver || list[0].Target != 2 {
			t.Errorf("got the queue %+v, want one job that wants two executors", list)
		}
		for attempt := 2; attempt <= 5; attempt++ {
			s.awaitAttempt(driver, attempt)
			if got := runJSON[api.JobsResponse](s, "job", "list").Jobs[0].Crashing; got != (attempt > 3) {
				t.Errorf("attempt %d: got crashing %t", attempt, got)
			}
			s.want("wait --timeout 1s "+string(first), cmdutil.ExitTimeout)
		}
		s.want("why -o wide "+string(first), 0, "keeps crashing, most recently in attempt 4")
		s.want("job list", 0, " CRASHING ")
		s.match("job list --state crashing --all", 0, `\A.*\n`+string(driver)+` .* CRASHING .*\n\z`)
		if rows := runJSON[api.JobsResponse](s, "job", "list", "--all").Jobs; len(rows) != 1 || rows[0].Terminal {
			t.Errorf("got %+v, want only the active job, and none of its terminated applications", rows)
		}

		const cause = "executor 0 failed: exit code 52"
		last := s.registerFor(driver, 5, "etl", 1, "SIM_CRASH=1")
		s.want("wait "+string(first), 1, cause, "failed 5 times")
		job := runJSON[api.JobView](s, "wait", string(s.c.Submit(quickJob()))) // JSON needs exit code 0
		if job.Driver != nil || job.State != model.JobFinished {
			t.Errorf("got %+v, want a finished job without a driver", job)
		}
		for range 2 {
			job := runJSON[api.JobView](s, "job", "show", string(second))
			if diff := cmp.Diff([]model.JobID{first, second, last}, job.Apps); diff != "" {
				t.Errorf("applications (-want +got):\n%s", diff)
			}
			if job.Crashing || job.State != model.JobFailed || strings.Count(job.Reason, cause) != 1 {
				t.Errorf("got %s (%s) with crashing %t, want a failure with %q", job.State, job.Reason, job.Crashing, cause)
			}
			s.want("job list --state failed -o wide", 0, cause)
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
		ann.want("job show etl", 0, old+"  etl  KILLED")

		active := submit(ann, "etl")
		ann.want("why etl", 0, active)
		other := submit(ann, "etl")
		ann.want("why etl", 0, other)
		ann.want("kill etl", cmdutil.ExitUsage, "matches 2 active jobs", active+" (WAITING, submitted 20", other)
		ann.want("kill "+active+" "+other, 0)
		ann.want("wait etl", cmdutil.ExitKilled, "etl is "+other)

		submit(ann, bobs)
		ann.want("job show "+bobs, 0, bobs+"  etl  WAITING")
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

func TestSimJob_NameMeansTheLatestRun(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		const submit = "submit --private-dir --name etl -- "
		s.printedID(submit + "sleep forever")
		latest := s.printedID(submit + "fail 7")
		s.want("wait etl", 7, "etl is "+latest+", submitted ")
		s.want("why etl", 0, "Job "+latest+" (etl) has FAILED")
		s.want("job show etl", 0, latest+"  etl  FAILED")
		s.want("job show etl --submission", 0, "etl is "+latest, "fail 7")
		s.want("operator audit --job etl", 0, latest)
		s.want("logs etl", 1, "etl is "+latest) // simulated processes have no log

		awaited := s.printedID(submit + "sleep 20")
		submitted := make(chan string)
		time.AfterFunc(5*time.Second, func() { submitted <- s.printedID(submit + "fail 7") })
		if job := runJSON[api.JobView](s, "wait", "etl"); string(job.ID) != awaited {
			t.Errorf("the wait has moved from %s to %s", awaited, job.ID)
		}
		<-submitted
	})
}

func TestSimJob_JSONIsAlwaysTheJob(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		for _, line := range []string{
			"submit -o json --deploy-mode cluster --name etl --wait -- sleep 1",
			"wait -o json etl", "job show -o json etl", "spark submit -o json --status etl", "rerun -o json --detach etl",
		} {
			var job api.JobView
			if err := json.Unmarshal([]byte(s.match(line, 0)), &job); err != nil || job.DeployMode != api.DeployCluster || job.Driver == nil {
				t.Errorf("%s: got %+v, %v; want a job with its driver", line, job, err)
			}
		}
	})
}

func TestSimJobList_FiltersAndSaysWhatItOmits(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		if out := s.match("job list", 0, "no active jobs; add --all"); out != "" {
			t.Errorf("an empty list printed %q on stdout", out)
		}
		failed := s.match("submit --private-dir --name broken --wait -- fail 7", 7)
		executors := s.printedID("submit --detach --cores 64 --name large -- true")
		driver := s.printedID("submit --detach --cores 64 --deploy-mode cluster --name large -- true")

		s.match("job list", 0, `\AID NAME USER STATE CORES AGE REASON\n`+executors+` large \S+ WAITING 0 \d+s no worker has 64 cores\n`+driver+` .*\n\z`)
		s.match("job list --state Failed", 0, "^"+failed+" broken .* FAILED .*exit code 7")
		s.match("job list --since 1d -o csv", 0, `\Aid,name,user,kind,state,reason,exit_code(,[a-z_.]+){16}$`, "^"+failed+",broken,")
		s.match("job list --all --limit 2", 0, "showing the first 2 jobs, and more match")
		s.match("job list --name broken", 0, "no active jobs match")
		s.match("job list --state crashing", 0, "no jobs match")
		s.match("job list --state crashed", cmdutil.ExitUsage, "must be one of WAITING, .*, CRASHING")
		s.match("kill broken", cmdutil.ExitFailed, `\Ahearth: cannot kill `+failed+`: it is already FAILED\n\z`)
		s.match("job list --limit -1", cmdutil.ExitUsage, "must not be negative")

		waiting := runJSON[api.JobsResponse](s, "job", "list", "--state", "waiting").Jobs
		if len(waiting) != 2 || waiting[0].Wait.Position != 1 || waiting[1].Wait.Position != 2 {
			t.Fatalf("got %+v, want two jobs in scheduling order", waiting)
		}
		s.match("job list --state waiting --limit 1", 0, "^"+string(waiting[0].ID), "showing the first 1 job,")
		s.match("status", 0, executors+` large .* no worker has 64 cores`)

		// Like a Spark shell with dynamic allocation, this job is WAITING but asks for nothing.
		idle, err := s.c.Client().SubmitJob(t.Context(), model.JobSpec{
			Name: "shell", Kind: model.KindService, Executors: 1, Profile: model.Profile{Cores: 64, MemoryMiB: 64},
			ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
		})
		if err == nil {
			err = s.c.Client().SetTargets(t.Context(), api.SetTargetsRequest{App: idle.Job, Token: idle.Token, Totals: map[int]int{0: 0}})
		}
		if err != nil {
			t.Fatal(err)
		}
		s.match("job list --state waiting", 0, `cores\n`+string(idle.Job)+` shell \S+ WAITING 0 \d+s -\n\z`)
		s.c.Kill(idle.Job) // the cluster's final check expects a service to have its executors
	})
}

func TestSimSubmit_SaysHowToStopWaiting(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		const queued = "the job stays queued if you press Ctrl-C; --detach skips this wait"
		for flag, hint := range map[string]string{"": queued, "--follow": queued, "--kill-on-interrupt": "Ctrl-C kills the job; --detach"} {
			s.expect("submit --cores 500 --timeout 5s "+flag+" -- sleep 600", cmdutil.ExitTimeout,
				"WAITING for 2s: it cannot start on this cluster as it is: .*\nhearth: "+hint)
		}
	})
}

func TestSimJob_ReasonsNameTheWorker(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		c.StartWorkerOn("w1", workerd.Config{Name: "node1", Cores: 4, MemoryMiB: 4096})
		c.AwaitWorkers(1, 10*time.Second)
		const named = `exit code 7 on worker node1`
		s.match("submit --private-dir --name batch --wait -- fail 7", 7, named)
		s.match("submit --private-dir --retries 1 --follow -- fail 7", 7, "on node1, FAILED")
		s.match("submit --deploy-mode cluster --name nightly --schedule @yearly -- fail 7", 0)
		s.match("schedule run nightly --wait", 7, named)
		s.match("submit --deploy-mode cluster --name paused --retries 1 --retry-delay 1h -- fail 7", 0)
		time.Sleep(10 * time.Second)
		for _, line := range []string{"job show batch", "job list --all", "schedule show nightly", "why paused"} {
			s.match(line+" -o wide", 0, named)
		}
		s.match("kill paused", 0)
	})
}

func TestSimJob_ActiveJobHasNoExitCode(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		job := runJSON[api.JobView](s, "job", "show", string(s.startDriver("etl", 0, "sleep", "forever")))
		got := []int{job.ExitCode, job.Attempts[0].ExitCode}
		if diff := cmp.Diff([]int{-1, -1}, got); diff != "" {
			t.Errorf("exit codes of the job and the attempt (-want +got):\n%s", diff)
		}
	})
}

func TestSimJob_HasOneKindEverywhere(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		s := startSparkMaster(t, c)
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		want := func(kind string, commands ...string) {
			t.Helper()
			for _, command := range commands {
				v := runJSON[map[string]any](s, strings.Fields(command)...)
				if got := fmt.Sprint(v["kind"], "/", v["deploy_mode"]); got != kind {
					t.Errorf("%s: got %s, want %s", command, got, kind)
				}
			}
		}
		kinds := map[string]string{} // by ID
		for kind, command := range map[string]string{
			"spark/cluster":   "spark submit --detach s3a://jobs/etl.py",
			"batch/cluster":   "submit --deploy-mode cluster -- sleep forever",
			"service/cluster": "submit --deploy-mode cluster --supervise -- sleep forever",
			"batch/":          "submit -- sleep forever",
		} {
			id := strings.TrimSpace(s.match(command, 0))
			want(kind, "job show "+id, "why "+id, "job show --submission "+id)
			s.want("kill --wait "+id, 0)
			kinds[id] = kind
		}
		s.evictTerminated(client.UserName())
		for id, kind := range kinds {
			want(kind, "job show "+id, "why "+id, "job show --submission "+id)
		}
		s.match("spark submit --name nightly --schedule @yearly s3a://jobs/etl.py", 0)
		want("spark/cluster", "schedule show nightly", "why nightly", "schedule show --submission nightly")
	})
}

func TestSimJob_ReleasedExecutorIsNotKilled(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		driver := s.startDriver("etl", 0, "sleep", "30")
		app := s.registerFor(driver, 1, "etl", 1)
		s.c.Running(app, 1, 10*time.Second)
		s.want("kill "+string(app)+"/0", 0)
		s.want("wait etl", 0)
		time.Sleep(30 * time.Second)
		s.want("job show etl", 0, "/0  KILLED", "/1  RELEASED")
		s.want("job show -o wide etl", 0, "1 killed, 1 released")
		e := runJSON[api.JobView](s, "job", "show", "etl").Executors[1]
		if e.State != model.ExecutorExited || e.ExitCode != -1 || e.Signal != 0 {
			t.Errorf("got %+v, want it EXITED without an exit code or a signal", e)
		}
	})
}
