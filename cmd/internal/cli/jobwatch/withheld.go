package jobwatch

import (
	"context"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

// RestoreQuotes completes reasons with the errors of processes that have secrets. The masters do not store those
// errors, so it reads them from the workers. A reason stays as it is if the user may not read the job's logs, or if
// the worker does not respond.
func RestoreQuotes(ctx context.Context, c *cmdutil.Session, id model.JobID, reasons ...*string) {
	ctx, cancel := context.WithTimeout(ctx, leftFilesTimeout)
	defer cancel()
	quotes := map[string]string{}
	quoteOf := func(process string) string {
		if _, asked := quotes[process]; !asked {
			quotes[process] = withheldError(ctx, c, id, process)
		}
		return quotes[process]
	}
	for _, reason := range reasons {
		*reason = diagnose.RestoreQuotes(*reason, quoteOf)
	}
}

// withheldError reads only from processes of the job id, because a job's output could name any other.
func withheldError(ctx context.Context, c *cmdutil.Session, id model.JobID, process string) (line string) {
	ref, err := model.ParseExecutorRef(process)
	if err != nil {
		return ""
	}
	if ref.Job != id {
		job, _ := c.Job(ctx, api.JobRequest{ID: string(id)}) // without it, no application matches
		if !slices.Contains(job.Apps, ref.Job) {
			return ""
		}
	}
	_ = c.ReadLog(ctx, api.LogRequest{Ref: ref, Stream: api.LogWithheldError}, func(chunk api.LogChunk) error {
		line = string(chunk.Data)
		return nil
	})
	return line
}
