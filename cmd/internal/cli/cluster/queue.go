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
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// fifoWeightsNote explains why queues may not get the shares that their weights suggest.
const fifoWeightsNote = "under policy fifo, weights only decide which queue gets free cores first, and running jobs " +
	"keep theirs; to enforce the shares, run `hearth settings set policy=fair`"

// NewQueue returns the `hearth queue` command.
func NewQueue(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "Divide the cluster between teams, with weights, priorities and limits",
		Long: `A queue is a named share of the cluster. Users choose one with --queue when they
submit a job, and other jobs go to the queue "default".

To see the jobs that are waiting, run "hearth job list --state waiting".`,
		Example: "  hearth queue set etl --weight 3\n  hearth queue list",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newQueueList(s), newQueueSet(s), newQueueDelete(s))
	return cmd
}

func newQueueList(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(s, &cobra.Command{
		Use:   "list",
		Short: "List the queues, with their limits and shares",
		Long: `List each queue and, indented, the users with jobs in it. ENTITLED is the fair
part of the cluster, given what everyone asks for. With policy=fair, preemption
moves ALLOCATED towards it. SHARE is the largest allocated fraction of any resource.
A user's LIMIT applies to all queues together.

-o wide adds USED, which is what the processes really consume. It is "-" if that
is not measured, and "*" marks a sum that leaves some out. It also has the columns
for which the table has no room, such as SUBMITTERS.

To see the jobs that are waiting, run "hearth job list --state waiting".`,
		Args: cobra.NoArgs,
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		v, err := c.Queues(ctx)
		if err != nil {
			return nil, nil, err
		}
		cmdutil.WarnIfStale(s.Err, v.Staleness)
		return v, func(w io.Writer) error { return queuesTable(w, v) }, nil
	})
}

