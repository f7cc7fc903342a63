package outlier

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
)

// Durations are on the cluster clock.
const (
	scanMs = 1000
	// firstPeriodMs is the time until the first trial. Each of the next maxGrowth trials waits four times as long.
	firstPeriodMs = 60 * 1000
	maxGrowth     = 4
	// forgetMs ends a streak that has had neither a failure nor a trial.
	forgetMs = 24 * 60 * 60 * 1000

	// minWitnesses is the number of users with confirmed streaks that sets a worker aside.
	minWitnesses = 2
	// crowdUsers and crowdFailures exclude all users without confirmation, which those with one job cannot give.
	crowdUsers    = 4
	crowdFailures = 6
)

// Detector holds the evidence of one term. It is not safe for concurrent use.
type Detector struct {
	workers map[model.WorkerID]map[model.ExclusionScope]*streak
	users   map[string]*user
	dirty   map[model.WorkerID]bool // workers to decide again
	now     int64
	scanned int64 // tick of the last scan of all streaks and processes
	busy    bool
}

// streak is a run of quick failures on one worker. UntilTick is 0 until it is long enough for an exclusion.
type streak struct {
	model.WorkerExclusion
	failed     []run  // the latest failures
	passed     []run  // the user's latest successes on other workers
	retestAt   int    // the value of Failures that ends a retest, or 0 if there was none; see contrast
	class      string // of the latest failure; "" if an earlier leader saw it
	failedTick int64
	unrefuted  int  // failures since any user's success on the worker
	paused     bool // the work in flight could complete the streak
	replicated bool
}

// limit returns the value of Failures that excludes the streak's user.
func (d *Detector) limit(s *streak) int { return max(d.users[s.User].limit(), s.retestAt) }

func allUsers() model.ExclusionScope { return model.ExclusionScope{AllUsers: true} }

// New returns a Detector that continues with the exclusions in v.
func New(v *fsm.View) *Detector {
	d := &Detector{
		now: v.Tick(), users: make(map[string]*user), dirty: make(map[model.WorkerID]bool),
		workers: make(map[model.WorkerID]map[model.ExclusionScope]*streak),
	}
	for w := range v.At(d.now).ExcludingWorkers {
		for _, x := range w.Exclusions {
			if s := d.open(w.ID, x.ExclusionScope, x.SinceTick); s != nil {
				s.WorkerExclusion, s.replicated = x, true
			}
		}
	}
	return d
}

// open returns a streak, which it begins if necessary, or nil if the worker has too many.
func (d *Detector) open(id model.WorkerID, scope model.ExclusionScope, since int64) *streak {
	if s := d.workers[id][scope]; s != nil || !scope.AllUsers && len(d.workers[id]) >= model.MaxWorkerExclusions {
		return s
	}
	s := &streak{WorkerExclusion: model.WorkerExclusion{ExclusionScope: scope, SinceTick: since}, failedTick: d.now}
	if d.workers[id] == nil {
		d.workers[id] = make(map[model.ExclusionScope]*streak)
	}
	d.workers[id][scope], d.dirty[id] = s, true
	if !scope.AllUsers {
		if d.users[scope.User] == nil {
			d.users[scope.User] = &user{streaks: make(map[model.WorkerID]*streak)}
		}
		d.users[scope.User].streaks[id] = s
	}
	return s
}

func (d *Detector) end(id model.WorkerID, s *streak) {
	delete(d.workers[id], s.ExclusionScope)
	if d.dirty[id] = true; !s.AllUsers {
		delete(d.users[s.User].streaks, id)
	}
}

// Decide takes the terminations since its last call, and returns the commands to commit before the next
// scheduling pass. It repeats those that were not committed.
func (d *Detector) Decide(v *fsm.View, now int64, ended []fsm.Termination) (cmds []*replogv1.Command) {
	d.now = now
	for _, t := range ended {
		d.observe(v, t)
	}
	if d.busy = len(d.workers) > 0; now-d.scanned >= scanMs {
		d.busy = d.busy && d.observeSurvivors(v)
		d.scanned = now
		for id := range d.workers {
			d.dirty[id] = true
		}
		maps.DeleteFunc(d.users, func(_ string, u *user) bool { return len(u.streaks) == 0 && now-u.failedTick > forgetMs })
	}
	for id := range d.dirty {
		changes := d.decide(v, id)
		if cmds = append(cmds, changes...); len(changes) > 0 {
			continue
		}
		if delete(d.dirty, id); len(d.workers[id]) == 0 {
			delete(d.workers, id)
		}
	}
	return cmds
}

// Busy reports whether Decide may have work to do without a change of the state.
func (d *Detector) Busy() bool { return d.busy }

func (d *Detector) decide(v *fsm.View, id model.WorkerID) []*replogv1.Command {
	w, known := v.Worker(id)
	cleared := !known
	for _, s := range d.workers[id] {
		cleared = cleared || s.replicated && len(w.Exclusions) == 0 // by an operator
	}
	for _, s := range d.workers[id] {
		switch {
		case cleared, d.now-max(s.failedTick, s.UntilTick) > forgetMs:
			d.end(id, s)
		case s.UntilTick > 0:
			s.OnTrial = d.now >= s.UntilTick
		case s.Failures >= d.limit(s):
			s.UntilTick, s.paused = d.now+firstPeriodMs, false
		default:
			s.paused = d.allowance(v, id, s) <= 0
		}
	}
	if !known {
		return nil
	}
	d.decideForAll(v, id)
	return d.changes(w)
}

