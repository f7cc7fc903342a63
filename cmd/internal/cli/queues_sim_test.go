//go:build linux

package cli

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cluster"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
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
		s.run("queue", "set", "etl", "--weight", "3", "--max-memory", "2g", "--preemptible=false")
		s.run("queue", "set", "etl", "--priority", "-1", "--max-cores", "2")
		s.expect("queue set etl --weight 0 --priority 9", cmdutil.ExitUsage, "weight 0: must be between")
		spec := testcluster.Sleepers("load", 2)
		spec.Queue = "etl"
		app := c.Submit(spec)
		c.Running(app, 2, 10*time.Second)
		s.expect("queue list -o wide", cmdutil.ExitOK, "capacity: 4 cores, 8g",
			"ALLOCATED ENTITLED USED WAITING", `^etl 3 -1 2 cores, 2g 50% 2 cores, \S+ 2 cores, .* no anyone$`,
			`^ \S+ - - - 50% 2 cores, \S+ 2 cores`)

		s.expect("queue delete etl", cmdutil.ExitFailed, "queue etl still has active work", string(app))
		c.Kill(app)
		s.expect("queue delete etl", cmdutil.ExitOK, "deleted queue etl")
		for _, line := range []string{"queue delete etl", "group grant oncall read --queue etl"} {
			s.expect(line, cmdutil.ExitUsage, `^hearth: no such queue "etl": the cluster has .*default.*hearth queue set`)
		}
		s.expect("operator audit -o wide", cmdutil.ExitOK, "queue.etl.weight=3", "queue.etl.exists=false")

		s.run("settings", "set", "user_memory=1g", "user.alice.max_cores=8")
		s.expect("settings get", cmdutil.ExitOK, "^user.alice.max_cores 8$", "^policy fifo$")
		s.expect("settings set policy fair", cmdutil.ExitOK, "^set policy$")
		s.expect("settings set policy user_cores=1", cmdutil.ExitUsage, "NAME=VALUE")
		s.expect("settings get policy", cmdutil.ExitOK, `\A(fair)\n\z`)
		s.expect("settings get -o csv", cmdutil.ExitOK, `\Aname,value$`, "^policy,fair$", "^user.alice.max_cores,8$")
		s.expect("settings get policy -o csv", cmdutil.ExitOK, `\Aname,value\npolicy,fair\n\z`)
		s.expect("settings get polcy", cmdutil.ExitFailed, "lists them all")
		want := cluster.UserLimitView{Name: "alice", MaxCores: 8, MaxMemoryMiB: 1024}
		if got := runJSON[cluster.SettingsView](s, "settings", "get").Users; len(got) != 1 || got[0] != want {
			t.Errorf("users = %+v, want %+v", got, want)
		}
	})
}

func TestSimQueues_ExplainWeightsUnderFIFO(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		const note = "`hearth settings set policy=fair`"
		s.expect("queue set etl --weight 3", cmdutil.ExitOK, note)
		s.expect("queue set etl --priority 1", cmdutil.ExitOK, `\Aset queue etl\n\z`)
		s.expect("queue list", cmdutil.ExitOK, note)
		s.run("settings", "set", "policy=fair")
		s.expect("queue set etl --weight 2", cmdutil.ExitOK, `\Aset queue etl\n\z`)
		s.expect("queue list", cmdutil.ExitOK, `^etl 2 .*\n\z`)
	})
}

func TestSimQueues_RefusalsReachTheSubmitter(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		s.run("queue", "set", "adhoc", "--users", "ann,bob", "--users", "carl")
		s.expect("queue list -o wide", cmdutil.ExitOK, "^adhoc .* ann,bob,carl$")
		s.run("queue", "set", "adhoc", "--users=")
		s.expect("queue set default --users someone-else", cmdutil.ExitOK, "warning: without access tokens")
		for _, line := range []string{"submit -- true", "submit --deploy-mode cluster -- true"} {
			s.expect(line, cmdutil.ExitRejected, "may not submit to queue default", "queues: adhoc")
		}
		time.Sleep(time.Minute) // denials are audited in batches
		s.expect("operator audit -o wide", cmdutil.ExitOK, "submit job.*"+string(model.AuditRefused))

		s.expect("queue delete default", cmdutil.ExitOK, "reset queue default")
		s.run("settings", "set", "user_waiting=1")
		s.expect("submit --detach -- true", cmdutil.ExitOK)
		s.expect("submit -- true", cmdutil.ExitUsage, "the limit is user_waiting=1")
	})
}

func TestSimListings_SayWhenEmptyAndHaveCSV(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		for line, hint := range map[string]string{
			"worker list": "hearth worker", "user list": "hearth user add", "group list": "hearth group add", "secret list": "hearth secret set",
			"webhook list": "hearth webhook set", "operator token list": "token create", "operator audit --user nobody": "without --user",
		} {
			s.expect(line, cmdutil.ExitOK, `\Ahearth: no [a-z ]+; .*`+hint+`.*\n\z`)
			if out := s.run(strings.Fields(line)...); out != "" {
				t.Errorf("hearth %s: got %q on stdout, want nothing", line, out)
			}
			s.expect(line+" -o csv", cmdutil.ExitOK, `\A[a-z_]+(,[a-z_.]+)+\n\z`)
		}
		s.expect("queue list -o csv", cmdutil.ExitOK, "^name,weight,", "^default,1,")
		s.expect("operator raft list -o csv", cmdutil.ExitOK, "^id,name,role,", ",leader,")
	})
}
