package outlier

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// manyFailingWorkers is the number of workers on which a user must fail, in a large cluster, for the user's
// work to be blamed. They must also be over a quarter of the workers that could run it.
const manyFailingWorkers = 8

// mayBeWorkersFault reports whether a process ended in a way that a broken worker can cause: it could not
// start, it exited with an error, or the host ran out of memory. Failures that are known to be the user's
// own, such as exceeding a limit, say nothing about the worker.
func mayBeWorkersFault(t fsm.Termination) bool {
	usersOwnFaults := []model.ReasonCode{
		model.ReasonOwnerRefused, model.ReasonFilledVolume, model.ReasonOverLimit, model.ReasonBadRequirements,
	}
	if slices.Contains(usersOwnFaults, t.ReasonCode) {
		return false
	}
	return t.Cause == model.CauseApp || t.Cause == model.CauseStart || t.ReasonCode == model.ReasonHostOutOfMemory
}

// observeTermination counts a process that has ended as a failure, as a success, or not at all. It ignores
// kills, lost workers and late crashes, for example.
func (d *Detector) observeTermination(v *fsm.View, t fsm.Termination) {
	failed := mayBeWorkersFault(t)
	anyoneHasFailed := len(d.users) > 0 || len(d.streaks) > 0
	usefulSuccess := t.Cause == model.CauseClean && anyoneHasFailed
	if !failed && !usefulSuccess {
		return
	}
	j, ok := v.Job(cmp.Or(t.App, t.Driver))
	if !ok {
		return
	}
	switch {
	case !failed:
		d.recordSuccess(j, t.Worker, t.PlacedTick)
	case t.Cause == model.CauseStart || t.RanMs < quickExitMs(j):
		d.recordFailure(v, j, t.Worker, t.PlacedTick)
	}
}

// observeSurvivors counts as a success each running process that has outlived its quickExitMs since the last
// scan. A service never exits, so it could not pass a trial otherwise. The result is whether any process is
// still too young, and so needs another scan.
func (d *Detector) observeSurvivors(v *fsm.View) (someTooYoung bool) {
	for e := range v.AllExecutors {
		// No work has a longer quickExitMs than Spark, so most processes need no lookup.
		countedEarlier := d.lastScanTick > 0 && e.RunningTick+model.SparkQuickExitMs <= d.lastScanTick
		if e.State != model.ExecutorRunning || countedEarlier {
			continue
		}
		j, _ := v.Job(e.Job) // a job is not evicted while it has a running process
		succeedsAt := e.RunningTick + quickExitMs(j)
		switch {
		case succeedsAt > d.now:
			someTooYoung = true
		case succeedsAt > d.lastScanTick:
			d.recordSuccess(j, e.Worker, e.PlacedTick)
		}
	}
	return someTooYoung
}

// recordFailure adds a failed process of j to its user's streak on the worker, unless the failure tells
// nothing new. If the user now fails on most workers, it ends the user's streaks instead.
func (d *Detector) recordFailure(v *fsm.View, j *model.Job, id model.WorkerID, placedTick int64) {
	if isRestartAfterFailure(j, placedTick) {
		return // a crash loop would begin and end exclusions with each restart, and flood the Raft log
	}
	const oneProcess = 1
	thisWorker := map[model.WorkerID]bool{id: true}
	couldRunElsewhere := v.At(d.now).FitsExcept(oneProcess, j.Spec.Profile, j.Spec.Require, thisWorker)
	if !couldRunElsewhere {
		return // there is no worker to compare this one with
	}
	s := d.findOrStartStreak(id, userScope(j), placedTick)
	if s == nil {
		return
	}
	// An application counts once, however many of its executors fail, because the FSM already keeps it off a
	// worker on which it fails. It does not do that for a driver, so each attempt of a driver counts.
	alreadyCounted := slices.ContainsFunc(s.recentFailures, func(p process) bool { return p.job == j.ID })
	if alreadyCounted && !j.IsDriver() {
		return
	}
	s.addFailure(processOf(j, placedTick), d.now)
	s.workerKind = workerKind(j)
	d.toReview[id] = true

	user := d.users[j.Tenant().User]
	user.lastFailureTick = d.now
	if failsOnMostWorkers(v, user, j) {
		user.failsEverywhere = true
		d.blameUser(user)
	}
}

// isRestartAfterFailure reports whether j is an application that had already failed, on any worker, when the
// process was placed.
func isRestartAfterFailure(j *model.Job, placedTick int64) bool {
	return !j.IsDriver() && len(j.Failures) > 0 && j.Failures[0].Tick < placedTick
}

