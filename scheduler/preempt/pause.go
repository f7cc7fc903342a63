package preempt

import (
	"github.com/hearthd/hearth/model"
)

// A Spark job that is making progress is patient: it preempts the Spark executors of its own priority only after they
// have finished their tasks. A wave therefore searches for its claims three times, and allows more victims each time.
// Only the first search makes its claims. The others run in a lookahead. Their victims are paused, and a later wave
// finds them ready.
type stage int

const (
	readyVictims  stage = iota // those that lose no task, or have had their time
	pausedVictims              // also those that are paused, so that the same ones stay paused from wave to wave
	anyVictims
)

// IsPatient reports whether a job can wait for the tasks of its victims, if it wants executors of a profile. A hold
// counts as an executor, because the job has only holds while its last executors are being replaced.
func IsPatient(job *model.Job, profile int) bool {
	hasExecutor := job.Live[profile]+model.HoldCount(job, profile) > 0
	return job.IsSparkApp() && hasExecutor && !job.AwaitsBarrier && SharesCores(job, profile)
}

// PatientUntil returns the tick until which a patient job disturbs no Spark job of its priority. That is ShareAfterMs
// after the start of its oldest executor. The length of its present wait would not do, because dynamic allocation
// withdraws a job's request at the end of each stage.
func PatientUntil(v View, id model.JobID) int64 {
	return firstPlacedTick(v, id) + v.Settings().ShareAfterMs()
}

// firstPlacedTick returns when a job's oldest live executor was placed, or the present tick if it has none.
func firstPlacedTick(v View, id model.JobID) int64 {
	oldest := v.Tick()
	v.ExecutorsOf(id, func(e *model.Executor) bool {
		if e.State.Live() {
			oldest = e.PlacedTick
		}
		return !e.State.Live()
	})
	return oldest
}

// awaitsTasksOf reports whether a request must leave a process alone in the present stage.
func (s *Search) awaitsTasksOf(req *request, process *model.Executor) bool {
	job := s.trial.Job(process.Job)
	if !req.patient || !process.State.Live() || !job.IsSparkApp() {
		return false
	}
	switch {
	case !s.isPeer(req, process):
		return false
	case req.isNew && process.PausedFor == process.Job && !process.Idle:
		return true // its pause may be for a merge, which kills no task
	case process.Paused():
		return s.stage == readyVictims && !s.isReady(process)
	case req.isNew:
		return true
	}
	return s.stage != anyVictims && !s.isReady(process)
}

// isReady reports whether a live process can stop without a pause, or without a longer one.
func (s *Search) isReady(process *model.Executor) bool {
	if process.Paused() {
		return process.Idle || s.hasOutlastedPause(process)
	}
	// A stream's only executor runs tasks until its replacement takes over.
	needsPause := process.State == model.ExecutorRunning && !s.trial.NeedsHandover(process, 1)
	return !needsPause || !s.trial.Job(process.Job).CanPause()
}

// hasOutlastedPause reports whether a process still runs tasks that have had all of their time to finish.
func (s *Search) hasOutlastedPause(process *model.Executor) bool {
	return process.Paused() && !process.Idle && s.v.Tick() >= process.PausedTick+s.settings.TaskGraceMs()
}

// planPauses finds the executors that the patient waits will preempt once those have finished their tasks. It reports
// whether it has found all of them.
func (l *lookahead) planPauses(due map[model.Tenant][]*wait) (finished bool) {
	for _, l.stage = range []stage{pausedVictims, anyVictims} {
		if l.stage == pausedVictims && len(l.trial.Paused) == 0 {
			continue
		}
		patient := make(map[model.Tenant][]*wait)
		for tenant, waits := range due {
			for _, w := range waits {
				if w.sparkApp && !w.cannotRun {
					unsearched := *w
					unsearched.searched = false
					patient[tenant] = append(patient[tenant], &unsearched)
				}
			}
		}
		clear(l.progress)
		if _, finished := l.planClaims(patient); !finished {
			return false
		}
	}
	return true
}

// wantPaused notes that a job waits for the tasks of an executor.
func (s *Search) wantPaused(process *model.Executor, claimant model.JobID) {
	if !process.Paused() && s.isReady(process) {
		return // it can wait unpaused for the other victims of its claim
	}
	s.toPause = append(s.toPause, pause{process, claimant})
	if process.Paused() {
		s.wakeAtTick(process.PausedTick + s.settings.TaskGraceMs())
	}
}

type pause struct {
	process  *model.Executor
	claimant model.JobID
}

// updatePauses returns the claims that pause the executors which a lookahead wants paused, and resume the others.
//
// A pause outlasts the need for it by half of ShareAfterMs while its claimant is active. Otherwise the executor would
// get new tasks at the end of each of the claimant's stages, and never become idle.
func (p *Planner) updatePauses(l *lookahead, finished bool) (claims []model.Claim) {
	now, neededAt := l.v.Tick(), make(map[model.ExecutorRef]int64)
	for _, wanted := range l.toPause {
		ref := wanted.process.Ref()
		neededAt[ref] = now
		if !wanted.process.Paused() || wanted.process.PausedFor != wanted.claimant {
			claim := model.Claim{Kind: model.ClaimPause, Claimant: wanted.claimant, Victims: victimsOf(ref)}
			claims = append(claims, claim)
		}
	}
	for _, process := range l.trial.Paused {
		ref := process.Ref()
		if neededAt[ref] == now || l.isStopped[process] {
			continue
		}
		last, known := p.pauseNeededAt[ref]
		mayBeNeeded := !finished && now < process.PausedTick+l.settings.TaskGraceMs()
		if !known || mayBeNeeded { // this leader is new, or has not reached the claimant
			last = now
		}
		resumeAt := last + l.settings.ShareAfterMs()/2
		claimant, active := l.v.ActiveApp(process.PausedFor)
		if active && !claimant.ContextStopped && claimant.ID != process.Job && now < resumeAt {
			neededAt[ref] = last
			l.wakeAtTick(resumeAt)
			continue
		}
		claims = append(claims, model.Claim{Kind: model.ClaimResume, Claimant: process.Job, Victims: victimsOf(ref)})
	}
	p.pauseNeededAt = neededAt
	return claims
}

func victimsOf(ref model.ExecutorRef) []model.Victim { return []model.Victim{{Ref: ref}} }
