package user

import (
	"context"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// GroupsView is the output of `hearth group list -o json`.
type GroupsView struct {
	Version int         `json:"version"`
	Groups  []GroupView `json:"groups"`
}

// GroupView is one group.
type GroupView struct {
	Name    string      `json:"name"`
	Members []string    `json:"members"`
	Grants  []GrantView `json:"grants"`
}

// GrantView is a group's access to the work of a user or in a queue.
type GrantView struct {
	Kind   string       `json:"kind"` // user or queue
	Name   string       `json:"name"`
	Access model.Access `json:"access"`
}

// NewGroup returns the `hearth group` command.
func NewGroup(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "group",
		Short: "Manage groups of users, and let them see or kill others' jobs",
		Long: `A group can read or kill the jobs of a user or in a queue, submit to the queues
that list it, and share secrets (see "hearth secret set --help"). Only operators
change groups. Changes apply immediately. With single sign-on, add people after
their first sign-in, or that sign-in will need "hearth user link".`,
		Example: "  hearth group add oncall ann bob\n  hearth group grant oncall read --user airflow\n" +
			"  hearth queue set prod --groups oncall",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(
		newGroupMembers(s, "add", "Add users to a group, and create it if necessary", true),
		newGroupMembers(s, "remove", "Remove users from a group", false),
		newGroupGrant(s), newGroupList(s), newGroupDelete(s),
	)
	return cmd
}

// groupArgs checks the number of arguments, and that the first is the name of a group.
func groupArgs(count cobra.PositionalArgs) cobra.PositionalArgs {
	return cobra.MatchAll(count, func(_ *cobra.Command, args []string) error { return model.ValidGroupName(args[0]) })
}

func newGroupMembers(s cmdutil.Streams, name, short string, member bool) *cobra.Command {
	return cmdutil.ClientCommand(s, &cobra.Command{
		Use: name + " GROUP USER...", Short: short, Args: groupArgs(cobra.MinimumNArgs(2)),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		values := map[string]string{}
		for _, user := range args[1:] {
			values[model.GroupSetting(args[0], model.GroupMember, user)] = strconv.FormatBool(member)
		}
		if err := c.SetSettings(ctx, values); err != nil {
			return nil, nil, err
		}
		if member {
			return cmdutil.Done("added %s to group %s", strings.Join(args[1:], ", "), args[0])
		}
		return cmdutil.Done("removed %s from group %s", strings.Join(args[1:], ", "), args[0])
	})
}

func newGroupGrant(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "grant GROUP read|kill|run|none",
		Short: "Let a group read or kill the jobs of a user or in a queue, or run their schedules",
		Long: `Set a group's access to past, current and future jobs.

  read   logs, reasons, command lines and the Spark UI
  kill   also kill whole jobs
  run    also pause and resume schedules, and run their current code as the owner
  none   remove the grant

kill and run add to each other and need the role submitter, and read takes both away.

No grant includes secrets, environments, uploads or a Spark Connect session. Only
the owner and operators may kill single executors, change or delete a schedule, or
rerun a job that is not a run of a schedule's current code.`,
		Example: "  hearth group grant oncall kill --queue prod\n  hearth group grant analysts read --user airflow",
		Args:    groupArgs(cmdutil.Takes(2, "a group, and read, kill, run or none")),
	}
	user := cmdutil.BindUser(cmd, "grant access to the jobs of this user")
	queue := cmd.Flags().String("queue", "", "grant access to the jobs in this queue")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if (*user == "") == (*queue == "") {
			return nil, nil, cmdutil.Usagef("select the jobs with either --user or --queue")
		}
		kind, name := model.GroupUser, user.String()
		if *queue != "" {
			kind, name = model.GroupQueue, *queue
		}
		if err := c.SetSettings(ctx, map[string]string{model.GroupSetting(args[0], kind, name): args[1]}); err != nil {
			return nil, nil, cmdutil.ExplainMissingQueue(ctx, c, *queue, err)
		}
		access := model.Access(args[1])
		if access == model.AccessKill || access == model.AccessRun {
			return cmdutil.Done("added %s to the access of group %s, for the jobs of %s %s",
				access, args[0], kind, name)
		}
		return cmdutil.Done("set the access of group %s to %s, for the jobs of %s %s", args[0], access, kind, name)
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newGroupList(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ListCommand(s, &cobra.Command{
		Use: "list", Short: "List groups with their members and grants", Args: cobra.NoArgs,
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		settings, err := c.Settings(ctx)
		if err != nil {
			return nil, nil, err
		}
		v := GroupsView{Version: api.ViewVersion, Groups: []GroupView{}}
		for _, g := range settings.Groups {
			view := GroupView{Name: g.Name, Members: append([]string{}, g.Members...), Grants: []GrantView{}}
			for _, grant := range g.Users {
				view.Grants = append(view.Grants, GrantView{model.GroupUser, grant.Name, grant.Access()})
			}
			for _, grant := range g.Queues {
				view.Grants = append(view.Grants, GrantView{model.GroupQueue, grant.Name, grant.Access()})
			}
			v.Groups = append(v.Groups, view)
		}
		const hint = "no groups; an operator creates one with `hearth group add GROUP USER...`"
		table := func(w io.Writer) error { return groupsTable(w, v.Groups) }
		return v, cmdutil.OrEmpty(s, len(v.Groups), hint, table), nil
	})
}

func groupsTable(w io.Writer, groups []GroupView) error {
	t := cmdutil.NewTable(w, "GROUP", "READ", "READ AND KILL", "READ AND RUN", "MEMBERS").
		OmitEmpty("READ AND RUN").
		Shorten("READ", "READ AND KILL", "READ AND RUN", "MEMBERS")
	for _, g := range groups {
		work := map[model.Access][]string{}
		for _, grant := range g.Grants {
			for access := range strings.SplitSeq(string(grant.Access), ",") {
				work[model.Access(access)] = append(work[model.Access(access)], grant.Kind+":"+grant.Name)
			}
		}
		t.Row(g.Name, strings.Join(work[model.AccessRead], ","), strings.Join(work[model.AccessKill], ","),
			strings.Join(work[model.AccessRun], ","), strings.Join(g.Members, ","))
	}
	return t.Flush()
}

func newGroupDelete(s cmdutil.Streams) *cobra.Command {
	return cmdutil.ClientCommand(s, &cobra.Command{
		Use: "delete GROUP", Short: "Delete a group that has no secrets and that no queue lists",
		Args: groupArgs(cmdutil.Takes(1, "one group")),
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		change := map[string]string{model.GroupSetting(args[0], model.OptionExists): "false"}
		if err := c.SetSettings(ctx, change); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("deleted group %s", args[0])
	})
}
