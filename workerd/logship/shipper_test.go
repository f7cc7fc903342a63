//go:build linux

package logship

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/wire"
)

// withBacklog returns a Shipper that has no masters, and n exited processes with output.
func withBacklog(t *testing.T, n model.ExecutorID) *Shipper {
	p, work, _ := newDriver(t)
	s := New(Deps{
		Dir: work, Log: hclog.NewNullLogger(), Masters: func() []string { return nil }, Changed: func(context.Context) {},
		Running: func(context.Context) (map[model.ExecutorRef]bool, error) { return map[model.ExecutorRef]bool{}, nil },
	})
	for i := range n {
		ref := model.ExecutorRef{Job: p.ref.Job, Executor: i + 1}
		os.MkdirAll(filepath.Join(work.Path(), ref.String()), 0o700)
		os.WriteFile(filepath.Join(work.Path(), ref.String(), "stdout"), []byte("output"), 0o600)
		s.Track(ref, "")
	}
	return s
}

func TestShipper_SlowStoreGetsSmallerBatches(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		s := withBacklog(t, 40)
		for range 10 {
			s.pass(t.Context(), true, func(_ context.Context, pieces []wire.LogPiece) error {
				if len(pieces) > 10 {
					return context.DeadlineExceeded
				}
				return nil
			})
		}
		if s.Pending() {
			t.Errorf("%d processes are not archived", len(s.list()))
		}
	})
}

// Ann's job exits while Bob has a backlog of several minutes.
func TestShipper_BacklogDoesNotDelayOtherOwners(t *testing.T) {
	for name, c := range map[string]struct {
		annsProcesses int
		sendTime      time.Duration
	}{
		"one log":    {1, 0},
		"an array":   {100, 0},
		"slow store": {1, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			leaktest.Bubble(t, func(t *testing.T) {
				s := withBacklog(t, 0)
				track(t, s, "app-20260101000000-0001", "bob", 200, 16<<20)
				const anns = model.JobID("app-20260101000000-0002")
				exited, began := false, time.Now()
				send := func(context.Context, []wire.LogPiece) error {
					if !exited {
						track(t, s, anns, "ann", c.annsProcesses, 100)
						exited = true
					}
					time.Sleep(c.sendTime)
					return nil
				}
				waiting := func() bool { return !exited || s.AppsAwaitingArchive()[anns] }
				limit := 3*maxPassTime + 3*c.sendTime
				for waiting() && time.Since(began) < limit {
					s.pass(t.Context(), false, send)
				}
				if took := time.Since(began); waiting() || took > limit {
					t.Errorf("after %s, Ann's logs are waiting: %t; want them archived within %s", took, waiting(), limit)
				}
			})
		})
	}
}

// track adds exited processes whose stdout has the given size.
func track(t *testing.T, s *Shipper, app model.JobID, owner string, processes int, size int64) {
	for i := range processes {
		ref := model.ExecutorRef{Job: app, Executor: model.ExecutorID(i)}
		dir := filepath.Join(s.Dir.Path(), ref.String())
		err := errors.Join(
			os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/../.hearth", []byte(owner), 0o600),
			os.WriteFile(dir+"/stdout", nil, 0o600), os.Truncate(dir+"/stdout", size),
		)
		if err != nil {
			t.Fatal(err)
		}
		s.Track(ref, "")
	}
}

func TestShipper_EarlierFailureDoesNotEndAStop(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		s := withBacklog(t, 1)
		for range 2 {
			if s.Hurry(); s.Stuck() {
				t.Error("stuck before an attempt")
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			s.Run(ctx)
			if cancel(); !s.Stuck() {
				t.Error("not stuck after a failure")
			}
		}
	})
}

func TestShipper_HoldsUnarchivedLogsWhileArchiveFails(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		s := withBacklog(t, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s.Run(ctx)
		if !s.failing() {
			t.Fatal("precondition failed: the archive is not failing")
		}
		time.Sleep(maxPruneDelay - time.Minute)
		if held := s.AppsAwaitingArchive(); len(held) != 1 {
			t.Errorf("before maxPruneDelay: got %v held, want one application", held)
		}
		ref := s.list()[0].ref
		other := model.ExecutorRef{Job: ref.Job, Executor: ref.Executor + 1}
		if !s.AwaitsArchive(ref) || s.AwaitsArchive(other) {
			t.Errorf("before maxPruneDelay: got %t for %s and %t for %s, want only the first", s.AwaitsArchive(ref), ref, s.AwaitsArchive(other), other)
		}
		time.Sleep(time.Minute)
		if s.AwaitsArchive(ref) {
			t.Errorf("after maxPruneDelay: %s is still held", ref)
		}
		if held := s.AppsAwaitingArchive(); len(held) != 0 {
			t.Errorf("after maxPruneDelay: got %v held, want none", held)
		}
	})
}
