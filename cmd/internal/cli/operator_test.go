package cli

import (
	"context"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/admin"
)

// No master is running, so each error comes before any request.
func TestOperatorCommands_MistakesNameTheFix(t *testing.T) {
	for line, want := range map[string]string{
		"worker drain":                      "--host or --self",
		"worker drain --wait":               "--host or --self",
		"worker drain --data-dir w":         "--data-dir needs --self",
		"worker drain --self node7":         "--self takes no worker",
		"worker drain --self --dead":        "--self takes no --dead",
		"worker drain --self --masters m:1": "--self takes no --masters",
		"worker undrain":                    "hearth worker list",
		"worker lisst":                      "hearth worker list",
		"queue set etl weight=3":            "--weight 3",
		"queue set etl --preemptible false": "--preemptible=false",
		"secret set DB hunter2":             "at the prompt",
		"secret set DB=hunter2":             "at the prompt",
		"user add":                          "hearth user add ann",
		"operator token create ann":         "--user",
		"operator ca issue master m1":       "master/m1",
		"operator audit --since 11/30/2026": "7d",
	} {
		code, stdout, stderr := runLine(t, strings.Fields(line)...)
		if code != cmdutil.ExitUsage || stdout != "" || !strings.Contains(stderr, want) || strings.Contains(stderr, "hunter2") {
			t.Errorf("%s: exit code %d, output %q, errors %q; want %q", line, code, stdout, stderr, want)
		}
	}
}

func TestQueue_HelpSaysWhereWaitingJobsAre(t *testing.T) {
	if code, stdout, _ := runLine(t, "queue"); code != cmdutil.ExitOK || !strings.Contains(stdout, "hearth job list --state waiting") {
		t.Errorf("exit code %d, output %q", code, stdout)
	}
}

// drainingWorker has one executor, and then logs to archive, for a few polls each.
type drainingWorker struct {
	admin.Worker
	polls atomic.Int32
	terms atomic.Pointer[model.DrainTerms]
}

func (w *drainingWorker) Decommission(_ context.Context, terms model.DrainTerms) error {
	w.terms.Store(&terms)
	return nil
}

func (w *drainingWorker) Status(context.Context) (admin.Status, error) {
	n := w.polls.Add(1)
	v := admin.Status{Worker: "worker-1", Archiving: n <= 5}
	if n <= 3 {
		v.Executors = []admin.StatusExecutor{{State: model.ExecutorRunning}}
	}
	return v, nil
}

func TestWorkerDrain_SelfNeedsNoMaster(t *testing.T) {
	dir, err := os.MkdirTemp("", "drain") //nolint:usetesting // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	listener, err := net.Listen("unix", admin.SocketPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	worker := &drainingWorker{}
	ctx, cancel := context.WithCancel(t.Context())
	var server sync.WaitGroup
	server.Go(func() {
		if err := admin.NewControlServer(hclog.NewNullLogger(), listener, worker, nil).Run(ctx); err != nil {
			t.Error(err)
		}
	})
	defer server.Wait()
	defer cancel()

	code, stdout, stderr := runLine(t, "worker", "drain", "--self", "--data-dir", dir, "--deadline", "1d", "--reason", "power")
	if code != cmdutil.ExitOK || stdout != "worker-1 is draining and runs 1 executor\n" {
		t.Fatalf("exit code %d, output %q, errors %q", code, stdout, stderr)
	}
	if got, want := *worker.terms.Load(), (model.DrainTerms{Reason: "power", DeadlineMs: model.Day.Milliseconds()}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	code, stdout, stderr = runLine(t, "worker", "drain", "--self", "--data-dir", dir, "--wait")
	if code != cmdutil.ExitOK || stdout != "worker-1 is drained\n" || worker.polls.Load() <= 5 {
		t.Errorf("--wait: exit code %d after %d polls, output %q, errors %q", code, worker.polls.Load(), stdout, stderr)
	}
}
