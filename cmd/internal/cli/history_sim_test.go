package cli

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// want runs a command line and checks its exit code, and that stdout or stderr has each text.
func (s *simCLI) want(line string, code int, texts ...string) {
	s.t.Helper()
	var out bytes.Buffer
	streams := s.s
	streams.Out, streams.Err = &out, &out
	got := execute(s.t.Context(), append(strings.Fields(line), "--masters", s.addr), streams)
	if got != code {
		s.t.Errorf("hearth %s: got exit code %d, want %d:\n%s", line, got, code, &out)
	}
	for _, text := range texts {
		if !strings.Contains(out.String(), text) {
			s.t.Errorf("hearth %s: output lacks %q:\n%s", line, text, &out)
		}
	}
}

// evictTerminated terminates enough applications and drivers to evict all earlier full records.
// It submits as user, because an owner's records make room only for that owner's.
func (s *simCLI) evictTerminated(user string) {
	s.t.Helper()
	cl, filler := s.c.Client(), testcluster.Sleepers("filler", 1)
	filler.User, filler.Profile.Cores = user, 99
	driver := model.JobSpec{Kind: model.KindDriver, Profile: model.Profile{Cores: 99, MemoryMiB: 1}, Name: "filler", User: user, ProcessSpec: filler.ProcessSpec}
	for i := range max(model.MaxEndedApps, model.MaxEndedDrivers) {
		if _, err := cl.SubmitJob(s.t.Context(), driver); err != nil {
			s.t.Fatal(err)
		}
		filler.Name = fmt.Sprint("filler ", i)
		s.c.Kill(s.c.Submit(filler))
	}
	if err := cl.KillDrivers(s.t.Context(), ""); err != nil {
		s.t.Fatal(err)
	}
}

func TestSimHistory_CommandsWorkOnEvictedJobs(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		spec := testcluster.Sleepers("first", 1)
		spec.Kind, spec.Completions, spec.Command.Argv = model.KindBatch, 1, []string{"sleep", "2"}
		app, driver := string(c.Submit(spec)), string(s.submitDriver(false, 1, 64, "fail", "7"))
		s.want("wait "+app, 0)
		s.want("wait "+driver, 7)
		s.evictTerminated("")

		s.want("wait "+app, 0)
		s.want("job show -o wide "+app, 0, "first  FINISHED", "exit code   0", "core-seconds", "evicted")
		s.want("why "+app, 0, "FINISHED")
		s.want("kill "+app, cmdutil.ExitFailed, "already FINISHED")
		s.want("wait "+driver, 7, "FAILED")
		s.want("job show "+driver, 0, "exit code   7", "evicted")
		s.want("why "+driver, 0, "FAILED")
		s.want("kill "+driver, cmdutil.ExitFailed, "already FAILED")
		for _, path := range []string{"/jobs/" + app, "/jobs/" + driver} {
			if page := s.httpGet(m, path); !strings.Contains(page, "history") {
				t.Errorf("%s does not show an evicted job:\n%s", path, page)
			}
		}

		s.want("job list --all", 0, "showing the first 100 jobs")
		s.want("job list --state done", cmdutil.ExitUsage, "must be one of")
		for filter, want := range map[string]int{
			"--limit=0": 402, "--limit=7": 7, "--name=irs": 1, "--state=failed": 1, "--user=nobody": 0, "--queue=other": 0, "--since=1h": 100,
		} {
			if v := runJSON[api.JobsResponse](s, "job", "list", "--all", filter); len(v.Jobs) != want || (v.NextPageToken != "") != (want == 7 || want == 100) {
				t.Errorf("job list --all %s: got %d records and the next page %q, want %d", filter, len(v.Jobs), v.NextPageToken, want)
			}
		}
		time.Sleep(2 * time.Second)
		if v := runJSON[api.JobsResponse](s, "job", "list", "--all", "--since=1s"); len(v.Jobs) != 0 {
			t.Errorf("job list --since=1s: got %d records, want none", len(v.Jobs))
		}

		s.run("settings", "set", "history_max_records=5")
		s.want("job list --all --limit 0", 0, "the history is full")
		for id, commands := range map[string][]string{
			app:    {"job show", "wait", "why", "kill", "logs", "logs -f"},
			driver: {"job show", "why", "kill", "wait", "logs", "logs --grep x"},
		} {
			for _, command := range commands {
				s.want(command+" "+id, cmdutil.ExitUnknownJob, "has expired")
				s.want(command+" "+id+"999", cmdutil.ExitUnknownJob, "never existed")
			}
		}
		s.want("job show app-19", cmdutil.ExitUnknownJob, "no job has this ID or prefix")
	})
}

