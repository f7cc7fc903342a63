//go:build linux

package masterd_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/masterd/recovery"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/test/testcluster"
)

// changedRule rejects a submission that the cluster's version accepts, so every later job gets another ID.
func changedRule(c *replogv1.Command) bool {
	return c.GetSubmitJob().GetSpec().GetName() == "disputed"
}

// runChangedRule gives changedRule to the masters on the given hosts when they next start.
func runChangedRule(c *testcluster.Cluster, hosts ...string) {
	c.Tune = func(host string, cfg *masterd.Config, d *masterd.Deps) {
		if slices.Contains(hosts, host) {
			cfg.Version, d.Reject = "v2", changedRule
		}
	}
}

func startCluster(c *testcluster.Cluster, masters int) (leader *testcluster.Master) {
	c.StartMasters(masters)
	c.StartWorkers(1)
	c.Settled(time.Minute)
	c.AwaitWorkers(1, time.Minute)
	awaitCheckpoint(c)
	return c.AwaitLeader(time.Second)
}

func awaitCheckpoint(c *testcluster.Cluster) {
	c.Until("a checkpoint", 10*time.Second, func() error {
		for _, m := range c.Masters() {
			if m.View().FeatureLevel() < fsm.FeatureLevel4 || m.Node.NeedsCheckpoint() {
				return fmt.Errorf("%s has none for index %d", m.Host, m.View().Index())
			}
		}
		return nil
	})
}

// runJobs starts the disputed job and a later one, which it returns.
func runJobs(c *testcluster.Cluster) model.JobID {
	c.Running(c.Submit(testcluster.Sleepers("disputed", 1)), 1, time.Minute)
	later := c.Submit(testcluster.Sleepers("later", 1))
	c.Running(later, 1, time.Minute)
	return later
}

func wantEachJobStartedOnce(t *testing.T, c *testcluster.Cluster, later model.JobID) {
	t.Helper()
	c.Settled(2 * time.Minute)
	time.Sleep(5 * time.Second)
	c.Running(later, 1, time.Minute)
	c.Agree()
	if got := c.Starts(); got != 2 {
		t.Errorf("got %d started processes, want 2", got)
	}
}

func describeFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		files[path] = "directory"
		if err != nil || d.IsDir() {
			return err
		}
		info, infoErr := d.Info()
		data, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = fmt.Sprintf("%s %x", info.ModTime(), sha256.Sum256(data))
		return errors.Join(err, infoErr)
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// wantRefusal starts the stopped master m with rule, and checks that it fails without changing a file.
func wantRefusal(t *testing.T, m *testcluster.Master, rule func(*replogv1.Command) bool, evidence string) {
	t.Helper()
	before := describeFiles(t, m.DataDir())
	started, err := masterd.New(masterd.Config{DataDir: m.DataDir()}, masterd.Deps{Logger: hclog.NewNullLogger(), Reject: rule})
	if err == nil {
		started.Close()
		t.Fatalf("%s has started", m.Host)
	}
	if !errors.Is(err, raftnode.ErrDiverged) || !strings.Contains(err.Error(), evidence) ||
		!strings.Contains(err.Error(), "the version of Hearth that wrote the log") {
		t.Errorf("%s: got %v, want ErrDiverged with %q and the fix", m.Host, err, evidence)
	}
	if diff := cmp.Diff(before, describeFiles(t, m.DataDir())); diff != "" {
		t.Errorf("the files of %s have changed (-before +after):\n%s", m.Host, diff)
	}
}

func wantDivergedExit(t *testing.T, c *testcluster.Cluster, m *testcluster.Master) {
	t.Helper()
	if err := c.AwaitExit(m); !errors.Is(err, raftnode.ErrDiverged) {
		t.Fatalf("%s has exited with %v, want ErrDiverged", m.Host, err)
	}
}

func TestSimCheckpoint_ChangedRuleDoesNotStart(t *testing.T) {
	for _, masters := range []int{1, 3} {
		t.Run(fmt.Sprint(masters, " masters"), func(t *testing.T) {
			testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
				if err := startCluster(c, masters).Node.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
				later := runJobs(c)
				awaitCheckpoint(c)
				all := c.Masters()
				for _, m := range all {
					c.KillMaster(m)
					// After a power cut only the checkpoint may remain, beside an unfinished snapshot.
					raft := filepath.Join(m.DataDir(), raftnode.Dir)
					if err := errors.Join(os.Truncate(filepath.Join(raft, "applied"), 5), os.Mkdir(filepath.Join(raft, "snapshots", "1-1-1.tmp"), 0o700)); err != nil {
						t.Fatal(err)
					}
					wantRefusal(t, m, changedRule, "the checkpoint has")
				}
				for _, m := range all {
					c.RestartMaster(m)
				}
				wantEachJobStartedOnce(t, c, later)
			})
		})
	}
}

