package cluster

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

// maxNamed is how many workers the notes below a table name, without -o wide.
const maxNamed = 10

// WorkersView is the output of `hearth worker list -o json`.
type WorkersView struct {
	Version   int              `json:"version"`
	Staleness api.Staleness    `json:"staleness"`
	Workers   []api.WorkerView `json:"workers"`
}

// NewWorkerList returns the `hearth worker list` command.
func NewWorkerList(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(s, &cobra.Command{
		Use:   "list",
		Short: "List the cluster's workers, with what is allocated and what is used",
		Long: `List the cluster's workers. A value that is not measured is shown as "-".

  CORES, MEMORY        allocated to executors and drivers / offered to the cluster
  CPU USED, MEM USED   the cores and the memory that those processes really consume

Notes below the table say why a worker is out of service, and what workers lack,
such as Spark or memory limits. -o wide adds labels, addresses, versions and:

  SCRATCH              what the processes hold in their work and local directories
  HOST CPU/MEM/DISK    how full the machine is, counting all of its processes`,
		Example: "  hearth worker list\n  hearth worker list -o wide",
		Args:    cobra.NoArgs,
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		r, err := c.Workers(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, r.Staleness)
		v := WorkersView{Version: api.ViewVersion, Staleness: r.Staleness, Workers: r.Workers}
		const hint = "no workers; start one with `hearth worker`"
		table := func(w io.Writer) error { return printWorkers(w, v.Workers) }
		return v, cmdutil.OrEmpty(s, len(v.Workers), hint, table), nil
	})
}

func printWorkers(w io.Writer, workers []api.WorkerView) error {
	if err := workersTable(w, workers); err != nil {
		return err
	}
	if !cmdutil.IsWide(w) { // the wide table has them as a column
		noteReasons(w, workers)
	}
	noteLacks(w, workers)
	return nil
}

// noteReasons prints the notes of the first few workers. It omits those that have left, which nobody needs to fix.
func noteReasons(w io.Writer, workers []api.WorkerView) {
	count := 0
	for _, x := range workers {
		note := workerNote(w, x)
		if note == "" || x.State == model.WorkerLeft {
			continue
		}
		count++
		if count == 1 {
			_, _ = fmt.Fprintln(w)
		}
		if count <= maxNamed {
			cmdutil.Paragraph(w, "- ", safetext.Line(workerName(x)+": "+note))
		}
	}
	if count > maxNamed {
		_, _ = fmt.Fprintf(w, "- and %d more (-o wide)\n", count-maxNamed)
	}
}

// workerNote says why a worker is in its state, who drained it, and what it cannot measure.
func workerNote(w io.Writer, x api.WorkerView) string {
	notes := []string{x.Reason, attention.CannotMeasure(&x)}
	if d := x.Drain; d != nil {
		drain := "drain requested by " + cmdutil.OrDash(d.By) + " " + cmdutil.TimeText(w, d.Since)
		if d.IdleOnly {
			drain += ", idle only"
		}
		if d.Reason != "" && d.Reason != x.Reason {
			drain += ": " + d.Reason
		}
		notes = append(notes, drain)
	}
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}

// noteLacks names the workers that lack something, and says what gives it to them.
func noteLacks(w io.Writer, workers []api.WorkerView) {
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
		if len(list) > maxNamed {
			list = append(list[:maxNamed], fmt.Sprintf("and %d more", len(list)-maxNamed))
		}
		cmdutil.Paragraph(w, "", "no "+lack.What+": "+strings.Join(list, ", "))
		cmdutil.Paragraph(w, "  ", lack.Fix)
	}
}

// workerName falls back to the host name for a worker that registered without a name.
func workerName(x api.WorkerView) string { return cmp.Or(x.Name, x.Hostname) }

func workersTable(w io.Writer, workers []api.WorkerView) error {
	always := []string{"WORKER", "STATE", "NAME", "CORES", "MEMORY", "CPU USED", "MEM USED"}
	wide := []string{
		"SCRATCH", "HOST CPU/MEM/DISK", "EXECUTORS", "RESOURCES", "LABELS", "SPARK", "MACHINE", "GRPC", "VERSION",
		"NOTE",
	}
	t := cmdutil.NewTable(w, slices.Concat(always, wide)...).WideOnly(wide...).Shorten("NAME")
	for _, x := range workers {
		host, machine := "", ""
		if load := attention.HostLoad(&x); load != [3]string{} {
			host = cmdutil.OrDash(load[0]) + "/" + cmdutil.OrDash(load[1]) + "/" + cmdutil.OrDash(load[2])
		}
		if x.MemoryTotalMiB > 0 {
			machine = amountText(api.AmountView{Cores: x.CoresTotal, MemoryMiB: x.MemoryTotalMiB})
		}
		cores := fmt.Sprintf("%d/%d", x.CoresAllocated, x.Cores)
		if x.CoresOverbooked() > 0 {
			cores += " (overbooked)"
		}
		t.Row(x.ID, x.State, workerName(x), cores,
			cmdutil.Size(x.MemoryAllocatedMiB)+"/"+cmdutil.Size(x.MemoryMiB),
			cmdutil.UsedCores(x.Used.Cores), cmdutil.UsedSize(x.Used.MemoryMiB), cmdutil.UsedSize(x.Used.DiskMiB),
			host, x.Executors, formatResources(x), strings.Join(attention.OwnLabels(&x), ","), sparkReleases(x),
			machine, x.GRPCAddr, x.Version, workerNote(w, x))
	}
	return t.Flush()
}

func sparkReleases(x api.WorkerView) string {
	var releases []string
	for _, label := range slices.Sorted(maps.Keys(x.Labels)) {
		if release, ok := model.SparkRelease(label); ok {
			releases = append(releases, release)
		}
	}
	return strings.Join(releases, ",")
}

// formatResources formats custom resources as NAME=allocated/offered.
func formatResources(x api.WorkerView) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(x.Resources)) {
		words = append(words, fmt.Sprintf("%s=%d/%d", name, len(x.ResourcesAllocated[name]), len(x.Resources[name])))
	}
	return strings.Join(words, ",")
}
