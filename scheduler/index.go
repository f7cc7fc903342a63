package scheduler

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// Index is an incremental scheduler. It caches workers and waiting jobs between passes, so
// the cost of a pass is proportional to the changes and placements instead of the cluster size.
//
// Each pass rereads the records listed in Changes and those used by the previous plan, so it does
// not matter whether that plan was applied. An unreported change is missed until Changes.All is
// set, which callers should do periodically.
//
// An Index is not safe for concurrent use and must be discarded if a pass panics.
type Index struct {
	settings model.Settings
	pool     *Pool // nil until there is demand
	queue    *queue
	drivers  *driverQueue
	passes   uint64
	// excluding is View.HasWorkerExclusions. Each tenant then has its own buckets.
	excluding bool

	read bool // the first full read is done
	// workers and jobs are those that the previous plan has used.
	workers []model.WorkerID
	jobs    []model.JobID
}

// NewIndex returns an Index that reads the whole view at its first Plan.
func NewIndex() *Index { return new(Index) }

// Pass schedules waiting drivers and then applications, like Spark's Master.schedule. Under
// model.PolicyFair it does so for each tenant, and the tenants take turns. Work that cannot be placed
// does not block later work. v should not be older than the view of the previous call.
//
// The plan has the drivers first, and then the executors in the order in which the FSM should assign
// their IDs. Secrets are left empty.
func (ix *Index) Pass(v View, changed Changes, opt Options) (plan []model.Placement) {
	settings := v.Settings()
	if v.HasWorkerExclusions() != ix.excluding {
		ix.excluding = !ix.excluding
		ix.queue = nil // its buckets depend on ix.excluding
		changed.All = true
	}
	if changed.All || !ix.read || !settings.Equal(ix.settings) {
		ix.readAll(v, settings)
	} else {
		ix.readChanges(v, changed)
	}
	ix.workers, ix.jobs = ix.workers[:0], ix.jobs[:0]
	ix.passes++
	ix.queue.begin()
	ix.drivers.begin()
	if len(ix.queue.groups) == 0 && len(ix.drivers.claims) == 0 {
		return nil // common case: no demand
	}
	if ix.pool == nil {
		ix.pool = NewPool(settings.WorkerSelectionPolicy)
		ix.pool.setAll(v.SchedulableWorkers)
	} else {
		ix.pool.unpark(opt.WorkerBlocked)
	}
	ps := &pass{ix: ix, view: v, opt: opt}
	ps.beginDrivers()
	ps.run()
	return slices.Insert(ps.placed, 0, ps.drivers.placed...)
}

// readAll synchronizes the index with v. An unchanged record costs only a comparison.
func (ix *Index) readAll(v View, settings model.Settings) {
	if !ix.read || !settings.Equal(ix.settings) {
		ix.settings = settings
		ix.pool, ix.queue = nil, nil
		ix.read = true
	}
	if ix.queue == nil {
		ix.queue = newQueue(settings)
		ix.queue.byTenant = ix.queue.byTenant || ix.excluding
		ix.drivers = newDriverQueue(ix.queue.byTenant, settings.Policy == model.PolicyFair)
	}
	ix.drivers.readAll(v)
	ix.queue.mark++
	v.ActiveApps(func(a *model.Job) bool {
		ix.readApp(v, a)
		return true
	})
	ix.queue.sweep()
	if ix.pool == nil {
		return
	}
	ix.pool.dropUnusedIDRanking()
	if !ix.pool.setAll(v.SchedulableWorkers) {
		ix.pool = nil
	}
}

func (ix *Index) readChanges(v View, changed Changes) {
	if ix.pool != nil {
		for _, ids := range [][]model.WorkerID{changed.Workers, ix.workers} {
			for _, id := range ids {
				if w, used, ok := v.SchedulableWorker(id); ok {
					ix.pool.Set(w, used)
				} else {
					ix.pool.Remove(id)
				}
			}
		}
	}
	for _, ids := range [][]model.JobID{changed.Jobs, ix.jobs} {
		for _, id := range ids {
			if a, ok := v.ActiveApp(id); ok {
				ix.readApp(v, a)
			} else {
				ix.queue.remove(id)
				ix.drivers.read(v, id)
			}
		}
	}
}

func (ix *Index) readApp(v View, a *model.Job) {
	left := model.UnheldCores(a, ix.settings)
	ix.queue.set(a, left, func() bool { return v.BacksOff(a.ID) })
}
