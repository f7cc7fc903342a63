package simulate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file models the work of a replay. A process of a batch job or a driver needs its whole run time
// without interruption. The executors of other applications share their work, and keep what is done.

// fullSpeed is the speed of an executor that has all of its cores to itself.
const fullSpeed = 1000

// submit registers j, or counts its refusal.
func (r *replay) submit(j *job, gang bool) {
	process := model.ProcessSpec{Command: model.Command{Argv: []string{"simulated"}}}
	spec := model.JobSpec{
		Name: j.name, User: j.user, Queue: j.queue, Kind: j.kind, Executors: j.processes,
		Profile: model.Profile{Cores: j.cores, MemoryMiB: j.memoryMiB},
	}
	if gang && j.processes > 1 {
		spec.MinExecutors = j.processes
	}
	if j.kind == model.KindBatch {
		spec.ProcessSpec, spec.Completions = process, j.processes
	} else {
		spec.DriverAddr = "simulated:1"
	}
	if j.spark {
		spec = r.asSpark(spec)
	}
	var err error
	if j.kind == model.KindDriver {
		err = r.submitDriver(j.name, model.JobSpec{
			Name: j.name, User: j.user, Queue: j.queue, Kind: j.kind, Profile: spec.Profile, ProcessSpec: process,
		})
		j.id = r.drivers[j.name]
	} else {
		err = r.submitApp(j.name, spec)
		j.id = r.apps[j.name]
	}
	if err != nil {
		r.out.Omitted.add("refused", fmt.Sprintf("%s: %v", j.name, err))
		return
	}
	r.jobs[j.id] = j
}

// reconcile reacts to the processes that the FSM has changed, as their workers would.
func (r *replay) reconcile() error {
	for len(r.touched) > 0 {
		ref := r.touched[0]
		r.touched = r.touched[1:]
		switch e, ok := r.state.View().Executor(ref); {
		case !ok || e.State.Terminal():
			delete(r.running, ref)
		case !r.running[ref]:
			r.started(r.jobs[e.Job], e)
		case e.State == model.ExecutorDecommissioning:
			r.at(max(r.tick, e.PreemptTick), func() error { return r.expire(e.Job) })
		case e.State == model.ExecutorKilling:
			if err := r.kill(r.jobs[e.Job], e); err != nil {
				return err
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.slowedBy)) {
		r.divideCores(id)
	}
	return nil
}

// divideCores slows the executors of an overbooked worker, so that it does no more work than its cores allow. Batch
// jobs and drivers keep their run times, and the executors that share work get the remaining cores.
func (r *replay) divideCores(id model.WorkerID) {
	view := r.state.View()
	var sharing []*model.Executor
	var cores int64
	view.WorkerExecutors(id, func(e *model.Executor) bool {
		if r.jobs[e.Job].kind == model.KindTasks {
			sharing, cores = append(sharing, e), cores+int64(e.Cores)
		}
		return true
	})
	worker, _ := view.Worker(id)
	excess := int64(max(0, view.Usage(id).Cores-worker.Offer.Cores))
	for _, e := range sharing {
		slowedBy := min(divideUp(fullSpeed*excess, cores), fullSpeed-1)
		if before := r.slowedBy[id][e.Ref()]; before != slowedBy {
			r.slowedBy[id][e.Ref()] = slowedBy
			r.changeSpeed(r.jobs[e.Job], before-slowedBy)
		}
	}
	if excess == 0 {
		delete(r.slowedBy, id)
	}
}

func (r *replay) started(j *job, e *model.Executor) {
	r.running[e.Ref()] = true
	worker, _ := r.state.View().Worker(e.Worker)
	if r.slowedBy[e.Worker] == nil && r.state.View().Usage(e.Worker).Cores > worker.Offer.Cores {
		r.slowedBy[e.Worker] = make(map[model.ExecutorRef]int64)
	}
	if j.kind == model.KindTasks {
		r.changeSpeed(j, fullSpeed)
		return
	}
	r.at(r.tick+j.runMs, func() error {
		if !r.running[e.Ref()] { // preempted
			return nil
		}
		j.workedMs += j.runMs
		if j.leftMs() == 0 {
			j.endMs = r.tick
		}
		return r.report(e, model.ExecutorExited)
	})
}

// kill stops a victim, or another member of its gang.
func (r *replay) kill(j *job, e *model.Executor) error {
	r.out.Preemptions++
	if j.kind == model.KindTasks {
		r.changeSpeed(j, r.slowedBy[e.Worker][e.Ref()]-fullSpeed)
	} else {
		r.out.LostCoreMs += int64(e.Cores) * (r.tick - e.PlacedTick)
	}
	return r.report(e, model.ExecutorKilled)
}

// changeSpeed adds to the speed of the executors that share j's work, and schedules its completion.
func (r *replay) changeSpeed(j *job, by int64) {
	j.update(r.tick)
	j.speed += by
	if j.speed == 0 {
		return
	}
	r.at(r.tick+divideUp(max(0, j.leftMs()*fullSpeed-j.partOfMs), j.speed), func() error {
		j.update(r.tick)
		if j.endMs > 0 || j.leftMs() > 0 { // its speed has changed since
			return nil
		}
		j.endMs = r.tick
		return r.finishApp(j.name)
	})
}

func (j *job) update(now int64) {
	work := j.partOfMs + j.speed*(now-j.updated)
	j.workedMs += work / fullSpeed
	j.partOfMs = work % fullSpeed
	j.updated = now
}

func (j *job) leftMs() int64 { return max(0, int64(j.processes)*j.runMs-j.workedMs) }