// failsOnMostWorkers reports whether a user's work, such as j, fails on so many workers that the work must be
// broken and not the workers. It compares the failing workers, where the user has a streak and no success
// elsewhere, with the untried ones, which could run j and have no streak of the user.
//
// The failing ones must outnumber the untried ones. Even then, the user first gets the chance to succeed on an
// untried one. With two broken workers of three, the work would otherwise never reach the third.
//
// In a large, idle cluster the user would then avoid nearly every worker before being blamed. So
// manyFailingWorkers are enough, if they are over a quarter of the failing and untried ones together.
func failsOnMostWorkers(v *fsm.View, user *userRecord, j *model.Job) bool {
	failing := 0
	for _, s := range user.streaks {
		if !s.userSucceededElsewhere() {
			failing++
		}
	}
	if failing < 2 {
		return false // one broken worker explains it
	}

	hasRoom := func(worker *model.Worker, used model.Usage) bool {
		size := j.Spec.Profile
		return model.Fits(model.FreeOf(worker.Offer, used), max(1, size.Cores), size.MemoryMiB, size.Resources)
	}
	hasJustStartedWork := func(worker *model.Worker) bool {
		return len(workPlacedSince(v, worker.ID, j.Tenant().User, v.Tick()-quickExitMs(j))) > 0
	}
	untried := 0
	successMayFollow := false // an untried worker has room for the user's next job, or has just started one
	for worker, used := range v.At(v.Tick()).SchedulableWorkers {
		if user.streaks[worker.ID] != nil {
			continue
		}
		couldRunIt := model.HasLabels(worker, j.Spec.Require) && hasRoom(worker, model.Usage{})
		if !couldRunIt {
			continue
		}
		untried++
		if untried >= 3*failing {
			return false // the failing workers are at most a quarter
		}
		if !successMayFollow {
			successMayFollow = hasRoom(worker, used) || hasJustStartedWork(worker)
		}
	}
	if failing >= manyFailingWorkers {
		return true
	}
	return failing > untried && !successMayFollow
}

// blameUser stops counting a user's failures against the workers, once it is clear that the user's work is
// broken. It ends each streak of the user, unless the user has succeeded on another worker since it began.
//
// The same failures may have helped to exclude all users from a worker. That streak ends too, unless it is
// confirmed. The next review starts it again if the other users' failures are enough.
func (d *Detector) blameUser(user *userRecord) {
	for id, s := range user.streaks {
		if s.userSucceededElsewhere() {
			continue // the work can succeed, so this worker is still suspect
		}
		d.endStreak(id, s)
		if all := d.allUsersStreak(id); all != nil && !all.Confirmed {
			d.endStreak(id, all)
		}
	}
}

// recordSuccess applies a successful process of j. It speaks for the worker on which it ran, and against the
// other workers on which the same user has streaks from work that needs the same kind of worker.
//
// It affects only the streaks that began before the process was placed. An older process may have started
// while the worker was still healthy, or before the user broke something.
func (d *Detector) recordSuccess(j *model.Job, id model.WorkerID, placedTick int64) {
	d.creditWorker(j, id, placedTick) // ends the user's streak here, so the loop below meets only other workers
	user := d.users[j.Tenant().User]
	if user == nil {
		return
	}
	user.countSuccess()
	if user.failsEverywhere {
		// The user has fixed the work. The streaks since the last blameUser come from the same mistake.
		user.failsEverywhere = false
		d.blameUser(user)
	}
	kind := workerKind(j)
	for other, s := range user.streaks {
		sameKind := s.workerKind == "" || s.workerKind == kind
		if !s.Confirmed && placedTick >= s.SinceTick && sameKind {
			s.addSuccessElsewhere(processOf(j, placedTick))
			d.toReview[other] = true
		}
	}
}

// creditWorker applies a success of j to the streaks on the worker where it ran. The worker evidently can run
// work, so the streak of j's user ends, and so does the all-users streak. Other users keep their streaks,
// because the fault may hit only their work, but their failures so far no longer count against everyone.
func (d *Detector) creditWorker(j *model.Job, id model.WorkerID, placedTick int64) {
	for _, s := range d.streaks[id] {
		if placedTick < s.SinceTick {
			continue // the process may have started before the worker broke
		}
		switch {
		case s.AllUsers:
			d.endStreak(id, s)
		case s.User == j.Tenant().User:
			// A success before any trial came too soon for a repair, so the failures were probably the work's own.
			if s.Trials == 0 {
				d.users[j.Tenant().User].countOwnFailures(s.Failures)
			}
			d.endStreak(id, s)
		default:
			s.failuresSinceAnySuccess = 0
		}
	}
}
