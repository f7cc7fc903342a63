package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements the lifecycle of cluster-mode drivers. Each attempt is a process (process.go).

// attemptKey returns the key of the driver's current attempt.
func attemptKey(d *model.Driver) []byte {
	return executorKey(d.Number|attemptBit, model.ExecutorID(d.Attempt))
}

func attemptsPrefix(driver uint64) []byte { return numKey(driver | attemptBit) }

func endedDriverKey(d *model.Driver) []byte {
	return append(numKey(uint64(d.EndedTick)), numKey(d.Number)...)
}

// byDriverKey is the key of an active application in the byDriver index.
func byDriverKey(driver, app uint64) []byte { return append(numKey(driver), numKey(app)...) }

func (s *state) driver(id model.DriverID) (*model.Driver, bool) {
	n, err := id.Number()
	if err != nil {
		return nil, false
	}
	d, ok := s.drivers.get(numKey(n))
	if !ok || d.ID != id {
		return nil, false
	}
	return d, true
}

// attempt looks up a current or retained attempt.
func (s *state) attempt(ref model.ExecutorRef) (*model.Executor, bool) {
	d, ok := s.driver(model.DriverID(ref.Job))
	if !ok || ref.Executor < 1 {
		return nil, false
	}
	if e, live := s.executors.get(processKey(ref)); live {
		return e, true
	}
	for _, e := range d.Finished {
		if e.ID == ref.Executor {
			return e, true
		}
	}
	return nil, false
}

func (t *tx) findDriver(id model.DriverID) (*model.Driver, bool) {
	n, err := id.Number()
	if err != nil {
		return nil, false
	}
	d, ok := t.drivers.get(numKey(n))
	if !ok || d.ID != id {
		return nil, false
	}
	return d, true
}

// editDriver returns a writable driver record. The driver must exist.
func (t *tx) editDriver(number uint64) *model.Driver {
	d, first := t.drivers.edit(numKey(number))
	if first {
		t.changed(Change{Kind: ChangeDriver, Job: d.ID.Owner()})
	}
	t.edited.drivers = append(t.edited.drivers, number)
	d.ChangeIndex = t.index
	return d
}

// addDriver inserts and queues a new driver.
func (t *tx) addDriver(d *model.Driver) {
	t.drivers.insert(numKey(d.Number), d)
	t.edited.drivers = append(t.edited.drivers, d.Number)
	t.enqueue(d)
	t.trackDriver(d)
	t.changed(Change{Kind: ChangeDriver, Job: d.ID.Owner()})
}

// setDriver moves a driver to another state; d must be editable.
func (t *tx) setDriver(d *model.Driver, state model.DriverState, reason string) {
	was := d.State
	d.State, d.Reason = state, model.TrimReason(reason)
	switch {
	case state.Queued() && !was.Queued():
		t.enqueue(d)
	case !state.Queued() && was.Queued():
		t.dropHolds(d.ID.Owner(), everyHold)
		t.dequeue(d)
		d.ReservedTick = 0
	}
	if state.Terminal() {
		t.endDriverRun(d, was)
		t.endDriver(d)
	} else if state == model.DriverKilling {
		t.trackDriver(d)
	}
}

// endDriver adds d to the terminated drivers.
func (t *tx) endDriver(d *model.Driver) {
	d.EndedWall, d.EndedTick = t.wall, t.tick
	t.driverTerminated(d)
	t.recordDriver(d)
	t.releaseUserServer(d)
	d.BackoffUntil, d.Backoff, d.Replacing = 0, 0, false
	t.endedDrivers.put(endedDriverKey(d), d.Number)
	t.idleEndedDriver(d)
}

// idleEndedDriver is like idleEnded. The executors of the driver's applications count as its own.
func (t *tx) idleEndedDriver(d *model.Driver) {
	if d.UnconfirmedUntil < t.tick {
		d.UnconfirmedUntil = 0
	}
	t.trackDriver(d)
	if t.driverStage(d) != stageFinished {
		return
	}
	t.startReplacement(d.JobKey())
	t.idleDrivers.put(endedDriverKey(d), d.Number)
}

// attemptEnded moves e to the history of its writable driver, and terminates or requeues the driver.
// e keeps its secret: a surviving process needs it to learn that it was superseded, and it grants no
// other access.
func (t *tx) attemptEnded(d *model.Driver, e *model.Executor, before model.ExecutorState, known evidence) {
	t.allocateAttempt(d, -1, e)
	d.Footprint.AddProcess(e)
	t.processTerminated(TerminatedAttempt, "", d.ID, e)
	d.Finished = append(d.Finished, e)
	if n := len(d.Finished) - model.MaxDriverAttempts; n > 0 {
		addAllocated(&d.EvictedCoreMs, &d.EvictedMemoryMiBMs, d.Finished[:n])
		d.Finished = slices.Delete(d.Finished, 0, n)
	}
	t.handleDriverExit(d, e, before, known)
	t.noteAttemptExit(d, e)
}

