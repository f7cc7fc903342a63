package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/cron"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

const recurringHelp = `Your user and --name identify a job across its runs. With --replace, it starts
once all processes of your other jobs with that name have been stopped. With
--schedule, nothing starts now: the command creates or updates the schedule with
that name, and prints the name. See "hearth schedule".`

// recurringFlags are the flags of all submit commands for jobs that run repeatedly or for ever.
type recurringFlags struct {
	replace  bool
	notify   string
	cron     string
	timeZone string
	named    bool // the user has chosen the job's name
}

func (r *recurringFlags) bind(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolVar(&r.replace, "replace", false, "kill your other jobs with this --name, and start once they have exited")
	fs.StringVar(&r.notify, "notify", "",
		"`webhook` to tell of failures, skipped runs and recoveries (see hearth webhook list)")
	nonEmpty := func(into *string) func(string) error { // an unset shell variable must not start the job now
		return func(value string) error {
			if strings.TrimSpace(value) == "" {
				return errors.New("must not be empty")
			}
			*into = value
			return nil
		}
	}
	fs.Func("schedule", "run at the times of this cron `expression`, such as '0 2 * * *' or @hourly, instead of now",
		nonEmpty(&r.cron))
	fs.Func("time-zone", "time `zone` of --schedule and its runs, such as Europe/Berlin (default: UTC)",
		nonEmpty(&r.timeZone))
}

func groupRecurringFlags(cmd *cobra.Command, s cmdutil.Streams) {
	cmdutil.GroupFlags(cmd, "Recurring job flags", "schedule", "time-zone", "replace", "notify")
	_ = cmd.RegisterFlagCompletionFunc("notify", cmdutil.CompleteWebhooks(s)) // GroupFlags has found the flag
}

func (r *recurringFlags) scheduled() bool { return r.cron != "" }

// checkRecurring adds any errors in the recurringFlags to ps, and sets their field named. name is the one that the
// user has given, if any.
func (f *workFlags) checkRecurring(name string, ps *problems) {
	unnamed := strings.TrimSpace(name) == ""
	f.recurring.named = !unnamed
	r := f.recurring
	if !r.scheduled() {
		if r.timeZone != "" {
			ps.add(errors.New("--time-zone applies to --schedule; add that, or remove --time-zone"))
		}
		if r.replace && unnamed {
			ps.add(errors.New("--replace needs --name, which selects the jobs to replace"))
		}
		if r.notify != "" && unnamed {
			ps.add(errors.New("--notify needs --name, which identifies the job whose failures and recovery it reports"))
		}
		return
	}
	if _, err := cron.Parse(r.cron, r.timeZone); err != nil {
		ps.add(err)
	}
	if unnamed {
		ps.add(errors.New("--schedule needs --name, which identifies the schedule and its runs"))
	}
	if r.replace {
		ps.add(errors.New("--schedule and --replace are mutually exclusive: " +
			"submitting the name again already updates the schedule"))
	}
	if f.wait || f.follow || f.killOnInterrupt {
		ps.add(errors.New("--schedule starts nothing now, so it takes no --wait, --follow or --kill-on-interrupt; " +
			"to try the job, use `hearth schedule run NAME --wait` afterwards"))
	}
}

// buildFunc completes a submission with what only the cluster knows.
type buildFunc func(context.Context, *cmdutil.Session) (model.Submission, error)

// send starts the job that build returns and waits as the flags require, or else schedules it.
func (f *workFlags) send(cmd *cobra.Command, s cmdutil.Streams, build buildFunc) error {
	if f.recurring.scheduled() {
		return f.setSchedule(cmd, s, build)
	}
	return f.startAndWait(cmd, s, func(ctx context.Context, c *cmdutil.Session) (string, error) {
		job, err := build(ctx, c)
		if err != nil {
			return "", err
		}
		parent, _ := client.DriverFromEnv(s.Env) // what a driver starts ends with it, and cannot use --replace
		if f.recurring.named && parent == "" {
			if err := refuseSecondCopy(ctx, c, job); err != nil {
				return "", err
			}
		}
		id, err := start(ctx, cmd, c, job)
		if err == nil && job.Process().Replace {
			if replaced := printReplaced(ctx, c, s.Err, id); len(replaced) > 0 {
				old := string(slices.Max(replaced))
				printChanges(s.Err, jobSettings(ctx, c, old), jobSettings(ctx, c, id))
			}
		}
		return id, err
	})
}

