package jobwatch

import (
	"context"
	"fmt"
	"io"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/logsearch"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// Waiter is the part of client.Client needed to watch a job.
type Waiter interface {
	WaitJob(ctx context.Context, id model.JobID, after uint64) (api.JobView, error)
	Why(ctx context.Context, id string) (api.Why, error)
}

// Progress is the part of a view that waiting depends on.
type Progress struct {
	ID               string
	ChangeIndex      uint64
	Placed, Terminal bool
	// Executors are the retained executors or driver attempts, by ID. Evicted counts the others.
	Executors []api.ExecutorView
	Evicted   int
	Job       bool // the executors have job indexes
	Gang      bool // they restart together
	Serial    bool // at most one executor runs at a time
	spark     bool // it is a Spark driver that nobody has killed
}

// ProgressOf returns the progress of a job's own processes. Those of a driver are its attempts.
func ProgressOf(v api.JobView) Progress {
	if v.Driver != nil {
		return Progress{
			ID: string(v.ID), ChangeIndex: v.ChangeIndex, Placed: v.Attempt > 0, Terminal: v.Terminal,
			Executors: v.Attempts, Evicted: v.EvictedAttempts, Serial: true,
			spark: v.Kind == model.KindSpark && v.State != model.JobKilled,
		}
	}
	return Progress{
		ID: string(v.ID), ChangeIndex: v.ChangeIndex, Placed: v.StartedAt != "", Terminal: v.Terminal,
		Executors: v.Executors, Evicted: Evicted(v), Job: v.Batch != nil, Serial: v.Target == 1,
		Gang: v.Batch != nil && v.Batch.Gang,
	}
}

// Part describes the processes for a search of their logs.
func (p Progress) Part() logsearch.Part {
	return logsearch.Part{ID: model.JobID(p.ID), Recorded: p.Executors, Evicted: p.Evicted}
}

// TerminatedIDs returns the set of the executors or attempts that have terminated.
func (p Progress) TerminatedIDs() map[model.ExecutorID]bool {
	ids := map[model.ExecutorID]bool{}
	for id := range p.Part().EvictedIDs {
		ids[id] = true
	}
	for _, e := range p.Executors {
		ids[e.ID] = e.Terminal
	}
	return ids
}

// Describe names an executor with what is known about it.
func (p Progress) Describe(e api.ExecutorView) string {
	switch {
	case e.Worker == "":
		return RefOf(e).String()
	case p.Job:
		return fmt.Sprintf("%s (index %d) on %s, %s", RefOf(e), e.JobIndex, e.ShownWorker(), e.State)
	}
	return fmt.Sprintf("%s on %s, %s", RefOf(e), e.ShownWorker(), e.State)
}

// Evicted counts the terminated executors whose records the masters no longer keep.
func Evicted(v api.JobView) int {
	n := 0
	for _, count := range v.EndedExecutors {
		n += count
	}
	for _, e := range v.Executors {
		if e.Terminal {
			n--
		}
	}
	return max(n, 0)
}

// RefOf returns the reference to an executor or an attempt.
func RefOf(e api.ExecutorView) model.ExecutorRef {
	return model.ExecutorRef{Job: e.Job, Executor: e.ID}
}

// WorkerCell names the worker of a process. With -o wide, it has the form "ID (NAME)".
func WorkerCell(w io.Writer, e api.ExecutorView) string {
	switch {
	case e.WorkerName == "":
		return string(e.Worker)
	case cmdutil.IsWide(w):
		return fmt.Sprintf("%s (%s)", e.Worker, e.WorkerName)
	}
	return e.WorkerName
}
