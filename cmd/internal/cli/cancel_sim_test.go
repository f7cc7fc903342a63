package cli

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/test/testcluster"
)

func withOneWorker(t *testing.T, test func(*testing.T, *simCLI)) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		test(t, s)
	})
}

// A workflow engine cancels all jobs that were active at its last poll.
func TestSimKill_ContinuesAfterTerminatedTarget(t *testing.T) {
	withOneWorker(t, func(_ *testing.T, s *simCLI) {
		driver, app := string(s.submitDriver(false, 1, 64, "fail", "7")), string(s.c.Submit(testcluster.Sleepers("old", 1)))
		s.want("wait "+driver, 7)
		s.want("kill "+app+"/0", 0)
		time.Sleep(20 * time.Second)
		s.want("kill "+driver+" "+app+"/0 "+app, cmdutil.ExitFailed, "already FAILED", "told to stop: "+app)
		s.want("wait --timeout 1m "+app, cmdutil.ExitKilled)
	})
}

func TestSimSubmit_KillOnInterrupt(t *testing.T) {
	withOneWorker(t, func(t *testing.T, s *simCLI) {
		for _, tc := range []struct {
			submit string
			code   int
		}{
			{"submit --private-dir --wait --kill-on-interrupt", cmdutil.ExitKilled},
			{"submit --cores 99 --kill-on-interrupt", cmdutil.ExitKilled},
			{"submit --deploy-mode cluster --follow --kill-on-interrupt", cmdutil.ExitKilled},
			{"submit --private-dir --wait", cmdutil.ExitTimeout},
		} {
			ctx, interrupt := context.WithCancel(t.Context())
			time.AfterFunc(5*time.Second, interrupt)
			var out strings.Builder
			streams := s.s
			streams.Out, streams.Err = &out, &out
			args := strings.Fields(tc.submit + " --memory 64m --masters " + s.addr + " -- sleep forever")
			if got := execute(ctx, args, streams); got != cmdutil.ExitKilled {
				t.Errorf("%s: got exit code %d, want 130:\n%s", tc.submit, got, &out)
			}
			hadProcess := tc.code == cmdutil.ExitKilled && !strings.Contains(tc.submit, "--cores 99")
			if strings.Contains(out.String(), "interrupted: stopping") != hadProcess {
				t.Errorf("%s: want \"stopping\" only if a process may still run:\n%s", tc.submit, &out)
			}
			s.want("wait --timeout 20s "+regexp.MustCompile(`(app|driver)-[\d-]+`).FindString(out.String()), tc.code)
		}
		s.want("submit --detach --kill-on-interrupt true", cmdutil.ExitUsage, "mutually exclusive")
	})
}

func TestSimLogs_InterruptedFollowReportsNoError(t *testing.T) {
	withOneWorker(t, func(t *testing.T, s *simCLI) {
		app := string(s.c.Submit(testcluster.Sleepers("etl", 1)))
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(5*time.Second, interrupt)
		var out strings.Builder
		streams := s.s
		streams.Out, streams.Err = &out, &out
		code := execute(ctx, []string{"logs", "--follow", "--masters", s.addr, app}, streams)
		if code != cmdutil.ExitKilled || strings.Contains(out.String(), "hearth:") {
			t.Errorf("got exit code %d, want 130 and no error:\n%s", code, &out)
		}
	})
}

// --timeout covers the whole job, so it must not also be how long an interrupted command lingers.
func TestSimSubmit_KillOnInterruptGivesUpWithoutMasters(t *testing.T) {
	withOneWorker(t, func(t *testing.T, s *simCLI) {
		time.AfterFunc(3*time.Second, func() { s.c.Net.Isolate(s.c.Master(0).Host) })
		for _, stage := range []string{"waiting", "submitting"} {
			ctx, interrupt := context.WithCancel(t.Context())
			time.AfterFunc(5*time.Second, interrupt)
			var out strings.Builder
			streams, began := s.s, time.Now()
			streams.Out, streams.Err = &out, &out
			args := "submit --private-dir --wait --kill-on-interrupt --timeout 3m --memory 64m --masters " + s.addr + " -- sleep forever"
			code := execute(ctx, strings.Fields(args), streams)
			if took := time.Since(began); code == 0 || took > 6*time.Second+cmdutil.DefaultTimeout {
				t.Errorf("interrupted while %s: got exit code %d after %s:\n%s", stage, code, took, &out)
			}
			if stage == "waiting" && !strings.Contains(out.String(), "may still be active") {
				t.Errorf("no warning about the job in:\n%s", &out)
			}
		}
	})
}
