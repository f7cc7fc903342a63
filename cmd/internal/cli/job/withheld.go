package job

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

// restoreQuotes completes reasons with the errors of processes that have secrets. The masters do not store those
// errors, so it reads them from the workers. A reason stays as it is if the user may not read the job's logs, or if
// the worker does not respond.
func restoreQuotes(ctx context.Context, c logReader, reasons ...*string) {
	ctx, cancel := context.WithTimeout(ctx, leftFilesTimeout)
	defer cancel()
	quotes := map[string]string{}
	quoteOf := func(process string) string {
		if _, asked := quotes[process]; !asked {
			quotes[process] = withheldError(ctx, c, process)
		}
		return quotes[process]
	}
	for _, reason := range reasons {
		*reason = diagnose.RestoreQuotes(*reason, quoteOf)
	}
}

func withheldError(ctx context.Context, c logReader, process string) (line string) {
	ref, err := model.ParseExecutorRef(process)
	if err != nil {
		return ""
	}
	_ = c.ReadLog(ctx, api.LogRequest{Ref: ref, Stream: api.LogWithheldError}, func(chunk api.LogChunk) error {
		line = string(chunk.Data)
		return nil
	})
	return line
}
