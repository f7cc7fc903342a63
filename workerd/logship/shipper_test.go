//go:build linux

package logship

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/leaktest"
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
		ref := model.ExecutorRef{App: p.ref.App, Executor: i + 1}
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
		time.Sleep(maxHold - time.Minute)
		if held := s.Held(); len(held) != 1 {
			t.Errorf("before maxHold: got %v held, want one application", held)
		}
		ref := s.list()[0].ref
		other := model.ExecutorRef{App: ref.App, Executor: ref.Executor + 1}
		if !s.Holds(ref) || s.Holds(other) {
			t.Errorf("before maxHold: got %t for %s and %t for %s, want only the first", s.Holds(ref), ref, s.Holds(other), other)
		}
		time.Sleep(time.Minute)
		if s.Holds(ref) {
			t.Errorf("after maxHold: %s is still held", ref)
		}
		if held := s.Held(); len(held) != 0 {
			t.Errorf("after maxHold: got %v held, want none", held)
		}
	})
}
