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
		Long: `Kill jobs, or single executors (JOB/N). Processes get SIGTERM, then SIGKILL after
their kill grace (default: 10 seconds). A killed executor is replaced if its
application still needs it.

` + jobArgumentHelp + `

In cluster mode, either ID kills the driver and its applications, and a supervised
driver is not restarted. JOB/N is then an executor of the active application. Only
a driver that kills one of its own applications keeps running.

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

// findExecutor resolves id/number within the job that id stands for. Unless id is that of an application, it
// prefers an active executor, and then the latest application.
func findExecutor(c *cmdutil.Session, job api.AppView, id, number string) (killTarget, error) {
	ref, err := model.ParseExecutorRef(string(job.ID) + "/" + number)
	if err != nil {
		return killTarget{}, cmdutil.Usagef("%w", err)
	}
	hasPrefix := func(app model.AppID) bool { return strings.HasPrefix(string(app), id) }
	namesApp := job.ClusterDriver != nil && slices.ContainsFunc(job.ClusterDriver.Apps, hasPrefix)
	var found *api.ExecutorView
	for _, e := range job.Executors {
		otherApp := namesApp && !hasPrefix(e.App)
		switch {
		case e.ID != ref.Executor || otherApp:
		case found == nil || found.Terminal:
			found = &e
		case !e.Terminal:
			return killTarget{}, cmdutil.Usagef("%s/%s matches %s and %s: use one of those",
				id, number, refOf(*found), refOf(e))
		}
	}
	if found == nil {
		return killTarget{}, fmt.Errorf("%w: executor %s/%s", model.ErrNotFound, id, number)
	}
	ref = refOf(*found)
	return killTarget{id: ref.String(), kill: func(ctx context.Context, why string) error {
		if found.Terminal {
			return fmt.Errorf("executor %s: %w as %s", ref, model.ErrEnded, found.State)
		}
		req := api.KillExecutorsRequest{App: ref.App, Executors: []model.ExecutorID{ref.Executor}, Reason: why}
		return c.KillExecutors(ctx, req)
	}}, nil
}