func queuesTable(w io.Writer, v api.QueuesView) error {
	cmdutil.Paragraph(w, "", fmt.Sprintf("policy %s; capacity: %s\n", v.Policy, cmp.Or(amountText(v.Total), "none")))
	wideOnly := []string{"USED", "PREEMPTIBLE"}
	restricted := func(q api.QueueView) bool { return len(q.AllowedUsers)+len(q.AllowedGroups) > 0 }
	if !slices.ContainsFunc(v.Queues, restricted) {
		wideOnly = append(wideOnly, "SUBMITTERS")
	}
	t := cmdutil.NewTable(w, "QUEUE", "WEIGHT", "PRIORITY", "LIMIT", "SHARE", "ALLOCATED", "ENTITLED", "USED",
		"WAITING", "PREEMPTIBLE", "SUBMITTERS").
		WideOnly(wideOnly...).OmitEmpty("LIMIT").Shorten("SUBMITTERS").
		Spare("SUBMITTERS", "SHARE", "PRIORITY", "WEIGHT", "WAITING", "ENTITLED")
	load := func(maxCores int, maxMemoryMiB int64, l api.LoadView) []any {
		waiting := amountText(l.Waiting)
		if l.WantsAll {
			waiting = "unlimited"
		}
		return []any{
			amountText(api.AmountView{Cores: maxCores, MemoryMiB: maxMemoryMiB}),
			fmt.Sprintf("%.0f%%", 100*l.Share),
			amountText(l.Allocated), amountText(l.Entitlement), usedText(l.Used), waiting,
		}
	}
	for _, q := range v.Queues {
		row := append([]any{q.Name, q.Weight, q.Priority}, load(q.MaxCores, q.MaxMemoryMiB, q.Load)...)
		submitters := slices.Clone(q.AllowedUsers)
		for _, group := range q.AllowedGroups {
			submitters = append(submitters, "group:"+group)
		}
		t.Row(append(row, yesNo(q.Preemptible), cmp.Or(strings.Join(submitters, ","), "anyone"))...)
		for _, u := range q.Users {
			row := append([]any{"  " + cmdutil.OrDash(u.Name), "", ""}, load(u.MaxCores, u.MaxMemoryMiB, u.Load)...)
			t.Row(append(row, "", "")...)
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if v.Policy == model.PolicyFIFO && len(v.Queues) > 1 {
		_, _ = fmt.Fprintln(w)
		cmdutil.Paragraph(w, "Note: ", fifoWeightsNote)
	}
	return nil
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
	if a.Cores > 0 {
		parts = append(parts, model.Plural(a.Cores, "core"))
	}
	if a.MemoryMiB > 0 {
		parts = append(parts, cmdutil.Size(a.MemoryMiB))
	}
	for _, name := range slices.Sorted(maps.Keys(a.Resources)) {
		parts = append(parts, fmt.Sprintf("%d %s", a.Resources[name], name))
	}
	return strings.Join(parts, ", ")
}

func newQueueSet(s cmdutil.Streams) *cobra.Command {
	// Each flag is named after the option that it sets.
	options := pflag.NewFlagSet("options", pflag.ContinueOnError)
	options.SortFlags = false // help lists them in this order
	options.Int("weight", 1, "share relative to other queues of the same priority")
	options.Int("priority", 0, "queues of higher priority are served first")
	options.Int("max-cores", 0, "limit on the cores of executors and drivers; 0 means unlimited")
	options.String("max-memory", "", "limit on their memory, such as 512g; 0 means unlimited")
	users := options.StringSlice("users", nil, "replace the list of users who may submit")
	groups := options.StringSlice("groups", nil,
		"replace the list of groups that may submit; anyone may if both lists are empty")
	options.Bool("preemptible", true, "let policy=fair preempt the queue's executors")
	cmd := cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "set NAME",
		Short: "Create or change a queue",
		Long: `Create a queue, or change the options that are given and keep the others. A job
that names no queue goes to the queue "default", which takes the same options.
Jobs that were already submitted keep their place in a restricted queue.`,
		Example: "  hearth queue set etl --weight 3 --max-memory 512g\n" +
			"  hearth queue set prod --priority 10 --users airflow,alice --preemptible=false",
		Args: cmdutil.Takes(1, "one queue name, and its options as flags, such as --weight 3 or --preemptible=false"),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		values := map[string]string{model.QueueSetting(args[0], model.OptionExists): "true"}
		options.VisitAll(func(f *pflag.Flag) {
			value := f.Value.String()
			if list, ok := f.Value.(pflag.SliceValue); ok {
				value = strings.Join(list.GetSlice(), ",")
			}
			if f.Changed {
				values[model.QueueSetting(args[0], strings.ReplaceAll(f.Name, "-", "_"))] = value
			}
		})
		if err := c.SetSettings(ctx, values); err != nil {
			return nil, nil, err
		}
		if len(*users)+len(*groups) > 0 && c.Config.TokenFile == "" {
			_, _ = fmt.Fprintln(s.Err, "hearth: warning: without access tokens, any client can claim a listed name "+
				"or change the list; to enforce it, start the masters with --tokens required")
		}
		if options.Changed("weight") {
			if settings, err := c.Settings(ctx); err == nil && settings.Policy == model.PolicyFIFO {
				_, _ = fmt.Fprintln(s.Err, "hearth: "+fifoWeightsNote)
			}
		}
		return cmdutil.Done("set queue %s", args[0])
	})
	cmd.Flags().AddFlagSet(options)
	return cmd
}

func newQueueDelete(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a queue",
		Long: `Delete a queue that has no active jobs. The queue "default" always exists, so
deleting it resets its options.`,
		Args: cmdutil.Takes(1, "one queue name"),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		values := map[string]string{model.QueueSetting(args[0], model.OptionExists): "false"}
		if err := c.SetSettings(ctx, values); err != nil {
			return nil, nil, cmdutil.ExplainMissingQueue(ctx, c, args[0], err)
		}
		if args[0] == model.QueueDefault {
			return cmdutil.Done("reset queue %s", args[0])
		}
		return cmdutil.Done("deleted queue %s", args[0])
	})
}