// allowance returns how many more of its user's applications could fail before a streak is complete.
func (d *Detector) allowance(v *fsm.View, id model.WorkerID, s *streak) int {
	inFlight := placedSince(v, id, s.User, max(s.SinceTick, d.now-model.SparkQuickExitMs))
	for _, f := range s.failed {
		delete(inFlight, f.app)
	}
	return d.limit(s) - s.Failures - len(inFlight)
}

// decideForAll excludes all users from a worker if several have failed there since anyone succeeded.
func (d *Detector) decideForAll(v *fsm.View, id model.WorkerID) {
	all := d.workers[id][allUsers()]
	users, witnesses, failures := 0, 0, 0
	var latest *streak
	for _, s := range d.workers[id] {
		if s.unrefuted == 0 || s.awaitsRetest() {
			continue
		}
		users, failures = users+1, failures+s.unrefuted
		if s.Confirmed && (s.unrefuted >= d.users[s.User].limit() || all != nil) {
			witnesses++
		}
		if latest == nil || s.Latest > latest.Latest {
			latest = s
		}
	}
	confirmed := witnesses >= minWitnesses
	switch {
	case all == nil && !confirmed && (users < crowdUsers || failures < crowdFailures):
		return
	case !d.canSpare(v, id):
		if all != nil {
			d.end(id, all)
		}
		return
	case all == nil:
		all = d.open(id, allUsers(), d.now)
		all.UntilTick = d.now + firstPeriodMs
	}
	if all.Confirmed = all.Confirmed || confirmed; failures > all.Failures {
		all.Failures, all.Users, all.Latest = failures, max(all.Users, users), latest.Latest
	}
}

// canSpare reports whether at least half of the workers would remain for all users without this one.
func (d *Detector) canSpare(v *fsm.View, id model.WorkerID) bool {
	need := 1
	for other, streaks := range d.workers {
		if other != id && streaks[allUsers()] != nil {
			need++
		}
	}
	for w := range v.Workers {
		if w.ID != id && w.Schedulable() && d.workers[w.ID][allUsers()] == nil {
			if need--; need == 0 {
				return true
			}
		}
	}
	return false
}

// changes returns the commands that make a worker's exclusions match its streaks.
func (d *Detector) changes(w *model.Worker) (cmds []*replogv1.Command) {
	for _, x := range w.Exclusions {
		if s := d.workers[w.ID][x.ExclusionScope]; s == nil || s.UntilTick == 0 && !s.paused {
			cmds = append(cmds, command.ExcludeWorker(w.ID, x, true))
		}
	}
	for scope, s := range d.workers[w.ID] {
		have, found := w.Exclusion(scope)
		want, excludes := s.WorkerExclusion, s.UntilTick > 0 || s.paused
		want.Confirmed = want.Confirmed && !s.paused
		s.replicated, d.busy = found && excludes, d.busy || excludes && !s.OnTrial
		if excludes && (!found || have != want) {
			cmds = append(cmds, command.ExcludeWorker(w.ID, want, false))
		}
	}
	return cmds
}

// Admit removes from a plan what exceeds a trial or could fail beyond a streak's limit. The next Decide
// excludes those workers, so the next pass places that work elsewhere.
func (d *Detector) Admit(v *fsm.View, plan *scheduler.Outcome) {
	if len(d.workers) == 0 {
		return
	}
	a := admission{d, v, make(map[*streak][]model.AppID)}
	plan.Drivers = slices.DeleteFunc(plan.Drivers, func(p model.DriverPlacement) bool { return !a.admit(p.Driver.Owner(), p.Worker) })
	plan.Executors = slices.DeleteFunc(plan.Executors, func(p model.Placement) bool {
		return !a.admit(p.App, p.Worker) && !isPartOfGang(v, p)
	})
}

// isPartOfGang reports whether other placements would be rejected without p.
func isPartOfGang(v *fsm.View, p model.Placement) bool {
	a, ok := v.App(p.App)
	return ok && p.Gang != 0 && model.GangNeeds(a) > 1
}

// admission is the state of one call of Admit.
type admission struct {
	*Detector
	view     *fsm.View
	admitted map[*streak][]model.AppID
}

func (a admission) admit(owner model.AppID, id model.WorkerID) bool {
	if len(a.workers[id]) == 0 {
		return true
	}
	w, _ := workOf(a.view, owner)
	own, all := a.workers[id][w.scope()], a.workers[id][allUsers()]
	a.dirty[id] = true
	switch n := len(a.admitted[own]); {
	case len(a.admitted[all]) > 0, n > 0 && own.UntilTick > 0: // this plan has the trial already
		return false
	case own != nil && !own.OnTrial && (own.UntilTick > 0 || own.paused): // no other worker could run it
	case all != nil && all.OnTrial:
		a.beginTrial(all, owner)
		// The next trial is another user's, so that one user's broken jobs cannot prolong the exclusion.
		if own = a.open(id, w.scope(), a.now); own != nil {
			a.beginTrial(own, owner)
			own.UntilTick = all.UntilTick + (all.UntilTick - a.now)
		}
	case own == nil, slices.Contains(a.admitted[own], owner):
	case own.OnTrial:
		a.beginTrial(own, owner)
	case n > 0 && n >= a.allowance(a.view, id, own):
		return false
	default:
		a.admitted[own] = append(a.admitted[own], owner)
	}
	return true
}

// beginTrial renews an exclusion as if the trial had failed. Only its success needs to be noticed then.
func (a admission) beginTrial(s *streak, owner model.AppID) {
	s.Trials++
	s.OnTrial, s.UntilTick = false, a.now+firstPeriodMs<<(2*min(s.Trials, maxGrowth))
	a.admitted[s] = append(a.admitted[s], owner)
}
