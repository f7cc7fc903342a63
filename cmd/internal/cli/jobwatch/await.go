package jobwatch

import (
	"cmp"
	"context"
	"math"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// AwaitPlacement blocks until the job is placed or terminal.
func AwaitPlacement(ctx context.Context, c Waiter, id string) (api.JobView, error) {
	var after uint64
	for {
		v, err := c.WaitJob(ctx, model.JobID(id), after)
		if err != nil {
			return v, cmp.Or(ctx.Err(), err)
		}
		p := ProgressOf(v)
		if p.Placed || p.Terminal {
			return v, nil
		}
		after = p.ChangeIndex
	}
}

// AwaitEnd blocks until the job is terminal.
func AwaitEnd(ctx context.Context, c Waiter, id string) (api.JobView, error) {
	v, err := AwaitPlacement(ctx, c, id)
	if err != nil || v.Terminal {
		return v, err
	}
	// Skip the intermediate views: an array has one per exit, and each lists its executors.
	return c.WaitJob(ctx, model.JobID(id), math.MaxUint64)
}

// WholeJob completes a view from WaitJob, which lacks the applications of a driver and the reason for waiting. If the
// master has failed or lags, it returns record, which still has the result.
func WholeJob(ctx context.Context, c jobReader, record api.JobView) api.JobView {
	if record.Terminal && record.Driver == nil {
		return record
	}
	ctx, cancel := context.WithTimeout(ctx, cmdutil.DefaultTimeout)
	defer cancel()
	job, err := c.Job(ctx, api.JobRequest{ID: string(record.ID)})
	lags := record.Terminal && !job.Terminal
	if err != nil || lags {
		return record
	}
	return job
}