// handleDriverExit decides whether the driver terminates or is relaunched after an attempt exits.
// The rules follow Spark's DriverRunner, with one exception: if Hearth stopped the process, its exit
// code decides nothing, because a program may handle SIGTERM by exiting with 0.
func (t *tx) handleDriverExit(d *model.Driver, e *model.Executor, before model.ExecutorState, known evidence) {
	ended, exited := describeAttemptExit(e), known != mayStillRun
	policy := d.Spec.Policy()
	relaunched := policy.Exit == model.ExitIsRelaunched
	filled, fillsOften := fillsVolumes(e, d.Finished)
	restartable := exited && relaunched
	mayRunAgain := known == neverStartedIfPlaced || restartable
	displaced := e.Cause == model.CausePreempted || e.Leaving // by a claim or a drain
	moving := relaunched && displaced
	noSecondCopy := exited || policy.Singleton
	switch {
	case e.State == model.ExecutorExited: // by itself, before a kill could reach it
		t.concludeDriver(d, model.DriverFinished, 0, "exit code 0")
	case d.State == model.DriverKilling && d.ExitCode == exitTimedOut:
		t.concludeDriver(d, model.DriverFailed, exitTimedOut, d.Reason)
	case d.State == model.DriverKilling:
		t.concludeDriver(d, model.DriverKilled, exitKilled, d.Reason)
	case fillsOften:
		t.concludeDriver(d, model.DriverFailed, exitCodeOf(e), filled)
	case e.Cause == model.CausePreempted && !relaunched:
		t.concludeDriver(d, model.DriverError, model.ExitDriverLost, ended)
	case moving && !exited && !policy.Singleton:
		t.relaunch(d, e, t.tick+model.DriverUnconfirmedExitMs)
	case moving:
		t.relaunch(d, e, t.tick)
	case oftenOutOfMemory(e, d.Finished):
		t.countDriverFailure(d, e)
	case e.Cause == model.CauseKill:
		t.concludeDriver(d, model.DriverKilled, exitKilled, ended)
	case e.Cause == model.CauseInfra && before == model.ExecutorPlaced && mayRunAgain:
		t.relaunch(d, e, t.tick+model.BackoffFirstMs)
	case e.Cause == model.CauseInfra && !relaunched:
		t.concludeDriver(d, model.DriverError, model.ExitDriverLost, ended)
	case e.Cause == model.CauseInfra && noSecondCopy:
		t.relaunch(d, e, t.tick)
	case e.Cause == model.CauseInfra:
		t.relaunch(d, e, t.tick+model.DriverUnconfirmedExitMs)
	default:
		t.countDriverFailure(d, e)
	}
}

// displaced reports whether Hearth stopped a healthy attempt: for a drain, a claim or its worker's shutdown.
func displaced(e *model.Executor) bool {
	if e.Leaving || e.Cause == model.CausePreempted {
		return true
	}
	// Only a worker that stopped the process knows the exit status of a loss without a ReasonCode.
	statusKnown := e.ExitCode >= 0 || e.Signal > 0
	return e.Cause == model.CauseInfra && e.ReasonCode == "" && statusKnown
}

// describeAttemptExit returns a human-readable description of an attempt's exit.
func describeAttemptExit(e *model.Executor) string {
	switch {
	case e.Cause != model.CauseInfra && e.Cause != model.CauseKill && e.Cause != model.CausePreempted:
		return describe(e)
	case e.Reason == "":
		return fmt.Sprintf("%s on worker %s", e.State, e.Worker)
	}
	return fmt.Sprintf("%s on worker %s: %s", e.State, e.Worker, e.Reason)
}

func (t *tx) countDriverFailure(d *model.Driver, e *model.Executor) {
	d.ExitCode = exitCodeOf(e)
	d.Failures = append(d.Failures[max(0, len(d.Failures)+1-model.MaxFailuresKept):], t.tick)
	state, policy := model.DriverFailed, d.Spec.Policy()
	if e.Cause == model.CauseStart {
		state = model.DriverError
	}
	refused := refusals(d.Finished)
	switch {
	case policy.Exit == model.ExitEndsDriver, e.ReasonCode == model.ReasonBadRequirements,
		refused != nil && !t.hasRoom(1, d.Spec.Profile(), d.Spec.Require, refused, noUsage):
		t.concludeDriver(d, state, d.ExitCode, describe(e))
		return
	case policy.Failure.Limit > 0 && len(d.Failures) >= policy.Failure.Limit:
		t.concludeDriver(d, state, d.ExitCode, fmt.Sprintf("failed %d times, which is its max_failures; attempt %d: %s",
			len(d.Failures), e.ID, describe(e)))
		return
	}
	d.Backoff = min(max(2*d.Backoff, model.BackoffFirstMs), policy.Failure.BackoffMaxMs)
	if e.LaunchTick > 0 && t.tick-e.LaunchTick > policy.Failure.StableRunMs {
		d.Backoff = model.BackoffFirstMs
	}
	// Backoff grows even if a retry delay replaces it, because it also limits preemption by a crash loop.
	pause := cmp.Or(policy.Failure.RetryDelay(len(d.Failures)), d.Backoff)
	t.relaunch(d, e, t.tick+max(pause, model.BackoffFirstMs))
}

