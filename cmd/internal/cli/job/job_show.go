package job

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
)

func newJobShow(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show JOB",
		Short: "Show a job's state, its processes and what they use",
		Long: `Show a job's state, its executors and, in cluster mode, the attempts of its driver.
CORES and MEMORY are "used/allocated", or only the allocation if the use was not
measured. After a process has exited, they have its mean cores and its peak memory.
An executor that its job has given back is RELEASED. -o wide adds the command, the
requested sizes and labels, the allocation and the Spark applications.

With --submission, the owner or an operator sees what was submitted instead: the
command, environment, files, names of secrets, Spark properties and locked libraries.
Values that look like passwords are masked.

` + jobwatch.ArgumentHelp,
		Example: "  hearth job show etl.py\n  hearth job show driver-20261130061500-0003 --submission",
		Args:    cobra.ExactArgs(1),
	}
	submission := cmd.Flags().Bool("submission", false, "show what was submitted")
	onlyURL := cmd.Flags().Bool("url", false, "show only the address of the job's page in the web UI")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if *onlyURL {
			return showJobURL(ctx, c, args[0])
		}
		if !*submission {
			return Show(ctx, c, args[0])
		}
		job, err := c.Job(ctx, api.JobRequest{ID: args[0]})
		if err != nil {
			return nil, nil, err
		}
		jobwatch.NoteChosenJob(s.Err, args[0], job)
		return ShowSubmission(ctx, c, api.SubmissionRequest{Job: string(job.ID)})
	}
	return cmdutil.ShowCommand(s, cmd, call)
}

// Show is `hearth job show` without flags. Its results are those of a cmdutil.CallFunc.
func Show(ctx context.Context, c *cmdutil.Session, text string) (any, func(io.Writer) error, error) {
	job, err := c.Job(ctx, api.JobRequest{ID: text})
	jobwatch.RestoreQuotes(ctx, c, job.ID, &job.Reason)
	job.UIURL, job.HistoryURL = c.ResolvableLink(ctx, job.UIURL), c.ResolvableLink(ctx, job.HistoryURL)
	return job, func(w io.Writer) error {
		err := printJob(w, job, cmdutil.DriverProgress(ctx, c, jobwatch.ProgressOf(job).Executors))
		lines, _ := jobwatch.LeftFiles(ctx, c, job, jobwatch.QuickLeftFilesTimeout)
		for _, line := range lines {
			field(w, "files", line)
		}
		return err
	}, err
}

// JobURLView is the JSON output of `hearth job show --url`.
type JobURLView struct {
	Version int    `json:"version"`
	URL     string `json:"url"` // empty if no master serves the web UI
}

func showJobURL(ctx context.Context, c *cmdutil.Session, text string) (any, func(io.Writer) error, error) {
	job, err := c.Job(ctx, api.JobRequest{ID: text})
	if err != nil {
		return nil, nil, err
	}
	url, err := jobwatch.JobURL(ctx, c, job.ID)
	if err != nil {
		return nil, nil, err
	}
	v := JobURLView{Version: api.ViewVersion, URL: url}
	return v, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, v.URL)
		return err
	}, nil
}

// field prints one line of a description, unless its value is empty.
func field(w io.Writer, label, value string) {
	if value != "" {
		cmdutil.Paragraph(w, fmt.Sprintf("%-11s ", label), safetext.Line(value))
	}
}

func fieldf(w io.Writer, label, format string, args ...any) {
	field(w, label, fmt.Sprintf(format, args...))
}

