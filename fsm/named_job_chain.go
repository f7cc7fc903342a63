package fsm

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file links schedules to pipelines. The records that its functions return are not writable.

// step looks up another schedule of j's owner.
func (t *tx) step(j *model.NamedJob, name string) (*model.NamedJob, bool) {
	key := j.Key
	key.Name = name
	return t.findSchedule(key)
}

// steps looks up several schedules of j's owner.
func (t *tx) steps(j *model.NamedJob, names []string) (steps []*model.NamedJob) {
	for _, name := range names {
		if step, ok := t.step(j, name); ok {
			steps = append(steps, step)
		}
	}
	return steps
}

// links returns the links between the schedules of j's owner.
func (t *tx) links(j *model.NamedJob) (predecessors, successors model.Links) {
	schedule := func(name string) *model.Schedule {
		if step, ok := t.step(j, name); ok {
			return step.Schedule
		}
		return &model.Schedule{} // only in a corrupt snapshot
	}
	return func(name string) []string { return schedule(name).Predecessors() },
		func(name string) []string { return schedule(name).Successors }
}

// withEarlierSteps returns some schedules of j's owner, and all that they run after, each before its predecessors.
func (t *tx) withEarlierSteps(j *model.NamedJob, names []string) []*model.NamedJob {
	predecessors, _ := t.links(j)
	return t.steps(j, model.Reachable(names, predecessors))
}

// earlierSteps returns all schedules that j runs after, each before its own predecessors.
func (t *tx) earlierSteps(j *model.NamedJob) []*model.NamedJob {
	return t.withEarlierSteps(j, j.Schedule.Predecessors())
}

// laterSteps returns all schedules that run after j, each before its own successors.
func (t *tx) laterSteps(j *model.NamedJob) []*model.NamedJob {
	_, successors := t.links(j)
	return t.steps(j, model.Reachable(j.Schedule.Successors, successors))
}

// pipeline returns all steps of j's pipeline, each after its predecessors.
func (t *tx) pipeline(j *model.NamedJob) []*model.NamedJob {
	predecessors, successors := t.links(j)
	return t.steps(j, model.PipelineOf(j.Key.Name, predecessors, successors))
}

// FirstStep returns the schedule whose cron expression j has. That is j, unless it has a predecessor.
func (v *View) FirstStep(j *model.NamedJob) *model.NamedJob {
	for j.Schedule.After != "" {
		key := j.Key
		key.Name = j.Schedule.After
		j, _ = v.NamedJob(key)
	}
	return j
}

// EarlierSteps returns all schedules that j runs after, directly or not.
func (v *View) EarlierSteps(j *model.NamedJob) []*model.NamedJob { return v.readOnly().earlierSteps(j) }

// Pipeline returns all steps of j's pipeline, each after its predecessors.
func (v *View) Pipeline(j *model.NamedJob) []*model.NamedJob { return v.readOnly().pipeline(j) }

// Predecessors returns the schedules that j names with --after.
func (v *View) Predecessors(j *model.NamedJob) []*model.NamedJob {
	return v.readOnly().steps(j, j.Schedule.Predecessors())
}

// predecessorsIn returns the predecessors that a command names.
func predecessorsIn(p *replogv1.SetSchedule) []string {
	return (&model.Schedule{After: p.GetAfter(), AlsoAfter: p.GetAlsoAfter()}).Predecessors()
}

// checkPredecessors returns the first of the schedules after which the one with key is to run.
func (t *tx) checkPredecessors(key model.JobKey, after []string) (first *model.NamedJob, _ error) {
	if len(after) > model.MaxPredecessors {
		return nil, reject(model.RejectInvalid, "%s has %d predecessors, and the limit is %d: join some of them in "+
			"a step of their own", key.Name, len(after), model.MaxPredecessors)
	}
	for i, name := range after {
		before, err := t.checkPredecessor(key, name)
		if err != nil {
			return nil, err
		}
		if slices.Contains(after[:i], name) {
			return nil, reject(model.RejectInvalid, "--after names %s twice", name)
		}
		first = cmp.Or(first, before)
	}
	return first, nil
}

// checkPredecessor returns the schedule after which the one with key is to run.
func (t *tx) checkPredecessor(key model.JobKey, after string) (*model.NamedJob, error) {
	if after == key.Name {
		return nil, reject(model.RejectInvalid, "%s cannot run after itself: name another schedule", after)
	}
	before, ok := t.step(&model.NamedJob{Key: key}, after)
	if !ok {
		return nil, reject(model.RejectUnknownSchedule, "--after: user %.64q has no schedule %.64q; a step follows a "+
			"schedule of the same owner, so submit that first, or see `hearth schedule list`", key.Owner, after)
	}
	if slices.ContainsFunc(t.earlierSteps(before), func(j *model.NamedJob) bool { return j.Key == key }) {
		return nil, reject(model.RejectInvalid, "%s cannot run after %s, which already runs after %[1]s: a chain "+
			"has no cycles, so first give %[2]s another --after or a --schedule", key.Name, after)
	}
	return before, nil
}

