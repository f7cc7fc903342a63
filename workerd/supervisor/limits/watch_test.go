//go:build linux

package limits

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/cgroup"
)

// fakeTree returns a v2 Tree with n Groups, each of which has used 5 µs of CPU time and holds 100 bytes.
func fakeTree(t *testing.T, n int) (tree *Tree, groups []*Group) {
	t.Helper()
	base := cgroup.Dir(t.TempDir())
	tree = newTree(node{true, map[string]cgroup.Dir{Memory: base, PIDs: base}}, "worker")
	writeFiles(t, tree.dirs[Memory], map[string]string{"cpu.stat": fmt.Sprint("usage_usec ", 5*n)})
	for i := range n {
		g := &Group{node: tree.child(fmt.Sprint("x-", i)), tree: tree}
		writeFiles(t, g.dirs[Memory], map[string]string{"cpu.stat": "usage_usec 5", "memory.stat": "active_anon 100"})
		groups = append(groups, g)
	}
	return tree, groups
}

func TestRefresh_SkipsOnlyQuietGroupsOnAHealthyHost(t *testing.T) {
	const stale, fresh = 100, 200
	plenty, none := pool{1 << 40, 1 << 40}, pool{1 << 40, 0}
	for name, c := range map[string]struct {
		cpu           string
		after         time.Duration
		memory, tasks pool
		want          int64
	}{
		"quiet":                {"usage_usec 5", time.Second, plenty, plenty, stale},
		"has run":              {"usage_usec 6", time.Second, plenty, plenty, fresh},
		"unknown CPU time":     {"", time.Second, plenty, plenty, fresh},
		"quiet for long":       {"usage_usec 5", maxQuietGroup, plenty, plenty, fresh},
		"short of memory":      {"usage_usec 5", time.Second, none, plenty, fresh},
		"short of process IDs": {"usage_usec 5", time.Second, plenty, none, fresh},
	} {
		_, groups := fakeTree(t, 1)
		g, began := groups[0], time.Now()
		g.refresh(supply{at: began, memory: plenty, tasks: plenty})
		writeFiles(t, g.dirs[Memory], map[string]string{"cpu.stat": c.cpu, "memory.stat": fmt.Sprint("active_anon ", fresh)})
		g.refresh(supply{at: began.Add(c.after), memory: c.memory, tasks: c.tasks})
		diff(t, name, g.reading.used, c.want)
	}
}

// idleWatcher returns a watcher that has polled the Groups, on a host whose memory would last for an hour.
func idleWatcher(tree *Tree, groups []*Group) *watcher {
	w := new(watcher)
	w.poll(tree, groups)
	w.validUntil = time.Now().Add(time.Hour)
	return w
}

// Every file that a poll reads allocates.
func TestPoll_CostAtRestDoesNotGrowWithGroups(t *testing.T) {
	allocations := func(n int) float64 {
		tree, groups := fakeTree(t, n)
		w := idleWatcher(tree, groups)
		return testing.AllocsPerRun(100, func() { w.poll(tree, groups) })
	}
	if one, many := allocations(1), allocations(20); many > one+1 {
		t.Errorf("a poll allocates %v times for one quiet Group and %v times for 20, want no difference", one, many)
	}
}

func TestPoll_ResumesFullPolling(t *testing.T) {
	for name, change := range map[string]func(*Tree, *Group, *watcher){
		"a process has run":       func(tree *Tree, _ *Group, _ *watcher) { _ = tree.dirs[Memory].Write("cpu.stat", "usage_usec 6") },
		"a Group is not counted":  func(_ *Tree, g *Group, _ *watcher) { g.reading.hasCPU = false },
		"a recount is due":        func(_ *Tree, g *Group, _ *watcher) { g.recountAt = time.Now() },
		"memory could turn short": func(_ *Tree, _ *Group, w *watcher) { w.validUntil = time.Now() },
	} {
		tree, groups := fakeTree(t, 1)
		g, w := groups[0], idleWatcher(tree, groups)
		writeFiles(t, g.dirs[Memory], map[string]string{"cpu.stat": "usage_usec 6", "memory.stat": "active_anon 200"})
		change(tree, g, w)
		w.poll(tree, groups)
		g.mu.Lock()
		used := g.usage.PeakBytes // unlike g.reading, a recount in the background does not reset it
		g.mu.Unlock()
		diff(t, name, used, int64(200))
	}
}

func TestShareMemory_RereadsAGroupBeforeLoweringItsCeiling(t *testing.T) {
	const gib = 1 << 30
	_, groups := fakeTree(t, 1)
	g := groups[0]
	g.spec.AllocatedBytes, g.ceiling = gib, 10*gib
	// The Group has grown from 1 to 7 GiB since it was last read.
	writeFiles(t, g.dirs[Memory], map[string]string{"memory.stat": fmt.Sprint("active_anon ", 7*gib), "memory.max": "max"})
	new(watcher).shareMemory([]sample{{Group: g, used: gib}}, pool{total: 16 * gib, free: 3 * gib})
	if g.ceiling < 9*gib {
		t.Errorf("got a ceiling of %d MiB for a Group that uses 7 GiB while 3 GiB are free", g.ceiling>>20)
	}
}
