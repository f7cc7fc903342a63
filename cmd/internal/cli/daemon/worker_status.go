package daemon

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/admin"
)

func newWorkerStatus(s cmdutil.Streams) *cobra.Command {
	var flags workerFlags
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of the local worker",
		Long: `Show the local worker's ID, leader, resources and executors. Exits with 3 if the
worker has no leader session.`,
		Example: "  hearth worker status --data-dir /var/lib/hearth -o json",
		Args:    cobra.NoArgs,
	}
	flags.bind(cmd)
	out.BindWide(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		control, err := flags.control(cmd, s)
		if err != nil {
			return err
		}
		v, err := control.Status(cmd.Context())
		if err != nil {
			return err
		}
		if err := out.Print(s.Out, v, func(w io.Writer) error { return workerStatusTable(w, v) }); err != nil {
			return err
		}
		return checkSession(s.Err, v)
	}
	return cmd
}

// checkSession prints a warning and returns ExitNoLeader if the worker has no leader session.
func checkSession(w io.Writer, v admin.Status) error {
	switch {
	case v.Leader != "":
		return nil
	case v.ForeignCluster != "":
		_, _ = fmt.Fprintf(w,
			"hearth: the masters belong to cluster %s, but this worker belongs to cluster %s; "+
				"see hearth worker rejoin --help\n", v.ForeignCluster, v.Cluster)
	default:
		_, _ = fmt.Fprintln(w, "hearth: no session with a leader")
	}
	return cmdutil.Exit(cmdutil.ExitNoLeader)
}

func workerStatusTable(w io.Writer, v admin.Status) error {
	state := "running"
	switch {
	case v.Stopping:
		state = "stopping"
	case v.Restarting:
		state = "restarting"
	}
	_, _ = fmt.Fprintf(w, "%s  %s\nprocess     %d, incarnation %d\n", v.Worker, state, v.Process.PID, v.Incarnation)
	cluster := cmdutil.OrDash(v.Cluster)
	if cmdutil.IsWide(w) {
		cluster += fmt.Sprintf(", epoch %d, term %d", v.Epoch, v.Term)
	}
	_, _ = fmt.Fprintf(w, "cluster     %s\nleader      %s\n", cluster, cmdutil.OrDash(v.Leader))
	_, _ = fmt.Fprintf(w, "offer       %d cores, %s of memory\n", v.Offer.Cores, cmdutil.Size(v.Offer.MemoryMiB))
	cores, memory, disk := usedTexts(v.HostUsed)
	_, _ = fmt.Fprintf(w, "host used   %s cores, %s of memory, %s of scratch disk\n", cores, memory, disk)
	if v.StatsFault != "" {
		cmdutil.Paragraph(w, "warning     ", v.StatsFault)
	}
	_, _ = fmt.Fprintf(w, "addresses   gRPC %s, Serf %s, HTTP %s\n",
		v.Offer.GRPCAddr, v.Offer.SerfAddr, v.Offer.HTTPAddr)
	if v.Recovered != (admin.Recovered{}) {
		_, _ = fmt.Fprintf(w, "last start  %s\n", formatAdoption(v.Recovered))
	}
	if len(v.Executors) == 0 {
		_, err := fmt.Fprintln(w, "executors   none")
		return err
	}
	_, _ = fmt.Fprintln(w)
	t := cmdutil.NewTable(w, "EXECUTOR", "STATE", "PID", "CPU USED", "MEM USED", "SCRATCH")
	for _, e := range v.Executors {
		cores, memory, disk := usedTexts(e.Used)
		if e.Cores > 0 { // it has not exited
			cores, memory = fmt.Sprintf("%s of %d", cores, e.Cores), memory+" of "+cmdutil.Size(e.MemoryMiB)
		}
		t.Row(e.ID, e.State, e.PID, cores, memory, disk)
	}
	return t.Flush()
}

// usedTexts formats each value of u, or returns "-" for one that is not measured.
func usedTexts(u api.UsedView) (cores, memory, disk string) {
	return cmdutil.OrDash(cmdutil.UsedCores(u.Cores)),
		cmdutil.OrDash(cmdutil.UsedSize(u.MemoryMiB)), cmdutil.OrDash(cmdutil.UsedSize(u.DiskMiB))
}

func formatAdoption(h admin.Recovered) string {
	return fmt.Sprintf("%s adopted, %d already exited", model.Plural(h.Adopted, "executor"), h.Ended)
}
