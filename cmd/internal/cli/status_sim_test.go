//go:build linux

package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/cmd/internal/cli/cluster"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func TestSimStatus_BadJobsNeedAttentionButExitZero(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		s.expect("status", cmdutil.ExitOK, `\AThe cluster cannot start jobs: there are no workers\.$`, "^- NO_WORKERS: no worker is registered")
		c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192})
		c.Running(c.Submit(testcluster.Sleepers("calm", 1)), 1, 10*time.Second)
		s.expect("status", cmdutil.ExitOK, `\AThe cluster is healthy\.$`, "^Nothing needs attention", "^cores 4 1 3")

		driver := s.submitDriver(true, 1, 64, "fail", "3")
		crashing, huge := testcluster.Sleepers("crashing", 1), testcluster.Sleepers("huge", 1)
		crashing.Command.Argv, huge.Profile.MemoryMiB = []string{"brittle", "*", "2"}, 1<<20
		service, blocked := c.Submit(crashing), c.Submit(huge)
		time.Sleep(25 * time.Second)
		s.expect("status -o wide", cmdutil.ExitOK, `\AThe cluster is healthy\.$`,
			`^- JOB_CRASHING `+string(driver)+` .*: \d+ failures, next restart in \d+s\n .*exit.* 3`,
			`^- JOB_CRASHING `+string(service)+` .*: \d+ failures, .*\n .*exit.* 1`,
			`^- JOB_BLOCKED `+string(blocked)+` .*\n .*largest worker`)
		backoff := func() int64 {
			items := runJSON[cluster.StatusView](s, "status").Attention
			return items[slices.IndexFunc(items, func(item attention.Item) bool { return item.Subject == string(driver) })].RestartInMs
		}
		before := backoff()
		time.Sleep(100 * time.Millisecond)
		if after := backoff(); after > before-100 {
			t.Errorf("the backoff went from %d ms to %d ms in 100 ms without a log entry", before, after)
		}
		items := runJSON[cluster.StatusView](s, "status").Attention
		// Simulated workers send no samples.
		items = slices.DeleteFunc(items, func(item attention.Item) bool { return item.Kind == attention.NotMeasured })
		if len(items) != 3 || items[0].Kind != attention.JobCrashing || items[0].Failures < 3 {
			t.Errorf("got %+v, want two crashing jobs with their failures, and a blocked one", items)
		}
		s.expect("kill "+string(driver), cmdutil.ExitOK)
		s.expect("kill "+string(service), cmdutil.ExitOK)
		s.expect("kill "+string(blocked), cmdutil.ExitOK)
	})
}

func TestSimStatus_NewClusterAndNewLeaderHaveNothingToFix(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		watch := func(leader *testcluster.Master) {
			s := newSimCLI(t, c, leader)
			for range 20 {
				for _, item := range runJSON[cluster.StatusView](s, "status").Attention {
					if item.Kind == attention.NotMeasured || strings.Contains(item.Text, "lags") {
						t.Fatalf("got %+v, want neither a lagging master nor a worker that cannot measure", item)
					}
				}
				time.Sleep(500 * time.Millisecond)
			}
		}
		c.StartMasters(3)
		first := c.AwaitLeader(20 * time.Second)
		c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192})
		watch(first)
		c.Settled(20 * time.Second)
		watch(c.Transfer(20 * time.Second))
	})
}
