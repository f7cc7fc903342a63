package preempt

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// mergeRetryMs is how long a job's executors are not merged after a pause for a merge was in vain: a task has outlasted
// the pause, or the merge was abandoned. A merge is not worth the loss of a task, and each further pause would leave
// cores idle.
const mergeRetryMs = 60 * 60 * 1000

// merges is what one search for merges tells the next.
type merges struct {
	// pending has the jobs whose executors are paused for a merge.
	pending map[model.JobID]bool
	// postponed has, for some jobs, the tick before which their executors are not merged: see mergeRetryMs.
	postponed map[model.JobID]int64
}

// planResizes returns the claims that end overbooking, and those that merge small executors. Like a patient job, it
// first has the executors paused. It must follow planPauses, whose victims may be enough.
func (l *lookahead) planResizes() (claims []model.Claim) {
	var overbooked []*worker
	for i := range l.workers {
		if w := &l.workers[i]; l.trial.Room(w.ID).Cores < 0 {
			overbooked = append(overbooked, w)
			l.unsettled = true
			claims = append(claims, l.shrinkOn(w, l.trial.Surplus)...)
		}
	}
	// The job that is above its share may run elsewhere. Then one at its share shrinks, and claims from that job.
	for _, w := range overbooked {
		claims = append(claims, l.shrinkOn(w, l.coresToRegain)...)
	}
	for _, id := range l.sparkApps {
		if hasSmallExecutors(l.trial.Job(id)) {
			claims = append(claims, l.mergeExecutors(id)...)
		}
	}
	return claims
}

// shrinkOn ends the overbooking of a worker, as far as the jobs there can spare cores. It ignores the cores of
// processes that are younger than ShareAfterMs, because those of a short job are gone by then.
func (l *lookahead) shrinkOn(w *worker, spareCores func(*model.Job) int) (claims []model.Claim) {
	newCores := 0
	var candidates []*model.Executor
	for _, process := range l.processesOn(w) {
		switch {
		case l.isVictim[process.Executor]:
		case !process.State.Live() || l.isNew(process.Executor):
			newCores += process.Cores
		default:
			candidates = append(candidates, process.Executor)
		}
	}
	newCores += l.trial.HeldCores(w.ID)
	l.sortVictims(candidates)
	slices.SortStableFunc(candidates, func(a, b *model.Executor) int { return trueFirst(a.Paused(), b.Paused()) })
	for _, process := range candidates {
		excess := -l.trial.Room(w.ID).Cores - newCores
		if excess <= 0 || l.outOfSteps() {
			break
		}
		if kept, ok := l.coresToKeep(process, excess, spareCores(l.trial.Job(process.Job))); ok {
			claims = append(claims, l.resize([]*model.Executor{process}, kept)...)
		}
	}
	return claims
}

// coresToRegain returns how many cores a Spark job could claim back from the others of its priority, if it lost them.
func (s *Search) coresToRegain(job *model.Job) (cores int) {
	if !job.IsSparkApp() || s.trial.Surplus(job) < 0 {
		return 0
	}
	for _, id := range s.sparkApps {
		s.visits++
		other := s.trial.Job(id)
		if other.ID != job.ID && s.canYield(other) && s.queueOf(other).Priority == s.queueOf(job).Priority {
			cores += s.trial.Surplus(other) // a job below its share has the first right to them
		}
	}
	return min(cores, job.LiveCores-job.Spec.Profile.FewestCores())
}

// canYield reports whether a Spark job is sure to give up its surplus. A stream with one executor is not, because it
// may lack the memory for a handover.
func (s *Search) canYield(job *model.Job) bool {
	needsHandover := false
	if job.Live[model.ProfileDefault] == 1 {
		s.v.ExecutorsOf(job.ID, func(e *model.Executor) bool {
			needsHandover = s.trial.NeedsHandover(e, 1)
			return !needsHandover
		})
	}
	return !job.InBarrier && !needsHandover
}

