package preempt

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// overbook returns the claims with which Spark jobs start or grow on busy cores, where memory is free. Nothing is
// preempted for them. Jobs without a process go first, and then those that have asked for more within ShareAfterMs.
// After that time a job can only preempt, or it could undo every shrinking of its executors.
func (s *Search) overbook(waits []*wait) (claims []model.Claim) {
	slices.SortFunc(waits, func(a, b *wait) int {
		return cmp.Or(
			trueFirst(a.cannotRun, b.cannotRun),
			trueFirst(a.sparkApp, b.sparkApp), // a driver that has started is of no use without an executor
			s.trial.Standing(a.tenant).Compare(s.trial.Standing(b.tenant)),
			trueFirst(a.notebook, b.notebook),
			cmp.Compare(a.number, b.number),
		)
	})
	for len(waits) > 0 && !s.outOfSteps() { // one process for each job in a round, so that they share the memory
		waits = slices.DeleteFunc(waits, func(w *wait) bool {
			claim, ok := s.overbookFor(w.id)
			if ok {
				claims = append(claims, claim)
			}
			return !ok
		})
	}
	return claims
}

// overbookKey is equal for requests that may overbook the same workers.
type overbookKey struct {
	shape
	priority int
	grows    bool
}

// overbookFor finds one hold for a job, and adds it to the wave.
func (s *Search) overbookFor(id model.JobID) (model.Claim, bool) {
	if job, ok := findContender(s.v, id); !ok || job.BackoffUntil > s.v.Tick() || s.outOfSteps() {
		return model.Claim{}, false
	}
	job := s.trial.Job(id)
	for _, profile := range slices.Sorted(maps.Keys(job.Profiles)) {
		req := s.claimableRequest(job, profile)
		if !s.mayOverbook(&req) {
			continue
		}
		req.barred = s.unions.addClosed(req.barred, s.closed.againstClaims(s.v, id))
		hold, ok := s.holdOnBusyCores(&req)
		if !ok {
			continue
		}
		claim := s.accept(&req, draft{holds: []model.Hold{hold}})
		claim.Kind = model.ClaimOverbook
		return claim, true
	}
	return model.Claim{}, false
}

// holdOnBusyCores chooses the worker and the size for a request. Equal requests share one list of workers, and take
// turns on them. A worker leaves the list once it is full, so the list is built only once in a wave.
func (s *Search) holdOnBusyCores(req *request) (hold model.Hold, found bool) {
	key := overbookKey{req.shape(), s.settings.Queue(req.Tenant.Queue).Priority, s.grows(req)}
	workers, known := s.toOverbook[key]
	if !known {
		workers = s.workersToOverbook(req)
	}
	for untried := len(workers); untried > 0 && !found; untried-- {
		w := workers[0]
		workers = workers[1:]
		if !s.hasRoomToOverbook(w, req) {
			continue
		}
		workers = append(workers, w)
		hold = model.Hold{Profile: req.Profile, Worker: w.ID, Incarnation: w.Incarnation}
		hold.Cores = s.coresToOverbook(req, w)
		found = hold.Cores > 0
	}
	s.toOverbook[key] = workers
	return hold, found
}

func (s *Search) hasRoomToOverbook(w *worker, req *request) bool {
	s.visits++
	needed := req.MinProcess()
	if s.grows(req) {
		needed.MemoryMiB += reserveMiB(req)
	}
	return s.trial.FreeMiB(w.ID) >= needed.MemoryMiB && s.coresLeftToBook(w) >= needed.Cores
}

// grows reports whether the claimant already has a process or a hold.
func (s *Search) grows(req *request) bool { return model.CoresWithHolds(s.trial.Job(req.Claimant)) > 0 }

// reserveMiB returns the memory that a request leaves free on a worker that it overbooks. A job that finds no free
// memory for its start kills running tasks, so the reserve is enough to start one more job: a driver, and an executor
// like the claimant's smallest. Only a job's first process may take the reserve, and only at its smallest size.
func reserveMiB(req *request) int64 { return model.DefaultSparkMiB + req.MinProcess().MemoryMiB }

