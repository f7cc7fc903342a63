package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

const drainPoll = 500 * time.Millisecond

// DrainedView is the JSON output of drain and undrain.
type DrainedView struct {
	Version int              `json:"version"`
	Workers []api.WorkerView `json:"workers"`
}

// NewDrain returns the `hearth drain` command.
func NewDrain(s cmdutil.Streams) *cobra.Command {
	var terms cmdutil.DrainFlags
	var hosts []string
	var wait, dead bool
	cmd := &cobra.Command{
		Use:   "drain [ID...]",
		Short: "Take workers out of service",
		Long: `Stop scheduling on workers and migrate their executors. A worker is DRAINING
until it is empty, then DRAINED. The drain survives restarts and lasts until
"hearth undrain".

  - Service executors run until their replacements are running.
  - Task executors are replaced, finish their current tasks and exit.
  - Spark executors finish their tasks, migrate their blocks and exit. With
    spark.decommission.enabled=false they are killed after 90s.
  - Supervised drivers and singleton executors are stopped and relaunched.
  - Spark Connect servers finish their queries and exit.
  - Batch jobs and other drivers run to completion.

Anything left at --deadline is killed, and executors that are still needed are
replaced. Draining a worker again updates its options. ID may be a worker's name
or any unique prefix.

If a worker's machine is off or destroyed, --dead replaces its work without
waiting for a timeout. It is refused if the worker responds. If the machine is
only cut off, work other than singletons then runs twice until it reconnects.`,
		Example: "  hearth drain worker-20261130061500-1f2e --deadline 10m --reason \"new memory\" " +
			"--wait --timeout 15m\n" +
			"  hearth drain --host node7 --idle-only\n" +
			"  hearth drain --dead node8",
	}
	terms.Bind(cmd.Flags())
	bindHosts(cmd.Flags(), &hosts)
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the workers are DRAINED, DEAD or LEFT, up to --timeout")
	cmd.Flags().BoolVar(&dead, "dead", false, "declare the workers DEAD, because their machines are off or destroyed")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		t, err := terms.Terms(cmd.Flags())
		if err != nil {
			return nil, nil, err
		}
		choice, err := selectWorkers(cmd, args, hosts)
		if err != nil {
			return nil, nil, err
		}
		r, err := c.DrainWorkers(ctx, api.DrainRequest{Workers: choice, Terms: t, Dead: dead})
		if err != nil {
			return nil, nil, err
		}
		return awaitWorkers(ctx, c, r.Workers, func(w api.WorkerView) bool {
			if dead && w.Active {
				return false
			}
			if w.Drain == nil {
				return false
			}
			return !wait || drained(w)
		})
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// drained reports whether a drain is complete. It lists the states in which an empty worker may have
// unarchived logs instead of requiring DRAINED, because newer masters may add states.
func drained(w api.WorkerView) bool {
	if !w.Active {
		return true
	}
	unfinished := []model.WorkerState{model.WorkerDraining, model.WorkerRestarting, model.WorkerUnreachable}
	return w.Executors == 0 && !slices.Contains(unfinished, w.State)
}

// NewUndrain returns the `hearth undrain` command.
func NewUndrain(s cmdutil.Streams) *cobra.Command {
	var hosts []string
	cmd := &cobra.Command{
		Use:   "undrain [ID...]",
		Short: "Return drained workers to service",
		Long: `Make workers schedulable again and cancel any drain in progress. Service
executors still on the worker stay, and their replacements are stopped. Task
executors stay if their application still needs them. Spark executors that are
being decommissioned still exit and are replaced. ID may be a worker's name or
any unique prefix.

This also returns a worker that was set aside or avoided after failures.`,
		Example: "  hearth undrain worker-20261130061500-1f2e\n  hearth undrain --host node7",
	}
	bindHosts(cmd.Flags(), &hosts)
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		choice, err := selectWorkers(cmd, args, hosts)
		if err != nil {
			return nil, nil, err
		}
		r, err := c.UndrainWorkers(ctx, choice)
		if err != nil {
			return nil, nil, err
		}
		return awaitWorkers(ctx, c, r.Workers, func(w api.WorkerView) bool { return w.Drain == nil })
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// selectWorkers builds and validates the worker selection.
func selectWorkers(cmd *cobra.Command, ids, hosts []string) (api.WorkerChoice, error) {
	choice := api.WorkerChoice{IDs: ids, Hosts: hosts}
	if len(ids)+len(hosts) == 0 {
		return choice, cmdutil.CommandUsage(cmd, errors.New("specify worker IDs, names or --host"))
	}
	return choice, choice.Validate()
}

func bindHosts(fs *pflag.FlagSet, hosts *[]string) {
	fs.StringArrayVar(hosts, "host", nil, "select all workers with this host name, ignoring case (repeatable)")
}

// awaitWorkers polls until done is true for every listed worker and returns their status. Workers
// that the master no longer knows count as done.
func awaitWorkers(
	ctx context.Context, c *cmdutil.Session, ids []model.WorkerID, done func(api.WorkerView) bool,
) (any, func(io.Writer) error, error) {
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	var open []string
	incomplete := func() error {
		return fmt.Errorf("request accepted but not yet complete: %s: %w", strings.Join(open, "; "), ctx.Err())
	}
	for {
		r, err := c.Workers(ctx)
		if err != nil && ctx.Err() != nil && len(open) > 0 {
			return nil, nil, incomplete() // the time ran out during a poll
		}
		if err != nil {
			return nil, nil, err
		}
		v := DrainedView{Version: api.ViewVersion, Workers: []api.WorkerView{}}
		open = nil
		for _, w := range r.Workers {
			if !slices.Contains(ids, w.ID) {
				continue
			}
			v.Workers = append(v.Workers, w)
			if !done(w) {
				text := fmt.Sprintf("%s is %s with %d executors", w.ID, w.State, w.Executors)
				if w.Executors == 0 && w.Reason != "" {
					text += " (" + w.Reason + ")"
				}
				open = append(open, text)
			}
		}
		if len(open) == 0 {
			return v, func(w io.Writer) error { return drainTable(w, v.Workers) }, nil
		}
		select {
		case <-ctx.Done():
			return nil, nil, incomplete()
		case <-tick.C:
		}
	}
}

func drainTable(w io.Writer, workers []api.WorkerView) error {
	t := cmdutil.NewTable(w, "WORKER", "STATE", "NAME", "EXECUTORS", "DEADLINE", "DRAIN")
	for _, x := range workers {
		deadline, drain := "", ""
		if x.Drain != nil {
			drain = formatDrain(*x.Drain)
			if x.Drain.DeadlineLeft >= 0 {
				deadline = "in " + (time.Duration(x.Drain.DeadlineLeft) * time.Millisecond).Round(time.Second).String()
			}
		}
		t.Row(x.ID, x.State, workerName(x), x.Executors, deadline, drain)
	}
	err := t.Flush()
	for _, x := range workers {
		isDrained := x.State == model.WorkerDrained && x.Drain != nil
		hasOwnReason := isDrained && x.Reason != "" && x.Reason != x.Drain.Reason
		if err == nil && hasOwnReason {
			_, err = fmt.Fprintf(w, "%s: %s\n", x.ID, x.Reason)
		}
	}
	return err
}

// formatDrain describes who started a drain, when and why.
func formatDrain(d api.DrainView) string {
	words := "by " + cmdutil.OrDash(d.By) + " since " + d.Since
	if d.IdleOnly {
		words += ", idle only"
	}
	if d.Reason != "" {
		words += ": " + d.Reason
	}
	return words
}
