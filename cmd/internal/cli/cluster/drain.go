package cluster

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
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

const drainPoll = 500 * time.Millisecond

// DrainedView is the JSON output of `hearth worker drain` and `undrain`. With --self, drain prints an admin.Status.
type DrainedView struct {
	Version int              `json:"version"`
	Workers []api.WorkerView `json:"workers"`
}

const drainHelp = `Stop scheduling on workers and migrate their executors. A worker is DRAINING
until it is empty, then DRAINED. The drain survives restarts and lasts until
"hearth worker undrain". WORKER is a name, an ID or a unique prefix of an ID.

  - Service executors run until their replacements are running.
  - Task executors are replaced, finish their current tasks and exit.
  - Spark executors finish their tasks, migrate their blocks and exit. With
    spark.decommission.enabled=false they are killed once idle for 90s.
  - Supervised drivers and singleton executors are stopped and relaunched.
  - Spark Connect servers finish their queries and exit.
  - Batch jobs and other drivers run to completion.

Anything left at --deadline is killed, and executors that are still needed are
replaced. Draining a worker again updates its options.

With --self, the worker on this machine asks the leader to drain it, so you need
no token. Run the command as the worker's user or root; --config then names the
worker's file. Sending SIGPWR to a worker does the same with the default deadline.

If a worker's machine is off or destroyed, --dead replaces its work without
waiting for a timeout. It is refused if the worker responds. If the machine is
only cut off, work other than singletons then runs twice until it reconnects.`

// DrainSelfFunc drains the worker on this machine, and prints the result. See daemon.DrainSelf.
type DrainSelfFunc func(
	ctx context.Context, cmd *cobra.Command, s cmdutil.Streams, out cmdutil.Output, terms model.DrainTerms, wait bool,
) error

type drainFlags struct {
	drainSelf        DrainSelfFunc
	cluster          cmdutil.ClusterFlags
	out              cmdutil.Output
	terms            cmdutil.DrainFlags
	hosts            []string
	self, dead, wait bool
}

// NewDrain returns the `hearth worker drain` command, which calls drainSelf for --self.
func NewDrain(s cmdutil.Streams, drainSelf DrainSelfFunc) *cobra.Command {
	f := drainFlags{drainSelf: drainSelf}
	cmd := &cobra.Command{
		Use:   "drain [WORKER...]",
		Short: "Take workers out of service, and move their jobs",
		Long:  drainHelp,
		Example: "  hearth worker drain node7 --deadline 10m --reason \"new memory\" --wait\n" +
			"  sudo hearth worker drain --self --wait\n" +
			"  hearth worker drain --dead node8",
		Args: f.checkArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, s, args) },
	}
	fs := cmd.Flags()
	bindHosts(fs, &f.hosts)
	fs.BoolVar(&f.self, "self", false, "drain the worker on this machine, without a token")
	bindDataDir(fs)
	fs.BoolVar(&f.dead, "dead", false, "declare the workers DEAD, because their machines are off or destroyed")
	f.terms.Bind(fs)
	fs.BoolVar(&f.wait, "wait", false,
		"wait until the workers are empty and their logs are archived, by default without a timeout")
	f.cluster.Bind(cmd)
	f.out.Bind(cmd)
	cmdutil.GroupFlags(cmd, "Worker flags", "host", "self", "data-dir")
	cmdutil.GroupFlags(cmd, "Drain flags", "deadline", "idle-only", "reason", "dead", "wait", "output")
	return cmd
}

// bindDataDir adds the worker's own flag, so that loading the worker's configuration finds it.
func bindDataDir(fs *pflag.FlagSet) {
	all := pflag.NewFlagSet("worker", pflag.ContinueOnError)
	config.BindWorkerFlags(all)
	flag := all.Lookup("data-dir")
	flag.Usage, flag.DefValue = "with --self, the worker's data directory (default: the installed worker's)", ""
	fs.AddFlag(flag)
}

