package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// NewKill returns the `hearth kill` command.
func NewKill(s cmdutil.Streams) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "kill {JOB... | --user NAME | --all-drivers}",
		Short: "Kill jobs or executors",
		Long: `Kill jobs, or single executors (APP/N). Processes get SIGTERM, then SIGKILL after
their kill grace (default: 10 seconds). A killed executor is replaced if its
application still needs it.

` + jobArgumentHelp + `

In cluster mode, either ID kills the driver and its applications, and a supervised
driver is not restarted. An executor then needs the ID of its application, because
DRIVER/N and NAME/N are attempts, which cannot be killed on their own. A batch job
or service that a driver has submitted is a job of its own.

Nothing is killed unless all jobs are found. A prefix must contain at least one
digit. If one has already terminated, the others are still killed.

With --user, list all jobs of that user, including their Spark Connect server, and
kill them after a confirmation. With --all-drivers, an operator kills the
cluster-mode jobs of all users after a confirmation.`,
		Example: "  hearth kill etl.py\n" +
			"  hearth kill app-20261130061500-0003/2\n" +
			"  hearth kill --user ann",
	}
	user := cmdutil.BindUser(cmd, "kill all work of this user")
	allDrivers := cmd.Flags().Bool("all-drivers", false, "kill the cluster-mode jobs of all users")
	yes := cmd.Flags().BoolP("yes", "y", false, "skip the confirmation prompt of --user and --all-drivers")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case *user != "" && len(args) > 0:
			return errors.New("takes either IDs or --user")
		case *allDrivers && *user != "", *allDrivers && len(args) > 0:
			return errors.New("--all-drivers takes neither IDs nor --user")
		case *allDrivers || *user != "":
			return nil
		}
		return cobra.MinimumNArgs(1)(cmd, args)
	}
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if !*allDrivers {
			return nil
		}
		return cmdutil.Confirm(s, *yes, "kill --all-drivers", "Kill the cluster-mode jobs of all users?")
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record (default: names the calling user)")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if *allDrivers {
			if err := c.KillDrivers(ctx, reason); err != nil {
				return nil, nil, err
			}
			return cmdutil.Done("killed all drivers")
		}
		if *user == "" {
			return killAll(ctx, c, args, reason)
		}
		targets, err := confirmUserTargets(ctx, s, c, user.String(), *yes)
		if err != nil {
			return nil, nil, err
		} else if len(targets) == 0 {
			return cmdutil.Done("%s has no active work", user)
		}
		timeout, _ := cmd.Flags().GetDuration("timeout")
		afterPrompt, cancel := context.WithTimeout(cmd.Context(), timeout)
		defer cancel()
		//nolint:contextcheck // the prompt must not count against --timeout
		return killTargets(afterPrompt, targets, reason)
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// confirmUserTargets lists a user's work, and asks whether to kill it.
func confirmUserTargets(
	ctx context.Context, s cmdutil.Streams, c *cmdutil.Session, user string, yes bool,
) (targets []killTarget, err error) {
	var list []cmdutil.Work
	err = c.ReadCurrent(ctx, func() (err error) {
		list, err = c.WorkOf(ctx, user)
		return err
	})
	if err != nil || len(list) == 0 {
		return nil, err
	}
	t := cmdutil.NewTable(s.Err, "ID", "NAME")
	for _, w := range list {
		t.Row(w.ID, w.Name)
		kill := func(ctx context.Context, why string) error { return c.KillWork(ctx, w, why) }
		targets = append(targets, killTarget{id: w.ID, kill: kill})
	}
	_ = t.Flush()
	return targets, cmdutil.Confirm(s, yes, "kill --user", "Kill this work?")
}

// killTarget is a resolved job or executor.
type killTarget struct {
	id   string
	was  string // terminal state, if it has already terminated
	kill func(ctx context.Context, why string) error
}

// killAll resolves all IDs before it kills anything, so that a typo has no effect.
func killAll(ctx context.Context, c *cmdutil.Session, ids []string, why string) (any, func(io.Writer) error, error) {
	targets := make([]killTarget, 0, len(ids))
	for _, id := range ids {
		v, err := findTarget(ctx, c, id)
		if err != nil {
			return nil, nil, err
		}
		targets = append(targets, v)
	}
	return killTargets(ctx, targets, why)
}

