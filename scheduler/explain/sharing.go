package explain

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// This file explains how Spark jobs of one priority share cores: by overbooking workers, and by pausing executors.

// textIsStream ends the obstacle of a stream. It is shown even beside a reservation, because a stream may never end.
const textIsStream = " is a stream, and fair shares leave a stream its only executor"

// overbooking returns a reason if a job that fits on no free cores is about to start a process on busy ones.
func (x *Explainer) overbooking(j *model.Job, profile int) []api.WhyReason {
	if !x.settings.Preempts() || !preempt.SharesCores(j, profile) {
		return nil
	}
	x.review()
	x.beginSearch()
	id, ok := x.search.MayOverbook(j, profile)
	if !ok {
		return nil
	}
	return []api.WhyReason{{
		Code: api.WhyNext, Profile: profile, Workers: 1, WorkerIDs: []model.WorkerID{id},
		Text: fmt.Sprintf("memory is free on %s, so the job is about to share its busy cores", x.workerText(id)),
	}}
}

// awaitedVictims returns the victims whose tasks a job lets finish: if it is patient, the live Spark executors of its
// own priority.
func (x *Explainer) awaitedVictims(j *model.Job, profile int, victims []*model.Executor) []*model.Executor {
	if !preempt.IsPatient(j, profile) {
		return nil
	}
	priority := x.settings.Queue(j.Spec.QueueName()).Priority
	return slices.DeleteFunc(slices.Clone(victims), func(e *model.Executor) bool {
		owner := x.search.Trial().Job(e.Job)
		return !e.State.Live() || !owner.IsSparkApp() || x.settings.Queue(owner.Spec.QueueName()).Priority != priority
	})
}

// needsPause reports whether a victim is paused before a patient job preempts it.
func (x *Explainer) needsPause(e *model.Executor) bool {
	trial := x.search.Trial()
	return trial.Job(e.Job).CanPause() && !trial.NeedsHandover(e, 1)
}

// pausedFor returns a reason if executors of other jobs are paused for j.
func (x *Explainer) pausedFor(j *model.Job) []api.WhyReason {
	paused := slices.DeleteFunc(slices.Clone(x.search.Trial().Paused), func(e *model.Executor) bool {
		return e.PausedFor != j.ID || e.Job == j.ID
	})
	if len(paused) == 0 {
		return nil
	}
	r := api.WhyReason{Code: api.WhyPreempting, Have: int64(len(paused)), LeftMs: x.pauseLeftMs(paused)}
	r.Text = fmt.Sprintf("%s paused for the job (%s)%s",
		isAre(len(paused), "executor"), x.textJobsOf(paused), textTasksFinish(r.LeftMs))
	return []api.WhyReason{r}
}

// pauses explains an application's own paused executors.
func (x *Explainer) pauses(a *model.Job) (reasons []api.WhyReason) {
	if !a.CanPause() {
		return nil
	}
	var claimants []model.JobID
	paused := make(map[model.JobID][]*model.Executor)
	x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
		if e.Paused() {
			if paused[e.PausedFor] == nil {
				claimants = append(claimants, e.PausedFor)
			}
			paused[e.PausedFor] = append(paused[e.PausedFor], e)
		}
		return true
	})
	for _, id := range claimants[:min(len(claimants), maxNamed)] {
		r := api.WhyReason{Code: api.WhyPaused, Have: int64(len(paused[id])), LeftMs: x.pauseLeftMs(paused[id])}
		purpose := "for a job that has ended"
		if id == a.ID {
			purpose = "to be resized"
		} else if claimant, ok := x.v.Job(id); ok {
			r.Holders = []api.WhyHolder{x.holderOf(claimant, 0)}
			purpose = "for " + x.textJob(claimant)
		}
		r.Text = fmt.Sprintf("%s paused %s%s",
			isAre(len(paused[id]), "executor"), purpose, textTasksFinish(r.LeftMs))
		reasons = append(reasons, r)
	}
	return reasons
}

// pauseLeftMs returns for how long any of the paused executors may still run tasks.
func (x *Explainer) pauseLeftMs(paused []*model.Executor) (leftMs int64) {
	for _, e := range paused {
		if !e.Idle {
			leftMs = max(leftMs, e.PausedTick+x.settings.TaskGraceMs()-x.v.Tick())
		}
	}
	return leftMs
}

// textTasksFinish returns a clause about the tasks of paused executors, or "" if they have no time left.
func textTasksFinish(leftMs int64) string {
	if leftMs == 0 {
		return ""
	}
	return "; running tasks may finish first, for at most " + seconds(leftMs)
}

// keepsOnlyExecutor reports whether an application is a stream whose only executor cannot yield to d, because no
// smaller replacement could start before that executor stops.
func (x *Explainer) keepsOnlyExecutor(d *fairshare.Demand, a *model.Job) (keeps bool) {
	trial := x.search.Trial()
	x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
		if !trial.NeedsHandover(e, 1) {
			return true
		}
		size := a.Profiles[e.Profile]
		rest := size.CoresWithin(max(e.Cores-d.MinCores(), 0))
		lacksMemory := !d.IsStart && !trial.HasMemoryForHandover(e)
		keeps = !fairshare.Splits(a, e.Profile) || rest == 0 || lacksMemory
		return false
	})
	return keeps
}
