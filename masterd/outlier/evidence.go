package outlier

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

const (
	// streakOdds is how unlikely a streak must be, at its user's usual failure rate, to exclude a worker.
	streakOdds = 0.002
	// rateWeight is the weight of one outcome in that rate.
	rateWeight = 0.1
	// maxStreak is the longest streak that any user needs.
	maxStreak = 20
	// manyWorkers is the number of workers with failures that blames the user if they are over a quarter of all.
	manyWorkers = 8
)

// work describes the processes of an application or driver.
type work struct {
	id      model.AppID
	user    string
	profile model.Profile
	spec    *model.ProcessSpec
	quickMs int64 // an earlier failure counts against the worker, and a longer run is a success
}

func workOf(v *fsm.View, id model.AppID) (w work, ok bool) {
	if a, ok := v.App(id); ok {
		return work{id, model.AppUser(a), a.Spec.Profile, &a.Spec.ProcessSpec, a.Spec.Policy().Failure.QuickExitMs}, true
	}
	d, ok := v.Driver(model.DriverID(id))
	if !ok {
		return w, false
	}
	w = work{id, d.Tenant().User, d.Spec.Profile(), &d.Spec.ProcessSpec, model.QuickExitMs}
	if d.Spec.Spark {
		w.quickMs = model.SparkQuickExitMs
	}
	return w, true
}

// class is equal for work that needs the same kind of worker. A job that succeeds without a GPU says
// nothing about the worker on which a GPU job has failed.
func (w work) class() string {
	return fmt.Sprint(w.spec.Require, slices.Sorted(maps.Keys(w.profile.Resources)))
}

func (w work) scope() model.ExclusionScope { return model.ExclusionScope{User: w.user} }

// run is a process that has failed or succeeded.
type run struct {
	app     model.AppID
	command uint64 // a hash of what it has run
	placed  int64
}

var commandSeed = maphash.MakeSeed() //nolint:gochecknoglobals // constant for the life of the process

func (w work) run(placed int64) run {
	var h maphash.Hash
	h.SetSeed(commandSeed)
	_, _ = fmt.Fprintf(&h, "%q %v %v", w.spec.Command.Argv, w.spec.Artifacts, w.spec.Python) // a Hash never fails
	for _, f := range w.spec.Files {
		_, _ = h.Write(f.Data)
	}
	return run{w.id, h.Sum64(), placed}
}

// blamesWorker reports whether a failure and a success on another worker differ only in the worker. If the
// success came later, the user may have fixed the command, its script or its input in between.
func blamesWorker(failure, success run) bool {
	return failure.app == success.app || failure.command == success.command && success.placed <= failure.placed
}

// appendRun keeps the latest runs.
func appendRun(runs []run, r run) []run { return append(runs[max(0, len(runs)-maxStreak):], r) }

// user is the record of a user who has had a failure.
type user struct {
	streaks map[model.WorkerID]*streak
	// failureRate is a moving average over the workers that have proved healthy.
	failureRate float64
	// failsEverywhere is set until the next success, which then shows a repair and not a better worker.
	failsEverywhere bool
	failedTick      int64
}

// limit returns the length of a streak that excludes the user from a worker.
func (u *user) limit() int {
	return max(model.QuickFailuresLimit, int(min(maxStreak, math.Ceil(math.Log(streakOdds)/math.Log(min(u.failureRate, 0.9))))))
}

// isEvidence reports whether t is a failure that the worker may have caused.
func isEvidence(t fsm.Termination) bool {
	if slices.Contains([]model.ReasonCode{
		model.ReasonOwnerRefused, model.ReasonFilledVolume, model.ReasonOverLimit, model.ReasonBadRequirements,
	}, t.ReasonCode) {
		return false
	}
	return t.Cause == model.CauseApp || t.Cause == model.CauseStart || t.ReasonCode == model.ReasonHostOutOfMemory
}

func (d *Detector) observe(v *fsm.View, t fsm.Termination) {
	failed := isEvidence(t)
	if !failed && (t.Cause != model.CauseClean || len(d.users)+len(d.workers) == 0) {
		return
	}
	switch w, ok := workOf(v, cmp.Or(t.App, t.Driver.Owner())); {
	case !ok:
	case !failed:
		d.succeeded(w, t.Worker, t.PlacedTick)
	case t.Cause == model.CauseStart || t.RanMs < w.quickMs:
		d.failed(v, w, t.Worker, t.PlacedTick)
	}
}

// observeSurvivors counts the processes that have outlived a quick failure since the last scan. It
// reports whether others still may.
func (d *Detector) observeSurvivors(v *fsm.View) (more bool) {
	for e := range v.AllExecutors {
		if e.State != model.ExecutorRunning || d.scanned > 0 && e.RunningTick+model.SparkQuickExitMs <= d.scanned {
			continue
		}
		w, _ := workOf(v, e.App) // an owner outlives its unfinished processes
		if at := e.RunningTick + w.quickMs; at > d.now {
			more = true
		} else if at > d.scanned {
			d.succeeded(w, e.Worker, e.PlacedTick)
		}
	}
	return more
}

