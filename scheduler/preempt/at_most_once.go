package preempt

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// A command without retries fails if it is preempted, so it is the last choice. A search first looks for a claim that
// takes no such command, on all workers. At equal priority, the claimant must also have waited for TaskGraceMs, which
// fairshare.Trial.AwaitsCommand enforces.

// WaitingSince returns the latest tick at which a job was submitted, asked for more executors, or lost one. A notebook
// that has been idle for an hour has not waited for that hour. It reads only replicated state.
func WaitingSince(v View, job *model.Job) int64 {
	since := max(model.WaitingSince(job), job.RaisedTick)
	if job.Stopping == 0 {
		return since
	}
	v.ExecutorsOf(job.ID, func(e *model.Executor) bool {
		if !e.State.Live() {
			since = max(since, e.StateTick)
		}
		return true
	})
	return since
}

// AwaitsCommandsUntil returns the tick from which a waiting job may preempt the commands of its own priority that would
// not run again. The pause before a retry does not count as waiting.
//
// The wait has two clocks, and the earlier one counts. WaitingSince survives a failover, and `hearth why` can read it
// on any master. But it restarts whenever an index of an array ends, so an array that runs on one core would never get
// its share. The planner knows that such a job has lacked cores all along.
func (s *Search) AwaitsCommandsUntil(job *model.Job) int64 {
	since := max(WaitingSince(s.v, job), job.BackoffUntil)
	if job.Batch != nil && len(job.Batch.Waiting) > 0 {
		since = max(since, job.Batch.Waiting[0].RetryTick)
	}
	if w := s.waits[job.ID]; w != nil {
		since = min(since, w.since)
	}
	return since + s.settings.TaskGraceMs()
}

// ForLater is like For, but assumes that the job has waited until AwaitsCommandsUntil.
func (s *Search) ForLater(job *model.Job, profile int) (victims []*model.Executor, ok bool) {
	req := s.claimableRequest(job, profile)
	req.WaitedForCommands = true
	found, ok := s.find(&req)
	return found.victims, ok
}

// find returns the next claim for a request, without adding it to the wave. It fails commands only if nothing else
// makes room, and never merely to end the overbooking of a worker.
func (s *Search) find(req *request) (draft, bool) {
	again := *req
	found, ok := s.findSparingStreams(req)
	if ok || !s.trial.HasCommands() || req.EndsOverbooking {
		return found, ok
	}
	if req.patient { // it waits for the tasks of Spark executors, if those would do
		impatient := again
		impatient.patient, impatient.isNew = false, false
		if _, ok := s.findSparingStreams(&impatient); ok {
			return draft{}, false
		}
	}
	*req = again
	req.failsCommands = true
	return s.findSparingStreams(req)
}

// cheapestHoldSparingCommands is cheapestHold for a member of a gang that needs the place of some commands. The gang
// first takes all the other victims that it can use. sparing is the progress of that search.
func (s *Search) cheapestHoldSparingCommands(req *request, sparing, prog *progress) (draft, bool) {
	if !sparing.failed {
		req.failsCommands = false
		part, ok := s.cheapestHold(req, sparing)
		req.failsCommands = true
		if ok {
			return part, true
		}
		sparing.failed, req.limitSearchFailedAtCores = true, 0
	}
	return s.cheapestHold(req, prog)
}

// commandsLast moves the processes whose commands would fail to the end, and otherwise keeps the order.
func (s *Search) commandsLast(processes []*model.Executor) {
	slices.SortStableFunc(processes, func(a, b *model.Executor) int {
		return trueFirst(!s.trial.FailsCommand(a), !s.trial.FailsCommand(b))
	})
}
