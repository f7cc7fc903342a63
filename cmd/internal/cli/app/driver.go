package app

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// DriversView is the output of `hearth driver list -o json`.
type DriversView struct {
	Version   int              `json:"version"`
	Staleness api.Staleness    `json:"staleness"`
	Drivers   []api.DriverView `json:"drivers"`
}

// NewDriver returns the `hearth driver` command.
func NewDriver(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "driver",
		Short: "Manage drivers in cluster mode",
		Long: `In cluster mode, the driver program runs on a worker. It finds the masters
through its environment and can register applications, for example with "hearth
run". Those applications terminate when the driver exits. Drivers are scheduled
before executors.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newDriverSubmit(s), newDriverList(s), newDriverStatus(s), newDriverWait(s),
		newDriverKill(s), newDriverKillAll(s))
	return cmd
}

func newDriverList(s cmdutil.Streams) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List drivers",
		Example: "  hearth driver list --all -o json",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&all, "all", false,
		"include recently terminated drivers, newest first; see also hearth history")
	user := cmdutil.BindUser(cmd, "only drivers of this user")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		r, err := c.Drivers(ctx, api.DriversRequest{Ended: all})
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, r.Staleness)
		r.Drivers = slices.DeleteFunc(r.Drivers, func(x api.DriverView) bool { return user.Excludes(x.User) })
		v := DriversView{Version: api.ViewVersion, Staleness: r.Staleness, Drivers: r.Drivers}
		return v, func(w io.Writer) error { return driversTable(w, v.Drivers) }, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// NewDrivers returns `hearth drivers`, a shortcut for `hearth driver list`.
func NewDrivers(s cmdutil.Streams) *cobra.Command {
	cmd := newDriverList(s)
	cmd.Use, cmd.Aliases, cmd.Short = "drivers", nil, "List drivers in cluster mode"
	cmd.Example = "  hearth drivers --all -o json"
	return cmd
}

func driversTable(w io.Writer, list []api.DriverView) error {
	t := cmdutil.NewTable(w, "DRIVER", "NAME", "USER", "STATE", "ATTEMPT", "WORKER",
		"CORES", "MIB", "SUPERVISE", "SUBMITTED", "REASON")
	for _, d := range list {
		t.Row(d.ID, d.Name, cmdutil.OrDash(d.User), d.State, d.Attempt, workerCell(d.Worker, d.WorkerName),
			d.Cores, d.MemoryMiB, d.Supervise, d.SubmittedAt, cmdutil.OrDash(d.Reason))
	}
	return t.Flush()
}

func newDriverStatus(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status ID",
		Short: "Show a driver and its attempts",
		Long: `Show a driver and its recent launch attempts, with their exit codes and reasons.
ID may be any unique prefix.`,
		Example: "  hearth driver status driver-20261130061500-0003",
		Args:    cobra.ExactArgs(1),
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		v, err := c.Driver(ctx, args[0])
		if err != nil {
			return nil, nil, err
		}
		return v, func(w io.Writer) error { return driverTable(w, v) }, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func driverTable(w io.Writer, v api.DriverView) error {
	_, _ = fmt.Fprintf(w, "%s  %s  %s\n", v.ID, v.Name, v.State)
	if v.Reason != "" {
		_, _ = fmt.Fprintf(w, "reason      %s\n", v.Reason)
	}
	_, _ = fmt.Fprintf(w, "user        %s\nsubmitted   %s\nstarted     %s\nended       %s\n",
		cmdutil.OrDash(v.User), cmdutil.OrDash(v.SubmittedAt), cmdutil.OrDash(v.StartedAt), cmdutil.OrDash(v.EndedAt))
	if !v.Evicted {
		_, _ = fmt.Fprintf(w, "command     %s\n", safetext.Line(strings.Join(v.Command, " ")))
		_, _ = fmt.Fprintf(w, "size        %d cores, %d MiB\n", v.Cores, v.MemoryMiB)
		if sum := v.Overhead.Explain(v.MemoryMiB); sum != "" {
			_, _ = fmt.Fprintf(w, "memory      %s\n", sum)
		}
		failures := strconv.Itoa(v.Failures)
		if v.Failures == model.MaxFailuresKept {
			failures += " or more"
		}
		_, _ = fmt.Fprintf(w, "supervise   %t, %s counted failures\n", v.Supervise, failures)
		_, _ = fmt.Fprintf(w, "disconnect  %s\n", cmdutil.OrDash(v.Disconnect))
	}
	if v.HistoryURL != "" {
		_, _ = fmt.Fprintf(w, "history ui  %s\n", v.HistoryURL)
	}
	printProcess(w, v.ProcessView)
	if v.Queue != model.QueueDefault {
		_, _ = fmt.Fprintf(w, "queue       %s\n", cmdutil.OrDash(v.Queue))
	}
	if v.QueuePosition > 0 {
		_, _ = fmt.Fprintf(w, "position    %d among the waiting drivers\n", v.QueuePosition)
	}
	if v.BackoffLeftMs > 0 {
		_, _ = fmt.Fprintf(w, "restart in  %s\n", model.FormatMs(v.BackoffLeftMs))
	}
	if v.Terminal {
		_, _ = fmt.Fprintf(w, "exit code   %d\n", v.ExitCode)
	}
	accounting{
		FootprintView: v.Footprint, coreMs: v.CoreMs, memoryMiBMs: v.MemoryMiBMs,
		startedAt: v.StartedAt, endedAt: v.EndedAt, processes: v.Attempts, evicted: v.Evicted,
	}.print(w)
	for _, a := range v.Apps {
		_, _ = fmt.Fprintf(w, "application %s\n", a)
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "ATTEMPT", "STATE", "WORKER", "PID", "EXIT", "SIGNAL", "PLACED", "ENDED", "REASON")
	for _, e := range v.Attempts {
		code := "-"
		if e.Terminal && e.ExitCode >= 0 {
			code = fmt.Sprint(e.ExitCode)
		}
		t.Row(e.ID, e.State, workerCell(e.Worker, e.WorkerName), e.PID, code, e.Signal,
			e.PlacedAt, cmdutil.OrDash(e.EndedAt), cmdutil.OrDash(e.Reason))
	}
	return t.Flush()
}
