package preempt

import "github.com/hearthd/hearth/model"

// worker is a schedulable worker, with what the search has computed about it.
type worker struct {
	*model.Worker
	capacity  model.Amount
	processes []jobProcess // cache of processesOn
}

// jobProcess is a process together with its job and that job's queue.
type jobProcess struct {
	*model.Executor
	job   *model.Job
	queue model.Queue
}

// processesOn returns the processes on a worker, without the victims of earlier waves, which are about to
// exit. A STUCK victim is included, because it may never exit.
func (s *Search) processesOn(w *worker) []jobProcess {
	if w.processes != nil {
		return w.processes
	}
	w.processes = []jobProcess{}
	s.v.WorkerExecutors(w.ID, func(process *model.Executor) bool {
		isVictim := process.PreemptTick != 0
		if !isVictim || process.State == model.ExecutorStuck {
			job := s.trial.Job(process.Job)
			w.processes = append(w.processes, jobProcess{Executor: process, job: job, queue: s.queueOf(job)})
		}
		return true
	})
	return w.processes
}

// workersThatWouldFit answers a what-if question: where would a request fit if only the processes for
// which stays is true were left? A nil stays leaves none. Holds, ratios and limits are ignored.
//
// It returns the first workers that together fit the whole gang, or nil if all of them together do not.
// For a gang of three executors with 4 cores, on workers where 8, 2 and 4 cores would be free, those are
// the first and the third.
func (s *Search) workersThatWouldFit(req *request, stays func(*jobProcess) bool) (workers []*worker) {
	size := req.MinProcess()
	unplaced := req.GangSize
	for i := range s.workers {
		w := &s.workers[i]
		s.visits++
		tooSmall := w.capacity.Cores < size.Cores || w.capacity.MemoryMiB < size.MemoryMiB
		if tooSmall || req.avoids(w.ID) || !model.HasLabels(w.Worker, req.Require) {
			continue
		}
		free := w.capacity
		if stays != nil {
			processes := s.processesOn(w)
			for j := 0; j < len(processes) && free.Covers(size); j++ {
				if stays(&processes[j]) {
					free = free.Plus(-1, processes[j].Amount())
				}
			}
		}
		if free.Covers(size) {
			workers = append(workers, w)
		}
		for free.Covers(size) {
			unplaced--
			if unplaced == 0 {
				return workers
			}
			free = free.Plus(-1, size)
		}
	}
	return nil
}

// fitsEmptyCluster reports whether a request could start if nothing else ran. If not, as with 16 cores on
// workers of 8 or under a limit of 12, neither victims nor a reservation can help it.
func (s *Search) fitsEmptyCluster(req *request) bool {
	key := req.shape()
	fits, known := s.fitsIfEmpty[key]
	if !known {
		fits = s.workersThatWouldFit(req, nil) != nil
		s.fitsIfEmpty[key] = fits
	}
	nothing := func(model.Scope) model.Amount { return model.Amount{} }
	return fits && s.fitsLimits(req, nothing)
}

// fitsLimits reports whether the limits of a request's queue and user would allow its smallest claim, on
// top of the allocation that assumed returns for each.
func (s *Search) fitsLimits(req *request, assumed func(model.Scope) model.Amount) bool {
	queue, user := req.Tenant.Queue, req.Tenant.User
	minClaim := req.MinClaim()
	return s.settings.Queue(queue).Limit().Allows(assumed(model.QueueScope(queue)), minClaim) &&
		s.settings.UserLimit(user).Allows(assumed(model.UserScope(user)), minClaim)
}
