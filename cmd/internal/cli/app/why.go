package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// NewWhy returns the `hearth why` command.
func NewWhy(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "why JOB",
		Short: "Explain why a job is waiting or has failed",
		Long: `Explain why a job is not fully scheduled: its driver, or else its executors.
Reasons that waiting cannot resolve are marked "never". With -o json, each number
is a separate field.

` + jobArgumentHelp + `

Use it when Spark logs "Initial job has not accepted any resources".

  NO_LEADER           the cluster has no leader
  QUARANTINE          the leader skips the application after an internal error
  REPLACING           the jobs that it replaces still have processes
  BACKOFF             a relaunch or a retry is delayed after an exit
  NO_WORKERS          no workers are registered
  NO_LABEL            no worker has the required labels
  NO_CAPABILITY       no worker has a required capability
  NO_SPARK            no worker has a matching Spark installation
  SPARK_RELEASE       executors may run another Spark release than the driver
  DRIVER_UNREACHABLE  workers cannot connect to the driver
  NEVER_FITS          no worker is large enough, even when idle
  EXCLUDED            suitable workers are excluded after failures
  WORKERS_AWAY        suitable workers are not accepting new executors
  BUSY                other applications hold the resources
  LEFT_OVER           free cores are too fragmented for an executor
  AHEAD               other applications are ahead in the queue
  GANG                --min-executors cannot be placed together
  RESERVED            it has a reservation, and waits only for older work
  BORROWING           it runs, but may be preempted for a reservation
  WITHHELD            free capacity is reserved, and it cannot borrow
  PREEMPTING          preemption is freeing capacity, or will start soon
  NO_PREEMPTION       why preemption cannot free the capacity
  CORES_MAX           the application has reached --max-cores
  DEFAULT_CORES       the application has reached default_cores
  USER_CAP            the user has reached a limit on cores or memory
  QUEUE_CAP           the queue has reached max_cores or max_memory
  MAX_DRIVERS         the cluster has reached max_drivers
  DRIVER_SHARE        drivers have reached driver_share
  DRIVER_HEADROOM     the driver would leave no room for Spark executors
  ENDING              terminating processes still hold the resources
  STARTING            placed, but the process has not started yet
  NEXT                will be placed by the next scheduler pass

For work that has run, it names the cause of a failure and the setting to change.

  FIRST_FAILURE       the process that failed first, and its host
  CRASHING            a supervised driver runs again after a recent failure
  TASK_FAILED         a Spark executor in which a task failed, and its host
  STRANDED_OUTPUT     a Spark executor wrote output that its driver cannot see
  PORT_IN_USE         processes failed because their fixed port was taken
  BORROWED_MEMORY     a process uses or has used memory beyond its allocation
  IDLE_CORES          it finished, but left most of its cores idle

For the name of a schedule, it explains the latest run, and adds:

  SCHEDULE            a due time without a run, a problem, and the next due time`,
		Example: "  hearth why app-20261130061500-0003\n  hearth why app-20261130061500-0003 -o json",
		Args:    cobra.ExactArgs(1),
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		v, err := explain(ctx, c, args[0])
		return v, func(w io.Writer) error { return whyTable(w, v) }, err
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// explain resolves the argument of `hearth why`. For the name of a schedule, it also explains the next run.
func explain(ctx context.Context, c *cmdutil.Session, text string) (api.Why, error) {
	id, _, _ := cutProcess(text)
	if _, err := model.JobID(id).Number(); err == nil {
		return c.Why(ctx, id)
	}
	job, _, err := findJobOrParent(ctx, c, text, id)
	if errors.Is(err, model.ErrNotFound) {
		if schedule, scheduleErr := explainSchedule(ctx, c, text); scheduleErr == nil {
			return schedule, nil
		}
	}
	if err != nil {
		return api.Why{}, err
	}
	v, err := c.Why(ctx, string(job.ID))
	if err == nil && job.Scheduled && job.Name == text {
		schedule, _ := explainSchedule(ctx, c, text) // without a leader, the job's reasons still say so
		v.Reasons = append(v.Reasons, schedule.Reasons...)
	}
	return v, err
}

func whyTable(w io.Writer, v api.Why) error {
	_, _ = fmt.Fprintf(w, "%s  %s  %s\n", cmdutil.OrDash(v.ID), v.Name, whyState(v))
	if len(v.Reasons) == 0 {
		_, err := fmt.Fprintln(w, whyText(v))
		return err
	}
	if model.JobState(v.State).Terminal() {
		_, err := fmt.Fprintln(w, v.Text)
		for _, r := range v.Reasons {
			_, _ = fmt.Fprintf(w, "\n%s  %s\n", r.Code, r.Text)
		}
		return err
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "CODE", "NEVER", "PROFILE", "WHY")
	for _, r := range v.Reasons {
		never := ""
		if r.Never {
			never = "never"
		}
		t.Row(r.Code, never, r.Profile, r.Text)
	}
	return t.Flush()
}

// whyState formats the state with the executor count and the time spent waiting.
func whyState(v api.Why) string {
	out := v.State
	if v.Kind == api.WhyApp && v.Wanted != model.TargetUnlimited && !model.JobState(v.State).Terminal() {
		if v.Wanted == 0 || v.Live > v.Wanted {
			out += "  " + count(v.Live, "executor")
		} else {
			out += fmt.Sprintf("  %d of %d executors", v.Live, v.Wanted)
		}
	}
	if v.Waiting {
		out += "  waiting for " + age(v.AgeMs)
	}
	return out
}

func whyText(v api.Why) string {
	if v.Text != "" {
		return v.Text
	}
	return "not waiting"
}

func age(milli int64) string {
	return (time.Duration(milli) * time.Millisecond).Round(time.Second).String()
}

// NewQueue returns the `hearth queue` command.
func NewQueue(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "List waiting jobs",
		Long: `List the jobs that wait for their driver or for executors, in scheduling order,
with their age and main reason. Use "hearth why" for details.

To see or configure the queues and their shares, use "hearth queues".`,
		Args: cobra.NoArgs,
	}
	user := cmdutil.BindUser(cmd, "only jobs of this user")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		v, err := c.Waiting(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		v.Waiting = slices.DeleteFunc(v.Waiting, func(x api.Why) bool { return user.Excludes(x.User) })
		return v, func(w io.Writer) error { return queueTable(w, v.Waiting) }, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func queueTable(w io.Writer, list []api.Why) error {
	t := cmdutil.NewTable(w, "ID", "NAME", "USER", "QUEUE", "STATE", "AGE", "LIVE", "DESIRED", "CODE", "WHY")
	for _, v := range list {
		t.Row(v.ID, v.Name, v.User, v.Queue, v.State, age(v.AgeMs), v.Live, wants(v), whyCode(v), whyText(v))
	}
	return t.Flush()
}

func wants(v api.Why) string {
	if v.Wanted == model.TargetUnlimited {
		return "all"
	}
	return fmt.Sprint(v.Wanted)
}

// whyCode returns the code of the first reason.
func whyCode(v api.Why) string {
	if len(v.Reasons) == 0 {
		return ""
	}
	return string(v.Reasons[0].Code)
}
