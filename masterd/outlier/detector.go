package outlier

import (
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Durations are on the cluster clock.
const (
	// scanIntervalMs is how often Decide looks for what only the passing of time changes.
	scanIntervalMs = 1000
	// forgetAfterMs ends a streak that has had neither a failure nor a trial for this long.
	forgetAfterMs = 24 * 60 * 60 * 1000
)

// Detector holds the evidence that one leader has gathered. It is not safe for concurrent use.
type Detector struct {
	streaks map[model.WorkerID]map[model.ExclusionScope]*streak
	users   map[string]*userRecord // those who have a streak, or had one in the last day
	// toReview has the workers whose exclusions may not match their streaks.
	toReview     map[model.WorkerID]bool
	now          int64 // the tick of the latest Decide
	lastScanTick int64
	busy         bool // see Busy
}

// New returns a Detector for a new leader. It resumes a streak for each exclusion in v. The streaks that had
// not led to an exclusion were only in the previous leader's memory, and are lost.
func New(v *fsm.View) *Detector {
	d := &Detector{
		streaks:  make(map[model.WorkerID]map[model.ExclusionScope]*streak),
		users:    make(map[string]*userRecord),
		toReview: make(map[model.WorkerID]bool),
		now:      v.Tick(),
	}
	for worker := range v.At(d.now).ExcludingWorkers {
		for _, exclusion := range worker.Exclusions {
			if s := d.findOrStartStreak(worker.ID, exclusion.ExclusionScope, exclusion.SinceTick); s != nil {
				s.WorkerExclusion = exclusion
				s.replicated = true
			}
		}
	}
	return d
}

// findOrStartStreak returns a worker's streak for one user or for all users. If there is none, it starts one
// that dates from sinceTick.
//
// It returns nil if the worker has no room for another user's streak. Each streak can become an exclusion,
// and the FSM accepts only so many for one worker. There is always room for the all-users streak.
func (d *Detector) findOrStartStreak(id model.WorkerID, scope model.ExclusionScope, sinceTick int64) *streak {
	if existing := d.streaks[id][scope]; existing != nil {
		return existing
	}
	if !scope.AllUsers && len(d.streaks[id]) >= model.MaxWorkerExclusions {
		return nil
	}

	s := &streak{
		WorkerExclusion: model.WorkerExclusion{ExclusionScope: scope, SinceTick: sinceTick},
		lastFailureTick: d.now,
	}
	if d.streaks[id] == nil {
		d.streaks[id] = make(map[model.ExclusionScope]*streak)
	}
	d.streaks[id][scope] = s
	d.toReview[id] = true
	if !scope.AllUsers {
		if d.users[scope.User] == nil {
			d.users[scope.User] = &userRecord{streaks: make(map[model.WorkerID]*streak)}
		}
		d.users[scope.User].streaks[id] = s
	}
	return s
}

// endStreak forgets a streak. The next review of the worker lifts its exclusion, if it has one.
func (d *Detector) endStreak(id model.WorkerID, s *streak) {
	delete(d.streaks[id], s.ExclusionScope)
	if !s.AllUsers {
		delete(d.users[s.User].streaks, id)
	}
	d.toReview[id] = true
}

// allUsersStreak returns a worker's all-users streak, or nil.
func (d *Detector) allUsersStreak(id model.WorkerID) *streak {
	return d.streaks[id][model.ExclusionScope{AllUsers: true}]
}

// Decide takes the terminations since its last call, and returns the commands that add, change or lift
// exclusions. The caller commits them before the next scheduling pass. If it fails to, the next call
// returns them again.
func (d *Detector) Decide(v *fsm.View, now int64, ended []fsm.Termination) (cmds []*replogv1.Command) {
	d.now = now
	for _, t := range ended {
		d.observeTermination(v, t)
	}
	d.busy = len(d.streaks) > 0 // a scan replaces this guess with what it finds
	if now-d.lastScanTick >= scanIntervalMs {
		d.scan(v)
	}
	for id := range d.toReview {
		changes := d.review(v, id)
		if len(changes) > 0 {
			cmds = append(cmds, changes...)
			continue // the worker stays in toReview until a view shows that these are committed
		}
		delete(d.toReview, id)
		if len(d.streaks[id]) == 0 {
			delete(d.streaks, id)
		}
	}
	return cmds
}

// scan handles what no termination announces: processes that have run long enough to be successes, trials
// that are due, and users who have not failed for a day.
func (d *Detector) scan(v *fsm.View) {
	if len(d.streaks) > 0 { // otherwise no success matters, and a healthy cluster is spared the visit
		d.busy = d.observeSurvivors(v)
	}
	d.lastScanTick = d.now
	for id := range d.streaks {
		d.toReview[id] = true
	}
	for name, user := range d.users {
		if len(user.streaks) == 0 && d.now-user.lastFailureTick > forgetAfterMs {
			delete(d.users, name)
		}
	}
}

// Busy reports whether the caller should call Decide again soon, even if the cluster's state does not change.
// That is so while an exclusion waits for its trial, or a young process may still become a success.
func (d *Detector) Busy() bool { return d.busy }

// review brings one worker's streaks up to date, and returns the commands that make its exclusions match them.
func (d *Detector) review(v *fsm.View, id model.WorkerID) []*replogv1.Command {
	worker, registered := v.Worker(id)
	forgetAll := !registered || d.clearedByOperator(worker)
	for _, s := range d.streaks[id] {
		idleMs := d.now - max(s.lastFailureTick, s.UntilTick)
		switch {
		case forgetAll || idleMs > forgetAfterMs:
			d.endStreak(id, s)
		case s.isComplete():
			s.OnTrial = d.now >= s.UntilTick
		case s.Failures >= d.limitOf(s): // it has reached its limit; setting UntilTick makes it complete
			s.UntilTick = d.now + firstWaitMs
			s.paused = false
		default:
			s.paused = d.placementsLeft(v, id, s) <= 0
		}
	}
	if !registered {
		return nil
	}
	d.reviewAllUsersStreak(v, id)
	return d.syncExclusions(worker)
}

// clearedByOperator reports whether exclusions that were committed have vanished from a worker. Only
// "hearth worker undrain" does that, and the streaks must then end, or they would bring the exclusions back.
func (d *Detector) clearedByOperator(worker *model.Worker) bool {
	if len(worker.Exclusions) > 0 {
		return false
	}
	for _, s := range d.streaks[worker.ID] {
		if s.replicated {
			return true
		}
	}
	return false
}

// limitOf returns the number of failures that completes one user's streak.
func (d *Detector) limitOf(s *streak) int { return max(d.users[s.User].streakLimit(), s.retestLimit) }

// placementsLeft returns how many more applications of a streak's user the worker may get for now. It assumes
// that those which have just started there will fail too. If Ann has failed once and one more of her jobs is
// starting, her limit of three leaves one.
func (d *Detector) placementsLeft(v *fsm.View, id model.WorkerID, s *streak) int {
	// A process that is older than the longest work.quickExitMs, which is Spark's, has already succeeded.
	undecided := workPlacedSince(v, id, s.User, max(s.SinceTick, d.now-model.SparkQuickExitMs))
	for _, failure := range s.recentFailures {
		delete(undecided, failure.job) // it is in s.Failures already
	}
	return d.limitOf(s) - s.Failures - len(undecided)
}

// syncExclusions returns the commands that make a worker's replicated exclusions match its streaks.
func (d *Detector) syncExclusions(worker *model.Worker) (cmds []*replogv1.Command) {
	const lift, set = true, false // for the last argument of ExcludeWorker
	for _, exclusion := range worker.Exclusions {
		s := d.streaks[worker.ID][exclusion.ExclusionScope]
		if s == nil || !s.isCompleteOrPaused() {
			cmds = append(cmds, command.ExcludeWorker(worker.ID, exclusion, lift))
		}
	}
	for scope, s := range d.streaks[worker.ID] {
		have, found := worker.Exclusion(scope)
		s.replicated = found && s.isCompleteOrPaused()
		if !s.isCompleteOrPaused() {
			continue
		}
		if !s.trialIsDue() {
			d.busy = true // time alone will make its trial due, or end its pause
		}
		if want := s.exclusion(); !found || have != want {
			cmds = append(cmds, command.ExcludeWorker(worker.ID, want, set))
		}
	}
	return cmds
}