func start(ctx context.Context, cmd *cobra.Command, c *cmdutil.Session, job model.Submission) (id string, err error) {
	if job.App != nil {
		resp, err := c.SubmitJob(ctx, *job.App)
		return string(resp.Job), err
	}
	resp, err := c.SubmitDriver(ctx, *job.Driver)
	printSizing(cmd, resp.Sizing)
	return string(resp.Driver), err
}

// printReplaced says what the new job id replaces, and returns those jobs.
func printReplaced(ctx context.Context, c *cmdutil.Session, w io.Writer, id string) []model.JobID {
	job, err := c.Job(ctx, id)
	switch {
	case err != nil: // the job is submitted, and the wait reports a lasting error
	case len(job.Replaces) == 0:
		_, _ = fmt.Fprintf(w, "hearth: you have no other active job named %s, so nothing is replaced\n",
			safetext.Line(job.Name))
	default:
		_, _ = fmt.Fprintf(w, "hearth: stopping %s; %s starts once all of the old processes have exited\n",
			joinIDs(job.Replaces), id)
	}
	return job.Replaces
}

func joinIDs(ids []model.JobID) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = string(id)
	}
	return strings.Join(texts, ", ")
}

// ScheduledView is the JSON output of a submit command with --schedule.
type ScheduledView struct {
	api.ScheduleView
	Updated bool `json:"updated"` // the schedule existed before
	// ActiveRuns is as in api.SetScheduleResponse.
	ActiveRuns []model.JobID `json:"active_runs,omitempty"`
}

// setSchedule uploads the local files and creates or updates the schedule. Stdout gets its name in place of an ID.
func (f *workFlags) setSchedule(cmd *cobra.Command, s cmdutil.Streams, build buildFunc) error {
	c, err := f.cluster.Connect(cmd, s)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, done := f.cluster.WaitContext(cmd)
	defer done()
	if err := f.local.upload(ctx, c.Client, s.Err); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, f.cluster.Timeout)
	defer cancel()
	job, err := build(ctx, c)
	if err != nil {
		return err
	}
	req := api.SetScheduleRequest{Submission: job, Cron: f.recurring.cron, TimeZone: f.recurring.timeZone}
	before := scheduleSettings(ctx, c, job.Name())
	resp, err := c.SetSchedule(ctx, req)
	if err != nil {
		return err
	}
	v := ScheduledView{ScheduleView: resp.Schedule, Updated: resp.Updated, ActiveRuns: resp.ActiveRuns}
	settings, _ := c.Settings(ctx) // the schedule is set, so a failure only makes one warning less exact
	warnings := attention.ScheduleWarnings(v.ScheduleView, job, settings.KillGraceMs, time.Now())
	for _, warning := range append(perishable(job, f.env), warnings...) {
		warnf(cmd, "%s", safetext.Line(warning))
	}
	printScheduled(safetext.NewWriter(s.Err), v)
	if v.Updated {
		printChanges(s.Err, before, scheduleSettings(ctx, c, v.Name))
	}
	if warning := resp.ActiveRunWarning(); warning != "" {
		warnf(cmd, "%s", warning)
	}
	return f.out.Print(s.Out, v, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, v.Name)
		return err
	})
}

func printScheduled(w io.Writer, v ScheduledView) {
	verb, name := "created", safetext.ShellWord(v.Name, "NAME")
	if v.Updated {
		verb = "updated"
	}
	_, _ = fmt.Fprintf(w, "hearth: %s schedule %s: %s\n", verb, v.Name, formatCron(v.ScheduleView))
	for _, due := range v.Next {
		_, _ = fmt.Fprintf(w, "hearth:   due %s\n", formatDue(due))
	}
	if v.Paused {
		_, _ = fmt.Fprintf(w, "hearth: it is paused, and starts nothing until `hearth schedule resume %s`\n", name)
	}
	_, _ = fmt.Fprintf(w, "hearth: to run it now, use `hearth schedule run %s`\n", name)
}
