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
	// Even if no process uses CPU time, the host is measured every maxQuietHost, and a Group every maxQuietGroup.
	// That finds changes from outside, such as a lower limit or a deleted file in a tmpfs.
	maxQuietHost, maxQuietGroup = 5 * time.Second, time.Minute
	// maxIdle is how many cgroups a poll keeps for reuse.
	maxIdle = 64
	// releaseWait is how long a killed Group may take to free its memory before another is killed.
	releaseWait = 5 * time.Second
)

// minFreeMemory returns the free bytes below which memory is short.
func minFreeMemory(memory pool) int64 { return min(memory.total/8, 256<<20+memory.total/256) }

// spareBytes is negative when memory is short.
func (s supply) spareBytes() int64 { return s.memory.free - minFreeMemory(s.memory) }

// spareTasks is negative when process IDs are short, which is when less than a quarter is free.
func (s supply) spareTasks() int64 { return s.tasks.free - s.tasks.total/4 }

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

// reading is what a poll has read from a Group's cgroup.
type reading struct {
	at        time.Time
	cpu       time.Duration // read before the other values
	hasCPU    bool
	used      int64 // bytes
	unseen    int64 // the part of used that the kernel's limit does not count
	taskCount int64
}

// refresh updates g.reading. A process needs CPU time to allocate, fork or exit, so refresh reads nothing else if
// that has not changed, unless the host is short of something. The caller holds mu.
func (g *Group) refresh(s supply) {
	cpu, hasCPU := g.cpuTime()
	quiet := hasCPU && g.reading.hasCPU && cpu == g.reading.cpu && !g.recountDue(s.at)
	short := s.spareBytes() < 0 || s.spareTasks() < 0
	if quiet && !short && s.at.Sub(g.reading.at) < maxQuietGroup {
		return
	}
	used, unseen := g.observe(), g.unseen(s)
	g.reading = reading{at: s.at, cpu: cpu, hasCPU: hasCPU, used: used + unseen, unseen: unseen, taskCount: g.tasks()}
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

	// These are from the last poll that measured the host.
	interval   time.Duration
	treeCPU    time.Duration
	validUntil time.Time // before this, other programs cannot make memory short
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

// poll enforces the limits, and returns the time until the next poll, which is shorter the less is free. If no
// process has run since the last poll and memory is plentiful, it reads one file, however many Groups there are.
func (w *watcher) poll(t *Tree, groups []*Group) time.Duration {
	cpu, hasCPU := t.cpuTime()
	quiet := hasCPU && cpu == w.treeCPU && !slices.ContainsFunc(groups, (*Group).needsPoll)
	if quiet && time.Now().Add(w.interval).Before(w.validUntil) {
		return w.interval
	}
	s := t.measure()
	w.enforce(t, groups, s)
	memoryMs, tasksMs := s.spareBytes()/bytesPerMs, s.spareTasks()/tasksPerMs
	w.interval = min(max(time.Duration(min(memoryMs, tasksMs))*time.Millisecond, minPoll), maxPoll)
	w.treeCPU = cpu
	w.validUntil = s.at.Add(min(time.Duration(memoryMs)*time.Millisecond, maxQuietHost))
	return w.interval
}

// needsPoll reports whether the Group needs a poll even if the Tree's CPU time has not changed: it is new, or
// that time does not include it, or its memory must be recounted.
func (g *Group) needsPoll() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.reading.hasCPU || g.recountDue(time.Now())
}

// enforce kills the Groups that have run into a limit, or that are to blame for a shortage of process IDs or memory.
func (w *watcher) enforce(t *Tree, groups []*Group, s supply) {
	samples := make([]sample, 0, len(groups))
	for _, g := range groups {
		g.mu.Lock()
		g.sawPIDShortage = g.sawPIDShortage || s.spareTasks() < 0
		if g.removed {
			g.mu.Unlock()
			continue
		}
		g.refresh(s)
		r := g.reading
		lostProcessToOOM := g.usage.BytesAtOOMKill > 0 && !g.spec.SurvivesOOM
		dying := g.usage.KilledByWatch || g.usage.TaskLimitHit > 0 || lostProcessToOOM
		stuck := g.usage.KilledByWatch && time.Since(g.killedAt) > releaseWait // do not count on what it holds any more
		g.mu.Unlock()
		if !stuck {
			samples = append(samples, sample{
				Group: g, used: r.used, taskCount: r.taskCount, unseen: r.unseen, dying: dying,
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
		s.adjustCeiling(largestExcess, memory)
	}
}

// adjustCeiling moves the Group's ceiling to what it could take. It reads the Group's memory again before a decrease,
// because refresh misses growth that the CPU counter does not show yet, as on a tickless CPU.
func (s sample) adjustCeiling(largestExcess int64, memory pool) {
	tolerance := minFreeMemory(memory) / 16
	to := s.spec.ceiling(s.used-s.unseen, largestExcess, memory)
	s.mu.Lock()
	if !s.removed && to < s.ceiling-tolerance {
		to = max(to, s.spec.ceiling(s.observe(), largestExcess, memory))
	}
	s.mu.Unlock()
	s.moveCeiling(to, tolerance)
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
