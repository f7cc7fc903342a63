//go:build linux

package limits

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// Watch assumes that usage grows by at most this much per millisecond, and polls again before that could cause a
	// shortage.
	bytesPerMs, tasksPerMs = 4 << 20, 50
	// minPoll and maxPoll bound the time between two polls.
	minPoll, maxPoll = 25 * time.Millisecond, time.Second
	// maxIdle is how many cgroups a poll keeps for reuse.
	maxIdle = 64
	// releaseWait is how long a killed Group may take to free its memory before another is killed.
	releaseWait = 5 * time.Second
)

// minFreeMemory returns the free bytes below which memory is short.
func minFreeMemory(memory pool) int64 { return min(memory.total/8, 256<<20+memory.total/256) }

// ceiling returns the kernel's memory limit for a Group, which stops it if it exhausts the host between two polls.
// That is what it uses plus the idle memory, but at least its allocation plus largestExcess, so that the kernel does
// not kill it while another Group is further above its allocation. It is never above the hard limit.
func (s Spec) ceiling(used, largestExcess int64, memory pool) int64 {
	if s.AllocatedBytes == 0 {
		return s.HardLimitBytes
	}
	idle := memory.free - min(minFreeMemory(memory), memory.free)/2
	return min(max(used+idle, s.AllocatedBytes+largestExcess), cmp.Or(s.HardLimitBytes, unlimited))
}

// sample is a Group at one poll.
type sample struct {
	*Group
	used      int64 // bytes
	unseen    int64 // the part of used that the kernel's limit does not count
	taskCount int64
	dying     bool // it has been killed, or has run into a limit and is killed in this poll
}

func (s sample) excess() int64 { return s.used - s.spec.AllocatedBytes }

// watcher is the state that Watch keeps between polls.
type watcher struct {
	firstVictim *Group    // has maxOOMScore, so that the kernel kills it first
	shortSince  time.Time // zero unless memory is short
}

// Watch kills Groups that cause a shortage or have run into a limit, until stop is closed. It polls while any cgroup
// exists, and otherwise sleeps until one is created.
func (t *Tree) Watch(stop <-chan struct{}) {
	var w watcher
	for {
		t.mu.Lock()
		t.dropIdle(maxIdle)
		if time.Since(t.supply.at) > maxPoll { // nothing has started for that long, so keep no cgroup for reuse
			t.dropIdle(0)
		}
		groups, idle := slices.Collect(maps.Values(t.groups)), len(t.idle)
		t.mu.Unlock()
		wake, wait := t.created, (<-chan time.Time)(nil)
		if len(groups)+idle > 0 {
			wake, wait = nil, time.After(w.poll(t, groups))
		}
		select {
		case <-wake:
		case <-wait:
		case <-stop:
			return
		}
	}
}

// poll measures the host and each Group once. It kills the Groups that have run into a limit, or that are to blame
// for a shortage of process IDs or memory. It returns the time until the next poll, which is shorter the less is free.
func (w *watcher) poll(t *Tree, groups []*Group) time.Duration {
	s := t.measure()
	spareTasks := s.tasks.free - s.tasks.total/4 // process IDs are short when less than a quarter is free
	samples := make([]sample, 0, len(groups))
	for _, g := range groups {
		g.mu.Lock()
		g.sawPIDShortage = g.sawPIDShortage || spareTasks < 0
		if g.removed {
			g.mu.Unlock()
			continue
		}
		used, unseen := g.observe(), g.unseen(s)
		lostProcessToOOM := g.usage.BytesAtOOMKill > 0 && !g.spec.SurvivesOOM
		dying := g.usage.KilledByWatch || g.usage.TaskLimitHit > 0 || lostProcessToOOM
		stuck := g.usage.KilledByWatch && time.Since(g.killedAt) > releaseWait // do not count on what it holds any more
		g.mu.Unlock()
		if !stuck {
			samples = append(samples, sample{
				Group: g, used: used + unseen, taskCount: g.tasks(), unseen: unseen, dying: dying,
			})
		}
	}
	victims := taskVictims(samples, s.tasks)
	for _, v := range victims {
		v.markKilled(killCause{tasks: v.taskCount}) // stop all of them from forking first, because killing is slow
	}
	for _, v := range victims {
		v.killFor(killCause{})
	}
	for _, v := range samples {
		if v.dying {
			v.killFor(killCause{})
		}
	}
	if t.Has(Memory) {
		w.shareMemory(samples, s.memory)
	}
	ms := min((s.memory.free-minFreeMemory(s.memory))/bytesPerMs, spareTasks/tasksPerMs)
	return min(max(time.Duration(ms)*time.Millisecond, minPoll), maxPoll)
}

// taskVictims returns the Groups with the most tasks per core, as many as it takes to free a quarter of all
// process IDs. It spares Groups that together hold at most a quarter, since they did not cause the shortage.
func taskVictims(samples []sample, tasks pool) (victims []sample) {
	var held int64
	for _, s := range samples {
		if s.dying {
			tasks.free += s.taskCount
		} else {
			held += s.taskCount
		}
	}
	mostPerCoreFirst := func(a, b sample) int {
		return cmp.Compare(b.taskCount*int64(a.spec.Cores), a.taskCount*int64(b.spec.Cores))
	}
	slices.SortFunc(samples, mostPerCoreFirst)
	quarter := tasks.total / 4
	for _, s := range samples {
		if tasks.free >= quarter || held <= quarter {
			break
		}
		if !s.dying && s.spec.AllocatedBytes > 0 { // a daemon has no allocation, and is exempt
			victims = append(victims, s)
			tasks.free += s.taskCount
			held -= s.taskCount
		}
	}
	return victims
}

// shareMemory kills the Group furthest above its allocation if memory is short, unless another is already dying and
// will free some. In case memory runs out before the next poll, it prepares the kernel to make the same choice: that
// Group gets the highest oom_score_adj, and each Group's limit moves to what it could take.
func (w *watcher) shareMemory(samples []sample, memory pool) {
	var worst sample
	var largestExcess int64
	anyDying := false
	for _, s := range samples {
		anyDying = anyDying || s.dying
		if s.spec.AllocatedBytes > 0 && s.excess() > largestExcess {
			worst, largestExcess = s, s.excess()
		}
	}
	switch {
	case memory.free >= minFreeMemory(memory) || largestExcess == 0 || anyDying:
		w.shortSince = time.Time{}
	case w.shortSince.IsZero():
		w.shortSince = time.Now()
	// Several workers may share a host. A smaller excess waits longer, so that the one with the largest acts first.
	case time.Since(w.shortSince).Seconds() >= min(1, float64(minFreeMemory(memory))/float64(largestExcess)/4):
		worst.killFor(killCause{bytes: worst.used})
	}
	if w.firstVictim != worst.Group {
		if w.firstVictim != nil {
			w.firstVictim.setOOMScore(w.firstVictim.oomScore)
		}
		w.firstVictim = worst.Group
		if w.firstVictim != nil {
			w.firstVictim.setOOMScore(maxOOMScore)
		}
	}
	for _, s := range samples {
		s.moveCeiling(s.spec.ceiling(s.used-s.unseen, largestExcess, memory), minFreeMemory(memory)/16)
	}
}

// moveCeiling changes the kernel's memory limit for the Group. It skips a decrease of at most tolerance bytes.
func (g *Group) moveCeiling(to, tolerance int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	negligible := to <= g.ceiling && to >= g.ceiling-tolerance
	if g.removed || negligible {
		return
	}
	if g.set(g.limitFile(), to) == nil { // otherwise the next poll retries
		g.ceiling = to
	}
}
