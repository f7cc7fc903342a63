package operator

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// WorkersView is the output of `hearth workers -o json`.
type WorkersView struct {
	Version   int              `json:"version"`
	Staleness api.Staleness    `json:"staleness"`
	Workers   []api.WorkerView `json:"workers"`
}

// NewWorkers returns the `hearth workers` command.
func NewWorkers(s cmdutil.Streams) *cobra.Command {
	var wide bool
	cmd := &cobra.Command{
		Use:   "workers",
		Short: "List workers and their resource usage",
		Long: `List workers. With --wide, memory is broken down in MiB:

  TOTAL MIB   memory of the machine
  SYSTEM      left to the operating system, and not offered to the cluster
  OFFERED     available for scheduling
  GRANTED     allocated to executors and drivers
  HOST USED   in use by all processes on the machine`,
		Example: "  hearth workers --wide",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&wide, "wide", false, "also show memory details, resources, labels and drain status")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		r, err := c.Workers(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, r.Staleness)
		v := WorkersView{Version: api.ViewVersion, Staleness: r.Staleness, Workers: r.Workers}
		return v, func(w io.Writer) error {
			defer noteMissingLimits(w, v.Workers)
			if wide {
				return wideWorkersTable(w, v.Workers)
			}
			return workersTable(w, v.Workers)
		}, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// noteMissingLimits names the live workers that cannot contain a greedy job.
func noteMissingLimits(w io.Writer, workers []api.WorkerView) {
	const maxNames = 10
	names := map[string][]string{} // by what they lack
	for _, x := range workers {
		var missing []string
		limits := []string{model.CapabilityMemoryLimit, model.CapabilityCPUWeight, model.CapabilityProcessLimit}
		for _, c := range limits {
			if x.Labels[c] == "" {
				missing = append(missing, strings.TrimPrefix(c, model.CapabilityPrefix))
			}
		}
		if what := strings.Join(missing, ", "); what != "" && x.State == model.WorkerAlive {
			names[what] = append(names[what], safetext.Line(workerName(x)))
		}
	}
	for _, what := range slices.Sorted(maps.Keys(names)) {
		list := names[what]
		if len(list) > maxNames {
			list = append(list[:maxNames], fmt.Sprintf("and %d more", len(list)-maxNames))
		}
		fmt.Fprintf(w, "\ncannot enforce %s: %s\n  %s\n",
			what, strings.Join(list, ", "), model.Capabilities()[model.CapabilityMemoryLimit])
	}
}

// workerName falls back to the host name for a worker that registered without a name.
func workerName(x api.WorkerView) string { return cmp.Or(x.Name, x.Hostname) }

func workersTable(w io.Writer, workers []api.WorkerView) error {
	t := cmdutil.NewTable(w, "WORKER", "STATE", "NAME", "GRPC", "CORES", "MEMORY MIB", "EXECUTORS", "REASON")
	for _, x := range workers {
		t.Row(x.ID, x.State, workerName(x), x.GRPCAddr,
			fmt.Sprintf("%d/%d", x.CoresAllocated, x.Cores), fmt.Sprintf("%d/%d", x.MemoryAllocatedMiB, x.MemoryMiB),
			x.Executors, x.Reason)
	}
	return t.Flush()
}

// wideWorkersTable prints the output of `hearth workers --wide`.
func wideWorkersTable(w io.Writer, workers []api.WorkerView) error {
	t := cmdutil.NewTable(w, "WORKER", "STATE", "NAME", "HOST", "CORES", "TOTAL MIB", "SYSTEM",
		"OFFERED", "GRANTED", "HOST USED", "EXECUTORS", "RESOURCES", "LABELS", "VERSION", "REASON")
	for _, x := range workers {
		total, used := "", ""
		if x.MemoryTotalMiB > 0 {
			total = strconv.FormatInt(x.MemoryTotalMiB, 10)
		}
		if x.HostUsed.MemoryMiB != nil {
			used = strconv.FormatInt(*x.HostUsed.MemoryMiB, 10)
		}
		reason := x.Reason
		if x.Drain != nil {
			reason = "drained " + formatDrain(*x.Drain)
		}
		t.Row(x.ID, x.State, workerName(x), x.Hostname, fmt.Sprintf("%d/%d", x.CoresAllocated, x.Cores),
			total, x.MemorySystemMiB, x.MemoryMiB, x.MemoryAllocatedMiB, used,
			x.Executors, formatResources(x), formatLabelColumn(x.Labels), x.Version, reason)
	}
	return t.Flush()
}

// formatResources formats custom resources as NAME=used/offered.
func formatResources(x api.WorkerView) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(x.Resources)) {
		words = append(words, fmt.Sprintf("%s=%d/%d", name, len(x.ResourcesAllocated[name]), len(x.Resources[name])))
	}
	return strings.Join(words, ",")
}

func formatLabelColumn(labels map[string]string) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		words = append(words, name+"="+labels[name])
	}
	return strings.Join(words, ",")
}