// checkMove refuses to give a schedule other predecessors, or none, while a due time is on its way through its old or
// its new earlier steps. That time would reach the schedule twice, or never.
func (t *tx) checkMove(j *model.NamedJob, after []string) error {
	if slices.Equal(slices.Sorted(slices.Values(j.Schedule.Predecessors())), slices.Sorted(slices.Values(after))) {
		return nil
	}
	earlier := append(t.earlierSteps(j), t.withEarlierSteps(j, after)...)
	inFlight := func(r model.Run) bool { return r.State == model.RunActive && r.ScheduledTime != "" && !r.Only }
	for _, step := range earlier {
		if len(step.Schedule.Queued) > 0 || slices.ContainsFunc(step.Runs, inFlight) {
			return reject(model.RejectJobActive, "%s cannot change its place in a chain while %s has a run that is "+
				"active or queued: resume %[2]s if it is paused, and submit %[1]s again when that run has ended",
				j.Key.Name, step.Key.Name)
		}
	}
	return nil
}

// link gives a writable schedule its predecessors, or none.
func (t *tx) link(j *model.NamedJob, after []string) {
	s := j.Schedule
	if slices.Equal(s.Predecessors(), after) {
		return
	}
	t.unlink(j)
	s.After, s.AlsoAfter = "", nil
	if len(after) > 0 {
		s.After, s.AlsoAfter = after[0], append(s.AlsoAfter, after[1:]...)
	}
	for _, name := range after {
		own := t.editStep(j, name).Schedule
		own.Successors = append(own.Successors, j.Key.Name)
		slices.Sort(own.Successors)
	}
}

// editStep returns the writable record of another schedule of j's owner, which must exist.
func (t *tx) editStep(j *model.NamedJob, name string) *model.NamedJob {
	key := j.Key
	key.Name = name
	return t.editNamedJob(key)
}

// unlink removes a schedule from the successors of its predecessors.
func (t *tx) unlink(j *model.NamedJob) {
	for _, before := range j.Schedule.Predecessors() {
		own := t.editStep(j, before).Schedule
		own.Successors = slices.DeleteFunc(own.Successors, func(name string) bool { return name == j.Key.Name })
	}
}

func (c *checker) checkChain(j *model.NamedJob) {
	s, t := j.Schedule, (&View{s: c.s}).readOnly()
	isSelf := func(step *model.NamedJob) bool { return step.Key == j.Key }
	if len(s.Queued) > model.MaxQueuedRuns || slices.ContainsFunc(t.earlierSteps(j), isSelf) {
		c.bad("schedule %v: has %d queued runs, or is part of a cycle", j.Key, len(s.Queued))
	}
	for _, name := range s.Successors {
		if next, ok := t.step(j, name); !ok || !slices.Contains(next.Schedule.Predecessors(), j.Key.Name) {
			c.bad("schedule %v: %q is not its successor", j.Key, name)
		}
	}
	for i, name := range s.Predecessors() {
		before, ok := t.step(j, name)
		if !ok || !slices.Contains(before.Schedule.Successors, j.Key.Name) {
			c.bad("schedule %v: %q is not its predecessor", j.Key, name)
		} else if i == 0 && calendarOf(s) != calendarOf(before.Schedule) {
			c.bad("schedule %v: has other times than its predecessor", j.Key)
		}
	}
	c.checkRecord(j)
}

func (c *checker) checkRecord(j *model.NamedJob) {
	s := j.Schedule
	if (s.Record != nil) != (c.s.meta.featureLevel >= FeatureLevel4) {
		c.bad("schedule %v: has a record of its due times below feature level 4, or none from then on", j.Key)
	}
	if s.Record == nil {
		return
	}
	if len(s.Record.Ranges) > model.MaxDueRanges || len(s.Stopped) > model.MaxStoppedBackfills {
		c.bad("schedule %v: has %d ranges and %d stopped backfills", j.Key, len(s.Record.Ranges), len(s.Stopped))
	}
	var end model.DueKey
	for _, o := range s.Record.Ranges {
		if o.Period.Key < end || o.Period.End <= o.Period.Key {
			c.bad("schedule %v: the range %v is empty or out of order", j.Key, o.Period)
		}
		end = o.Period.End
	}
}