// coresToKeep returns the cores of the executor that replaces a process whose worker has excess cores too many, or 0
// if none does. Its job loses at most spare cores. ok is false if the process must stay.
func (s *Search) coresToKeep(process *model.Executor, excess, spare int) (kept int, ok bool) {
	job := s.trial.Job(process.Job)
	size := job.Profiles[process.Profile]
	if spare > 0 && fairshare.Splits(job, process.Profile) {
		kept = size.CoresWithin(process.Cores - min(excess, spare))
	}
	// A stream's replacement may have to be smaller still, so that it fits beside the old executor.
	for ; kept >= 0 && process.Cores-kept <= spare; kept -= size.FewestCores() {
		if s.trial.MayShrink(process, process.Cores-kept) {
			return kept, true
		}
	}
	return 0, false
}

// isNew reports whether a process is younger than ShareAfterMs. If so, it has another wave follow at that age.
func (s *Search) isNew(process *model.Executor) bool {
	oldAt := process.PlacedTick + s.settings.ShareAfterMs()
	s.wakeAtTick(oldAt)
	return s.v.Tick() < oldAt
}

// hasSmallExecutors reports whether a job may have executors to merge.
func hasSmallExecutors(job *model.Job) bool {
	size, live := job.Spec.Profile, job.Live[model.ProfileDefault]
	return size.Elastic() && live > 1 && job.LiveCores <= live*size.Cores-2 && job.CanPause()
}

// mergeExecutors replaces a job's executors that are below the full size, if there are several on one worker. Those
// of 2, 2 and 1 cores become executors of 4 and 1, and the one of 1 core is not restarted.
//
// A paused executor idles while its last task runs, so this goes on to another group only while less than a quarter of
// the job's cores are affected.
func (l *lookahead) mergeExecutors(id model.JobID) (claims []model.Claim) {
	l.unsettled = true
	if until, postponed := l.merges.postponed[id]; postponed {
		l.wakeAtTick(until)
		return nil
	}
	job := l.trial.Job(id)
	mostCores, affectedCores := max(job.LiveCores/4, 1), job.CoresLeaving
	groups := l.groupsToMerge(job)
	if slices.ContainsFunc(slices.Concat(groups...), l.hasOutlastedPause) || l.abandonsMerge(job, groups) {
		l.merges.postponed[id] = l.v.Tick() + mergeRetryMs
		l.wakeAtTick(l.merges.postponed[id])
		return nil
	}
	for _, group := range groups {
		if affectedCores >= mostCores || !l.mergeIsHarmless(l.trial.Job(id), group) {
			continue
		}
		cores := amountOf(group).Cores
		merged := l.resize(group, cores)
		if len(merged) == 0 {
			l.merges.pending[id] = true
		}
		claims = append(claims, merged...)
		affectedCores += cores
	}
	return claims
}

// abandonsMerge reports whether the last wave had a job's executors paused for a merge that cannot go on, for example
// because they now keep data. A merge that gives way to a preemption or a shrinking does not count, because the job
// itself could still merge.
func (l *lookahead) abandonsMerge(job *model.Job, groups [][]*model.Executor) bool {
	if !l.lastMerges.pending[job.ID] || job.CoresLeaving > 0 {
		return false
	}
	isPaused := func(e *model.Executor) bool { return e.Job == job.ID && e.PausedFor == job.ID }
	goesOn := func(group []*model.Executor) bool { return group[0].Paused() && l.mergeIsHarmless(job, group) }
	return slices.ContainsFunc(l.trial.Paused, isPaused) && !slices.ContainsFunc(groups, goesOn)
}

func amountOf(group []*model.Executor) (sum model.Amount) {
	for _, e := range group {
		sum = sum.Plus(1, e.Amount())
	}
	return sum
}