func TestSimCheckpoint_ChangedRuleDoesNotStartBeforeTheCheckpoint(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		m := startCluster(c, 1)
		c.Submit(testcluster.Sleepers("disputed", 1))
		later := c.Submit(testcluster.Sleepers("later", 1))
		time.Sleep(500 * time.Millisecond)
		if got := c.Starts(); got != 2 {
			t.Fatalf("got %d started processes before the crash, want 2", got)
		}
		c.KillMaster(m)
		wantRefusal(t, m, changedRule, "before it stopped")
		c.RestartMaster(m)
		wantEachJobStartedOnce(t, c, later)
	})
}

// In a rolling upgrade, a master meets the disputed entry only after it has started.
func TestSimCheckpoint_UpgradedMasterStopsAndCanBeRolledBack(t *testing.T) {
	for _, role := range []string{"follower", "catching up", "new master"} {
		t.Run(role, func(t *testing.T) {
			testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
				m := c.Masters(startCluster(c, 3))[0]
				c.StopMaster(m)
				runChangedRule(c, m.Host)
				switch role {
				case "follower":
					c.RestartMaster(m)
					c.Settled(time.Minute)
				case "new master":
					c.WipeMaster(m)
				}
				later := runJobs(c)
				if !m.Up() {
					time.Sleep(2 * time.Second)
					c.RestartMaster(m)
				}
				time.Sleep(20 * time.Second)
				wantDivergedExit(t, c, m)
				wantRefusal(t, m, changedRule, "the checkpoint has")
				runChangedRule(c)
				c.RestartMaster(m)
				wantEachJobStartedOnce(t, c, later)
			})
		})
	}
}

// Once the upgraded majority has used its rule, rolling it back would stop every master.
func TestSimCheckpoint_OldMinorityIsToldToUpgrade(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		old := c.Masters(startCluster(c, 3))[0]
		runChangedRule(c, "m1", "m2", "m3")
		for _, m := range c.Masters(old) {
			c.StopMaster(m)
			c.RestartMaster(m)
			c.Settled(time.Minute)
		}
		if c.AwaitLeader(time.Minute) == old {
			c.Transfer(time.Minute)
		}
		time.Sleep(5 * time.Second) // for the leader to record the versions
		if _, err := c.TrySubmit(c.Client(), testcluster.Sleepers("disputed", 1), time.Second); err == nil {
			t.Fatal("the upgraded leader has accepted the job")
		}
		time.Sleep(5 * time.Second)
		wantDivergedExit(t, c, old)
		wantRefusal(t, old, nil, "masters of version v2 have signed")
		c.RestartMaster(old)
		c.Settled(time.Minute)
		c.Agree()
	})
}

func TestSimCheckpoint_DivergedLeaderStopsOnlyItself(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		runChangedRule(c, "m1")
		leader := startCluster(c, 3)
		faulty := c.Master(0)
		if leader != faulty {
			if err := leader.Transfer(t.Context(), faulty.ID()); err != nil {
				t.Fatal(err)
			}
			c.Settled(time.Minute)
		}
		if _, err := c.TrySubmit(c.Client(), testcluster.Sleepers("disputed", 1), time.Second); err == nil {
			t.Fatal("the faulty leader has accepted the job")
		}
		// With the wrong state in its snapshot, no version can start this master.
		if err := faulty.Node.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.ForgetSubmission("disputed")
		time.Sleep(5 * time.Second)
		wantDivergedExit(t, c, faulty)
		wantRefusal(t, faulty, nil, "the checkpoint has")
		if _, err := recovery.DryRun(faulty.DataDir(), time.Now(), false); !strings.Contains(fmt.Sprint(err), "--accept-diverged") {
			t.Errorf("quorum recovery: got %v, want a refusal that names the flag", err)
		}
		if _, err := recovery.DryRun(faulty.DataDir(), time.Now(), true); err != nil {
			t.Errorf("quorum recovery that accepts a diverged state: %v", err)
		}

		runChangedRule(c)
		for _, m := range c.Masters() {
			c.StopMaster(m)
			c.RestartMaster(m)
		}
		c.WipeMaster(faulty)
		c.RestartMaster(faulty)
		later := c.SubmitWithin(time.Minute, testcluster.Sleepers("later", 1))
		wantEachJobStartedOnce(t, c, later)
	})
}

