package raftnode

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode/transport"
)

func TestSimConfirmCurrent_WaitsForQueuedProposalsAndWritesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newRig(t, seed, 3, nil)
		defer r.stop()
		lead := r.leader()
		before := r.propose("first").Index
		if _, err := lead.node.ProposeDeferred(t.Context(), []*replogv1.Command{command("queued")}, time.Hour); err != nil {
			t.Fatal(err)
		}
		var callers sync.WaitGroup
		for range 200 {
			callers.Go(func() {
				if err := lead.node.ConfirmCurrent(t.Context()); err != nil || lead.node.AppliedIndex() == before {
					t.Errorf("got %v at index %d, want success after the queued proposal", err, lead.node.AppliedIndex())
				}
			})
		}
		callers.Wait()
		if last := lead.node.LastIndex(); last != before+1 {
			t.Errorf("the log ends at %d, want only the queued proposal after %d", last, before)
		}
		if err := r.standbyOf(lead).node.ConfirmCurrent(t.Context()); !errors.Is(err, model.ErrNotLeader) {
			t.Errorf("a standby got %v, want ErrNotLeader", err)
		}
	})
}

func TestSimConfirmCurrent_WaitsForTheEntryBeforeOneThatTimedOut(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newRig(t, seed, 3, nil)
		defer r.stop()
		lead := r.leader()
		before := r.propose("first").Index
		betweenChecks := time.Now().Truncate(storeCheckInterval).Add(3 * storeCheckInterval / 2)
		time.Sleep(time.Until(betweenChecks))
		r.setDisk(func(m *member, _ string) error {
			if m == lead {
				time.Sleep(transport.RPCTimeout + 2*time.Millisecond) // ends before the watchdog's next check
			} else {
				time.Sleep(2 * time.Second)
			}
			return nil
		})
		defer r.setDisk(nil)
		var slow sync.WaitGroup
		defer slow.Wait()
		slow.Go(func() { _, _ = lead.node.Propose(t.Context(), command("slow")) })
		time.Sleep(time.Millisecond)
		if _, err := lead.node.Propose(t.Context(), command("late")); !errors.Is(err, model.ErrOverloaded) {
			t.Fatalf("got %v, want ErrOverloaded", err)
		}
		if err := lead.node.ConfirmCurrent(t.Context()); err != nil || lead.node.AppliedIndex() == before {
			t.Errorf("got %v at index %d, want success after the slow entry", err, lead.node.AppliedIndex())
		}
	})
}
