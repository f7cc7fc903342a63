package cmdutil

import (
	"context"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

// FailedPartTimeout limits the search for failed parts, so that a slow worker does not delay the rest of a report.
const FailedPartTimeout = 3 * time.Second

// LogReader is the part of client.Client that reads logs.
type LogReader interface {
	ReadLog(ctx context.Context, req api.LogRequest, w func(api.LogChunk) error) error
}

// DriverProgress returns the api.LogProgress of the attempt of a Spark driver that runs, or "".
func DriverProgress(ctx context.Context, c LogReader, attempts []api.ExecutorView) (line string) {
	// A user who may not read the logs gets no path, and the masters would audit each denied read.
	i := slices.IndexFunc(attempts, func(e api.ExecutorView) bool { return !e.Terminal && e.StdoutPath != "" })
	if i < 0 || !model.IsDriver(attempts[i].Job) {
		return ""
	}
	ref := model.ExecutorRef{Job: attempts[i].Job, Executor: attempts[i].ID}
	req := api.LogRequest{Ref: ref, Stream: api.LogProgress}
	_ = c.ReadLog(ctx, req, func(chunk api.LogChunk) error { // progress is optional
		line = string(chunk.Data)
		return nil
	})
	return line
}

// FailedPart says which part of a running job in cluster mode has failed, such as a streaming query. It returns "" if
// none has, if the user may not read the job's logs, or if the worker does not respond within FailedPartTimeout.
func FailedPart(ctx context.Context, c *Session, id model.JobID) string {
	ctx, cancel := context.WithTimeout(ctx, FailedPartTimeout)
	defer cancel()
	job, _ := c.Job(ctx, api.JobRequest{ID: string(id)}) // without it, there is no attempt to ask
	return diagnose.CutFailedPart(DriverProgress(ctx, c, job.Attempts))
}
