package secret

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

// SecretsView is the output of `hearth secret list -o json`.
type SecretsView struct {
	Version int              `json:"version"`
	Secrets []api.SecretView `json:"secrets"`
}

// NewSecret returns the `hearth secret` command.
func NewSecret(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Store passwords and keys for your jobs",
		Long: `The masters store your secrets encrypted, and no command prints one. Give a
secret to a job with --secret, in one of three forms:

  VARIABLE=NAME         an environment variable with the value
  file:VARIABLE=NAME    a variable with the path of a private file
  spark.PROPERTY=NAME   a Spark property`,
		Example: "  hearth secret set shop-db\n  hearth spark submit --secret DB_PASSWORD=shop-db etl.py",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newSecretSet(s), newSecretList(s), newSecretDelete(s))
	return cmd
}

func newSecretSet(s cmdutil.Streams) *cobra.Command {
	var value model.Secret
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create or replace a secret",
		Long: `Read a value of up to 64 KiB from a prompt or standard input, and store it. A
single line of text is stored as UTF-8, without a byte order mark or final
newlines. Anything else, such as a keytab or a JSON file, is stored unchanged.
Running processes keep the old value.

With --group, an operator stores a secret for all members of a group. Each launch
of a process checks the membership, and a user's own secret of the same name
takes precedence. A member's job can print the value, so change the password
when a member leaves.`,
		Example: "  hearth secret set shop-db\n  hearth secret set gcs-key <service-account.json\n" +
			"  hearth secret set --group analysts lake-db",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || strings.Contains(args[0], "=") { // the error for a bad name would print the value
				return cmdutil.Usagef("takes one name; type the value at the prompt, or write it to standard input, " +
					"because other users can see a command line")
			}
			return model.ValidSecretName(args[0])
		},
		PreRunE: func(cmd *cobra.Command, _ []string) (err error) { // typing must not count against --timeout
			value, err = askSecret(cmd.Context(), s)
			return err
		},
	}
	group := bindGroup(cmd, "store the secret for the members of this `GROUP` (operators only)")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if *group != "" {
			if err := warnOfUnconfirmed(ctx, c, s.Err, *group); err != nil {
				return nil, nil, err
			}
		}
		if err := c.SetGroupSecret(ctx, *group, args[0], value); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("set secret %s%s", args[0], ofGroup(*group))
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// warnOfUnconfirmed names the members who get a group's secrets, although they may have left the organization.
func warnOfUnconfirmed(ctx context.Context, c *cmdutil.Session, w io.Writer, group string) error {
	settings, err := c.Settings(ctx)
	for _, g := range settings.Groups {
		if text := attention.DescribeUnconfirmed(settings, g, time.Now()); g.Name == group && text != "" {
			_, _ = fmt.Fprintf(w, "hearth: warning: %s, and then change the password again\n", text)
		}
	}
	return err
}

// bindGroup adds --group, which has the syntax of `hearth user add --group` but must name one group. An empty name,
// as from an unset variable, would otherwise select the caller's secret.
func bindGroup(cmd *cobra.Command, usage string) *string {
	var group string
	names := cmd.Flags().StringSlice("group", nil, usage)
	cmd.Args = cobra.MatchAll(cmd.Args, func(cmd *cobra.Command, _ []string) error {
		if !cmd.Flags().Changed("group") {
			return nil
		}
		if len(*names) != 1 {
			return cmdutil.Usagef("--group must name one group, because a secret has one owner")
		}
		group = (*names)[0]
		return model.ValidGroupName(group)
	})
	return &group
}

func ofGroup(group string) string {
	if group == "" {
		return ""
	}
	return " of group " + group
}

func askSecret(ctx context.Context, s cmdutil.Streams) (model.Secret, error) {
	value, err := cmdutil.AskHidden(ctx, s, "Value: ")
	if err != nil {
		return "", err
	}
	if line, ok := singleLine(value); ok && len(value) < cmdutil.MaxHiddenBytes { // otherwise it has been cut short
		value = line
	}
	if value == "" || len(value) > model.MaxSecretBytes {
		return "", cmdutil.Usagef("the value must have 1 to %d bytes", model.MaxSecretBytes)
	}
	return model.Secret(value), nil
}

// singleLine returns a value that is one line of text, without what an editor has added: a byte order mark, UTF-16
// and the final line ends.
func singleLine(value string) (line string, ok bool) {
	text, err := usertext.Decode([]byte(value))
	line = strings.TrimRight(text, "\n")
	if err != nil || strings.Contains(line, "\n") {
		return "", false
	}
	if utf8.ValidString(value) {
		return line, true
	}
	// A random key can start like UTF-16, but then hardly decodes to printable characters of which some are ASCII.
	isASCII := func(r rune) bool { return r <= unicode.MaxASCII }
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }
	return line, strings.ContainsFunc(text, isASCII) && !strings.ContainsFunc(line, isUnprintable)
}

