package job

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// historyLimit is the default of --limit for a list that includes terminated jobs.
const historyLimit = 100

// NewJob returns the `hearth job` command.
func NewJob(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "job",
		Short: "List jobs, show one, or download its files",
		Long: `A job is anything that you submit. A cluster-mode driver and its Spark
applications are one job, which has the driver's ID.

To act on a job, use "hearth logs", "hearth why", "hearth wait", "hearth kill" or
"hearth rerun".`,
		Example: "  hearth job list\n  hearth job list --state failed --since 1d\n  hearth job show etl.py",
		Args:    cobra.NoArgs,
	}
	cmd.AddCommand(newJobList(s), newJobShow(s), newJobDownload(s))
	return cmd
}

func newJobList(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List jobs, and why they wait or have failed",
		Long: `List the active jobs in the order of submission. With --all, --since or the state
of a terminated job, the list continues with the history, the latest first.
--state waiting lists jobs in the order in which they are scheduled. It includes
running jobs that wait for more executors.

CORES is what a job is allocated now, and AGE is the time since its submission. A
job that keeps failing and restarting is shown as CRASHING. For the whole reason,
use "hearth why JOB". -o wide adds the queue, memory, use, times and exit code, and
counts the EXECUTORS that are running, placed and wanted. To make room for long
names, the table leaves out the name of the Spark APPLICATION, and then USER if it
is the same in all rows. -o csv has the main fields, and -o json has all of them.

The settings history_retention and history_max_records limit the history.`,
		Example: "  hearth job list --user ann\n" +
			"  hearth job list --state failed --since 1d\n" +
			"  hearth job list --all --name etl --limit 0 -o csv",
		Args: cobra.NoArgs,
	}
	var req api.JobsRequest
	var since cmdutil.Since
	fs := cmd.Flags()
	fs.BoolVarP(&req.All, "all", "a", false, "also list terminated jobs")
	state := fs.String("state", "", "only jobs in this state: "+strings.ToLower(strings.Join(shownStates(), ", ")))
	fs.Var(&since, "since", "only jobs that were active since then, such as 12h, 7d or 2027-01-31")
	fs.StringVar(&req.Name, "name", "", "only jobs whose name contains this text")
	user := cmdutil.BindUser(cmd, "only jobs of this user")
	fs.StringVar(&req.Queue, "queue", "", "only jobs in this queue")
	limit := fs.Int("limit", 0, fmt.Sprintf(
		"maximum number of jobs, or 0 for all (default: %d if terminated jobs are listed, otherwise all)",
		historyLimit))
	var omitted string
	cmd.PostRun = func(*cobra.Command, []string) { // below the table, where it does not scroll away
		if omitted != "" {
			cmd.PrintErrln("hearth: " + omitted)
		}
	}
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		if *limit < 0 {
			return nil, nil, cmdutil.Usagef("--limit %d: must not be negative", *limit)
		}
		req.User, req.State, req.PageSize = user.String(), model.JobState(strings.ToUpper(*state)), *limit
		req.SinceMs = since.Ms()
		if !fs.Changed("limit") && req.IncludesTerminated() {
			req.PageSize = historyLimit
		}
		list, cut, err := listJobs(ctx, c, req)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, list.Staleness)
		omitted = omittedJobs(req, list, cut)
		return list, func(w io.Writer) error {
			if len(list.Jobs) == 0 {
				cmd.PrintErrln("hearth: " + noJobs(req))
				return nil
			}
			return cmdutil.JobsTable(w, list.Jobs)
		}, nil
	}
	cmdutil.ListCommand(s, cmd, call)
	cmdutil.GroupFlags(cmd, "Filter flags", "all", "state", "since", "name", "user", "queue")
	cmdutil.GroupFlags(cmd, "Output flags", "limit", "output")
	return cmd
}

// shownStates returns every state that the table of jobs can show.
func shownStates() []string {
	var states []string
	for _, state := range api.JobFilterStates() {
		states = append(states, string(state))
	}
	return states
}

// listJobs returns at most req.PageSize jobs, unless that is 0. cut reports that it has left out others.
func listJobs(
	ctx context.Context, c *cmdutil.Session, req api.JobsRequest,
) (list api.JobsResponse, cut bool, err error) {
	if req.State != "" && !slices.Contains(shownStates(), string(req.State)) {
		states := strings.Join(shownStates(), ", ")
		return list, false, cmdutil.Usagef("--state %q: must be one of %s", req.State, states)
	}
	if req.State != model.JobWaiting {
		list, err = c.Jobs(ctx, req)
		return list, list.NextPageToken != "", err
	}
	// The masters list jobs in submission order, so the next job to be scheduled can be on any page.
	limit := req.PageSize
	req.PageSize = 0
	list, err = c.Jobs(ctx, req)
	slices.SortStableFunc(list.Jobs, func(a, b api.JobView) int { return cmp.Compare(position(a), position(b)) })
	cut = limit > 0 && len(list.Jobs) > limit
	if cut {
		list.Jobs = list.Jobs[:limit]
	}
	return list, cut, err
}

// position returns a job's place in scheduling order. A job that is WAITING but asks for no executor, such as an idle
// Spark shell, comes last.
func position(job api.JobView) int {
	if job.Wait == nil {
		return math.MaxInt
	}
	return job.Wait.Position
}

// noJobs explains an empty list.
func noJobs(req api.JobsRequest) string {
	filtered := req.User != "" || req.Queue != "" || req.Name != ""
	switch {
	case req.State != "", req.SinceMs > 0, req.All && filtered:
		return "no jobs match"
	case req.All:
		return "no jobs yet; start one with `hearth spark submit` or `hearth submit`"
	case filtered:
		return "no active jobs match; add --all for terminated ones"
	}
	return "no active jobs; add --all for terminated ones"
}

// omittedJobs says why jobs that match may be missing from list, or returns "" if none can be.
func omittedJobs(req api.JobsRequest, list api.JobsResponse, cut bool) string {
	reachesPastHistory := req.IncludesTerminated() && model.RFC3339(req.SinceMs) < list.OldestAt
	switch {
	case cut:
		return "showing the first " + model.Plural(len(list.Jobs), "job") + ", and more match; use --limit 0 for all"
	case list.HistoryFull && reachesPastHistory:
		return "the history is full, so the users with the most jobs have lost those before " +
			cmdutil.Time(list.OldestAt).Exact() + "; to keep more, raise the setting history_max_records"
	}
	return ""
}
