package job

import (
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
)

// What `hearth why` adds to the masters' explanation, if its argument is the name of a schedule.
const (
	whyScheduleCode  api.WhyCode = "SCHEDULE"
	whyScheduleState string      = "SCHEDULED"
)

// explainSchedule explains the caller's schedule, in the form for one that has no run on record.
func explainSchedule(ctx context.Context, c *cmdutil.Session, name string) (api.Why, error) {
	v, err := c.Schedule(ctx, api.ScheduleRef{Name: name})
	if err != nil {
		return api.Why{}, err
	}
	why := api.Why{
		Version: api.ViewVersion, Kind: v.Kind, DeployMode: v.DeployMode, Name: v.Name, User: v.User, Queue: v.Queue,
		State: whyScheduleState, SubmittedAt: v.SubmittedAt,
	}
	add := func(never bool, format string, args ...any) {
		reason := api.WhyReason{Code: whyScheduleCode, Text: fmt.Sprintf(format, args...), Never: never}
		why.Reasons, why.Never = append(why.Reasons, reason), why.Never || never
	}
	if len(v.Runs) > 0 && v.Runs[0].ID == "" {
		last := v.Runs[0]
		add(false, "the run that was due %s is %s: %s",
			formatDueTimes(last, dueLayout), last.State, cmdutil.OrDash(last.Reason))
	}
	for _, problem := range v.Problems {
		add(true, "the next run cannot start: %s", problem)
	}
	if v.Paused {
		add(true, "the schedule is paused; to continue, use `hearth schedule resume %s`",
			safetext.ShellWord(v.Name, "NAME"))
	} else {
		add(false, "the schedule is next due %s", formatNext(v, 1))
	}
	return why, nil
}
