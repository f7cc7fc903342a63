package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// NewWhy returns the `hearth why` command.
func NewWhy(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "why JOB",
		Short: "Explain why a job is waiting, has failed or was slow",
		Long: `Explain why a job is waiting, or why it has failed, and what to change. It says
plainly if the job can never start. Use it when Spark logs "Initial job has not
accepted any resources". For a Spark job in cluster mode that has ended, it also
names what made it slow, such as skew or many small files.

` + jobwatch.ArgumentHelp + ` For a schedule, it explains the latest due time and the next run.

For scripts, -o json gives each reason a code and its numbers as separate fields.
The codes are in docs/internals/scheduling-rules.md and
docs/users/troubleshooting.md.`,
		Example: "  hearth why etl.py\n  hearth why driver-20261130061500-0003 -o json",
		Args:    cobra.ExactArgs(1),
	}
	user := cmdutil.BindUser(cmd, "explain the schedule of this user that has the name JOB")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		v, err := explain(ctx, c, args[0], user.String())
		if err == nil && v.ID != "" {
			texts := []*string{&v.Text}
			for i := range v.Reasons {
				texts = append(texts, &v.Reasons[i].Text)
			}
			jobwatch.RestoreQuotes(ctx, c, model.JobID(v.ID), texts...)
			job, _ := c.Job(ctx, api.JobRequest{ID: v.ID}) // the other reasons are useful without it
			v.Reasons = append(v.Reasons, compareWithRecentRuns(ctx, c, job)...)
			v.Reasons = explainSlowStages(ctx, c, job, v.Reasons)
			v.Reasons = append(v.Reasons, explainLeftFiles(ctx, c, job)...)
			v.Reasons = slices.Insert(v.Reasons, 0, explainFailedPart(ctx, c, v)...)
		}
		return v, func(w io.Writer) error { return printWhy(w, v) }, err
	}
	return cmdutil.ShowCommand(s, cmd, call)
}

// explain resolves the argument of `hearth why`. The name of a schedule selects its latest due time.
func explain(ctx context.Context, c *cmdutil.Session, text, user string) (api.Why, error) {
	if user != "" {
		return explainSchedule(ctx, c, api.ScheduleRef{User: user, Name: text})
	}
	id, _, _ := cutProcess(text)
	if _, err := model.JobID(id).Number(); err == nil {
		return c.Why(ctx, id)
	}
	job, _, err := jobwatch.FindJobOrParent(ctx, c, api.JobRequest{ID: text}, id)
	if errors.Is(err, model.ErrNotFound) {
		if schedule, scheduleErr := explainSchedule(ctx, c, api.ScheduleRef{Name: text}); scheduleErr == nil {
			return schedule, nil
		}
	}
	if err != nil {
		return api.Why{}, err
	}
	if job.Scheduled && job.Name == text {
		// Without a leader, the job's reasons still say so.
		if schedule, err := explainSchedule(ctx, c, api.ScheduleRef{User: job.User, Name: text}); err == nil {
			return schedule, nil
		}
	}
	return c.Why(ctx, string(job.ID))
}

// whyPartFailed is the code of the reason that explainFailedPart returns.
const whyPartFailed api.WhyCode = "PART_FAILED"

// explainFailedPart reports a failure inside a driver that still runs. The masters do not know it.
func explainFailedPart(ctx context.Context, c *cmdutil.Session, v api.Why) []api.WhyReason {
	if model.JobState(v.State) != model.JobRunning || v.DeployMode != api.DeployCluster {
		return nil
	}
	failure := cmdutil.FailedPart(ctx, c, model.JobID(v.ID))
	if failure == "" {
		return nil
	}
	text := fmt.Sprintf("its driver still runs, but %s The error is in `hearth logs %s`. "+
		"Hearth leaves the job running; to end it, run `hearth kill %[2]s`", strings.TrimRight(failure, ".")+".", v.ID)
	return []api.WhyReason{{Code: whyPartFailed, Text: text}}
}

// whyFilesLeft is the code of the reasons that `hearth why` takes from jobwatch.LeftFiles.
const whyFilesLeft api.WhyCode = "FILES_LEFT"

