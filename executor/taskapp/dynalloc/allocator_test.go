package dynalloc

import (
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
)

// simCluster grants executors immediately. Its tasks occupy slots only when a test sets busy.
type simCluster struct {
	t       *testing.T
	a       *allocator
	now     time.Time
	next    model.ExecutorID
	live    []model.ExecutorID
	waiting int
	busy    map[model.ExecutorID]int
}

func newSimCluster(t *testing.T, gang int, idleTimeout time.Duration) *simCluster {
	t.Helper()
	p := &simCluster{t: t, a: newAllocator(1, gang, idleTimeout), now: time.Unix(1000, 0), busy: map[model.ExecutorID]int{}}
	p.grant()
	return p
}

func (p *simCluster) grant() {
	for len(p.live) < p.a.target {
		p.live = append(p.live, p.next)
		p.next++
	}
}

func (p *simCluster) load() tasksched.Load {
	l := tasksched.Load{Waiting: p.waiting}
	for _, id := range p.live {
		l.Running += p.busy[id]
		l.Executors = append(l.Executors, tasksched.ExecutorInfo{ID: id, State: tasksched.ExecutorReady, Slots: p.a.slots, Running: p.busy[id]})
	}
	return l
}

// advance advances the clock and returns the successive targets.
func (p *simCluster) advance(d time.Duration) (targets []int) {
	p.t.Helper()
	for end := p.now.Add(d); p.now.Before(end); {
		p.now = p.now.Add(interval)
		for _, id := range p.a.decide(p.load(), p.now) {
			if p.busy[id] > 0 {
				p.t.Errorf("executor %d was removed with %d running tasks", id, p.busy[id])
			}
			p.live = slices.DeleteFunc(p.live, func(o model.ExecutorID) bool { return o == id })
		}
		p.grant()
		if len(targets) == 0 || targets[len(targets)-1] != p.a.target {
			targets = append(targets, p.a.target)
		}
	}
	return targets
}

func TestAllocator_RemovesOnlyIdleExecutors(t *testing.T) {
	p := newSimCluster(t, 0, 30*time.Second)
	p.waiting = 4
	p.advance(10 * time.Second)
	if len(p.live) != 4 {
		t.Fatalf("%d executors, want 4", len(p.live))
	}
	p.waiting = 0
	p.busy = map[model.ExecutorID]int{0: 1, 1: 1, 2: 1, 3: 1}
	p.advance(5 * time.Minute)
	if len(p.live) != 4 {
		t.Fatalf("%d executors while all are busy, want 4", len(p.live))
	}
	delete(p.busy, 1)
	delete(p.busy, 3)
	p.advance(29 * time.Second)
	if len(p.live) != 4 {
		t.Errorf("executors %v after 29 s of idleness, want all", p.live)
	}
	p.advance(2 * time.Second)
	if !slices.Equal(p.live, []model.ExecutorID{0, 2}) || p.a.target != 2 {
		t.Errorf("executors %v and target %d, want the busy ones", p.live, p.a.target)
	}
	// New work raises the target again.
	p.waiting = 3
	p.advance(10 * time.Second)
	if len(p.live) != 5 {
		t.Errorf("%d executors, want 5", len(p.live))
	}
}

func TestAllocator_RepeatsRemovalUntilGone(t *testing.T) {
	a := newAllocator(1, 0, time.Second)
	now := time.Unix(0, 0)
	l := tasksched.Load{Executors: []tasksched.ExecutorInfo{{ID: 7, State: tasksched.ExecutorReady, Slots: 1}}}
	a.decide(l, now)
	for range 3 {
		now = now.Add(2 * time.Second)
		if got := a.decide(l, now); !slices.Equal(got, []model.ExecutorID{7}) {
			t.Fatalf("removed %v, want [7]", got)
		}
	}
	if got := a.decide(tasksched.Load{}, now); len(got) != 0 || len(a.leaving) != 0 {
		t.Errorf("after exit: removed %v, leaving %v, want none", got, a.leaving)
	}
}

func TestAllocator_FollowsDemand(t *testing.T) {
	p := newSimCluster(t, 0, 3*time.Second)
	p.waiting = 12
	if got := p.advance(time.Second); !slices.Equal(got, []int{12}) {
		t.Errorf("12 tasks: targets %v, want [12]", got)
	}
	p.waiting, p.busy = 0, map[model.ExecutorID]int{5: 1}
	if got := p.advance(4 * time.Second); !slices.Equal(got, []int{12, 11, 1}) || !slices.Equal(p.live, []model.ExecutorID{5}) {
		t.Errorf("one task: targets %v and executors %v, want [12 11 1] and the busy one", got, p.live)
	}
	p.waiting = 200
	if got, want := p.advance(time.Second), []int{34, 100, 201}; !slices.Equal(got, want) {
		t.Errorf("more input: targets %v, want %v", got, want)
	}
}

func TestAllocator_StartsAndReleasesTheGang(t *testing.T) {
	p := newSimCluster(t, 4, 3*time.Second)
	p.waiting = 1
	if got := p.advance(time.Second); !slices.Equal(got, []int{4}) {
		t.Errorf("targets %v, want [4]", got)
	}
	p.waiting, p.busy = 0, map[model.ExecutorID]int{2: 1}
	if p.advance(4 * time.Second); !slices.Equal(p.live, []model.ExecutorID{2}) {
		t.Errorf("executors %v, want only the busy one", p.live)
	}
}
