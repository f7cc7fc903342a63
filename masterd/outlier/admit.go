package outlier

import (
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

const (
	// firstWaitMs is the time from an exclusion to its first trial.
	firstWaitMs = 60 * 1000
	// Each trial multiplies the wait by waitFactor, up to maxWaitMs: 1, 4, 16, 64 and 256 minutes.
	waitFactor = 4
	maxWaitMs  = 256 * firstWaitMs
)

// Admit removes placements from a plan that would risk too much work on a suspect worker. The scheduler knows
// only whether a worker is excluded, and fills one that is not. But a worker whose trial is due must get only
// one process, and one with an incomplete streak only as many applications as would complete it.
//
// The next Decide excludes those workers, so the next pass places the removed work elsewhere.
// It reuses the plan's array for the result.
func (d *Detector) Admit(v *fsm.View, plan []model.Placement) []model.Placement {
	if len(d.streaks) == 0 {
		return plan
	}
	a := admission{Detector: d, view: v, admitted: make(map[*streak][]model.JobID)}
	return slices.DeleteFunc(plan, func(p model.Placement) bool {
		return !a.admit(p.Job, p.Worker) && !neededByGang(v, p)
	})
}

// neededByGang reports whether p is one of several executors that must start together. It must then stay in
// the plan, or the FSM would reject the others too.
func neededByGang(v *fsm.View, p model.Placement) bool {
	job, ok := v.Job(p.Job)
	return ok && p.Gang != 0 && model.GangNeeds(job) > 1
}

// admission is the state of one call of Admit.
type admission struct {
	*Detector
	view *fsm.View
	// admitted has, for each streak, the work that this plan has already put on the streak's worker. The view
	// does not show those placements yet.
	admitted map[*streak][]model.JobID
}

// admit reports whether the plan may place one process of a job on a worker. If a trial is
// due there, this process becomes the trial.
func (a admission) admit(job model.JobID, id model.WorkerID) bool {
	if len(a.streaks[id]) == 0 {
		return true // nothing has failed there lately
	}
	a.toReview[id] = true
	toPlace, ok := a.view.Job(job)
	if !ok {
		return true // the FSM rejects the placement
	}
	userStreak := a.streaks[id][userScope(toPlace)]
	allUsersStreak := a.allUsersStreak(id)

	// The scheduler places work on a worker that its user avoids only if no other worker could run it. Such a
	// placement stands, because the work would otherwise not run at all.
	isLastResort := userStreak != nil && userStreak.excludesNow()

	switch {
	case a.planHasTrial(allUsersStreak) || a.planHasTrial(userStreak):
		return false // a trial is only one process
	case isLastResort:
		return true
	case allUsersStreak.trialIsDue():
		a.beginAllUsersTrial(allUsersStreak, toPlace, id)
		return true
	case userStreak.trialIsDue():
		a.beginTrial(userStreak, job)
		return true
	case userStreak != nil: // it is neither complete nor paused
		return a.admitWithinLimit(userStreak, job, id)
	}
	// The user has no streak here. If all users avoid the worker, this placement is a last resort too.
	return true
}

// planHasTrial reports whether this plan already has the trial for a streak, which may be nil. The worker of a
// complete streak admits nothing but trials.
func (a admission) planHasTrial(s *streak) bool {
	return len(a.admitted[s]) > 0 && s.isComplete()
}

// admitWithinLimit reports whether a worker on which a user has an incomplete streak may get a process of one
// of that user's applications. It may unless the applications in flight could complete the streak already.
func (a admission) admitWithinLimit(s *streak, job model.JobID, id model.WorkerID) bool {
	admitted := a.admitted[s]
	if slices.Contains(admitted, job) {
		return true // an application counts once, however many executors it has
	}
	// The first application is always within the limit, or Decide would have paused the streak.
	if len(admitted) > 0 && len(admitted) >= a.placementsLeft(a.view, id, s) {
		return false
	}
	a.admitted[s] = append(admitted, job)
	return true
}

// beginAllUsersTrial makes a process of toPlace the trial of a worker that excludes all users. It also excludes
// that work's user for twice as long as the others. The next trial is then another user's, so one user's broken
// jobs cannot keep a repaired worker out of service.
func (a admission) beginAllUsersTrial(allUsersStreak *streak, toPlace *model.Job, id model.WorkerID) {
	a.beginTrial(allUsersStreak, toPlace.ID)
	userStreak := a.findOrStartStreak(id, userScope(toPlace), a.now)
	if userStreak == nil {
		return // the worker has no room for another exclusion
	}
	a.beginTrial(userStreak, toPlace.ID)
	othersWaitMs := allUsersStreak.UntilTick - a.now
	userStreak.UntilTick = a.now + 2*othersWaitMs
}

// beginTrial makes a process of job the trial of a streak. It renews the exclusion right away, with a longer
// wait, as if the trial had failed. Only a success then needs to be noticed, and a trial that is killed, or
// whose leader fails, leaves nothing to clean up.
func (a admission) beginTrial(s *streak, job model.JobID) {
	s.Trials++
	s.OnTrial = false
	s.UntilTick = a.now + waitAfterTrials(s.Trials)
	a.admitted[s] = append(a.admitted[s], job)
}

// waitAfterTrials returns how many ms an exclusion lasts after that many trials have failed.
func waitAfterTrials(trials int) int64 {
	waitMs := int64(firstWaitMs)
	for range trials {
		waitMs = min(waitMs*waitFactor, maxWaitMs)
	}
	return waitMs
}
