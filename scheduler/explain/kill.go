package explain

import (
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// killKey is equal for the requests of one fitting that gain the same from a kill.
type killKey struct {
	victim    model.JobID
	executors string // the need of a driver's executors, if driver_headroom applies
}

// fitsWithout reports whether a process of j, or its whole gang, would fit once the listed job victim has ended.
func (x *Explainer) fitsWithout(j *model.Job, profile int, victim model.JobID) bool {
	n, c := needOf(j, profile), x.requesterOf(j)
	f, key := x.fitFor(&n, c), killKey{victim: victim}
	needsHeadroom := j.IsDriver() && j.Spec.SparkSubmit && x.settings.DriverHeadroom
	if needsHeadroom {
		executor := needOfExecutors(j)
		key.executors = executor.key()
	}
	if fits, known := f.afterKill[key]; known {
		return fits
	}
	var barred map[model.WorkerID]bool
	allBarred := false
	if needsHeadroom {
		barred, allBarred = x.headroomWithout(victim).Barred(&j.Spec)
	}
	room := 0
	for _, i := range f.eligible {
		w := &x.workers[i]
		if w.unavailable == "" && !c.barred[w.rec.ID] && !barred[w.rec.ID] {
			room += n.times(x.freeWithout(w, victim))
		}
	}
	if f.afterKill == nil {
		f.afterKill = make(map[killKey]bool)
	}
	f.afterKill[key] = !allBarred && room >= max(n.gang, 1)
	return f.afterKill[key]
}

// freeWithout returns what would be free on w without the processes of a listed job.
func (x *Explainer) freeWithout(w *worker, victim model.JobID) model.Free {
	free := w.free
	for _, e := range x.processes(w.rec.ID) {
		if j, ok := x.v.Job(e.Job); !ok || x.listed(j).ID != victim {
			continue
		}
		free.Cores += e.Cores
		free.MemoryMiB += e.MemoryMiB
		free.Used = free.Used.Clone()
		for name, used := range free.Used {
			held := func(address string) bool { return slices.Contains(e.Resources[name], address) }
			free.Used[name] = slices.DeleteFunc(used, held)
		}
	}
	return free
}

// headroomWithout returns the headroom of a pass, without one driver. victim may be empty.
func (x *Explainer) headroomWithout(victim model.JobID) *scheduler.Headroom {
	var open []*model.Worker
	for w := range x.v.SchedulableWorkers {
		open = append(open, w)
	}
	h := scheduler.NewHeadroom(open)
	for d := range x.v.HoldingDrivers {
		if d.ID != victim {
			h.Add(&d.Spec, d.Worker)
		}
	}
	return h
}
