package job

import (
	"cmp"
	"context"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// What `hearth why` adds to the masters' explanation, if its argument is the name of a schedule.
const (
	whyScheduleCode  api.WhyCode = "SCHEDULE"
	whyScheduleState string      = "SCHEDULED"
)

// explainSchedule explains a schedule, in the form for one that has no run on record.
func explainSchedule(ctx context.Context, c *cmdutil.Session, ref api.ScheduleRef) (api.Why, error) {
	v, err := c.Schedule(ctx, ref)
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
			cmdutil.FormatDueTimes(last, cmdutil.DueLayout), last.State, cmdutil.OrDash(last.Reason))
		if last.StoppedBy != "" && last.State != model.RunPaused {
			add(false, "%s", explainStop(ctx, c, v.User, last))
		}
	}
	if len(v.Queued) > 0 {
		add(false, "the run for %s waits for the schedule's present job, or for an adjacent step that runs for the "+
			"same time", cmdutil.FormatDue(v.Queued[0]))
	}
	for _, problem := range v.Problems {
		add(true, "the next run cannot start: %s", problem)
	}
	switch {
	case v.Paused:
		add(true, "the schedule is paused; to continue, use `hearth schedule resume %s`",
			safetext.ShellWord(v.Name, "NAME"))
	case v.After != "":
		add(false, "the schedule runs next when %s has succeeded", v.After)
	default:
		add(false, "the schedule is next due %s", cmdutil.FormatNext(v, 1))
	}
	return why, nil
}

// explainStop leads from an entry of a step that did not run to its cause, and to the repair.
func explainStop(ctx context.Context, c *cmdutil.Session, user string, entry api.RunView) string {
	reason := cmdutil.OrDash(ReasonOfStop(ctx, c, user, entry))
	text := fmt.Sprintf("the cause is in %s: %s. ", entry.StoppedBy, reason)
	if entry.StoppedByRun != "" {
		text += fmt.Sprintf("See `hearth why %s`. ", entry.StoppedByRun)
	}
	return text + fmt.Sprintf("After a repair, `hearth schedule run %s --user %s --for %s` continues the chain",
		safetext.ShellWord(entry.StoppedBy, "NAME"), safetext.ShellWord(user, "USER"), entry.DueAt)
}

// ReasonOfStop returns why the step that has stopped an entry has not succeeded, or "" if it cannot tell.
func ReasonOfStop(ctx context.Context, c *cmdutil.Session, user string, stop api.RunView) string {
	v, _ := c.Schedule(ctx, api.ScheduleRef{User: user, Name: stop.StoppedBy})
	for _, entry := range v.Runs {
		// All times have the chain's zone, so their texts are in order, except within the hour that the clocks repeat.
		covers := entry.DueAt <= stop.DueAt && stop.DueAt <= cmp.Or(entry.LastDueAt, entry.DueAt)
		identified := covers || entry.ID != ""
		if entry.ID == stop.StoppedByRun && identified {
			jobwatch.RestoreQuotes(ctx, c, entry.ID, &entry.Reason)
			return entry.Reason
		}
	}
	return ""
}