// groupsToMerge returns groups of small executors on one worker, each with just enough cores for one of the full size
// or else with all that are left there. Those that are already paused come first.
func (s *Search) groupsToMerge(job *model.Job) (groups [][]*model.Executor) {
	if job.InBarrier || job.AwaitsBarrier || job.Spec.MinExecutors > 1 || !fairshare.Splits(job, model.ProfileDefault) {
		return nil
	}
	var small []*model.Executor
	s.v.ExecutorsOf(job.ID, func(e *model.Executor) bool {
		if s.mayMerge(job, e) {
			small = append(small, e)
		}
		return true
	})
	slices.SortStableFunc(small, func(a, b *model.Executor) int {
		return cmp.Or(
			cmp.Compare(a.Worker, b.Worker),
			trueFirst(a.Paused(), b.Paused()),
			cmp.Compare(b.Cores, a.Cores),
		)
	})
	for len(small) > 0 {
		n, cores := 0, 0
		for n < len(small) && cores < job.Spec.Profile.Cores && small[n].Worker == small[0].Worker {
			cores += small[n].Cores
			n++
		}
		if n > 1 {
			groups = append(groups, small[:n])
		}
		small = small[n:]
	}
	slices.SortStableFunc(groups, func(a, b []*model.Executor) int { return trueFirst(a[0].Paused(), b[0].Paused()) })
	return groups
}

// mayMerge reports whether an executor is small, and its job would lose no data with it.
func (s *Search) mayMerge(job *model.Job, e *model.Executor) bool {
	isSmall := e.Profile == model.ProfileDefault && e.Cores < job.Spec.Profile.Cores
	if !isSmall || e.State != model.ExecutorRunning || s.isVictim[e] {
		return false
	}
	if _, _, schedulable := s.v.SchedulableWorker(e.Worker); !schedulable || s.v.Excluded(job)[e.Worker] {
		return false
	}
	return e.Keeps == model.KeepsNothing && !e.Shielded && !s.isNew(e)
}

// mergeIsHarmless reports whether the job still wants all cores of a group, and the replacements fit into its memory.
// The tenant's ratio must stay the same too, or merging and preemption could undo each other for ever.
func (s *Search) mergeIsHarmless(job *model.Job, group []*model.Executor) bool {
	freed := amountOf(group)
	for _, hold := range replacementsOf(job, group[0], freed.Cores) {
		freed = freed.Plus(-1, job.Spec.Profile.Amount(hold.Cores))
	}
	wantsThem := model.UnmetCores(job, model.ProfileDefault) >= 0
	isStream := s.trial.NeedsHandover(group[0], len(group))
	return wantsThem && !isStream && !freed.Overdrawn() && s.trial.KeepsRatio(job.Tenant(), freed.MemoryMiB)
}

// replacementsOf returns the fewest holds on a process's worker that have so many cores together.
func replacementsOf(job *model.Job, process *model.Executor, cores int) (holds []model.Hold) {
	size := job.Profiles[process.Profile]
	for size.CoresWithin(cores) > 0 {
		hold := model.Hold{Profile: process.Profile, Worker: process.Worker, Incarnation: process.Incarnation}
		hold.Cores = size.CoresWithin(cores)
		holds = append(holds, hold)
		cores -= hold.Cores
	}
	return holds
}

// resize adds to the wave that executors of one job and worker are replaced with so many cores. It returns that claim
// if they are ready, and otherwise has them paused.
func (l *lookahead) resize(victims []*model.Executor, cores int) []model.Claim {
	job := l.trial.Job(victims[0].Job)
	claim := model.Claim{Kind: model.ClaimResize, Claimant: job.ID, Holds: replacementsOf(job, victims[0], cores)}
	ready := true
	for _, victim := range victims {
		ready = ready && l.isReady(victim)
		claim.Victims = append(claim.Victims,
			model.Victim{Ref: victim.Ref(), Handover: l.trial.NeedsHandover(victim, len(victims))})
	}
	l.recordResize(claim, victims, ready)
	if ready {
		l.wave.recordResize(claim, victims, ready)
		return []model.Claim{claim}
	}
	return nil
}

// recordResize adds a resize to the search. If the victims are not ready, it has them paused.
func (s *Search) recordResize(claim model.Claim, victims []*model.Executor, ready bool) {
	for _, victim := range victims {
		s.isVictim[victim], s.isStopped[victim] = true, ready
		if !ready {
			s.wantPaused(victim, claim.Claimant)
		}
	}
	s.trial.Resize(s.trial.Job(claim.Claimant), claim.Holds, victims)
}
