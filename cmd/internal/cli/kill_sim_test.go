package cli

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// deploySlow submits a driver or a service that replaces its name and needs 8 s after SIGTERM.
func (s *simCLI) deploySlow(kind model.Kind, name string) string {
	s.t.Helper()
	process := model.ProcessSpec{Command: model.Command{Argv: []string{"lingering", "8"}}, Replace: true}
	defer time.Sleep(2 * time.Second) // it starts, unless it has to wait
	if kind == model.KindDriver {
		spec := model.JobSpec{Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64}, Name: name, User: client.UserName(), ProcessSpec: process}
		r, err := s.c.Client().SubmitJob(s.t.Context(), spec)
		if err != nil {
			s.t.Fatal(err)
		}
		return string(r.Job)
	}
	spec := testcluster.Sleepers(name, 1)
	spec.User, spec.ProcessSpec = client.UserName(), process
	r, err := s.c.Client().SubmitJob(s.t.Context(), spec)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(r.Job)
}

func (s *simCLI) wantNoProcess() {
	s.t.Helper()
	if runs := s.c.Worker(0).Runs(); len(runs) > 0 {
		s.t.Errorf("%v still run", runs)
	}
}

func TestSimKill_WaitReturnsAfterTheLastExit(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		for _, kind := range []model.Kind{model.KindDriver, model.KindService} {
			id := s.deploySlow(kind, "stream")
			s.want("kill stream", 0, "stopping "+id)
			if job := runJSON[api.JobView](s, "job", "show", id); job.Stopping != 1 {
				t.Errorf("%s has %d stopping processes, want 1", id, job.Stopping)
			}
			s.want("kill --wait --timeout 1s stream", cmdutil.ExitTimeout, "may still run")
			s.want("kill --wait --timeout 1d stream", 0, "killed "+id)
			s.wantNoProcess()

			id = s.deploySlow(kind, "stream")
			s.want("kill "+id, 0)
			s.want("kill --wait --yes --user "+client.UserName(), 0)
			s.wantNoProcess()
		}

		finished := string(s.c.Submit(quickJob()))
		s.want("wait "+finished, 0)
		s.want("kill --wait "+finished, 0, "(already FINISHED)")

		service := s.deploySlow(model.KindService, "stream")
		s.want("kill --wait stream/0", 0, "killed "+service+"/0")
		if e, _ := s.c.View().Executor(model.ExecutorRef{Job: model.JobID(service)}); !e.State.Terminal() {
			t.Errorf("the executor is %s", e.State)
		}
	})
}

func TestSimKill_NameMeansTheReplacement(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		for _, kinds := range [][2]model.Kind{{model.KindDriver, model.KindService}, {model.KindService, model.KindDriver}} {
			old, next := s.deploySlow(kinds[0], "stream"), s.deploySlow(kinds[1], "stream")
			waits := "waits for " + old + " to exit, which it replaces"
			s.want("job show -o wide stream", 0, next+"  stream  WAITING", waits)
			s.want("why -o wide stream", 0, next, waits)
			s.want("why -o json stream", 0, "REPLACING", "ENDING")
			s.want("job list --state waiting -o json", 0, next, "REPLACING")
			if job := runJSON[api.JobView](s, "job", "show", "stream"); !job.Replacing || len(job.Replaces) != 1 || string(job.Replaces[0]) != old {
				t.Errorf("got replacing %t and replaces %v, want %s", job.Replacing, job.Replaces, old)
			}
			s.want("kill stream", 0, "killed "+next)
			s.want("wait stream", cmdutil.ExitKilled, next)
			s.want("kill --wait stream", 0, "killed "+next)
			s.wantNoProcess()
		}
	})
}

func TestSimJob_NameMayEndInANumber(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		parent, id := s.deploySlow(model.KindService, "etl"), s.deploySlow(model.KindService, "etl/0")
		s.want("why etl/0", 0, id)
		s.want("logs etl/0", 1, "stdout of "+id+"/0") // simulated processes have no log
		s.want("logs etl/0/0/stderr", 1, "stderr of "+id+"/0")
		s.want("kill etl/0", 0, "stopping "+id+";")
		s.want("job show etl", 0, parent+"  etl  RUNNING")
	})
}
