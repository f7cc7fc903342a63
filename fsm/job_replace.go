package fsm

import (
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements ProcessSpec.Replace. The command that admits the new job also kills the others of its
// name, and the command that ends their last process lets it start. No leader keeps anything in between.

const textReplacing = "waits for the jobs that it replaces"

// checkSecondCopy catches a forgotten Replace. It rejects a service or a supervised driver if its owner already runs
// one with the same name, because two copies of a stream would write the same output.
func (t *tx) checkSecondCopy(j *model.Job) error {
	if !j.Spec.Named || !j.Spec.LongRunning() || j.Spec.Replace || !isRun(j) {
		return nil
	}
	for _, id := range t.unfinishedJobs(j.JobKey()) {
		if old, _ := t.findJob(id); old.Spec.LongRunning() && !old.Stopped() {
			return reject(model.RejectJobActive, "your job %q is already active as %s, and this would start a second "+
				"copy; add --replace to stop that one first (with spark-submit, spark.hearth.driver.replace=true), "+
				"or choose another --name", j.Spec.Name, id)
		}
	}
	return nil
}

// replaceJobs kills the jobs that have the key of next, which is admitted but not yet added. It sets next's Replaces
// and Replacing.
func (t *tx) replaceJobs(c *replogv1.Command, next *model.Job) {
	for _, id := range t.unfinishedJobs(next.JobKey()) {
		if len(next.Replaces) < model.MaxListedReplaced {
			next.Replaces = append(next.Replaces, id)
		}
		if j, _ := t.findJob(id); !j.Stopped() {
			t.auditLine(c, "replace job", string(j.ID))
			t.stopJob(j, killed("replaced by "+string(next.ID)))
		}
	}
	next.Replacing = t.hasStoppingJob(next.JobKey())
}

func (t *tx) hasStoppingJob(key model.JobKey) bool {
	return len(firstValues(t.unfinished.now(), stagePrefix(key, stageStopping), 1)) > 0
}

// startReplacement lets the job start that waits to replace those with a key, unless one of them is still stopping.
// There is at most one, because it has killed all that came before it.
func (t *tx) startReplacement(key model.JobKey) {
	waiting := firstValues(t.unfinished.now(), stagePrefix(key, stageReplacing), 1)
	if len(waiting) == 0 || t.hasStoppingJob(key) {
		return
	}
	j, _ := t.findJob(waiting[0])
	j = t.editJob(j)
	j.Replacing, j.ReplacedTick = false, t.tick
	t.indexJob(j)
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
func (c *checker) checkReplacing(j *model.Job) {
	id, key := j.ID, j.JobKey()
	if j.State != model.JobWaiting || len(j.Finished)+len(j.Holds) > 0 || j.ReservedTick != 0 {
		c.bad("%s: %s, but has started, or has a hold or a reservation", id, textReplacing)
	}
	waiting := firstValues(c.s.unfinished.tree.m, stagePrefix(key, stageReplacing), noLimit)
	if stopping := (&View{s: c.s}).StoppingJobs(key); len(stopping) == 0 || len(waiting) != 1 {
		c.bad("%s: %s, but %v are stopping and %v wait", id, textReplacing, stopping, waiting)
	}
}
