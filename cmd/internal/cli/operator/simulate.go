package operator

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/simulate"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

func newSimulate(s cmdutil.Streams) *cobra.Command {
	var out cmdutil.Output
	var flags replayFlags
	cmd := &cobra.Command{
		Use:   "simulate FILE",
		Short: "Try other workers or settings on past jobs, without a cluster",
		Long: `Run a JSON scenario through the real scheduler and state machine, and print the
placements after each step and the final state. FILE may be "-" for stdin.
Launches and kills take effect immediately.

The operations are add_worker, remove_worker, submit_app, request_executors,
kill_executors, finish_app, submit_driver and finish_driver.

Backoffs expire between steps, and with "policy":"fair" preemption completes
after each. submit_app and submit_driver accept a "user" and a "queue"; work
without a user shares one. With "policy":"fair", an application is a Spark job,
and gets Hearth's default sizes unless it has "executor_cores".

An invalid scenario is reported with its step number and exit code 2.

With --workers, FILE is a trace: the JSON of "hearth job list --all --limit 0" or
a log in the Standard Workload Format (SWF), optionally gzipped. Its terminated
jobs are replayed in virtual time, to report waits, utilization and the work lost
to preemption. A preempted job starts again, as if it had --retries.

Settings start from the defaults, not from those of a cluster. --set takes the
names of "hearth settings set", and queue.NAME.OPTION for queues.`,
		Example: `  echo '{"steps":[{"op":"add_worker","id":"w1","cores":8,"memory_mib":8192},
                  {"op":"submit_app","app":"A","executor_cores":2}]}' | hearth operator simulate -
  hearth job list --all --limit 0 -o json > week.json
  hearth operator simulate week.json --workers 10x16x64g --set policy=fair
  hearth operator simulate log.swf.gz --workers 8x16 --load 0.8`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in, path := cmd.InOrStdin(), args[0]
			if path != "-" {
				f, err := os.Open(path)
				if err != nil {
					return cmdutil.Usagef("%w", err)
				}
				defer func() { _ = f.Close() }()
				in = f
			}
			if flags.given() {
				report, err := flags.replay(cmd.Context(), in, path, s.Err)
				if err != nil {
					return err
				}
				return out.Print(s.Out, report, replayTable(report))
			}
			res, err := runScenario(in, path)
			if err != nil {
				return err
			}
			return out.Print(s.Out, res, simulationTable(res))
		},
	}
	out.BindWide(cmd)
	flags.bind(cmd.Flags())
	return cmd
}

// runScenario reads and runs a scenario. An invalid scenario is a usage error.
func runScenario(r io.Reader, path string) (*simulate.Result, error) {
	text, err := usertext.Read(r, simulate.MaxBytes)
	if err != nil {
		return nil, cmdutil.Usagef("read scenario %s: %w", path, err)
	}
	sc, err := simulate.Read([]byte(text))
	if err != nil && !strings.Contains(text, `"steps"`) {
		return nil, cmdutil.Usagef("scenario %s: %w; to replay a job list or an SWF file, add --workers", path, err)
	}
	if err != nil {
		return nil, cmdutil.Usagef("scenario %s: %w", path, err)
	}
	res, err := sc.Run()
	if errors.Is(err, simulate.ErrRejected) {
		return nil, fmt.Errorf("scenario %s: %w", path, err)
	}
	if err != nil {
		return nil, cmdutil.Usagef("scenario %s: %w", path, err)
	}
	return res, nil
}

func simulationTable(r *simulate.Result) func(io.Writer) error {
	return func(w io.Writer) error {
		t := cmdutil.NewTable(w, "STEP", "PLACED", "WORKER", "CORES", "MEMORY", "PROFILE", "RESOURCES").
			OmitEmpty("RESOURCES").Shorten("RESOURCES")
		for _, st := range r.Steps {
			if len(st.Placements) == 0 {
				t.Row(st.Step, "", "", "", "", "", "")
			}
			for _, p := range st.Preemptions {
				what := fmt.Sprintf("(%s/%d preempted for %s)", p.App, p.Executor, p.For)
				t.Row(st.Step, what, p.Worker, "", "", "", "")
			}
			for _, p := range st.Placements {
				what, profile := "driver "+p.Driver, ""
				if p.Executor != nil {
					what, profile = fmt.Sprintf("%s/%d", p.App, *p.Executor), fmt.Sprint(*p.Profile)
				}
				t.Row(st.Step, what, p.Worker, p.Cores, cmdutil.Size(p.MemoryMiB), profile, addressText(p.Resources))
			}
		}
		if err := t.Flush(); err != nil {
			return err
		}
		for _, table := range []*cmdutil.Table{simulatedApps(w, r), simulatedDrivers(w, r), simulatedWorkers(w, r)} {
			if table == nil {
				continue
			}
			if _, err := fmt.Fprintln(w); err != nil {
				return fmt.Errorf("write table: %w", err)
			}
			if err := table.Flush(); err != nil {
				return err
			}
		}
		return nil
	}
}

func simulatedApps(w io.Writer, r *simulate.Result) *cmdutil.Table {
	if len(r.Final.Apps) == 0 {
		return nil
	}
	t := cmdutil.NewTable(w, "APP", "STATE", "CORES", "EXECUTORS", "WHY").OmitEmpty("WHY").Shorten("WHY")
	for _, a := range r.Final.Apps {
		t.Row(a.App, a.State, a.Cores, executorText(a.Executors), a.Why)
	}
	return t
}

func simulatedDrivers(w io.Writer, r *simulate.Result) *cmdutil.Table {
	if len(r.Final.Drivers) == 0 {
		return nil
	}
	t := cmdutil.NewTable(w, "DRIVER", "STATE", "WORKER", "WHY").OmitEmpty("WHY").Shorten("WHY")
	for _, d := range r.Final.Drivers {
		t.Row(d.Driver, d.State, d.Worker, d.Why)
	}
	return t
}

func simulatedWorkers(w io.Writer, r *simulate.Result) *cmdutil.Table {
	if len(r.Final.Workers) == 0 {
		return nil
	}
	t := cmdutil.NewTable(w, "WORKER", "CORES ALLOCATED", "MEMORY ALLOCATED", "RESOURCES").
		OmitEmpty("RESOURCES").Shorten("RESOURCES")
	for _, x := range r.Final.Workers {
		t.Row(x.ID, x.CoresAllocated, cmdutil.Size(x.MemoryAllocatedMiB), addressText(x.ResourcesAllocated))
	}
	return t
}

// executorText formats IDs, collapsing consecutive ones into ranges.
func executorText(ids []model.ExecutorID) string {
	var parts []string
	for i := 0; i < len(ids); {
		j := i
		for j+1 < len(ids) && ids[j+1] == ids[j]+1 {
			j++
		}
		if j > i {
			parts = append(parts, fmt.Sprintf("%d-%d", ids[i], ids[j]))
		} else {
			parts = append(parts, fmt.Sprint(ids[i]))
		}
		i = j + 1
	}
	return strings.Join(parts, ",")
}

// addressText formats resource addresses as "fpga=3 gpu=0,1".
func addressText(r map[string][]string) string {
	parts := make([]string, 0, len(r))
	for _, name := range slices.Sorted(maps.Keys(r)) {
		parts = append(parts, name+"="+strings.Join(r[name], ","))
	}
	return strings.Join(parts, " ")
}
