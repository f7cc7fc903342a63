package web

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/web/widget"
)

// SnapshotCache shares one recent Snapshot between all requests. It is safe for concurrent use;
// concurrent callers wait for a single refresh.
type SnapshotCache struct {
	take func() (Snapshot, error)

	mu    sync.Mutex
	snap  *Snapshot
	taken time.Time     // monotonic
	cost  time.Duration // duration of the last refresh
}

// NewSnapshotCache returns a cache that refreshes itself by calling take.
func NewSnapshotCache(take func() (Snapshot, error)) *SnapshotCache {
	return &SnapshotCache{take: take}
}

// Snapshot returns a snapshot that is at most one second old. The cheaper a snapshot is to build,
// the sooner it is refreshed.
func (c *SnapshotCache) Snapshot() (*Snapshot, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.snap != nil && time.Since(c.taken) < min(max(freshFactor*c.cost, minFresh), maxFresh) {
		return c.snap, nil
	}
	began := time.Now()
	snap, err := c.take()
	if err != nil {
		return nil, fmt.Errorf("read cluster state: %w", err)
	}
	snap.sums = snap.sumUp()
	snap.sortedWorkers = degradedFirst(snap.Cluster.Workers)
	snap.noWorkers, snap.findings = attention.WhyNoWorkers(snap.Cluster.Workers), &findings{}
	snap.health = sync.OnceValue(func() attention.ClusterHealth { return attention.Health(snap.Cluster) })
	snap.names = sync.OnceValue(snap.namesByID)
	c.snap, c.taken, c.cost = &snap, time.Now(), time.Since(began)
	return c.snap, nil
}

func (s *Snapshot) namesByID() map[string]string {
	names := make(map[string]string)
	for _, jobs := range [][]api.JobView{s.Cluster.Jobs, s.Ended} {
		for i := range jobs {
			job := &jobs[i]
			names[string(job.ID)] = job.Name
			for _, app := range job.Apps {
				names[string(app)] = job.Name
			}
		}
	}
	for i := range s.Cluster.Workers {
		w := &s.Cluster.Workers[i]
		names[string(w.ID)] = cmp.Or(w.Name, w.Hostname)
	}
	return names
}

// status returns the view of the RPC Status. s may have jobs that who may not see.
func (s *Snapshot) status(who api.Reader) api.ClusterView {
	status := s.Cluster
	status.Jobs = []api.JobView{}
	var shortlist attention.Shortlist
	for i := range s.Cluster.Jobs {
		if shortlist.Add(&s.Cluster.Jobs[i]) {
			status.Jobs = append(status.Jobs, s.jobFor(who, s.Cluster.Jobs[i]))
		}
	}
	status.ActiveJobs, status.CrashingJobs = shortlist.Active, shortlist.Crashing
	return status
}

// jobFor returns a job of the snapshot without what who may not see. In cluster mode, its links lead to the Spark UI
// of an application, which can be in another queue.
func (s *Snapshot) jobFor(who api.Reader, job api.JobView) api.JobView {
	for _, queue := range s.OtherQueues[job.ID] {
		if !who.Sees(api.Ownership{User: job.User, Driver: job.ID, Queue: queue}) {
			job.UIURL, job.HistoryURL = "", ""
		}
	}
	return who.Job(job)
}

func mapped[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i := range list {
		out[i] = f(list[i])
	}
	return out
}

// worker finds a worker by id or unique prefix.
func (s *Snapshot) worker(id string) (api.WorkerView, error) {
	var found []api.WorkerView
	for _, w := range s.Cluster.Workers {
		if string(w.ID) == id {
			return w, nil
		}
		if id != "" && strings.HasPrefix(string(w.ID), id) {
			found = append(found, w)
		}
	}
	switch len(found) {
	case 0:
		return api.WorkerView{}, fmt.Errorf("%w: worker %q", model.ErrNotFound, id)
	case 1:
		return found[0], nil
	}
	return api.WorkerView{}, fmt.Errorf("%w: prefix %q matches %d workers", model.ErrInvalid, id, len(found))
}

// Totals are the aggregates of a snapshot.
type Totals struct {
	Workers         map[model.WorkerState]int
	Apps            map[model.JobState]int    // includes retained terminated applications
	Drivers         map[driverstate.State]int // includes retained terminated drivers
	Waiting         int                       // queued drivers
	Cores           int                       // core and memory totals exclude DEAD and LEFT workers
	CoresAllocated  int
	CoresOverbooked int   // the part of CoresAllocated that exceeds the offers of single workers
	Memory          int64 // MiB
	MemoryAllocated int64
	Live            int // executors that count against targets
	Running         int
	Holding         int // executors that hold resources, including those being killed
	JobsRunning     int
	JobsWaiting     int          // see attention.Waits
	Used            api.UsedView // by the processes on all workers
}

// Worker counts the workers in a state.
func (t Totals) Worker(state string) int { return t.Workers[model.WorkerState(state)] }

// WorkersAway counts the workers that accept no work and have not left, as in "1 unreachable, 2 dead".
func (t Totals) WorkersAway() string {
	var list []string
	for _, state := range model.WorkerStates() {
		expected := state == model.WorkerAlive || state == model.WorkerLeft
		if t.Workers[state] > 0 && !expected {
			list = append(list, widget.Number(t.Workers[state])+" "+strings.ToLower(string(state)))
		}
	}
	return strings.Join(list, ", ")
}

// usedOnWorkers sums the workers that have processes. The zeros of idle workers would hide that no process is
// measured.
func usedOnWorkers(s *Snapshot) api.UsedView {
	var sum api.UsedView
	for i := range s.Cluster.Workers {
		if w := &s.Cluster.Workers[i]; !w.State.Gone() && w.CoresAllocated > 0 {
			sum = sum.Plus(w.Used)
		}
	}
	return sum
}

// Totals returns the aggregates of a snapshot that a SnapshotCache has returned.
func (s *Snapshot) Totals() Totals { return s.sums }

func (s *Snapshot) sumUp() Totals {
	t := Totals{
		Workers: make(map[model.WorkerState]int),
		Apps:    make(map[model.JobState]int),
		Drivers: make(map[driverstate.State]int),
	}
	for _, w := range s.Cluster.Workers {
		t.Workers[w.State]++
		if w.State.Gone() {
			continue
		}
		t.Cores, t.CoresAllocated = t.Cores+w.Cores, t.CoresAllocated+w.CoresAllocated
		t.CoresOverbooked += w.CoresOverbooked()
		t.Memory, t.MemoryAllocated = t.Memory+w.MemoryMiB, t.MemoryAllocated+w.MemoryAllocatedMiB
	}
	for _, list := range [][]api.JobView{s.AppRecords, s.EndedAppRecords} {
		for _, a := range list {
			t.Apps[a.State]++
		}
	}
	for _, list := range [][]api.JobView{s.Drivers, s.EndedDrivers} {
		for _, d := range list {
			t.Drivers[driverstate.OfView(&d)]++
			if d.State == model.JobWaiting {
				t.Waiting++
			}
		}
	}
	for state, n := range s.Executors {
		t.Holding += n
		if state.Live() {
			t.Live += n
		}
	}
	t.Used = usedOnWorkers(s)
	if t.CoresAllocated == 0 {
		t.Used = api.UsedViewOf(model.Used{})
	}
	for i := range s.Cluster.Jobs {
		if attention.Waits(&s.Cluster.Jobs[i]) {
			t.JobsWaiting++
		} else {
			t.JobsRunning++
		}
	}
	t.Running = s.Executors[model.ExecutorRunning]
	return t
}
