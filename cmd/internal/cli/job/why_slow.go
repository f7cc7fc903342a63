package job

import (
	"context"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/api/slowrun"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
)

// The codes of the comparison of a schedule's run with the runs before it.
const (
	whySlowRun    api.WhyCode = "SLOW_RUN"
	whyRecentRuns api.WhyCode = "RECENT_RUNS"
)

// compareWithRecentRuns returns at most one reason, and none unless the job is a run of a schedule.
func compareWithRecentRuns(ctx context.Context, c *cmdutil.Session, job api.JobView) []api.WhyReason {
	if !job.Scheduled {
		return nil
	}
	// The other reasons are useful without the schedule.
	schedule, _ := c.Schedule(ctx, api.ScheduleRef{User: job.User, Name: job.Name})
	switch text, slow := attention.CompareRun(schedule.Runs, job.ID); {
	case slow:
		return []api.WhyReason{{Code: whySlowRun, Text: text}}
	case text != "":
		return []api.WhyReason{{Code: whyRecentRuns, Text: text}}
	}
	return nil
}

// explainSlowStages adds the causes of a slow run to reasons. Only the driver's worker knows them.
func explainSlowStages(
	ctx context.Context, c cmdutil.LogReader, job api.JobView, reasons []api.WhyReason,
) []api.WhyReason {
	ctx, cancel := context.WithTimeout(ctx, jobwatch.QuickLeftFilesTimeout)
	defer cancel()
	return slowrun.Explain(ctx, c.ReadLog, job, reasons)
}
