package outlier

import (
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

const (
	// minConfirmedUsers is the number of users with confirmed streaks that sets a worker aside. It is more than
	// one, so that nobody can take a worker from the others with a job that fails there on purpose.
	minConfirmedUsers = 2
	// A crowd is minCrowdUsers who have had minCrowdFailures in total on one worker. All users then avoid it.
	// That protects users who have only a job or two each, and so never complete or confirm their own streaks.
	minCrowdUsers    = 4
	minCrowdFailures = 6
)

// tally sums up the failures of all users on one worker since anyone last succeeded there.
type tally struct {
	users          int
	confirmedUsers int // those of users whose streaks are confirmed and long enough
	failures       int
	latest         model.JobID // the greatest ID that has failed, for operators to look at
}

// tallyFailures sums up the users' streaks on a worker. It omits a user who is in a retest, because that user
// has probably fixed a mistake.
func (d *Detector) tallyFailures(id model.WorkerID) (t tally) {
	for _, s := range d.streaks[id] {
		if s.AllUsers || s.failuresSinceAnySuccess == 0 || s.inRetest() {
			continue
		}
		t.users++
		t.failures += s.failuresSinceAnySuccess
		t.latest = max(t.latest, s.Latest)
		longEnough := s.failuresSinceAnySuccess >= d.users[s.User].streakLimit()
		if s.Confirmed && longEnough {
			t.confirmedUsers++
		}
	}
	return t
}

// reviewAllUsersStreak excludes all users from a worker on which several have failed since anyone succeeded.
// If enough of their streaks are confirmed, so is the exclusion, which sets the worker aside. The exclusion
// ends here only if the cluster cannot do without the worker; a success on the worker ends it in creditWorker.
func (d *Detector) reviewAllUsersStreak(v *fsm.View, id model.WorkerID) {
	t := d.tallyFailures(id)
	confirmed := t.confirmedUsers >= minConfirmedUsers
	crowdFails := t.users >= minCrowdUsers && t.failures >= minCrowdFailures
	all := d.allUsersStreak(id)
	if all == nil && !confirmed && !crowdFails {
		return
	}
	if !d.canSpare(v, id) {
		if all != nil {
			d.endStreak(id, all)
		}
		return
	}

	if all == nil {
		all = d.findOrStartStreak(id, model.ExclusionScope{AllUsers: true}, d.now)
		all.UntilTick = d.now + firstWaitMs
	}
	if confirmed {
		all.Confirmed = true
	}
	if t.failures > all.Failures { // these are only shown to operators
		all.Failures = t.failures
		all.Users = max(all.Users, t.users)
		all.Latest = t.latest
	}
}

// canSpare reports whether at least half of the workers would stay open if this one excluded all users. If
// more than half seem broken, the cause is probably something that they share, such as a file server.
func (d *Detector) canSpare(v *fsm.View, id model.WorkerID) bool {
	closed := 1 // this worker
	for other := range d.streaks {
		if other != id && d.allUsersStreak(other) != nil {
			closed++
		}
	}
	open := 0
	for worker := range v.Workers {
		if worker.ID == id || !worker.Schedulable() || d.allUsersStreak(worker.ID) != nil {
			continue
		}
		open++
		if open >= closed {
			return true
		}
	}
	return false
}