// printJob prints the state of a job, then its processes, then what it uses and what it has asked for.
// doing is the result of cmdutil.DriverProgress.
func printJob(w io.Writer, v api.JobView, doing string) error {
	name := v.Name
	if v.AppName != "" {
		name += " (" + v.AppName + ")"
	}
	cmdutil.Paragraph(w, string(v.ID)+"  ", safetext.Line(name)+"  "+v.ShownState())
	field(w, "progress", doing)
	printStreams(w, v.Streams)
	printOutcome(w, v)
	printOrigin(w, v)
	if err := processTable(w, v, "ATTEMPT", v.Attempts); err != nil {
		return err
	}
	if err := processTable(w, v, "EXECUTOR", v.Executors); err != nil {
		return err
	}
	if n := jobwatch.Evicted(v); n > 0 && !v.Evicted {
		_, _ = fmt.Fprintf(w, "%d more executors are no longer listed\n", n)
	}
	_, _ = fmt.Fprintln(w)
	printUsed(w, v.Used, v.Allocated)
	printAccounting(w, v)
	printCounts(w, v)
	_, accelerator := comet.CutNote(v.Sizing)
	field(w, "accelerator", accelerator)
	printOptions(w, v)
	if cmdutil.IsWide(w) {
		printDetails(w, v)
	}
	return nil
}

// hasSubmittedCommand reports whether the submission of a batch job or a service is on record. printJob does not read
// it, because that needs a leader, and is audited for everyone but the owner.
func hasSubmittedCommand(v api.JobView) bool {
	if v.Terminal {
		return v.Rerunnable
	}
	return v.Kind == model.KindBatch || v.Kind == model.KindService
}

// printOutcome explains the state of a job, and names the command that helps next.
func printOutcome(w io.Writer, v api.JobView) {
	if wait := v.Wait; wait != nil {
		fieldf(w, "waiting", "for %s: %s", cmdutil.SpanMs(wait.AgeMs), wait.Text)
		if wait.Never {
			field(w, "stuck", "waiting will not help; the job, the cluster or a setting has to change")
		} else if wait.Position > 0 {
			fieldf(w, "position", "%d among the waiting jobs", wait.Position)
		}
	}
	inWaitText := v.Wait != nil && strings.Contains(v.Wait.Text, v.Reason)
	onlyExitCode := v.Terminal && v.Reason == "exit code "+model.FormatExitCode(v.ExitCode)
	if !inWaitText && !onlyExitCode {
		field(w, "reason", v.Reason)
	}
	if v.Killing {
		field(w, "killing", "the driver was told to stop, and has not exited yet")
	}
	if v.Crashing {
		fieldf(w, "crashing", "it keeps crashing; see hearth why %s", v.ID)
	}
	if v.Terminal {
		field(w, "exit code", model.FormatExitCode(v.ExitCode))
	}
	if v.Completions > 1 {
		fieldf(w, "completed", "%d of %d", v.Completed, v.Completions)
	}
	if b := v.Batch; b != nil && b.Failed > 0 && v.Completions > 1 {
		fieldf(w, "failed", "%d of %d: index %s",
			b.Failed, v.Completions, model.FormatIndexes(b.FailedIndexes, b.Failed))
	}
	if v.Restarts > 0 {
		field(w, "restarts", v.DescribeRestarts())
	}
	if v.Rerunnable && v.State == model.JobFailed {
		fieldf(w, "run again", "hearth rerun %s", v.ID)
	}
	if !v.Terminal {
		field(w, "spark ui", v.UIURL)
	}
	field(w, "history ui", v.HistoryURL)
}

// printOrigin prints who or what has submitted a job, and when.
func printOrigin(w io.Writer, v api.JobView) {
	field(w, "user", v.User)
	if v.Queue != model.QueueDefault {
		field(w, "queue", v.Queue)
	}
	field(w, "started by", string(v.Parent))
	if v.Scheduled {
		fieldf(w, "schedule", "see hearth schedule show %s", cmdutil.ScheduleArguments(v))
	}
	field(w, "due", v.ScheduledTime)
	if v.Replacing {
		fieldf(w, "replaces", "%s; it starts once the old processes have exited", cmdutil.JoinIDs(v.Replaces))
	} else {
		field(w, "replaces", cmdutil.JoinIDs(v.Replaces))
	}
	field(w, "submitted", cmdutil.TimeAndAge(v.SubmittedAt))
	if !v.Terminal || cmdutil.IsWide(w) {
		field(w, "started", cmdutil.TimeAndAge(v.StartedAt))
		field(w, "ended", cmdutil.TimeAndAge(v.EndedAt))
	}
	if v.ElapsedMs > 0 {
		field(w, "elapsed", cmdutil.SpanMs(v.ElapsedMs))
	}
}