// mayOverbook reports whether a request is of a kind that may overbook a worker now.
func (s *Search) mayOverbook(req *request) bool {
	if req.MaxProcesses == 0 || s.v.Tick() < req.NotBefore {
		return false
	}
	job := s.trial.Job(req.Claimant)
	if !SharesCores(job, req.Profile) || !s.trial.WithinLimits(req.Tenant, req.MinProcess()) {
		return false
	}
	if model.CoresWithHolds(job) == 0 {
		return s.trial.OwedAStart(&req.Demand) && req.MinCores() <= s.trial.Levels[req.Tenant.Queue].User.Cores
	}
	if s.firstExecutorMayDo(job, req.Profile) {
		return false
	}
	askedAt := max(job.SubmittedTick, job.RaisedTick)
	belowLevel := model.CoresWithHolds(job) < s.trial.Levels.OfJob(job)
	return belowLevel && s.v.Tick() < askedAt+s.settings.ShareAfterMs()
}

// firstExecutorMayDo reports whether a job may yet finish on its first executor, even if that is smaller than it has
// asked for. Further small ones would only start JVMs for a short job, and take the memory that the next job needs.
func (s *Search) firstExecutorMayDo(job *model.Job, profile int) bool {
	if job.Targets[profile] != 1 || !IsPatient(job, profile) {
		return false
	}
	until := firstPlacedTick(s.v, job.ID) + s.settings.ShareAfterMs()/4
	s.wakeAtTick(until)
	return s.v.Tick() < until
}

// SharesCores reports whether the processes of a profile may start on cores that others still use. Those of Spark
// may, unless they need GPUs or form a gang.
func SharesCores(job *model.Job, profile int) bool {
	isSpark := job.IsSparkApp() || job.Spec.SparkSubmit
	return isSpark && job.Spec.MinExecutors <= 1 && len(job.Profiles[profile].Resources) == 0
}

// workersToOverbook returns the workers that have the memory for the smallest process of a request, with the least
// overbooked first.
func (s *Search) workersToOverbook(req *request) (workers []*worker) {
	size, priority := req.MinProcess(), s.settings.Queue(req.Tenant.Queue).Priority
	for i := range s.workers {
		w := &s.workers[i]
		if !s.hasRoomToOverbook(w, req) {
			continue
		}
		_, suitable := s.suitableWorker(req, w.ID, size.Cores)
		if suitable && s.coresBesideDrivers(w) >= size.Cores && s.runsOnlyPeers(w, priority) {
			workers = append(workers, w)
		}
	}
	slices.SortStableFunc(workers, func(a, b *worker) int {
		return cmp.Or(
			cmp.Compare(s.trial.Room(b.ID).Cores, s.trial.Room(a.ID).Cores),
			cmp.Compare(s.trial.FreeMiB(b.ID), s.trial.FreeMiB(a.ID)),
		)
	})
	return workers
}

func (s *Search) coresLeftToBook(w *worker) int {
	return s.trial.Room(w.ID).Cores + w.Offer.MaxBookedCores() - w.Offer.Cores
}

// runsOnlyPeers reports whether all work on a worker is preemptible and has the given priority. A higher priority must
// not lose CPU time, and a lower one must make room. Nor may any cores be held for work that does not share them.
func (s *Search) runsOnlyPeers(w *worker, priority int) bool {
	isPeer := func(queue model.Queue) bool { return !queue.Protected && queue.Priority == priority }
	for _, process := range s.processesOn(w) {
		if !isPeer(process.queue) {
			return false
		}
	}
	for _, job := range s.holdersOn(w.ID) {
		if !isPeer(s.queueOf(job)) || !SharesCores(job, model.ProfileDefault) {
			return false
		}
	}
	return true
}

