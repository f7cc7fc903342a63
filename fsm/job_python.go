package fsm

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Workers may resolve a workload's Python requirements concurrently. The first result in the log becomes the
// lock of all its processes (ADR 0033).

// lockPython stores the lock that the worker of e proposes, unless it is invalid or e's owner has one.
func (t *tx) lockPython(e *model.Executor, lock string) {
	if lock == "" || model.CheckPythonLock(lock) != nil {
		return
	}
	t.editProcess(e) // wakes the worker's session, which responds with the lock that counts
	if a, ok := t.findApp(e.Job); ok && a.Spec.Python != nil {
		if a.PythonLock == "" && a.Spec.Driver == "" {
			t.keepPythonLock(a.JobKey(), &a.Spec.ProcessSpec, lock)
		}
		t.editApp(a.Number).PythonLock = cmp.Or(a.PythonLock, lock)
	} else if d, ok := t.findDriver(model.DriverID(e.Job)); ok && d.Spec.Python != nil {
		if d.PythonLock == "" {
			t.keepPythonLock(d.JobKey(), &d.Spec.ProcessSpec, lock)
		}
		t.editDriver(d.Number).PythonLock = cmp.Or(d.PythonLock, lock)
	}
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
	t.executors.walk(numKey(a.Number), func(x *model.Executor) bool {
		started = started || x.PID != 0
		return !started
	})
	return !started
}

// Python returns the environment of an application or driver, if it has one, and its lock once that is known.
// A Spark application without its own has that of its cluster-mode driver.
func (v *View) Python(owner model.JobID) (spec *model.Python, lock string) {
	driver := model.DriverID(owner)
	if a, ok := v.App(owner); ok {
		if a.Spec.Python != nil || a.Spec.Spark == nil {
			return a.Spec.Python, a.PythonLock
		}
		driver = a.Spec.Driver
	}
	d, ok := v.Driver(driver)
	if !ok {
		return nil, ""
	}
	if d.Spec.Spark || driver.Owner() == owner {
		return d.Spec.Python, d.PythonLock
	}
	return nil, ""
}
