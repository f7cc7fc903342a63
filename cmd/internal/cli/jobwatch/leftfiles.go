package jobwatch

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

const (
	leftFilesTimeout = 5 * time.Second
	// QuickLeftFilesTimeout is for the commands with which a user inspects a job, whose worker may be hanging.
	QuickLeftFilesTimeout = time.Second
	leftFilesRequests     = 4 // in flight
	maxLeftFilesLines     = 3
)

// startedProcesses returns the attempts and then the executors of a job that can have left files, each newest first.
func startedProcesses(job api.JobView) []api.ExecutorView {
	all := slices.Concat(job.Executors, job.Attempts)
	slices.Reverse(all)
	return slices.DeleteFunc(all, func(e api.ExecutorView) bool { return e.PID == 0 })
}

// ResultProcesses returns the startedProcesses that no retry has superseded.
func ResultProcesses(job api.JobView) (refs []model.ExecutorRef) {
	var lastAttempt api.ExecutorView
	indexes := map[int]bool{}
	for _, e := range startedProcesses(job) {
		superseded := false
		switch {
		case model.IsDriver(e.Job) && lastAttempt.Job == "":
			lastAttempt = e
		case model.IsDriver(e.Job):
			superseded = true
		case job.Driver != nil:
			superseded = placedAt(e).Before(placedAt(lastAttempt))
		case job.Batch != nil:
			superseded, indexes[e.JobIndex] = indexes[e.JobIndex], true
		}
		if !superseded {
			refs = append(refs, RefOf(e))
		}
	}
	return refs
}

func placedAt(e api.ExecutorView) time.Time {
	at, _ := time.Parse(time.RFC3339, e.PlacedAt) // the zero time is earlier than all others
	return at
}

// LeftFiles asks the workers which files a job's processes have left in their directories. It returns a few sentences
// for the job's owner, and none for others. complete is false if a worker that is not known to be lost did not respond.
func LeftFiles(
	ctx context.Context, c cmdutil.LogReader, job api.JobView, timeout time.Duration,
) (lines []string, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	processes := startedProcesses(job)
	summaries, checked := make([]api.FileSummary, len(processes)), make([]bool, len(processes))
	var requests errgroup.Group
	requests.SetLimit(leftFilesRequests)
	for i, e := range processes {
		checked[i] = e.State == model.ExecutorLost
		requests.Go(func() error {
			req := api.LogRequest{Ref: RefOf(e), Stream: api.LogFileSummary}
			return c.ReadLog(ctx, req, func(chunk api.LogChunk) error {
				summaries[i], checked[i] = api.ParseFileSummary(chunk.Data), true
				return nil
			})
		})
	}
	_ = requests.Wait() // checked has the failures
	results := ResultProcesses(job)
	first := -1 // the process whose files the worker deletes first for their size
	for i, e := range processes {
		summary := summaries[i]
		if summary.Text != "" {
			lines = append(lines, leftFilesLine(job, e, summary.Text, slices.Contains(results, RefOf(e))))
		}
		isSooner := first < 0 || summary.TimeLeft < summaries[first].TimeLeft
		if summary.TooLarge && isSooner {
			first = i
		}
	}
	if len(lines) > maxLeftFilesLines {
		lines = append(lines[:maxLeftFilesLines], "more of the job's processes have files too")
	}
	if first >= 0 && job.Terminal { // until then, the time has not begun to count
		lines = append(lines, tooLargeWarning(processes[first], summaries[first].TimeLeft))
	}
	return lines, !slices.Contains(checked, false)
}

// tooLargeWarning starts with "warning: ", by which the Python package tells a warning from other lines.
func tooLargeWarning(e api.ExecutorView, left time.Duration) string {
	deadline := "now, because the worker's next cleanup deletes them"
	if left >= time.Minute {
		deadline = fmt.Sprintf("within %s, because the worker then deletes them (sooner if its disk fills up)",
			model.FormatDuration(left.Truncate(time.Minute)))
	}
	return safetext.Line(fmt.Sprintf("warning: the job's files on %s exceed your share of worker.work_budget; "+
		"download them %s", WorkerCell(io.Discard, e), deadline))
}

func leftFilesLine(job api.JobView, e api.ExecutorView, summary string, isResult bool) string {
	who, verb, target := fmt.Sprint("executor ", e.ID), "left", RefOf(e).String()
	switch {
	case model.IsDriver(e.Job) && isResult:
		who = "the driver"
	case model.IsDriver(e.Job):
		who = fmt.Sprint("attempt ", e.ID)
	}
	if !e.Terminal && !job.Terminal {
		verb = "has written"
	}
	if isResult {
		target = string(job.ID)
	}
	return safetext.Line(fmt.Sprintf("%s on %s %s %s; to get a copy, run `hearth job download %s`",
		who, WorkerCell(io.Discard, e), verb, summary, target))
}

// PrintLeftFiles names the files of a terminated job among its last lines. job must include its applications.
func PrintLeftFiles(ctx context.Context, c cmdutil.LogReader, w io.Writer, job api.JobView) {
	if !job.Terminal {
		return
	}
	lines, complete := LeftFiles(ctx, c, job, leftFilesTimeout)
	for _, line := range lines {
		_, _ = fmt.Fprintln(w, "hearth:", line)
	}
	if !complete {
		_, _ = fmt.Fprintf(w, "hearth: a worker did not say whether the job has left files; "+
			"see `hearth job download --dry-run %s`\n", job.ID)
	}
}