// relaunch requeues a driver at its original position. The attempt's applications end now, even if
// its process may still run: their executors could leave no room for the next attempt.
func (t *tx) relaunch(d *model.Driver, e *model.Executor, at int64) {
	t.setDriver(d, model.DriverRelaunching, fmt.Sprintf("attempt %d: %s", e.ID, describeAttemptExit(e)))
	if d.Spec.Policy().Singleton {
		d.BackoffUntil = max(d.BackoffUntil, at) // keeps the delay after a rollback
	} else {
		d.BackoffUntil = at
	}
	state, code := model.JobFailed, model.ExitDriverLost
	switch {
	case displaced(e):
		state, code = model.JobKilled, exitKilled
	case e.ExitCode > 0 || e.Signal > 0:
		code = exitCodeOf(e)
	}
	reason := fmt.Sprintf("attempt %d of driver %s terminated: %s", e.ID, d.ID, describeAttemptExit(e))
	t.endAppsOf(d, state, code, reason)
}

// concludeDriver terminates a driver and its active applications.
func (t *tx) concludeDriver(d *model.Driver, state model.DriverState, exitCode int, reason string) {
	app := model.JobFailed
	switch state {
	case model.DriverFinished:
		app = model.JobFinished
	case model.DriverKilled:
		app = model.JobKilled
	case model.DriverFailed, model.DriverError,
		model.DriverSubmitted, model.DriverRunning, model.DriverRelaunching, model.DriverKilling:
	}
	t.endAppsOf(d, app, exitCode, fmt.Sprintf("driver %s is %s: %s", d.ID, state, reason))
	d.ExitCode = exitCode
	t.setDriver(d, state, reason)
}

// linkApp indexes an active application under its driver.
func (t *tx) linkApp(a *model.Job) {
	if a.Spec.Driver == "" {
		return
	}
	if n, err := a.Spec.Driver.Number(); err == nil && !a.State.Terminal() {
		t.byDriver.put(byDriverKey(n, a.Number), a.Number)
	}
}

func (t *tx) unlinkApp(a *model.Job) {
	if a.Spec.Driver == "" {
		return
	}
	if n, err := a.Spec.Driver.Number(); err == nil {
		t.byDriver.remove(byDriverKey(n, a.Number))
	}
}

// appsOf returns a driver's active applications.
func (t *tx) appsOf(d *model.Driver) (apps []*model.Job) {
	t.byDriver.walkPrefix(numKey(d.Number), func(_ string, n uint64) bool {
		if a, ok := t.apps.get(numKey(n)); ok {
			apps = append(apps, a)
		}
		return true
	})
	return apps
}

// endAppsOf terminates a driver's active applications.
func (t *tx) endAppsOf(d *model.Driver, state model.JobState, exitCode int, reason string) {
	for _, a := range t.appsOf(d) {
		t.endApp(a, state, exitCode, reason)
	}
}

// callingAttempt returns the driver attempt whose certificate authenticated c, if any.
func callingAttempt(c *replogv1.Command) (model.ExecutorRef, bool) {
	if !model.IsDriver(model.JobID(c.GetCredential())) { // fast path: avoid allocating a parse error
		return model.ExecutorRef{}, false
	}
	ref, err := model.ParseExecutorRef(c.GetCredential())
	return ref, err == nil
}

// driverMayRegister allows only the current attempt of a RUNNING driver to register applications
// under that driver.
func (t *tx) driverMayRegister(c *replogv1.Command, spec model.JobSpec) (Result, bool) {
	if ref, is := callingAttempt(c); is && ref != spec.Driver.Ref(spec.Attempt) {
		return reject(model.RejectAttempt, "%s cannot register an application for driver %q, attempt %d",
			ref, spec.Driver, spec.Attempt), false
	}
	if spec.Driver == "" {
		return Result{}, true
	}
	d, ok := t.findDriver(spec.Driver)
	switch {
	case !ok:
		return reject(model.RejectUnknownDriver, "driver %q not found", spec.Driver), false
	case !t.mayManage(c, d.Principal, d.Verified): // killing the application can kill the driver
		return reject(model.RejectNotOwner,
			"driver %s belongs to %s; "+
				"%s may register applications only for their own drivers: "+
				"use the driver's own credentials", d.ID, d.Principal, t.callerName(c)), false
	case d.State.Terminal():
		return reject(model.RejectDriverEnded, "driver %s is already %s: %s", d.ID, d.State, d.Reason), false
	case spec.Attempt != d.Attempt || d.State != model.DriverRunning:
		return reject(model.RejectAttempt, "driver %s is %s at attempt %d; attempt %d cannot register applications",
			d.ID, d.State, d.Attempt, spec.Attempt), false
	}
	return Result{}, true
}
