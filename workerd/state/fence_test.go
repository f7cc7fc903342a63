//go:build linux

package state

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"pgregory.net/rapid"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

func testFence(t *testing.T, path string) *Fence {
	t.Helper()
	f, err := OpenFence(path, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	f.SetIncarnation(7)
	return f
}

var (
	clusterA1 = model.ClusterIdentity{ID: "a", Epoch: 1, EpochID: 11}
	clusterA2 = model.ClusterIdentity{ID: "a", Epoch: 2, EpochID: 22}
)

func TestFence_RejectsStaleOrForeign(t *testing.T) {
	base := wire.Fence{Cluster: clusterA1, Term: 5, Incarnation: 7, ViewIndex: 100}
	for _, c := range []struct {
		name string
		o    wire.Fence
		want error
	}{
		{"an identical token", base, nil},
		{"a later view", wire.Fence{Cluster: clusterA1, Term: 5, Incarnation: 7, ViewIndex: 101}, nil},
		{"an earlier view", wire.Fence{Cluster: clusterA1, Term: 5, Incarnation: 7, ViewIndex: 99}, errStaleView},
		{"a later term", wire.Fence{Cluster: clusterA1, Term: 6, Incarnation: 7, ViewIndex: 100}, nil},
		{"an earlier term", wire.Fence{Cluster: clusterA1, Term: 4, Incarnation: 7, ViewIndex: 200}, errStaleTerm},
		{"another incarnation", wire.Fence{Cluster: clusterA1, Term: 5, Incarnation: 8, ViewIndex: 200}, errIncarnation},
		{"another cluster", wire.Fence{Cluster: model.ClusterIdentity{ID: "b", Epoch: 9}, Term: 9, Incarnation: 7, ViewIndex: 200}, model.ErrForeignCluster},
		{"no cluster", wire.Fence{Term: 9, Incarnation: 7, ViewIndex: 200}, errNoCluster},
		{"an earlier epoch", wire.Fence{Cluster: model.ClusterIdentity{ID: "a"}, Term: 9, Incarnation: 7, ViewIndex: 200}, model.ErrStaleEpoch},
		{
			"the same epoch from another recovery",
			wire.Fence{
				Cluster: model.ClusterIdentity{ID: "a", Epoch: 1, EpochID: 12},
				Term:    9, Incarnation: 7, ViewIndex: 200,
			},
			model.ErrStaleEpoch,
		},
		{"a later epoch with a lower term", wire.Fence{Cluster: clusterA2, Term: 1, Incarnation: 7, ViewIndex: 100}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := testFence(t, filepath.Join(t.TempDir(), "fence.json"))
			if err := f.Admit(base); err != nil {
				t.Fatal(err)
			}
			if err := f.Admit(c.o); !errors.Is(err, c.want) || (c.want == nil && err != nil) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestFence_TermSurvivesRestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fence.json")
	if err := testFence(t, path).Admit(wire.Fence{Cluster: clusterA1, Term: 5, Incarnation: 7}); err != nil {
		t.Fatal(err)
	}
	f := testFence(t, path)
	if err := f.Admit(wire.Fence{Cluster: clusterA1, Term: 4, Incarnation: 7}); !errors.Is(err, errStaleTerm) {
		t.Errorf("got %v, want errStaleTerm", err)
	}
	if err := f.Admit(wire.Fence{Cluster: clusterA1, Term: 5, Incarnation: 7}); err != nil {
		t.Error(err)
	}
}

func TestFence_SaveFails(t *testing.T) {
	f := testFence(t, filepath.Join(t.TempDir(), "fence.json"))
	full := errors.New("disk full")
	f.save = func(string, any) error { return full }
	o := wire.Fence{Cluster: clusterA1, Term: 5, Incarnation: 7}
	if err := f.Admit(o); !errors.Is(err, full) {
		t.Errorf("got %v, want the disk error", err)
	}
	f.save = func(string, any) error { return nil }
	if err := f.Admit(o); err != nil {
		t.Errorf("after the disk recovered: %v", err)
	}

	f.save = func(string, any) error { return full }
	next := o
	next.Term++
	if err := f.Admit(next); err != nil {
		t.Errorf("a new term of the same cluster: %v", err)
	}
	if err := f.Admit(o); !errors.Is(err, errStaleTerm) {
		t.Errorf("the previous term: got %v, want %v", err, errStaleTerm)
	}
}

// Compares the fence with a model over random requests, restarts and new sessions.
func TestFence_RandomRequests(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		disk := map[string]fenceState{}
		open := func() *Fence {
			f := &Fence{path: "x", log: hclog.NewNullLogger(), cluster: disk["x"].Cluster, term: disk["x"].Term}
			f.save = func(path string, v any) error { disk[path] = v.(fenceState); return nil }
			return f
		}
		f := open()
		incarnation := uint64(1)
		f.SetIncarnation(incarnation)
		var best, view [2]uint64 // best is the accepted (epoch, term); view[1] is the view index
		for range 100 {
			switch rapid.IntRange(0, 19).Draw(r, "what") {
			case 0: // restart
				f = open()
				incarnation++
				f.SetIncarnation(incarnation)
				view = [2]uint64{}
			case 1: // a new session does not reset the view index
				f.SetIncarnation(incarnation)
			}
			o := wire.Fence{
				Cluster:     rapid.SampledFrom([]model.ClusterIdentity{clusterA1, clusterA1, clusterA2, {ID: "b", Epoch: 3}, {}}).Draw(r, "cluster"),
				Term:        rapid.Uint64Range(1, 6).Draw(r, "term"),
				Incarnation: rapid.Uint64Range(max(incarnation, 2)-1, incarnation+1).Draw(r, "incarnation"),
				ViewIndex:   rapid.Uint64Range(0, 20).Draw(r, "view"),
			}
			first := best == [2]uint64{}
			stale := o.Incarnation != incarnation || o.Cluster.IsZero() ||
				(!first && o.Cluster.ID != disk["x"].Cluster.ID) ||
				(!first && o.Cluster.Epoch < best[0]) ||
				(!first && o.Cluster.Epoch == best[0] && o.Term < best[1]) ||
				(o.Cluster == disk["x"].Cluster && o.ViewIndex < view[1])
			err := f.Admit(o)
			if stale && err == nil {
				r.Fatalf("accepted %+v after %v, view %v", o, best, view)
			}
			if !stale && err != nil {
				r.Fatalf("rejected %+v after %v, view %v: %v", o, best, view, err)
			}
			if d := disk["x"]; !d.Cluster.IsZero() {
				best = [2]uint64{d.Cluster.Epoch, d.Term}
			}
			if err == nil {
				view[1] = o.ViewIndex
				if best != [2]uint64{o.Cluster.Epoch, o.Term} {
					r.Fatalf("accepted %+v but persisted %v", o, best)
				}
			}
		}
	})
}