// explainLeftFiles names the files that a terminated job has left. The masters do not know them.
func explainLeftFiles(ctx context.Context, c *cmdutil.Session, job api.JobView) (reasons []api.WhyReason) {
	if !job.Terminal {
		return nil
	}
	lines, _ := jobwatch.LeftFiles(ctx, c, job, jobwatch.QuickLeftFilesTimeout)
	for _, line := range lines {
		reasons = append(reasons, api.WhyReason{Code: whyFilesLeft, Text: line})
	}
	return reasons
}

// printWhy states the job's state, and then each reason and the remedy in a paragraph of its own.
func printWhy(w io.Writer, v api.Why) error {
	paragraphs := []string{stateSentence(v)}
	if v.Never && v.ID != "" {
		paragraphs[0] += " " + neverSentence(v)
	}
	if model.JobState(v.State).Terminal() {
		// The text is "STATE: outcome", and the reasons add to it.
		if outcome := strings.TrimPrefix(v.Text, v.State+": "); outcome != "terminated" {
			paragraphs = append(paragraphs, sentence(outcome))
		}
	} else if len(v.Reasons) == 0 {
		paragraphs = append(paragraphs, sentence(cmp.Or(v.Text, "it is not waiting for anything")))
	}
	for _, r := range v.Reasons {
		if r.Detail {
			continue
		}
		text := sentence(r.Text)
		if r.Profile != model.ProfileDefault {
			text += fmt.Sprintf(" This concerns Spark's resource profile %d.", r.Profile)
		}
		if r.Never && !v.Never && r.Code != whyScheduleCode {
			text += " Waiting will not change that."
		}
		paragraphs = append(paragraphs, text)
	}
	if v.Remedy != "" {
		paragraphs = append(paragraphs, sentence(v.Remedy))
	}
	for i, text := range paragraphs {
		if i > 0 {
			_, _ = fmt.Fprintln(w)
		}
		cmdutil.Paragraph(w, "", safetext.Line(text))
	}
	return nil
}

// stateSentence names the job and its state, with the number of executors and the time spent waiting.
func stateSentence(v api.Why) string {
	if v.ID == "" && v.Text != "" {
		return fmt.Sprintf("Schedule %s has the status %s.", v.Name, v.Text)
	}
	if v.ID == "" {
		return fmt.Sprintf("Schedule %s has no run on record.", v.Name)
	}
	job := fmt.Sprintf("Job %s (%s)", v.ID, v.Name)
	switch model.JobState(v.State) {
	case model.JobFinished, model.JobFailed:
		return fmt.Sprintf("%s has %s.", job, v.State)
	case model.JobKilled:
		return fmt.Sprintf("%s was %s.", job, v.State)
	case model.JobUnknown:
		return fmt.Sprintf("%s has ended, and its outcome is %s.", job, v.State)
	case model.JobWaiting, model.JobRunning:
	}
	text := job + " is " + v.State
	switch {
	case v.State == string(model.JobWaiting):
	case v.Waiting && v.Live == 0:
		text += " without an executor"
	case v.DeployMode == api.DeployCluster && !v.Waiting: // a driver without applications counts itself
	case v.Wanted <= 0 || v.Live > v.Wanted:
		text += " with " + model.Plural(v.Live, "executor")
	default:
		text += fmt.Sprintf(" with %d of %s", v.Live, model.Plural(v.Wanted, "executor"))
	}
	if v.Waiting && v.Summary != api.SummaryCouldGrow {
		text += ", and has waited for " + cmdutil.SpanMs(v.AgeMs)
	}
	return text + "."
}

func neverSentence(v api.Why) string {
	const unless = ", unless you change the job, the cluster or a setting."
	if v.State == string(model.JobWaiting) {
		return "It can never start" + unless
	}
	return "It can never get the executors that it waits for" + unless
}

// sentence turns the text of a reason, which is written to follow a colon, into a sentence.
func sentence(text string) string {
	first, _, _ := strings.Cut(text, " ")
	// Other words may be IDs or the names of settings, whose case matters.
	isPlainWord := first != "" && strings.Trim(first, "abcdefghijklmnopqrstuvwxyz") == ""
	switch {
	case first == "failed":
		text = "It " + text
	case first == "driver":
		text = "The " + text
	case isPlainWord:
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	if strings.TrimRight(text, ".!?") == text {
		text += "."
	}
	return text
}