// killTargets continues after a target that cannot be killed, usually because it has just terminated.
func killTargets(ctx context.Context, targets []killTarget, why string) (any, func(io.Writer) error, error) {
	names := make([]string, 0, len(targets))
	var errs []error
	for _, v := range targets {
		if err := v.kill(ctx, why); err != nil {
			errs = append(errs, err)
			if ctx.Err() != nil {
				break
			}
			continue
		}
		if v.was != "" {
			v.id += " (already " + v.was + ")"
		}
		names = append(names, v.id)
	}
	if err := errors.Join(errs...); err != nil {
		if len(names) > 0 {
			err = fmt.Errorf("%w; killed: %s", err, strings.Join(names, ", "))
		}
		return nil, nil, err
	}
	return cmdutil.Done("killed %s", strings.Join(names, ", "))
}

// cutProcess splits JOB/N. Other slashes belong to the name of the job, unless they follow a full ID.
func cutProcess(text string) (job, number string, found bool) {
	job, number, found = strings.Cut(text, "/")
	if _, err := model.AppID(job).Number(); err == nil {
		return job, number, found
	}
	i := strings.LastIndex(text, "/")
	if _, err := strconv.ParseUint(text[i+1:], 10, 32); i < 0 || err != nil {
		return text, "", false
	}
	return text[:i], text[i+1:], true
}

// findTarget resolves JOB or JOB/N.
func findTarget(ctx context.Context, c *cmdutil.Session, text string) (killTarget, error) {
	id, number, single := cutProcess(text)
	job, err := c.Job(ctx, id)
	if err != nil {
		return killTarget{}, err
	}
	if single {
		return findExecutor(c, job, id, number)
	}
	target := killTarget{id: string(job.ID)}
	if job.Terminal {
		target.was = string(job.State)
	}
	target.kill = func(ctx context.Context, why string) error {
		if job.ClusterDriver != nil {
			return c.KillDriver(ctx, job.ClusterDriver.ID, why)
		}
		return c.KillApp(ctx, job.ID, why)
	}
	return target, nil
}

// findExecutor resolves id/number within the job that id stands for.
func findExecutor(c *cmdutil.Session, job api.AppView, id, number string) (killTarget, error) {
	ref, err := model.ParseExecutorRef(string(job.ID) + "/" + number)
	if err != nil {
		return killTarget{}, cmdutil.Usagef("%w", err)
	}
	if job.ClusterDriver != nil {
		ref.App, err = namedApp(job, id)
		if err != nil {
			return killTarget{}, err
		}
		if ref.App == "" {
			return killTarget{}, refuseAttempt(job, id, ref.Executor)
		}
	}
	i := slices.IndexFunc(job.Executors, func(e api.ExecutorView) bool { return refOf(e) == ref })
	if i < 0 {
		return killTarget{}, fmt.Errorf("%w: executor %s/%s", model.ErrNotFound, id, number)
	}
	found := job.Executors[i]
	return killTarget{id: ref.String(), kill: func(ctx context.Context, why string) error {
		if found.Terminal {
			return fmt.Errorf("executor %s: %w as %s", ref, model.ErrEnded, found.State)
		}
		req := api.KillExecutorsRequest{App: ref.App, Executors: []model.ExecutorID{ref.Executor}, Reason: why}
		return c.KillExecutors(ctx, req)
	}}, nil
}

// refuseAttempt returns the error for id/n, where id stands for the driver of job.
func refuseAttempt(job api.AppView, id string, n model.ExecutorID) error {
	fix := fmt.Sprintf("to kill the job, use `hearth kill %s`", job.ID)
	for _, e := range slices.Backward(job.Executors) {
		if e.ID == n && !e.Terminal {
			fix = fmt.Sprintf("to kill executor %d, use `hearth kill %s`; %s", n, refOf(e), fix)
			break
		}
	}
	return cmdutil.Usagef("%s/%d is an attempt of a driver, which cannot be killed on its own; %s", id, n, fix)
}
