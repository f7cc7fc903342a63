package stats

import (
	"cmp"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Reasons why a value is absent. A worker's fault is another.
const (
	noteSilent   = "the worker has sent no recent sample"
	noteNoLeader = attention.NoteNoLeader
	noteCutOff   = attention.NoteCutOff
	noteOmitted  = "the worker's sample leaves the process out"
	notePending  = "the worker has not finished its first measurement"
)

// Indexes of the resources in arrays.
const (
	cpu = iota
	memory
	disk
	resources
)

// Sums is what processes used in one interval. It is immutable, and its methods take constant time.
type Sums struct {
	tick     int64
	interval time.Duration // between two samples that a busy worker sends
	silence  string        // why a worker has no fresh sample
	samples  map[model.WorkerID]*sample
	overdue  map[model.WorkerID]bool // workers that have had the time to send a sample, and have none
	jobs     map[model.JobID]*sum    // for a driver, without its applications
	workers  map[model.WorkerID]*sum
	tenants  map[model.Tenant]*sum
	queues   map[string]*sum
	cluster  sum
	streams  map[model.JobID][]model.Stream // by driver
}

// sum adds up processes. The zero value has none, and uses nothing.
type sum struct {
	used      [resources]int64 // in the units of model.Used
	measured  [resources]bool  // for at least one process
	faulty    [resources]int32 // processes that lack the value, and have not just started
	processes int32
	reason    string // of the first fault
}

func (s *sum) add(o *sum) {
	for r := range resources {
		s.used[r] += o.used[r]
		s.measured[r] = s.measured[r] || o.measured[r]
		s.faulty[r] += o.faulty[r]
	}
	s.processes += o.processes
	s.reason = cmp.Or(s.reason, o.reason)
}

// value returns model.Unmeasured if there are processes, and none of them has that value.
func (s *sum) value(resource int) int64 {
	if s.processes > 0 && !s.measured[resource] {
		return model.Unmeasured
	}
	return s.used[resource]
}

func (s *sum) view() api.UsedView {
	view := api.UsedViewOf(model.Used{MilliCores: s.value(cpu), MemoryMiB: s.value(memory), DiskMiB: s.value(disk)})
	for r := range resources {
		if s.measured[r] && s.faulty[r] > 0 {
			view.Note = api.NotePartial + s.reason
			break
		}
		if s.value(r) == model.Unmeasured {
			view.Note = cmp.Or(s.reason, api.NoteNotYet)
		}
	}
	return view
}

// sumOf returns the sum of one process. A missing value is a fault if there is a reason.
func sumOf(u model.Used, reason string) sum {
	one := sum{processes: 1}
	for r, value := range [resources]int64{u.MilliCores, u.MemoryMiB, u.DiskMiB} {
		if value != model.Unmeasured {
			one.used[r], one.measured[r] = value, true
		} else if reason != "" {
			one.faulty[r], one.reason = 1, reason
		}
	}
	return one
}

// Process returns the latest sample of an executor or driver attempt, if it is active and the sample is fresh.
func (s *Sums) Process(e *model.Executor) (wire.ProcessStats, bool) {
	if e.State.Terminal() {
		return wire.ProcessStats{}, false
	}
	return s.samples[e.Worker].process(model.ExecutorRef{Job: e.Job, Executor: e.ID})
}

// measure returns the sum of one active process.
func (s *Sums) measure(e *model.Executor) sum {
	x := s.samples[e.Worker]
	p, sampled := x.process(model.ExecutorRef{Job: e.Job, Executor: e.ID})
	unknown := model.UnmeasuredUse()
	starting := e.State == model.ExecutorPlaced || e.State == model.ExecutorLaunching
	young := starting || s.tick-e.StateTick < maxAge(s.interval).Milliseconds()
	switch {
	case sampled && young:
		return sumOf(p.Used, x.Fault)
	case sampled: // measuring disk can take minutes
		return sumOf(p.Used, cmp.Or(x.Fault, notePending))
	case young:
		return sumOf(unknown, "")
	case x == nil:
		return sumOf(unknown, s.silence)
	}
	return sumOf(unknown, cmp.Or(x.Fault, noteOmitted))
}

// Executor returns what an executor or driver attempt uses. The view is empty once the process has exited.
func (s *Sums) Executor(e *model.Executor) api.UsedView {
	if e.State.Terminal() {
		return api.UsedView{}
	}
	one := s.measure(e)
	return one.view()
}

// App returns what an application's executors use. The view is empty if it has none.
func (s *Sums) App(a *model.Job) api.UsedView {
	if a.CoresGranted == 0 {
		return api.UsedView{}
	}
	return viewOf(s.jobs[a.ID], a.CoresGranted)
}

// viewOf describes processes that are now allocated some cores. total is nil if the interval had none.
func viewOf(total *sum, cores int) api.UsedView {
	switch {
	case total != nil:
		return total.view()
	case cores > 0:
		return api.UsedView{Note: api.NoteNotYet}
	}
	return api.UsedViewOf(model.Used{})
}

// FillWorker sets Used, HostUsed and DiskTotalMiB. They stay empty for a worker that is gone.
func (s *Sums) FillWorker(w *api.WorkerView) {
	if !w.Active {
		return
	}
	x := s.samples[w.ID]
	if x == nil {
		w.Used.Note = api.NoteNotYet
		if s.overdue[w.ID] {
			w.Used.Note = s.silence
		}
		w.HostUsed = w.Used
		return
	}
	host := sumOf(x.Host, x.Fault)
	w.Used, w.HostUsed, w.DiskTotalMiB = viewOf(s.workers[w.ID], w.CoresAllocated), host.view(), x.DiskTotalMiB
	if w.CoresAllocated == 0 && x.Fault != "" { // zeros would look like a measurement
		w.Used = api.UsedView{Note: x.Fault}
	}
}

// FillQueues sets Used for every queue and its users.
func (s *Sums) FillQueues(queues []api.QueueView) {
	for i := range queues {
		q := &queues[i]
		q.Load.Used = viewOf(s.queues[q.Name], q.Load.Allocated.Cores)
		for j := range q.Users {
			u := &q.Users[j]
			u.Load.Used = viewOf(s.tenants[model.Tenant{Queue: q.Name, User: u.Name}], u.Load.Allocated.Cores)
		}
	}
}

// jobSum adds up a cluster-mode driver and its applications, or an application on its own.
type jobSum struct {
	sum
	cores, memoryMiB int64 // allocated
	borrowedMiB      int64
}

// sumUp matches the active processes of v with their samples. It also returns the sums by job.
func sumUp(
	v *fsm.View, tick int64, interval time.Duration, samples map[model.WorkerID]*sample, silence string,
) (*Sums, map[model.JobID]*jobSum) {
	s := &Sums{
		tick: tick, interval: interval, silence: silence, samples: samples,
		jobs: make(map[model.JobID]*sum), workers: make(map[model.WorkerID]*sum, len(samples)),
		tenants: make(map[model.Tenant]*sum), queues: make(map[string]*sum),
		streams: streamsByDriver(v, samples),
	}
	merged := make(map[model.JobID]*jobSum)
	var (
		id          model.JobID
		own, tenant *sum
		job         *jobSum
	)
	v.AllExecutors(func(e *model.Executor) bool {
		if e.Job != id { // the processes of one job are adjacent
			j, _ := v.Job(e.Job) // a job with a process is never evicted
			id, own, tenant = j.ID, entry(s.jobs, j.ID), entry(s.tenants, j.Tenant())
			job = entry(merged, cmp.Or(j.Spec.MergedInto(), j.ID))
		}
		one := s.measure(e)
		for _, total := range []*sum{own, tenant, &job.sum, entry(s.workers, e.Worker)} {
			total.add(&one)
		}
		job.cores += int64(e.Cores)
		job.memoryMiB += e.MemoryMiB
		job.borrowedMiB += max(0, one.used[memory]-e.MemoryMiB)
		return true
	})
	for t, total := range s.tenants {
		entry(s.queues, t.Queue).add(total)
		s.cluster.add(total)
	}
	return s, merged
}

// streamsByDriver returns the streaming queries of the attempts that still run.
func streamsByDriver(v *fsm.View, samples map[model.WorkerID]*sample) map[model.JobID][]model.Stream {
	streams := make(map[model.JobID][]model.Stream)
	for _, x := range samples {
		for _, d := range x.Streams {
			if e, ok := v.Executor(d.Ref); ok && e.State == model.ExecutorRunning {
				streams[e.Job] = d.Streams
			}
		}
	}
	return streams
}

// Streams returns the streaming queries of each running driver that has any. The caller must not modify them.
func (s *Sums) Streams() map[model.JobID][]model.Stream { return s.streams }

// overdueWorkers returns the workers without a sample, except those that have only just joined or come back.
func (s *Sums) overdueWorkers(v *fsm.View) map[model.WorkerID]bool {
	overdue := make(map[model.WorkerID]bool)
	for w := range v.Workers {
		if s.samples[w.ID] == nil && s.tick-w.StateTick >= maxAge(s.interval).Milliseconds() {
			overdue[w.ID] = true
		}
	}
	return overdue
}

// entry returns m[key], which it creates if necessary.
func entry[K comparable, V any](m map[K]*V, key K) *V {
	value := m[key]
	if value == nil {
		value = new(V)
		m[key] = value
	}
	return value
}
