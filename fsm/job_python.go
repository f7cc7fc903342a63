package fsm

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// Workers may resolve a job's Python requirements concurrently. The first result in the log becomes the
// lock of all its processes (ADR 0033).

// lockPython stores the lock that the worker of e proposes, unless it is invalid or e's job has one. If the lock does
// not fit the user's quota, the job fails, because its worker would otherwise wait for a lock without end.
func (t *tx) lockPython(e *model.Executor, lock string) {
	if lock == "" || model.CheckPythonLock(lock) != nil {
		return
	}
	t.editProcess(e) // wakes the worker's session, which responds with the lock that counts
	j := t.jobOf(e)
	isStopping := j.State.Terminal() || j.Killing
	if j.Spec.Python == nil || j.PythonLock != "" || isStopping {
		return
	}
	bytes := int64(len(lock))
	if isScheduledRun(j) {
		bytes *= 2 // the schedule keeps a copy
	}
	if err := t.checkSize(ownerOfJob(j), bytes, admittedWork); err != nil {
		_, text := rejectionOf(err)
		t.stopJob(j, failed(1, "cannot store the versions of the job's Python libraries: "+text))
		return
	}
	if isScheduledRun(j) {
		t.keepPythonLock(j, lock)
	}
	t.editJob(j).PythonLock = lock
}

// requireDriversPython keeps the executors that inherit an environment on workers that can build it.
func (t *tx) requireDriversPython(spec *model.JobSpec) {
	if d, ok := t.sparkDriverOf(spec); ok && d.Spec.Python != nil {
		spec.Require = model.WithCapability(spec.Require, model.CapabilityPython)
	}
}

// hasBadRequirements reports whether the exit of e must fail its application. If another executor has started,
// the requirements work, and e's worker is at fault.
func (t *tx) hasBadRequirements(a *model.Job, e *model.Executor) bool {
	if e.ReasonCode != model.ReasonBadRequirements {
		return false
	}
	started := slices.ContainsFunc(a.Finished, func(x *model.Executor) bool { return x.PID != 0 })
	t.executors.walk(jobKey(a), func(x *model.Executor) bool {
		started = started || x.PID != 0
		return !started
	})
	return !started
}

// Python returns the environment of a job, if it has one, and its lock once that is known. A Spark application
// without its own has that of its cluster-mode driver.
func (v *View) Python(id model.JobID) (spec *model.Python, lock string) {
	j, ok := v.Job(id)
	if !ok {
		return nil, ""
	}
	if j.Spec.Python != nil || j.Spec.Spark == nil {
		return j.Spec.Python, j.PythonLock
	}
	if d, ok := v.Job(j.Spec.Driver); ok && d.Spec.SparkSubmit {
		return d.Spec.Python, d.PythonLock
	}
	return nil, ""
}
