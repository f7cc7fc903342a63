package job

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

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

// explainSchedule explains the latest due time of a schedule, and then what else is wrong with it. It explains a job
// only if that is the latest due time's, or keeps it from running.
func explainSchedule(ctx context.Context, c *cmdutil.Session, ref api.ScheduleRef) (api.Why, error) {
	v, err := c.Schedule(ctx, ref)
	if err != nil {
		return api.Why{}, err
	}
	why := api.Why{
		Version: api.ViewVersion, Kind: v.Kind, DeployMode: v.DeployMode, Name: v.Name, User: v.User, Queue: v.Queue,
		State: whyScheduleState, SubmittedAt: v.SubmittedAt,
	}
	if v.Latest != nil {
		why.Text = fmt.Sprintf("%s for %s", v.Latest.Status, nameDue(v.Latest))
	}
	if id := jobToExplain(v); id != "" {
		if job, err := c.Why(ctx, string(id)); err == nil { // it may have left the history
			why = job
		}
	}
	for _, text := range explainDueTimes(ctx, c, v, model.JobID(why.ID)) {
		why.Reasons = append(why.Reasons, api.WhyReason{Code: whyScheduleCode, Text: text})
	}
	add := func(never bool, format string, args ...any) {
		reason := api.WhyReason{Code: whyScheduleCode, Text: fmt.Sprintf(format, args...), Never: never}
		why.Reasons = append(why.Reasons, reason)
		if why.ID == "" {
			why.Never = why.Never || never
		}
	}
	for _, problem := range v.Problems {
		add(true, "the next run cannot start: %s", problem)
	}
	switch {
	case v.Paused:
		add(true, "the schedule is paused; to continue, use `hearth schedule resume %s`",
			safetext.ShellWord(v.Name, "NAME"))
	case v.After != "":
		add(false, "the schedule runs next %s", cmdutil.FormatCron(v))
	default:
		add(false, "the schedule is next due %s", cmdutil.FormatNext(v, 1))
	}
	return why, nil
}

// jobToExplain returns the job of the latest due time. If that has none, an active job may be the reason.
func jobToExplain(v api.ScheduleView) model.JobID {
	if v.Latest != nil && v.Latest.ID != "" {
		return v.Latest.ID
	}
	for _, run := range v.Runs {
		isAll := v.Latest == nil && run.ID != "" // there are only one-off jobs, or the master is older
		blocks := isActiveRun(run) && !run.Extra
		if isAll || blocks {
			return run.ID
		}
	}
	return ""
}

func nameDue(due *api.DueView) string {
	switch label := cmdutil.FormatLabel(due.Due); {
	case due.ByHand:
		return strings.TrimSpace(label + " (by hand)")
	case due.Count > 1:
		return fmt.Sprintf("%s and %d later", label, due.Count-1)
	default:
		return label
	}
}

// explainDueTimes says what has become of a schedule's due times, apart from what the explanation of a job has said.
func explainDueTimes(ctx context.Context, c *cmdutil.Session, v api.ScheduleView, job model.JobID) (texts []string) {
	add := func(format string, args ...any) { texts = append(texts, fmt.Sprintf(format, args...)) }
	if due := v.Latest; due != nil && due.ID == job && job != "" && !due.ByHand {
		add("this is the run for %s, the schedule's latest due time", nameDue(due))
	}
	var told api.DueView
	for _, due := range []*api.DueView{v.Latest, v.Trouble} {
		if due == nil || *due == told || due.Status == model.DueSucceeded {
			continue
		}
		told = *due
		if due.ID != "" && due.ID == job {
			continue
		}
		add("the run for %s is %s: %s", nameDue(due), due.State, cmdutil.OrDash(due.Reason))
		if due.StoppedBy != "" && due.State == model.RunSkipped {
			add("%s", explainStop(ctx, c, v, due))
		}
	}
	if v.FailedCount > 0 {
		add("it has failed for %s, and not succeeded since. After a repair, use `%s`",
			cmdutil.DescribeFailedTimes(v), cmdutil.RepairCommand(v))
	}
	if len(v.Queued) > 0 {
		add("the run for %s waits for the schedule's present job, or for another step that runs for the "+
			"same due time", cmdutil.FormatDue(v.Queued[0]))
	}
	for _, b := range cmdutil.OpenBackfills(v) {
		if b.Stopped() {
			add("the backfill of %s %s. To continue, use `%s`", b.Step, b.Describe(), b.Continuation(v.User))
		} else {
			add("the backfill of %s %s", b.Step, b.Describe())
		}
	}
	if i := slices.IndexFunc(v.Runs, isActiveRun); i >= 0 && v.Runs[i].ID != job {
		add("another run is active: see `hearth why %s`", v.Runs[i].ID)
	}
	return texts
}

func isActiveRun(run api.RunView) bool { return run.State == model.RunActive }

// explainStop leads from a due time for which a step did not run to the cause, and to the repair.
func explainStop(ctx context.Context, c *cmdutil.Session, v api.ScheduleView, due *api.DueView) string {
	reason, job := ReasonOfStop(ctx, c, api.ScheduleRef{User: v.User, Name: due.StoppedBy}, due.Due)
	text := fmt.Sprintf("the cause is in %s: %s. ", due.StoppedBy, cmdutil.OrDash(reason))
	if job != "" {
		text += fmt.Sprintf("See `hearth why %s`. ", job)
	}
	return text + fmt.Sprintf("After a repair, `hearth schedule run %s --user %s --for %s` continues the pipeline",
		safetext.ShellWord(due.StoppedBy, "NAME"), safetext.ShellWord(v.User, "USER"), due.Due)
}

// ReasonOfStop returns why a step has not succeeded for the due time with a label, and its job if it had one. The
// reason is "" if the step no longer lists that time.
func ReasonOfStop(ctx context.Context, c *cmdutil.Session, step api.ScheduleRef, due string) (string, model.JobID) {
	v, _ := c.Schedule(ctx, step)
	for _, entry := range v.Runs {
		if entry.State != model.RunFinished && cmp.Or(entry.Due, entry.DueAt) == due {
			jobwatch.RestoreQuotes(ctx, c, entry.ID, &entry.Reason)
			return entry.Reason, entry.ID
		}
	}
	return "", ""
}