func TestSimNames_ShownAndAccepted(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		names := map[string]string{"m1": "twin", "m2": "twin", "m3": "third"}
		c.Tune = func(host string, cfg *masterd.Config, _ *masterd.Deps) { cfg.Name = names[host] }
		c.StartMasters(3)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, c.Master(0))
		gpu := c.StartWorkerOn("w1", workerd.Config{Name: "gpu-1", Cores: 4, MemoryMiB: 1024})
		old := c.StartWorkerOn("w2", workerd.Config{Name: "small", Cores: 1, MemoryMiB: 1024})
		replacement := c.StartWorkerOn("w3", workerd.Config{Name: "small", Cores: 1, MemoryMiB: 1024})
		c.AwaitWorkers(3, 10*time.Second)
		big := model.Profile{Cores: 4, MemoryMiB: 64}
		app := s.submit("big", big, model.KindService, "sleep", "forever")
		c.Running(app, 1, 10*time.Second)
		c.Agree()

		s.want("status", 0, "third")
		s.want("worker list", 0, "gpu-1")
		s.want("operator raft list", 0, "twin", "third")
		s.want("job show -o wide "+string(app), 0, fmt.Sprintf("%s (gpu-1)", gpu.ID()))
		for path, name := range map[string]string{"/masters": "third", "/workers": "gpu-1", "/jobs/" + string(app): "gpu-1"} {
			if !strings.Contains(s.httpGet(m, path), name) {
				t.Errorf("%s does not show %s", path, name)
			}
		}
		c.Kill(app)
		s.want("worker drain GPU-1", 0, string(gpu.ID()), "gpu-1")
		waiting := s.submit("big 2", big, model.KindService, "sleep", "forever")
		s.awaitReason(m, waiting, "(gpu-1)")
		c.Kill(waiting)
		s.want("worker undrain gpu-1", 0, "ALIVE")
		s.want("worker drain small", cmdutil.ExitUsage, `2 workers are named "small"`)
		c.StopWorker(old)
		s.want("worker drain small", 0, string(replacement.ID()))

		s.want("operator raft transfer twin", cmdutil.ExitUsage, `2 masters are named "twin"`)
		s.want("operator raft transfer third", 0)
		if leader := c.Settled(20 * time.Second); leader != c.Master(2) {
			t.Errorf("got leader %s, want m3", leader.Host)
		}
		renamed := c.Master(1)
		names["m2"] = "second"
		c.StopMaster(renamed)
		c.StartMaster(1)
		c.Until("the new name", 20*time.Second, func() error {
			if rec, _ := c.View().Master(renamed.ID()); rec.Name != "second" {
				return errors.New("not recorded")
			}
			return nil
		})
		c.DropMaster(renamed)
		c.Expect--
		s.want("operator raft leave second", 0, string(renamed.ID()))
	})
}

// A program in client mode stops its SparkContext even if it has crashed.
func TestSimHistory_UnknownOutcomeIsNoSuccess(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		registered, err := c.Client().SubmitJob(t.Context(), model.JobSpec{
			Name: "etl", User: "ann", Kind: model.KindSpark, Profile: model.Profile{MemoryMiB: 64},
			DriverAddr: "driver:1", Spark: &model.SparkSpec{MainClass: "Main", Identity: "etl"},
		})
		if err == nil {
			err = c.Client().FinishApp(t.Context(), api.FinishAppRequest{
				App: registered.Job, Token: registered.Token, State: model.JobFinished, ExitCode: model.ExitUnknown,
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		app := string(registered.Job)
		wantUnknown := func(what, text string) {
			t.Helper()
			if !strings.Contains(text, "UNKNOWN") || strings.Contains(text, "FINISHED") {
				t.Errorf("%s: want UNKNOWN and not FINISHED:\n%s", what, text)
			}
		}
		for _, line := range []string{"job list --all", "job list --all -o json"} {
			wantUnknown(line, s.run(strings.Fields(line)...))
		}
		for path, want := range map[string]string{"/json/completedapps": "FINISHED", "/metrics": `hearth_apps{state="UNKNOWN"} 1`} {
			if got := s.httpGet(m, path); !strings.Contains(got, want) {
				t.Errorf("%s lacks %s:\n%s", path, want, got)
			}
		}
		for _, evict := range []bool{false, true} {
			if evict {
				s.evictTerminated("ann")
			}
			for _, line := range []string{"job show " + app, "why " + app, "job list --state unknown", "job list --all --name etl -o json"} {
				wantUnknown(line, s.run(strings.Fields(line)...))
			}
			for _, path := range []string{"/jobs/" + app, "/v1/jobs/" + app, "/v1/jobs/" + app + "/why"} {
				wantUnknown(path, s.httpGet(m, path))
			}
			if got := s.run("job", "list", "--state", "finished"); strings.Contains(got, app) {
				t.Errorf("the finished jobs include %s:\n%s", app, got)
			}
			s.want("wait "+app, cmdutil.ExitFault, "UNKNOWN")
		}
	})
}