func (d *Detector) failed(v *fsm.View, w work, id model.WorkerID, placed int64) {
	if a, ok := v.App(w.id); ok && len(a.Failures) > 0 && a.Failures[0].Tick < placed {
		return // a crash loop would begin and end exclusions with each restart
	}
	if !v.At(d.now).FitsExcept(1, w.profile, w.spec.Require, map[model.WorkerID]bool{id: true}) {
		return // there is no worker to compare this one with
	}
	s := d.open(id, w.scope(), placed)
	if s == nil {
		return
	}
	// An application has its own exclusions, so it counts once. A driver has none.
	if !model.IsDriver(w.id) && slices.ContainsFunc(s.failed, func(f run) bool { return f.app == w.id }) {
		return
	}
	failure := w.run(placed)
	s.Confirmed = s.Confirmed || s.confirmedBy(failure)
	s.failed = appendRun(s.failed, failure)
	s.Failures, s.Latest, s.SinceTick = s.Failures+1, w.id, min(s.SinceTick, placed)
	s.unrefuted, s.class, s.failedTick = s.unrefuted+1, w.class(), d.now
	d.dirty[id] = true
	u := d.users[w.user]
	if u.failedTick = d.now; failsEverywhere(v, u, w) {
		u.failsEverywhere = true
		d.acquit(u)
	}
}

// confirmedBy reports whether a further failure shows that the worker is to blame. Some users never run a
// command twice. For them, a new command must fail its trial while their other work succeeds elsewhere.
func (s *streak) confirmedBy(failure run) bool {
	repeated := slices.ContainsFunc(s.failed, func(f run) bool { return f.command == failure.command })
	if s.Trials > 0 && len(s.passed) > 0 && !repeated {
		return true
	}
	return slices.ContainsFunc(s.passed, func(success run) bool { return blamesWorker(failure, success) })
}

// contrast records a success on another worker. If that does not confirm a complete streak, the user has
// probably fixed a mistake. The exclusion then ends once, for a retest: one more failure renews it.
func (s *streak) contrast(success run) {
	s.passed = appendRun(s.passed, success)
	s.Confirmed = slices.ContainsFunc(s.failed, func(failure run) bool { return blamesWorker(failure, success) })
	firstExclusion := s.UntilTick > 0 && s.Trials == 0 && s.retestAt == 0
	if firstExclusion && !s.Confirmed {
		s.retestAt, s.UntilTick, s.OnTrial = s.Failures+1, 0, false
	}
}

func (s *streak) awaitsRetest() bool { return s.Failures < s.retestAt }

// uncontrasted reports whether the user has had no success elsewhere since the streak began.
func (s *streak) uncontrasted() bool { return !s.Confirmed && len(s.passed) == 0 }

// failsEverywhere reports whether work like w fails on so many workers that they are not to blame. In a
// small cluster that is most of them, unless one of the others may yet show a success.
func failsEverywhere(v *fsm.View, u *user, w work) bool {
	failing, others, pending := 0, 0, false
	for _, s := range u.streaks {
		if s.uncontrasted() {
			failing++
		}
	}
	if failing < 2 {
		return false
	}
	fits := func(worker *model.Worker, used model.Usage) bool {
		return model.Fits(model.FreeOf(worker.Offer, used), max(1, w.profile.Cores), w.profile.MemoryMiB, w.profile.Resources)
	}
	for worker, used := range v.At(v.Tick()).SchedulableWorkers {
		if u.streaks[worker.ID] != nil || !model.HasLabels(worker, w.spec.Require) || !fits(worker, model.Usage{}) {
			continue
		}
		if others++; others >= 3*failing {
			return false
		}
		pending = pending || fits(worker, used) || len(placedSince(v, worker.ID, w.user, v.Tick()-w.quickMs)) > 0
	}
	return failing >= manyWorkers || others < failing && !pending
}

// placedSince returns the user's applications and drivers with a process on a worker that is no older than tick.
func placedSince(v *fsm.View, id model.WorkerID, user string, tick int64) map[model.AppID]bool {
	owners := make(map[model.AppID]bool)
	v.WorkerExecutors(id, func(e *model.Executor) bool {
		if e.PlacedTick >= tick {
			if w, _ := workOf(v, e.App); w.user == user {
				owners[e.App] = true
			}
		}
		return true
	})
	return owners
}

// acquit ends the uncontrasted streaks that include the user's failures.
func (d *Detector) acquit(u *user) {
	for id, s := range u.streaks {
		if !s.uncontrasted() {
			continue
		}
		d.end(id, s)
		if all := d.workers[id][allUsers()]; all != nil && !all.Confirmed {
			d.end(id, all)
		}
	}
}

// succeeded ends the streaks that a success on a worker refutes, and contrasts those on other workers. A
// process that was placed before a streak began may predate the fault, so it does neither.
func (d *Detector) succeeded(w work, id model.WorkerID, placed int64) {
	u := d.users[w.user]
	for _, s := range d.workers[id] {
		if placed < s.SinceTick {
			continue
		}
		s.unrefuted = 0
		own := s.ExclusionScope == w.scope()
		if own && s.Trials == 0 {
			u.failureRate = 1 - (1-u.failureRate)*math.Pow(1-rateWeight, float64(s.Failures))
		}
		if own || s.AllUsers {
			d.end(id, s)
		}
	}
	if u == nil {
		return
	}
	if u.failureRate *= 1 - rateWeight; u.failsEverywhere {
		u.failsEverywhere = false
		d.acquit(u)
	}
	for other, s := range u.streaks {
		if !s.Confirmed && placed >= s.SinceTick && (s.class == "" || s.class == w.class()) {
			s.contrast(w.run(placed))
			d.dirty[other] = true
		}
	}
}
