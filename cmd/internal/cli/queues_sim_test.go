//go:build linux

package cli

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/operator"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// expect runs a command line and checks its exit code. Its stdout and stderr together must match every
// pattern, with runs of spaces collapsed.
func (s *simCLI) expect(line string, code int, patterns ...string) {
	s.t.Helper()
	var out bytes.Buffer
	streams := s.s
	streams.Out, streams.Err = &out, &out
	streams.Env = append(streams.Env, "HEARTH_MASTERS="+s.addr)
	if got := execute(context.Background(), strings.Fields(line), streams); got != code {
		s.t.Errorf("hearth %s: exit code %d, want %d:\n%s", line, got, code, &out)
	}
	text := regexp.MustCompile(" +").ReplaceAllString(out.String(), " ")
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			s.t.Errorf("hearth %s: output does not match %q:\n%s", line, pattern, &out)
		}
	}
}

func TestSimQueues_SetShowAndDelete(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192})
		s.run("queues", "set", "etl", "--weight", "3", "--max-memory", "2g", "--preemptible=false")
		s.run("queues", "set", "etl", "--priority", "-1", "--max-cores", "2")
		s.expect("queues set etl --weight 0 --priority 9", cmdutil.ExitUsage, "weight 0: must be between")
		spec := testcluster.Sleepers("load", 2)
		spec.Queue = "etl"
		app := c.Submit(spec)
		c.Running(app, 2, 10*time.Second)
		s.expect("queues", cmdutil.ExitOK, "capacity: 4 cores, 8g",
			"FAIR ALLOCATED USED WAITING", "^etl 3 -1 2 cores, 2g 50% 50% 2 cores, .* false anyone$", `^ \S+ - - - 50% 50% 2 cores`)

		s.expect("queues delete etl", cmdutil.ExitFailed, "queue etl still has active work", string(app))
		c.Kill(app)
		s.expect("queues delete etl", cmdutil.ExitOK, "deleted queue etl")
		s.expect("queues delete etl", cmdutil.ExitUsage, "no such queue")
		s.expect("audit", cmdutil.ExitOK, "queue.etl.weight=3", "queue.etl.exists=false")

		s.run("settings", "set", "user_memory=1g", "user.alice.max_cores=8")
		s.expect("settings get", cmdutil.ExitOK, "^user.alice.max_cores 8$", "^policy fifo$")
		want := operator.UserLimitView{Name: "alice", MaxCores: 8, MaxMemoryMiB: 1024}
		if got := runJSON[operator.SettingsView](s, "settings", "get").Users; len(got) != 1 || got[0] != want {
			t.Errorf("users = %+v, want %+v", got, want)
		}
	})
}

func TestSimQueues_RefusalsReachTheSubmitter(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		s.run("queues", "set", "adhoc")
		s.expect("queues set default --users someone-else", cmdutil.ExitOK, "warning: without access tokens")
		for _, line := range []string{"submit -- true", "driver submit -- true"} {
			s.expect(line, cmdutil.ExitRejected, "may not submit to queue default", "queues: adhoc")
		}
		time.Sleep(time.Minute) // denials are audited in batches
		s.expect("audit", cmdutil.ExitOK, "submit job.*"+string(model.AuditRefused))

		s.expect("queues delete default", cmdutil.ExitOK, "reset queue default")
		s.run("settings", "set", "user_waiting=1")
		s.expect("submit --detach -- true", cmdutil.ExitOK)
		s.expect("submit -- true", cmdutil.ExitUsage, "the limit is user_waiting=1")
	})
}
