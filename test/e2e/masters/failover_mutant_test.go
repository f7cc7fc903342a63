//go:build e2e

package masters

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	// aloneFor limits requests to a leader that just lost both followers. It steps down after half
	// the heartbeat timeout.
	aloneFor = 120 * time.Millisecond
	// aloneTries allows for a slow machine, where the leader may step down before the request
	// arrives.
	aloneTries = 5
	// mutantSymbol is in the mutant build only.
	mutantSymbol = "raftnode.predict"
)

// Validates the history checker: it must catch a mutant build that acknowledges before committing,
// and pass the normal build.
func TestFailover_CheckerCatchesEarlyAck(t *testing.T) {
	testtier.Long(t)
	mutant := filepath.Join(t.TempDir(), "hearth-mutant")
	args := append([]string{"build", "-tags", "mutant"}, e2e.BuildFlags...)
	build := exec.Command("go", append(args, "-o", mutant, "github.com/hearthd/hearth/cmd/hearth")...)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the mutant: %v\n%s", err, out)
	}
	for name, tc := range map[string]struct {
		binary string
		found  bool
	}{"mutant": {mutant, true}, "shipped": {e2e.Binary, false}} {
		t.Run(name, func(t *testing.T) {
			if got := hasSymbol(t, tc.binary); got != tc.found {
				t.Fatalf("%s is in the binary: %t, want %t", mutantSymbol, got, tc.found)
			}
			c := e2e.NewClusterOf(t, tc.binary, e2e.Size{Workers: 1})
			e, ports, rec := e2e.NewMonitor(t), e2e.NewReservation(t), history.NewRecorder()
			acknowledged := false
			for try := 0; try < aloneTries && !acknowledged; try++ {
				acknowledged = writeWithoutQuorum(t, c, e, ports, rec)
				if !tc.found {
					break
				}
			}
			if tc.found && !acknowledged {
				testtier.Timed(t).Errorf("the mutant acknowledged nothing within %s in %d tries", aloneFor, aloneTries)
				return
			}
			if acknowledged && !tc.found {
				t.Fatal("a leader without followers acknowledged a command")
			}
			if !tc.found {
				c.Verify(t, e, rec, "")
				return
			}
			c.SameState(t) // the old leader serves no read with a token until it has caught up
			ops := rec.Operations()
			for n, m := range c.Masters {
				lines := c.ReadReplica(t, e, m, rec, e2e.ReplicaClient+n, ops)
				if len(lines) == 0 {
					t.Errorf("no lost write detected on %s", m.Name)
				}
				t.Logf("%s: %q", m.Name, lines)
			}
			err := history.Check(rec.Operations(), e2e.CheckLimit)
			if err == nil || errors.Is(err, history.ErrUndecided) {
				t.Errorf("history.Check = %v, want a violation", err)
			}
			t.Log(err)
		})
	}
}

func hasSymbol(t *testing.T, binary string) bool {
	t.Helper()
	text, err := os.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Contains(text, []byte(mutantSymbol))
}

// writeWithoutQuorum kills both followers, sends the leader two writes before it notices, and then
// kills it too. The followers restart first so that the old leader's longer log cannot win. It
// reports whether either write was acknowledged.
func writeWithoutQuorum(t *testing.T, c *e2e.Cluster, e *e2e.Monitor, ports *e2e.Reservation, rec *history.Recorder) bool {
	t.Helper()
	leader, st := e.AwaitHealthy(t, c)
	cl, err := c.Access.Client("e2e", leader.GRPC)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }() // its calls have returned
	l := &e2e.Load{Rec: rec}
	kept := e2e.LoadApp{Spec: e2e.CommandSpec("kept-"+cl.NewRequestID(), 4096, "true"), Request: cl.NewRequestID()}
	lost := e2e.LoadApp{Spec: e2e.CommandSpec("lost-"+cl.NewRequestID(), 4096, "true"), Request: cl.NewRequestID()}
	ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
	defer cancel()
	l.Register(ctx, 0, cl, kept)
	if len(l.Recent) != 1 {
		t.Fatalf("the healthy cluster did not acknowledge %s", kept.Spec.Name)
	}
	awaitReplicated(t, c, e, kept.Spec.Name)

	followers := c.Others(leader)
	for _, m := range followers {
		m.Proc.Signal(t, syscall.SIGKILL)
	}
	hasty, stop := context.WithTimeout(ctx, aloneFor)
	defer stop()
	op := history.Operation{Key: kept.Spec.Name, Kind: history.Kill, App: string(l.Recent[0].ID)}
	killed := rec.Do(op, func(op *history.Operation) {
		op.Outcome = l.Outcome(cl.KillJob(hasty, model.JobID(op.App), "sent without a quorum"))
	})
	l.Register(hasty, 0, cl, lost)
	leader.Proc.Signal(t, syscall.SIGKILL)

	for _, m := range c.Masters {
		m.Proc.AwaitEnd(t, e2e.GoneWithin)
		ports.Keep(t, m)
	}
	for _, m := range followers {
		c.LaunchOnSamePorts(t, m)
	}
	old := leader
	e2e.Eventually(t, e2e.SettleWithin, "a follower leads", func() string {
		for _, m := range c.Others(old) {
			if now, err := e.Status(t, m); err == nil && now.Term > st.Term && string(now.Leader) == m.ID {
				return ""
			}
		}
		return "none does"
	})
	c.LaunchOnSamePorts(t, old)
	e.AwaitHealthy(t, c)
	for _, line := range l.Errs {
		t.Error(line)
	}
	return killed.Outcome == history.Done || len(l.Recent) > 1
}

// awaitReplicated waits until every master has the named application.
func awaitReplicated(t *testing.T, c *e2e.Cluster, e *e2e.Monitor, name string) {
	t.Helper()
	e2e.Eventually(t, e2e.SettleWithin, name+" is on every master", func() string {
		for _, m := range c.Masters {
			ctx, cancel := context.WithTimeout(context.Background(), e2e.RequestTimeout)
			r, err := e2e.AppRecords(ctx, rpc.ClusterClient(e.To(t, m)), api.JobsRequest{})
			cancel()
			if err != nil {
				return err.Error()
			}
			found := false
			for _, a := range r.Jobs {
				found = found || a.Name == name
			}
			if !found {
				return m.Name + " does not have it"
			}
		}
		return ""
	})
}