func newSecretList(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List your own and your groups' secrets, or as an operator all",
		Args:  cobra.NoArgs,
	}
	user := cmdutil.BindUser(cmd, "only secrets of this user")
	group := bindGroup(cmd, "only secrets of this `GROUP`")
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		list, err := c.Secrets(ctx)
		list = slices.DeleteFunc(list, func(x api.SecretView) bool {
			otherGroup := *group != "" && x.Group != *group
			return otherGroup || user.Excludes(x.User)
		})
		const hint = "no secrets; store one with `hearth secret set NAME`"
		table := func(w io.Writer) error { return secretsTable(w, list) }
		return SecretsView{Version: api.ViewVersion, Secrets: list}, cmdutil.OrEmpty(s, len(list), hint, table), err
	}
	return cmdutil.ListCommand(s, cmd, call)
}

func secretsTable(w io.Writer, secrets []api.SecretView) error {
	t := cmdutil.NewTable(w, "NAME", "OWNER", "UPDATED", "ENCRYPTION KEY ID").
		WideOnly("ENCRYPTION KEY ID").Spare("UPDATED")
	for _, secret := range secrets {
		owner := cmp.Or(secret.User, model.GroupOwner(secret.Group))
		t.Row(secret.Name, owner, cmdutil.Time(secret.UpdatedAt), secret.KeyID)
	}
	return t.Flush()
}

func newSecretDelete(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a secret",
		Long: `Delete a secret. Running processes keep its value. New ones fail to start,
unless only the cluster's Spark defaults name the secret.`,
		Example: "  hearth secret delete shop-db",
		Args:    cmdutil.Takes(1, "one name"),
	}
	user := cmdutil.BindUser(cmd, "owner of the secret; only an operator may name another user")
	group := bindGroup(cmd, "the `GROUP` that owns the secret (operators only)")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		req := api.DeleteSecretsRequest{User: user.String(), Group: *group, Name: args[0]}
		before, listErr := c.Secrets(ctx) // a leaked secret must be deleted even if this fails
		if err := c.DeleteSecrets(ctx, req); err != nil {
			return nil, nil, err
		}
		if err := cmp.Or(listErr, warnOfDependents(ctx, c, safetext.NewWriter(s.Err), before)); err != nil {
			_, _ = fmt.Fprintf(s.Err, "hearth: warning: cannot check which schedules and jobs will fail: %v\n", err)
		}
		return cmdutil.Done("deleted secret %s%s", req.Name, ofGroup(*group))
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// warnOfDependents names the schedules, services and supervised drivers that need a deleted secret. before lists the
// secrets before the deletion. The difference also tells their owner, whose name a client with a token does not know.
func warnOfDependents(ctx context.Context, c *cmdutil.Session, w io.Writer, before []api.SecretView) error {
	after, err := c.Secrets(ctx)
	if err != nil {
		return err
	}
	settings, err := c.Settings(ctx)
	if err != nil {
		return err
	}
	usable := func(list []api.SecretView, user string) (names []string) {
		for _, x := range list {
			if strings.TrimSuffix(x.User, model.QualifiedName("", false)) == user || settings.InGroup(user, x.Group) {
				names = append(names, x.Name)
			}
		}
		return names
	}
	warn := func(user string, req api.SubmissionRequest, who, effect string) {
		kept := usable(after, user)
		lost := slices.DeleteFunc(usable(before, user), func(name string) bool { return slices.Contains(kept, name) })
		if len(lost) == 0 {
			return
		}
		submitted, err := c.ReadSubmission(ctx, req)
		if err != nil { // it has just ended, or has no submission of its own
			return
		}
		needed := slices.Collect(maps.Values(submitted.RequiredSecrets()))
		for _, name := range lost {
			if slices.Contains(needed, name) {
				_, _ = fmt.Fprintf(w, "hearth: warning: %s needs %s, and %s until `hearth secret set %[2]s`\n",
					who, name, effect)
			}
		}
	}
	schedules, err := c.Schedules(ctx, api.SchedulesRequest{})
	if err != nil {
		return err
	}
	for _, schedule := range schedules.Schedules {
		ref := api.ScheduleRef{User: schedule.User, Name: schedule.Name}
		warn(ref.User, api.SubmissionRequest{Schedule: ref}, "schedule "+ref.Name, "skips its runs")
	}
	jobs, err := c.Jobs(ctx, api.JobsRequest{Brief: true})
	for _, job := range jobs.Jobs {
		if cmdutil.IsLongRunning(job) {
			who := fmt.Sprintf("job %s (%s)", job.Name, job.ID)
			warn(job.User, api.SubmissionRequest{Job: string(job.ID)}, who, "cannot start new processes")
		}
	}
	return err
}