func (f *drainFlags) checkArgs(cmd *cobra.Command, args []string) error {
	if f.self && len(args) > 0 {
		return errors.New("--self takes no worker, because it drains the one on this machine")
	}
	if f.self {
		for _, name := range []string{"host", "dead", "masters", "token-file", "tls-dir", "tls-ca-file"} {
			if cmd.Flags().Changed(name) {
				return fmt.Errorf("--self takes no --%s, because it talks only to the worker on this machine", name)
			}
		}
		return nil
	}
	if cmd.Flags().Changed("data-dir") {
		return errors.New("--data-dir needs --self")
	}
	if len(args)+len(f.hosts) == 0 {
		return errors.New("name a worker from `hearth worker list`, or pass --host or --self")
	}
	return nil
}

func (f *drainFlags) run(cmd *cobra.Command, s cmdutil.Streams, args []string) error {
	terms, err := f.terms.Terms(cmd.Flags())
	if err != nil {
		return err
	}
	waitCtx, cancel := f.cluster.WaitContext(cmd)
	defer cancel()
	if !f.wait { // the polls only confirm that the drain has begun
		waitCtx, cancel = context.WithTimeout(waitCtx, f.cluster.Timeout)
		defer cancel()
	}
	if f.self {
		return f.drainSelf(waitCtx, cmd, s, f.out, terms, f.wait)
	}
	req := api.DrainRequest{Workers: api.WorkerChoice{IDs: args, Hosts: f.hosts}, Terms: terms, Dead: f.dead}
	if err := req.Workers.Validate(); err != nil {
		return err
	}
	call := func(ctx context.Context, c *cmdutil.Session) (any, func(io.Writer) error, error) {
		r, err := c.DrainWorkers(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		return awaitWorkers(waitCtx, c, r.Workers, f.done)
	}
	return f.cluster.Call(cmd, s, f.out, call)
}

// done reports whether the command has nothing left to wait for on w.
func (f *drainFlags) done(w api.WorkerView) bool {
	notYetDead := f.dead && w.Active
	if notYetDead || w.Drain == nil {
		return false
	}
	return !f.wait || drained(w)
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

// NewUndrain returns the `hearth worker undrain` command.
func NewUndrain(s cmdutil.Streams) *cobra.Command {
	var hosts []string
	cmd := &cobra.Command{
		Use:   "undrain [WORKER...]",
		Short: "Return drained workers to service",
		Long: `Make workers schedulable again and cancel any drain in progress. Service
executors still on the worker stay, and their replacements are stopped. Task
executors stay if their application still needs them. Spark executors that are
being decommissioned still exit and are replaced. WORKER is a name, an ID or a
unique prefix of an ID.

This also returns a worker that was set aside or avoided after failures.`,
		Example: "  hearth worker undrain node7",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args)+len(hosts) == 0 {
				return errors.New("name a worker from `hearth worker list`, or pass --host")
			}
			return nil
		},
	}
	bindHosts(cmd.Flags(), &hosts)
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		choice := api.WorkerChoice{IDs: args, Hosts: hosts}
		if err := choice.Validate(); err != nil {
			return nil, nil, err
		}
		r, err := c.UndrainWorkers(ctx, choice)
		if err != nil {
			return nil, nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, cmdutil.DefaultTimeout) // somebody may have drained a worker again
		defer cancel()
		return awaitWorkers(ctx, c, r.Workers, func(w api.WorkerView) bool { return w.Drain == nil })
	}
	return cmdutil.ClientCommand(s, cmd, call)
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
	t := cmdutil.NewTable(w, "WORKER", "STATE", "NAME", "EXECUTORS", "DEADLINE").OmitEmpty("DEADLINE").Shorten("NAME")
	for _, x := range workers {
		deadline := ""
		if x.Drain != nil && x.Drain.DeadlineLeft >= 0 && !drained(x) {
			left := time.Duration(x.Drain.DeadlineLeft) * time.Millisecond
			deadline = "in " + cmdutil.Span(left.Round(time.Second))
		}
		t.Row(x.ID, x.State, workerName(x), x.Executors, deadline)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	noteReasons(w, workers)
	return nil
}
