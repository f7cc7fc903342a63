package fsm

import (
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements ProcessSpec.Replace. The command that admits the new job also kills the others of its
// name, and the command that ends their last process lets it start. No leader keeps anything in between.

const textReplacing = "waits for the jobs that it replaces"

func driverCannotReplace(d model.DriverID) Result {
	return reject(model.RejectInvalid,
		"replace: driver %s cannot replace a job; submit it from outside the driver, or without replace", d)
}

// replacedBy lists the jobs that a new one would replace.
func (t *tx) replacedBy(spec *model.ProcessSpec, key model.JobKey) []model.JobID {
	if !spec.Replace {
		return nil
	}
	return t.unfinishedJobs(key)
}

// replaceJobs kills the jobs with a key in favor of one that is admitted but not yet added. It returns that job's
// Replaces and Replacing.
func (t *tx) replaceJobs(c *replogv1.Command, key model.JobKey, by model.JobID) (replaced []model.JobID, wait bool) {
	reason := "replaced by " + string(by)
	for _, id := range t.unfinishedJobs(key) {
		if len(replaced) < model.MaxListedReplaced {
			replaced = append(replaced, id)
		}
		a, isApp := t.findApp(id)
		d, isDriver := t.findDriver(model.DriverID(id))
		switch {
		case isApp && !a.State.Terminal():
			t.auditLine(c, "replace app", string(id))
			t.endApp(a, model.JobKilled, exitKilled, reason)
		case isDriver && !d.State.Terminal() && d.State != model.DriverKilling:
			t.auditLine(c, "replace driver", string(id))
			t.halt(d, model.DriverKilled, exitKilled, reason)
		}
	}
	return replaced, t.hasStoppingJob(key)
}

func (t *tx) hasStoppingJob(key model.JobKey) bool {
	return len(firstValues(t.unfinished.now(), stagePrefix(key, stageStopping), 1)) > 0
}

// startReplacement must be called after a job's last process has exited. It lets the replacement start, unless
// another job with the key is still stopping. There is at most one, because it has killed all that came before it.
func (t *tx) startReplacement(key model.JobKey) {
	waiting := firstValues(t.unfinished.now(), stagePrefix(key, stageReplacing), 1)
	if len(waiting) == 0 || t.hasStoppingJob(key) {
		return
	}
	if a, ok := t.findApp(waiting[0]); ok {
		a = t.editApp(a.Number)
		a.Replacing, a.ReplacedTick = false, t.tick
		t.trackApp(a)
	} else if d, ok := t.findDriver(model.DriverID(waiting[0])); ok {
		d = t.editDriver(d.Number)
		d.Replacing, d.ReplacedTick = false, t.tick
		t.trackDriver(d)
	}
}

// StoppingJobs lists the first MaxListedReplaced of the jobs that a replacement with this key waits for.
func (v *View) StoppingJobs(key model.JobKey) []model.JobID {
	return firstValues(v.s.unfinished.tree.m, stagePrefix(key, stageStopping), model.MaxListedReplaced)
}

// StoppingJobs is View.StoppingJobs.
func (v *Scheduling) StoppingJobs(key model.JobKey) []model.JobID {
	return (&View{s: v.s}).StoppingJobs(key)
}

// checkReplacing checks a job that is Replacing.
func (c *checker) checkReplacing(id model.JobID, key model.JobKey, holdsNothing bool) {
	if !holdsNothing {
		c.bad("%s: %s, but has started, or has a hold or a reservation", id, textReplacing)
	}
	waiting := firstValues(c.s.unfinished.tree.m, stagePrefix(key, stageReplacing), noLimit)
	if stopping := (&View{s: c.s}).StoppingJobs(key); len(stopping) == 0 || len(waiting) != 1 {
		c.bad("%s: %s, but %v are stopping and %v wait", id, textReplacing, stopping, waiting)
	}
}
