package cluster

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

const (
	// maxPartChecks bounds the drivers that status asks. It takes the caller's own, and then the oldest, which are
	// the streams and the stuck jobs.
	maxPartChecks        = 100
	concurrentPartChecks = 8
)

// failedParts returns the running jobs of which a part has failed. Only their workers know that.
func failedParts(ctx context.Context, c *cmdutil.Session, cluster *api.ClusterView) []attention.Item {
	ctx, cancel := context.WithTimeout(ctx, cmdutil.FailedPartTimeout)
	defer cancel()
	jobs := cluster.Jobs
	if len(jobs) < cluster.ActiveJobs {
		req := api.JobsRequest{Brief: true, State: model.JobRunning}
		if running, err := c.Jobs(ctx, req); err == nil {
			jobs = running.Jobs
		}
	}
	var own, others []api.JobView
	for _, job := range jobs {
		switch {
		case job.State != model.JobRunning || !model.IsDriver(job.ID):
		case job.User == cluster.Caller:
			own = append(own, job)
		default:
			others = append(others, job)
		}
	}
	drivers := slices.Concat(own, others)[:min(len(own)+len(others), maxPartChecks)]
	var group errgroup.Group
	group.SetLimit(concurrentPartChecks)
	for i := range drivers {
		group.Go(func() error {
			drivers[i].Reason = cmdutil.FailedPart(ctx, c, drivers[i].ID)
			return nil
		})
	}
	_ = group.Wait() // no check returns an error
	return attention.FailedParts(drivers)
}
