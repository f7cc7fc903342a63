package app

import (
	"context"
	"errors"
	"fmt"
	"io"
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
		Use:   "kill {ID... | --user NAME}",
		Short: "Kill applications, drivers or executors",
		Long: `Kill applications, drivers or single executors (APP/N). Processes get SIGTERM,
then SIGKILL after their kill grace (default: 10 seconds). A killed executor is
replaced if its application still needs it. Killing a Spark application in
cluster mode also kills its driver.

Nothing is killed unless all IDs resolve. A prefix must contain at least one
digit. If one has already terminated, the others are still killed.

With --user, list all applications and drivers of that user, including their Spark
Connect server, and kill them after a confirmation.`,
		Example: "  hearth kill app-20261130061500-0003\n" +
			"  hearth kill app-20261130061500-0003/2\n" +
			"  hearth kill --user ann",
	}
	user := cmdutil.BindUser(cmd, "kill all work of this user")
	yes := cmd.Flags().BoolP("yes", "y", false, "skip the confirmation prompt of --user")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if *user == "" {
			return cobra.MinimumNArgs(1)(cmd, args)
		} else if len(args) > 0 {
			return errors.New("takes either IDs or --user")
		}
		return nil
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record (default: names the calling user)")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if *user == "" {
			return killAll(ctx, c, args, reason, findTarget)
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

// killTarget is a resolved application, driver or executor.
type killTarget struct {
	id   string
	was  string // terminal state, if it has already terminated
	kill func(ctx context.Context, why string) error
}

// killAll resolves all IDs before it kills anything, so that a typo has no effect.
func killAll(
	ctx context.Context, c *cmdutil.Session, ids []string, why string,
	find func(context.Context, *cmdutil.Session, string) (killTarget, error),
) (any, func(io.Writer) error, error) {
	targets := make([]killTarget, 0, len(ids))
	for _, id := range ids {
		v, err := find(ctx, c, id)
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

// findTarget resolves the ID or prefix of an application, executor or driver.
func findTarget(ctx context.Context, c *cmdutil.Session, id string) (killTarget, error) {
	if model.IsDriver(model.AppID(id)) {
		return findDriver(ctx, c, id)
	}
	if err := requireSpecificID(id); err != nil {
		return killTarget{}, err
	}
	app, number, single := strings.Cut(id, "/")
	v, err := c.App(ctx, api.AppRequest{ID: app})
	if err != nil {
		return killTarget{}, err
	}
	if !single {
		return killTarget{
			id: string(v.ID), was: endedAs(v.Terminal, string(v.State)),
			kill: func(ctx context.Context, why string) error { return c.KillApp(ctx, v.ID, why) },
		}, nil
	}
	ref, err := model.ParseExecutorRef(string(v.ID) + "/" + number)
	if err != nil {
		return killTarget{}, cmdutil.Usagef("%w", err)
	}
	for _, e := range v.Executors {
		if e.ID != ref.Executor {
			continue
		}
		return killTarget{id: ref.String(), kill: func(ctx context.Context, why string) error {
			if e.Terminal {
				return fmt.Errorf("executor %s: %w as %s", ref, model.ErrEnded, e.State)
			}
			req := api.KillExecutorsRequest{App: ref.App, Executors: []model.ExecutorID{ref.Executor}, Reason: why}
			return c.KillExecutors(ctx, req)
		}}, nil
	}
	return killTarget{}, fmt.Errorf("%w: executor %s", model.ErrNotFound, ref)
}

func endedAs(terminal bool, state string) string {
	if terminal {
		return state
	}
	return ""
}

// requireSpecificID rejects prefixes such as "app-", which would kill whichever application happens
// to be the only one.
func requireSpecificID(id string) error {
	if !strings.ContainsAny(id, "0123456789") {
		return cmdutil.Usagef("ID prefix %q is too short", id)
	}
	return nil
}

func newDriverKill(s cmdutil.Streams) *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "kill ID...",
		Short: "Kill drivers",
		Long: `Kill drivers. Supervised drivers are not restarted. A queued driver becomes
KILLED immediately. A running driver gets SIGTERM, then SIGKILL after its kill
grace (default: 10 seconds), and holds its resources until it exits.`,
		Example: "  hearth driver kill driver-20261130061500-0003",
		Args:    cobra.MinimumNArgs(1),
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record (default: names the calling user)")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		return killAll(ctx, c, args, reason, findDriver)
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newDriverKillAll(s cmdutil.Streams) *cobra.Command {
	var reason string
	var yes bool
	cmd := &cobra.Command{
		Use:   "kill-all",
		Short: "Kill all drivers",
		Long: `Kill the cluster-mode drivers of all users. Applications whose driver runs
outside the cluster are not affected. Requires the operator role and prompts for
confirmation.`,
		Example: "  hearth driver kill-all --yes --reason 'the cluster moves'",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		return cmdutil.Confirm(s, yes, "driver kill-all", "Kill all drivers?")
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record (default: names the calling user)")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		if err := c.KillDrivers(ctx, reason); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("killed all drivers")
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// findDriver resolves a driver ID or prefix.
func findDriver(ctx context.Context, c *cmdutil.Session, id string) (killTarget, error) {
	if err := requireSpecificID(id); err != nil {
		return killTarget{}, err
	}
	v, err := c.Driver(ctx, id)
	if err != nil {
		return killTarget{}, err
	}
	return killTarget{
		id: string(v.ID), was: endedAs(v.Terminal, string(v.State)),
		kill: func(ctx context.Context, why string) error { return c.KillDriver(ctx, v.ID, why) },
	}, nil
}
