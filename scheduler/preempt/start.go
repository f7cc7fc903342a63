package preempt

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
)

// A Spark job that has no process and finds no free memory kills running tasks in order to start. On a busy cluster,
// however, some executors are usually paused already, and will free their memory as soon as their tasks end. If one of
// those would make room, the job lets its first StartWaitMs pass before it kills a task. It pauses nothing itself.

// pauseFilter limits the live victims of a request to paused executors.
type pauseFilter int

const (
	unfiltered     pauseFilter = iota
	anyPaused                  // those of its own priority, whether or not they still run tasks
	pausedAndReady             // also those of a lower priority; see isReady
)

// passesPauseFilter reports whether the pauseFilter of a request allows a process as a victim.
func (s *Search) passesPauseFilter(req *request, process *model.Executor) bool {
	if req.pauseFilter == unfiltered || !process.State.Live() {
		return true
	}
	if req.pauseFilter == anyPaused {
		return process.Paused() && s.isPeer(req, process)
	}
	return process.Paused() && s.isReady(process)
}

// startOnReadyVictims returns the claims with which Spark jobs without a process take paused executors that are ready.
func (s *Search) startOnReadyVictims(waits []*wait) (claims []model.Claim) {
	if len(s.trial.Paused) == 0 {
		return nil
	}
	for _, w := range waits {
		job, ok := findContender(s.v, w.id)
		if !ok || job.BackoffUntil > s.v.Tick() || s.outOfSteps() {
			continue
		}
		job = s.trial.Job(w.id) // with the holds that it has gained in this wave
		req := s.claimableRequest(job, model.ProfileDefault)
		req.pauseFilter = pausedAndReady
		if !isSparkStart(job, &req) {
			continue
		}
		if found, ok := s.findOnce(&req); ok {
			claims = append(claims, s.accept(&req, found))
		}
	}
	return claims
}

// dueStarts returns the waits of Spark jobs without a process: the highest priority first, and then the oldest.
func (s *Search) dueStarts(due map[model.Tenant][]*wait) (starts []*wait) {
	for _, waits := range due {
		for _, w := range waits {
			if w.spark && w.cannotRun {
				starts = append(starts, w)
			}
		}
	}
	priority := func(w *wait) int { return s.settings.Queue(w.tenant.Queue).Priority }
	slices.SortFunc(starts, func(a, b *wait) int {
		return cmp.Or(cmp.Compare(priority(b), priority(a)), cmp.Compare(a.number, b.number))
	})
	return starts
}

// AwaitsPaused reports whether a job that began to wait at the tick since should not yet claim the given victims for a
// profile, because they would lose tasks, and executors that are already paused could make room instead. It adds
// nothing to the wave.
func (s *Search) AwaitsPaused(job *model.Job, profile int, since int64, victims []*model.Executor) bool {
	if len(s.trial.Paused) == 0 || s.v.Tick() >= since+s.settings.StartWaitMs() {
		return false
	}
	req := s.claimableRequest(job, profile)
	losesTasks := func(victim *model.Executor) bool { return s.couldWaitForTasksOf(&req, victim) }
	if !slices.ContainsFunc(victims, losesTasks) {
		return false
	}
	req.pauseFilter = anyPaused
	_, ok := s.findOnce(&req)
	return ok
}

// isSparkStart reports whether a request is for a job's first process, and the job will be patient once it runs.
func isSparkStart(job *model.Job, req *request) bool {
	return req.CannotRun && !job.AwaitsBarrier && SharesCores(job, req.Profile)
}

// isPeer reports whether a process has the priority of a request.
func (s *Search) isPeer(req *request, process *model.Executor) bool {
	return s.queueOf(s.trial.Job(process.Job)).Priority == s.settings.Queue(req.Tenant.Queue).Priority
}

// couldWaitForTasksOf reports whether a request is for a Spark job's first process, and the job would wait for the
// tasks of a process if it were patient.
func (s *Search) couldWaitForTasksOf(req *request, process *model.Executor) bool {
	isBusy := process.State.Live() && !s.isReady(process)
	return isBusy && s.isPeer(req, process) && isSparkStart(s.trial.Job(req.Claimant), req)
}