// printCounts prints the counts of executors and failures that the tables do not show.
func printCounts(w io.Writer, v api.JobView) {
	switch {
	case v.Terminal || !hasExecutors(v):
	case v.Target == model.TargetUnlimited:
		fieldf(w, "executors", "%d running, as many wanted as fit; %s", v.Running, executorSize(v))
	default:
		fieldf(w, "executors", "%d running, %d wanted; %s", v.Running, v.Target, executorSize(v))
	}
	if jobwatch.Evicted(v) > 0 || cmdutil.IsWide(w) {
		field(w, "exits", api.DescribeExits(v.EndedExecutors))
	}
	if v.Supervise {
		failures := model.Plural(v.Failures, "failure")
		if v.Failures == model.MaxFailuresKept {
			failures = "at least " + failures
		}
		field(w, "supervised", "yes, with "+failures)
	} else if v.Driver != nil && v.Retries != nil {
		fieldf(w, "failures", "%d", v.Failures)
	}
}

// hasExecutors is false for a cluster-mode driver that has registered no application.
func hasExecutors(v api.JobView) bool { return v.Driver == nil || len(v.Apps) > 0 }

func executorSize(v api.JobView) string {
	size := cmdutil.Size(v.MemoryMiB) + " each"
	if v.ExecutorCores > 0 {
		size = model.Plural(v.ExecutorCores, "core") + " and " + size
	}
	if v.ElasticExecutors {
		return "up to " + size
	}
	return size
}

// printDetails prints what -o wide adds: the command, the sizes that the job has asked for, and its applications.
func printDetails(w io.Writer, v api.JobView) {
	field(w, "kind", string(v.Kind))
	field(w, "deploy mode", string(v.DeployMode))
	if d := v.Driver; d != nil && !v.Evicted {
		field(w, "command", strings.Join(d.Command, " "))
		fieldf(w, "driver size", "%s, %s", model.Plural(d.Cores, "core"), cmdutil.Size(d.MemoryMiB))
		field(w, "", d.Overhead.Explain(d.MemoryMiB))
	} else if hasSubmittedCommand(v) {
		fieldf(w, "command", "see hearth job show %s --submission", v.ID)
	}
	field(w, "driver addr", v.DriverAddr)
	field(w, "attempts", unlessZero(len(v.Attempts)+v.EvictedAttempts))
	older := max(0, len(v.Apps)-model.MaxDriverAttempts)
	if older > 0 {
		fieldf(w, "application", "(%d older ones are listed by -o json)", older)
	}
	for _, id := range v.Apps[older:] {
		field(w, "application", string(id))
	}
	if hasExecutors(v) && !v.Evicted {
		if v.Terminal {
			field(w, "executors", executorSize(v))
		}
		field(w, "memory", v.Overhead.Explain(v.MemoryMiB))
		field(w, "max cores", unlessZero(v.CoresMax))
	}
	size, _ := comet.CutNote(v.Sizing)
	field(w, "size", size)
	field(w, "requires", strings.Join(assignments(v.Require), ", "))
	field(w, "prefers", strings.Join(assignments(v.Prefer), ", "))
}

// printOptions prints the options of a job that are set.
func printOptions(w io.Writer, v api.JobView) {
	if v.Evicted {
		field(w, "evicted", "the history keeps only this summary and the last process")
		return
	}
	if v.MinExecutors > 1 {
		fieldf(w, "gang", "minimum %d executors", v.MinExecutors)
	}
	for _, o := range ProcessOptions(v.ProcessView) {
		field(w, strings.ReplaceAll(o.Flag, "-", " "), o.Value)
	}
}