// holdersOn returns the jobs that had a hold on a worker at the start of the wave.
func (s *Search) holdersOn(id model.WorkerID) []*model.Job {
	if s.holders == nil {
		s.holders = make(map[model.WorkerID][]*model.Job)
		for _, holder := range s.v.Holders() {
			job, _ := s.v.Job(holder)
			for _, hold := range job.Holds {
				s.holders[hold.Worker] = append(s.holders[hold.Worker], job)
			}
		}
	}
	return s.holders[id]
}

// coresToOverbook returns the cores of the process that a request may start on a worker, or 0.
func (s *Search) coresToOverbook(req *request, w *worker) int {
	job, freeMiB := s.trial.Job(req.Claimant), s.trial.FreeMiB(w.ID)-s.memoryForHandover(w)
	usableMiB := freeMiB - reserveMiB(req)
	var most int
	if s.grows(req) {
		most = s.coresToBorrow(job, w)
	} else {
		most = max(s.trial.Levels.OfJob(job), req.MinCores())
		usableMiB = max(usableMiB, min(req.MinProcess().MemoryMiB, freeMiB))
	}
	most = min(most, req.MaxTotalCores, s.coresLeftToBook(w), s.coresBesideDrivers(w))
	for cores := req.Size.CoresWithin(most); cores > 0; cores -= req.MinCores() {
		size := req.Size.Amount(cores)
		if size.MemoryMiB <= usableMiB && s.trial.WithinLimits(req.Tenant, size) {
			return cores
		}
		if !req.Size.Resizable() {
			break
		}
	}
	return 0
}

// coresToBorrow returns by how many cores a Spark application may grow on a worker. They take it at most to its share,
// and the jobs that are above their own have that many cores there, so that the overbooking can end.
func (s *Search) coresToBorrow(app *model.Job, w *worker) int {
	lent, shortfall := s.trial.Room(w.ID).Cores, 0
	for _, process := range s.processesOn(w) {
		s.visits++
		if process.job.IsDriver() || process.Job == app.ID || !s.couldGiveUpCores(process.Executor) {
			continue
		}
		if lacks := s.trial.Shortfall(app, s.trial.Job(process.Job)); lacks > 0 {
			lent += process.Cores
			shortfall = max(shortfall, lacks)
		}
	}
	return max(min(lent, shortfall), 0)
}

// couldGiveUpCores reports whether a resize could take cores from a process. One that cannot be split loses all of
// them, so a Spark job must have another.
func (s *Search) couldGiveUpCores(process *model.Executor) bool {
	job := s.trial.Job(process.Job)
	if fairshare.Splits(job, process.Profile) {
		return s.trial.MayShrink(process, 1)
	}
	isOnlyExecutor := job.IsSparkApp() && job.LiveCores == process.Cores
	return !isOnlyExecutor && s.trial.MayShrink(process, process.Cores)
}

// memoryForHandover returns the memory that a stream on a worker needs in order to shrink its only executor. Without
// it, that stream would stay above its share for ever.
func (s *Search) memoryForHandover(w *worker) (mib int64) {
	for _, process := range s.processesOn(w) {
		job := s.trial.Job(process.Job)
		if s.trial.NeedsHandover(process.Executor, 1) && s.trial.Surplus(job) > 0 {
			mib = max(mib, job.Profiles[process.Profile].Smallest().MemoryMiB)
		}
	}
	return mib
}

// coresBesideDrivers returns the cores of a worker that shrinking its executors could free. Drivers that only have a
// hold there count as placed.
func (s *Search) coresBesideDrivers(w *worker) int {
	cores := w.Offer.Cores - s.claimedDrivers.coresOn[w.ID]
	for _, job := range s.holdersOn(w.ID) {
		if job.IsDriver() {
			cores -= job.Spec.Profile.Cores
		}
	}
	for _, process := range s.processesOn(w) {
		if process.job.IsDriver() {
			cores -= process.Cores
		}
	}
	return cores
}
