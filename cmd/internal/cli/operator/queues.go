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
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// NewQueues returns the `hearth queues` command.
func NewQueues(s cmdutil.Streams) *cobra.Command {
	cmd := cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "queues",
		Short: "Show or configure queues and their shares",
		Long: `Show each queue and, indented, the users with work in it. SHARE is the largest
fraction of any resource that is ALLOCATED, and FAIR the fraction that is due.
USED is what the processes really consume, or "-" if it is not measured; "*"
marks a sum that leaves some out. A user's LIMIT applies to all queues together.

To list the waiting applications and drivers instead, use "hearth queue".`,
		Args: cobra.NoArgs,
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		v, err := c.Queues(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		return v, func(w io.Writer) error { return queuesTable(w, v) }, nil
	})
	cmd.AddCommand(newQueuesSet(s), newQueuesDelete(s))
	return cmd
}

func queuesTable(w io.Writer, v api.QueuesView) error {
	_, _ = fmt.Fprintf(w, "policy %s; capacity: %s\n\n", v.Policy, cmp.Or(amountText(v.Total), "none"))
	t := cmdutil.NewTable(w, "QUEUE", "WEIGHT", "PRIORITY", "LIMIT", "SHARE", "FAIR", "ALLOCATED", "USED",
		"WAITING", "PREEMPTIBLE", "SUBMITTERS")
	load := func(maxCores int, maxMemoryMiB int64, l api.LoadView) []any {
		waiting := amountText(l.Waiting)
		if l.WantsAll {
			waiting = "unlimited"
		}
		return []any{
			amountText(api.AmountView{Cores: maxCores, MemoryMiB: maxMemoryMiB}),
			fmt.Sprintf("%.0f%%", 100*l.Share), fmt.Sprintf("%.0f%%", 100*l.FairShare),
			amountText(l.Allocated), usedText(l.Used), waiting,
		}
	}
	for _, q := range v.Queues {
		row := append([]any{q.Name, q.Weight, q.Priority}, load(q.MaxCores, q.MaxMemoryMiB, q.Load)...)
		submitters := slices.Clone(q.AllowedUsers)
		for _, group := range q.AllowedGroups {
			submitters = append(submitters, "group:"+group)
		}
		t.Row(append(row, q.Preemptible, cmp.Or(strings.Join(submitters, ","), "anyone"))...)
		for _, u := range q.Users {
			row := append([]any{"  " + cmdutil.OrDash(u.Name), "", ""}, load(u.MaxCores, u.MaxMemoryMiB, u.Load)...)
			t.Row(append(row, "", "")...)
		}
	}
	return t.Flush()
}

// usedText lists the cores and the memory that are measured, as in "0.4 cores, 1.2g".
func usedText(u api.UsedView) string {
	var parts []string
	if u.Cores != nil {
		parts = append(parts, cmdutil.UsedCores(u.Cores)+" cores")
	}
	if u.MemoryMiB != nil {
		parts = append(parts, cmdutil.UsedSize(u.MemoryMiB))
	}
	text := strings.Join(parts, ", ")
	if strings.HasPrefix(u.Note, api.NotePartial) {
		text += "*"
	}
	return text
}

// amountText lists the resources that are not zero, as in "4 cores, 8g, 1 gpu".
func amountText(a api.AmountView) string {
	var parts []string
	if a.Cores == 1 {
		parts = append(parts, "1 core")
	} else if a.Cores > 0 {
		parts = append(parts, fmt.Sprintf("%d cores", a.Cores))
	}
	if a.MemoryMiB > 0 {
		parts = append(parts, model.FormatMemory(a.MemoryMiB))
	}
	for _, name := range slices.Sorted(maps.Keys(a.Resources)) {
		parts = append(parts, fmt.Sprintf("%d %s", a.Resources[name], name))
	}
	return strings.Join(parts, ", ")
}

func newQueuesSet(s cmdutil.Streams) *cobra.Command {
	// Each flag is named after the option that it sets.
	options := pflag.NewFlagSet("options", pflag.ContinueOnError)
	options.SortFlags = false // help lists them in this order
	options.Int("weight", 1, "share relative to other queues of the same priority")
	options.Int("priority", 0, "queues of higher priority are served first")
	options.Int("max-cores", 0, "limit on the cores of executors and drivers; 0 means unlimited")
	options.String("max-memory", "", "limit on their memory, such as 512g; 0 means unlimited")
	users := options.String("users", "", "replace the comma-separated list of users who may submit")
	groups := options.String("groups", "",
		"replace the list of groups that may submit; anyone may if both lists are empty")
	options.Bool("preemptible", true, "let policy=fair preempt the queue's executors")
	cmd := cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "set NAME",
		Short: "Create or change a queue",
		Long: `Create a queue, or change the options that are given and keep the others. Work
that names no queue goes to the queue "default", which takes the same options.
Work that was already submitted keeps its place in a restricted queue.`,
		Example: "  hearth queues set etl --weight 3 --max-memory 512g\n" +
			"  hearth queues set prod --priority 10 --users airflow,alice --preemptible=false",
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		values := map[string]string{model.QueueSetting(args[0], model.OptionExists): "true"}
		options.VisitAll(func(f *pflag.Flag) {
			if f.Changed {
				values[model.QueueSetting(args[0], strings.ReplaceAll(f.Name, "-", "_"))] = f.Value.String()
			}
		})
		if err := c.SetSettings(ctx, values); err != nil {
			return nil, nil, err
		}
		if *users+*groups != "" && c.Config.TokenFile == "" {
			_, _ = fmt.Fprintln(s.Err, "hearth: warning: without access tokens, any client can claim a listed name "+
				"or change the list; to enforce it, start the masters with --tokens required")
		}
		return cmdutil.Done("set queue %s", args[0])
	})
	cmd.Flags().AddFlagSet(options)
	return cmd
}

func newQueuesDelete(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a queue",
		Long: `Delete a queue that has no active applications or drivers. The queue "default"
always exists, so deleting it resets its options.`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		values := map[string]string{model.QueueSetting(args[0], model.OptionExists): "false"}
		if err := c.SetSettings(ctx, values); err != nil {
			return nil, nil, err
		}
		if args[0] == model.QueueDefault {
			return cmdutil.Done("reset queue %s", args[0])
		}
		return cmdutil.Done("deleted queue %s", args[0])
	})
}
