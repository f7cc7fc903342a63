package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file has the rules of JobSpec.AtMostOnce. A process of such a job is replaced only if it certainly never
// started. If the cluster cannot tell, for example because the worker never acknowledged the launch, the job fails.

// textAtMostOnce ends the reason of a job that fails instead of running again. The owner of a single command may not
// have passed the flag, so that text also names the remedy.
func (t *tx) textAtMostOnce(j *model.Job) string {
	const text = "not run again because of --retries 0"
	if j.Spec.IsSingleCommand() && t.meta.featureLevel >= FeatureLevel4 {
		return text + ", the default of a single command; with --retries 1, it would start again"
	}
	return text
}

// mayHaveRun reports whether the command of a process that has just terminated may have started. before is the last
// non-terminal state of the process.
func mayHaveRun(e *model.Executor, before model.ExecutorState, how exitStatus) bool {
	neverLaunched := how.known == neverStartedIfPlaced && before == model.ExecutorPlaced
	neverStarted := neverLaunched || how.unstarted
	return e.PID != 0 || !neverStarted
}

// interrupted reports whether something other than its own program has ended a process.
func interrupted(e *model.Executor) bool {
	return e.Cause == model.CauseInfra || e.Cause == model.CauseKill || e.Cause == model.CausePreempted
}

// lastRun returns the exit code and the reason of an index or a service that is not run again after e.
func (t *tx) lastRun(j *model.Job, e *model.Executor) (exitCode int, reason string) {
	exitCode = exitCodeOf(e)
	if interrupted(e) {
		exitCode = model.ExitDriverLost
	}
	return exitCode, fmt.Sprintf("%s, and %s", describeAttemptExit(e), t.textAtMostOnce(j))
}

// countRestart records that a writable batch job runs a command again that has already run in part.
func (t *tx) countRestart(a *model.Job) {
	if t.meta.featureLevel >= FeatureLevel2 {
		a.Restarts++
	}
}

// failUnconfirmedStarts fails the AtMostOnce jobs that a rollback could run a second time. A backup, or the log of a
// surviving master, may show work as waiting that has run since. now is the state that a restore replaces, or nil in a
// recovery.
func (t *tx) failUnconfirmedStarts(old, now *View) {
	const reason = "it may have run before the cluster was restored or recovered, and is "
	sameCluster := now != nil && now.Cluster().ID == old.Cluster().ID
	for was := range old.ActiveJobs {
		j, ok := t.findJob(was.ID)
		if !ok || !j.Spec.AtMostOnce || j.Stopped() {
			continue
		}
		mayRunAgain := awaitsPlacement(j)
		if mayRunAgain && sameCluster {
			later, known := now.Job(j.ID)
			mayRunAgain = !known || later.NextExecutor != was.NextExecutor
		}
		isPlaced := func(e *model.Executor) bool { return e.State == model.ExecutorPlaced } // it would be launched
		if mayRunAgain || slices.ContainsFunc(t.executors.collect(jobKey(j)), isPlaced) {
			t.stopJob(j, failed(model.ExitDriverLost, reason+t.textAtMostOnce(j)))
		}
	}
	t.restartGangs()
	t.dropStaleHolds()
}

// awaitsPlacement reports whether an active job is still to get a process.
func awaitsPlacement(j *model.Job) bool {
	if b := j.Batch; b != nil {
		return b.Next < j.Spec.Completions || len(b.Waiting)+len(b.Delayed) > 0
	}
	return j.State == model.JobWaiting || model.Wanted(j, model.ProfileDefault) > j.Live[model.ProfileDefault]
}