func TestSimCheckpoint_LeaderCannotStopOthersWithAFalseCheckpoint(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		leader := startCluster(c, 3)
		later := runJobs(c)
		other := c.Masters(leader)[0]
		index, hash, wrong := leader.View().Index(), leader.View().Hash(), make([]byte, 16)
		sign := func(signer, as *testcluster.Master, index uint64, hash []byte) *replogv1.CheckpointSignature {
			return &replogv1.CheckpointSignature{Master: string(as.ID()), Signature: signer.Identity.Sign(raftnode.CheckpointStatement(index, hash))}
		}
		own := sign(leader, leader, index, wrong)
		for name, signatures := range map[string][]*replogv1.CheckpointSignature{
			"none":                {},
			"only its own":        {own},
			"its own twice":       {own, own},
			"in another's name":   {own, sign(leader, other, index, wrong)},
			"of the correct hash": {own, sign(other, other, index, hash[:])},
			"of another index":    {own, sign(other, other, index+1, wrong)},
		} {
			checkpoint := &replogv1.Checkpoint{Index: index, Hash: wrong, Signatures: signatures}
			res, err := leader.Node.Propose(t.Context(), &replogv1.Command{Kind: &replogv1.Command_Checkpoint{Checkpoint: checkpoint}})
			if err != nil || res.Err() != nil {
				t.Fatalf("signatures: %s: %v, %v", name, err, res.Err())
			}
		}
		c.Agree()
		for _, m := range c.Masters() {
			c.StopMaster(m)
			c.RestartMaster(m)
		}
		wantEachJobStartedOnce(t, c, later)
	})
}

func TestSimCheckpoint_NoMajorityRaisesAnAlarmAndStopsNobody(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		leader := startCluster(c, 3)
		others := c.Masters(leader)
		c.StopMaster(others[0])
		runChangedRule(c, others[0].Host)
		c.RestartMaster(others[0])
		c.Settled(time.Minute)
		c.StopMaster(others[1])
		later := runJobs(c)
		differ := func() bool {
			return slices.ContainsFunc(leader.Monitor.Alarms.List(), func(a api.AlarmView) bool { return a.Kind == api.AlarmStatesDiffer })
		}
		time.Sleep(10 * time.Second)
		if !differ() || !leader.Node.NeedsCheckpoint() {
			t.Fatalf("got the alarms %v, want STATES_DIFFER and no checkpoint", leader.Monitor.Alarms.List())
		}
		c.RestartMaster(others[1])
		time.Sleep(20 * time.Second)
		wantDivergedExit(t, c, others[0])
		if differ() {
			t.Error("the alarm remains although a majority agrees")
		}
		runChangedRule(c)
		c.RestartMaster(others[0])
		wantEachJobStartedOnce(t, c, later)
	})
}

func TestSimCheckpoint_OneFollowsABurstAndNoneAnIdleCluster(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		leader := startCluster(c, 3)
		runJobs(c)
		before := leader.Node.LastIndex()
		time.Sleep(90 * time.Second)
		if got := leader.Node.LastIndex() - before; got != 1 || leader.Node.NeedsCheckpoint() {
			t.Errorf("got %d entries after the last command, want one checkpoint", got)
		}
	})
}

func TestSimCheckpoint_SnapshotBetweenAnEntryAndItsCheckpoint(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		m := startCluster(c, 1)
		index, hash := m.View().Index(), m.View().Hash()
		later := runJobs(c)
		if err := m.Node.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		late := &replogv1.Checkpoint{Index: index, Hash: hash[:], Signatures: []*replogv1.CheckpointSignature{
			{Master: string(m.ID()), Signature: m.Identity.Sign(raftnode.CheckpointStatement(index, hash[:]))},
		}}
		if _, err := m.Node.Propose(t.Context(), &replogv1.Command{Kind: &replogv1.Command_Checkpoint{Checkpoint: late}}); err != nil {
			t.Fatal(err)
		}
		c.KillMaster(m)
		runChangedRule(c, m.Host) // the snapshot covers the disputed entry
		c.RestartMaster(m)
		wantEachJobStartedOnce(t, c, later)
	})
}
