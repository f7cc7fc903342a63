//go:build linux

package workerd

import (
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/state"
)

// currentFence is the newest fence that sessionAgent has accepted.
var currentFence = wire.Fence{
	Cluster: model.ClusterIdentity{ID: "c", Epoch: 2, EpochID: 2}, Term: 7, Incarnation: 1, ViewIndex: 100,
}

// sessionAgent returns a batchAgent that can also handle Welcome and Reregister.
func sessionAgent(t *testing.T) *agent {
	t.Helper()
	a, _ := batchAgent(t)
	dir := t.TempDir()
	var err error
	if a.id, err = state.OpenIdentity(dir, time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.id.Close() })
	if a.masters, err = state.OpenMasters(filepath.Join(dir, "masters"), nil, a.log); err != nil {
		t.Fatal(err)
	}
	a.publishIdentity = func(model.ClusterIdentity, uint64) {}
	a.addSeeds = func([]string) {}
	if err := a.fence.Admit(currentFence); err != nil {
		t.Fatal(err)
	}
	return a
}

// serveCall runs the agent's loop for a method that calls do once.
func serveCall(a *agent, method func() error) error {
	result := make(chan error)
	go func() { result <- method() }()
	a.batch(<-a.calls)
	return <-result
}

// hasEffect handles a request without performing its effects, and reports whether it changed anything.
func hasEffect(a *agent, d wire.WorkerDown) bool {
	a.batching = true
	a.handleRequest(d)
	return len(a.effects) > 0 || len(a.table.Inventory()) > 0
}

// fencedMessages maps each field of wire.WorkerDown that has a fence to a function that delivers such a
// message and reports whether the agent obeyed it.
var fencedMessages = map[string]func(*testing.T, *agent, wire.Fence) bool{
	"Welcome": func(t *testing.T, a *agent, f wire.Fence) bool {
		err := serveCall(a, func() error {
			return a.Welcome(t.Context(), "m1:7070", &wire.WorkerWelcome{Fence: f}, make(chan wire.WorkerUp))
		})
		return err == nil || a.up != nil
	},
	"Reregister": func(t *testing.T, a *agent, f wire.Fence) bool {
		err := serveCall(a, func() error { return a.Reregister(t.Context(), &wire.Reregister{Fence: f}) })
		return err == nil || a.id.Incarnation != currentFence.Incarnation
	},
	"Launch": func(_ *testing.T, a *agent, f wire.Fence) bool {
		launch := launchOf(ref(0))
		launch.Fence = f
		return hasEffect(a, wire.WorkerDown{Launch: launch})
	},
	"Kill": func(_ *testing.T, a *agent, f wire.Fence) bool {
		return hasEffect(a, wire.WorkerDown{Kill: &wire.KillRequest{Fence: f, Ref: ref(0)}})
	},
	"AppEnded": func(_ *testing.T, a *agent, f wire.Fence) bool {
		return hasEffect(a, wire.WorkerDown{AppEnded: &wire.AppEndedNotice{Fence: f, App: ref(0).Job}})
	},
	"Purge": func(t *testing.T, a *agent, f wire.Fence) bool {
		a.backgroundCtx = t.Context()
		a.handleRequest(wire.WorkerDown{Purge: &wire.PurgeRequest{Fence: f}})
		if a.stopPurge == nil {
			return false
		}
		a.stopPurge()
		a.background.Wait()
		return true
	},
}

func TestAgent_FencesEveryLeaderMessage(t *testing.T) {
	staleFences := map[string]func(*wire.Fence){
		"older term":          func(f *wire.Fence) { f.Term-- },
		"older epoch":         func(f *wire.Fence) { f.Cluster = model.ClusterIdentity{ID: "c", Epoch: 1, EpochID: 1} },
		"another cluster":     func(f *wire.Fence) { f.Cluster.ID = "other" },
		"older view":          func(f *wire.Fence) { f.ViewIndex-- },
		"another incarnation": func(f *wire.Fence) { f.Incarnation++ },
	}
	for field := range reflect.TypeFor[wire.WorkerDown]().Fields() {
		if _, fenced := field.Type.Elem().FieldByName("Fence"); !fenced {
			continue
		}
		t.Run(field.Name, func(t *testing.T) {
			obeys, ok := fencedMessages[field.Name]
			if !ok {
				t.Fatal("the message has a fence: add it to fencedMessages")
			}
			a := sessionAgent(t)
			for name, makeStale := range staleFences {
				if field.Name == "Reregister" && (name == "older view" || name == "another incarnation") {
					continue // see state.Fence.AdmitTerm
				}
				stale := currentFence
				makeStale(&stale)
				if obeys(t, a, stale) {
					t.Fatalf("%s: got obeyed, want ignored", name)
				}
			}
			if !obeys(t, a, currentFence) {
				t.Error("current fence: got ignored, want obeyed")
			}
		})
	}
}

func TestAgent_HoldsSamplesDuringAPause(t *testing.T) {
	a := sessionAgent(t)
	began := time.Now()
	a.handleRequest(wire.WorkerDown{StatsPause: &wire.StatsPause{Ms: 20_000}})
	a.lastStats = &wire.WorkerStats{}
	err := serveCall(a, func() error {
		return a.Welcome(t.Context(), "m1:7070", &wire.WorkerWelcome{Fence: currentFence}, make(chan wire.WorkerUp))
	})
	if err != nil {
		t.Fatal(err)
	}
	up, wake := a.unsentStats(began)
	if up != nil || wake.Before(began.Add(20*time.Second)) {
		t.Fatalf("on a new session: got %+v and a wait of %s, want nothing for 20s", up, wake.Sub(began))
	}
	if up, _ := a.unsentStats(wake); up == nil || up.Stats != a.lastStats {
		t.Errorf("after the pause: got %+v, want the last sample", up)
	}
}
