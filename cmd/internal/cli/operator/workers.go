package operator

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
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
		Short: "List workers with what is allocated and what is used",
		Long: `List workers. A value that is not measured is shown as "-".

  CORES, MEMORY   allocated to executors and drivers / offered to the cluster
  USED            what those processes really consume
  SCRATCH         what they hold in work directories and Spark's local directories
  HOST            how full the machine's CPU, memory and scratch volumes are
  NOTE            the reason for the state, and the labels that an operator has set

Below the table, workers are named by what they lack, such as Spark or memory
limits. -o json has all labels, also those that Hearth sets.`,
		Example: "  hearth workers --wide",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&wide, "wide", false, "add a table of addresses, machine sizes, resources and versions")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		r, err := c.Workers(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, r.Staleness)
		v := WorkersView{Version: api.ViewVersion, Staleness: r.Staleness, Workers: r.Workers}
		return v, func(w io.Writer) error {
			defer noteLacks(w, v.Workers)
			if err := workersTable(w, v.Workers); err != nil || !wide {
				return err
			}
			_, _ = fmt.Fprintln(w)
			return workerDetailsTable(w, v.Workers)
		}, nil
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// noteLacks names the workers that lack something, and says what gives it to them.
func noteLacks(w io.Writer, workers []api.WorkerView) {
	const maxNames = 10
	names := map[attention.Lack][]string{}
	for i := range workers {
		// What has the same fix shares a note.
		var merged []attention.Lack
		for _, lack := range attention.Lacks(&workers[i]) {
			if n := len(merged); n > 0 && merged[n-1].Fix == lack.Fix {
				merged[n-1].What += ", no " + lack.What
			} else {
				merged = append(merged, lack)
			}
		}
		for _, lack := range merged {
			names[lack] = append(names[lack], safetext.Line(workerName(workers[i])))
		}
	}
	if len(names) > 0 {
		_, _ = fmt.Fprintln(w)
	}
	byWhat := func(a, b attention.Lack) int { return cmp.Compare(a.What, b.What) }
	for _, lack := range slices.SortedFunc(maps.Keys(names), byWhat) {
		list := names[lack]
		if len(list) > maxNames {
			list = append(list[:maxNames], fmt.Sprintf("and %d more", len(list)-maxNames))
		}
		_, _ = fmt.Fprintf(w, "no %s: %s\n  %s\n", lack.What, strings.Join(list, ", "), lack.Fix)
	}
}

// workerName falls back to the host name for a worker that registered without a name.
func workerName(x api.WorkerView) string { return cmp.Or(x.Name, x.Hostname) }

func workersTable(w io.Writer, workers []api.WorkerView) error {
	t := cmdutil.NewTable(w, "WORKER", "STATE", "NAME", "CORES", "USED", "MEMORY", "USED", "SCRATCH",
		"HOST CPU/MEM/DISK", "NOTE")
	for _, x := range workers {
		host := ""
		if load := attention.HostLoad(&x); load != [3]string{} {
			host = cmdutil.OrDash(load[0]) + "/" + cmdutil.OrDash(load[1]) + "/" + cmdutil.OrDash(load[2])
		}
		notes := []string{x.Reason, attention.CannotMeasure(&x), strings.Join(attention.OwnLabels(&x), ",")}
		notes = slices.DeleteFunc(notes, func(note string) bool { return note == "" })
		t.Row(x.ID, x.State, workerName(x),
			fmt.Sprintf("%d/%d", x.CoresAllocated, x.Cores), cmdutil.UsedCores(x.Used.Cores),
			cmdutil.Size(x.MemoryAllocatedMiB)+"/"+cmdutil.Size(x.MemoryMiB), cmdutil.UsedSize(x.Used.MemoryMiB),
			cmdutil.UsedSize(x.Used.DiskMiB), host, strings.Join(notes, "; "))
	}
	return t.Flush()
}

// workerDetailsTable prints what `hearth workers --wide` adds.
func workerDetailsTable(w io.Writer, workers []api.WorkerView) error {
	t := cmdutil.NewTable(w, "WORKER", "GRPC", "MACHINE", "EXECUTORS", "RESOURCES", "SPARK", "VERSION", "DRAIN")
	for _, x := range workers {
		var releases []string
		for _, label := range slices.Sorted(maps.Keys(x.Labels)) {
			if release, ok := model.SparkRelease(label); ok {
				releases = append(releases, release)
			}
		}
		machine, drain := "", ""
		if x.MemoryTotalMiB > 0 {
			machine = fmt.Sprintf("%d cores, %s", x.CoresTotal, cmdutil.Size(x.MemoryTotalMiB))
		}
		if x.Drain != nil {
			drain = formatDrain(*x.Drain)
		}
		t.Row(x.ID, x.GRPCAddr, machine, x.Executors, formatResources(x), strings.Join(releases, ","), x.Version, drain)
	}
	return t.Flush()
}

// formatResources formats custom resources as NAME=allocated/offered.
func formatResources(x api.WorkerView) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(x.Resources)) {
		words = append(words, fmt.Sprintf("%s=%d/%d", name, len(x.ResourcesAllocated[name]), len(x.Resources[name])))
	}
	return strings.Join(words, ",")
}
