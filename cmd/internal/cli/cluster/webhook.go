package cluster

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

// NewWebhook returns the `hearth webhook` command.
func NewWebhook(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "webhook",
		Short: "Notify Slack or another URL when jobs fail",
		Long: `A webhook is a named URL, such as that of a Slack or Mattermost channel. An
operator sets it, and users name it with --notify. The leader posts a message when
such a job fails, keeps crashing, is down, skips a run or recovers. No command
prints a URL.`,
		Example: "  hearth webhook set oncall\n  hearth spark submit --name clicks --notify oncall stream.py",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newWebhookSet(s), newWebhookList(s), newWebhookTest(s), newWebhookDelete(s))
	return cmd
}

func oneWebhookName(_ *cobra.Command, args []string) error {
	if len(args) != 1 {
		return cmdutil.Usagef("takes one name")
	}
	return model.ValidWebhookName(args[0])
}

func newWebhookSet(s cmdutil.Streams) *cobra.Command {
	var url model.Secret
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create a webhook, or replace its URL",
		Long: `Read a URL from a prompt or standard input, and store it like a secret. Events
that are pending go to the new URL.`,
		Example: "  hearth webhook set oncall\n  hearth webhook set data <slack-url.txt",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cmdutil.Usagef("takes one name; type the URL at the prompt, or write it to standard input, " +
					"because other users can see a command line")
			}
			return model.ValidWebhookName(args[0])
		},
		PreRunE: func(cmd *cobra.Command, _ []string) error { // typing must not count against --timeout
			text, err := cmdutil.AskHidden(cmd.Context(), s, "URL: ")
			if err != nil {
				return err
			}
			text, err = usertext.Decode([]byte(text))
			if err != nil {
				return cmdutil.Usagef("standard input: %v", err)
			}
			url = model.Secret(strings.TrimSpace(text))
			_, err = model.ParseWebhookURL(url)
			return err
		},
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if err := c.SetWebhook(ctx, args[0], url); err != nil {
			return nil, nil, err
		}
		note := ""
		if w, ok := findWebhook(ctx, c, args[0]); ok && !w.Encrypted {
			note = " (unencrypted, because the masters have no secrets.key_file)"
		}
		return cmdutil.Done("set webhook %s%s; try it with `hearth webhook test %s`", args[0], note, args[0])
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

// findWebhook is for remarks, which are not worth failing a command for.
func findWebhook(ctx context.Context, c *cmdutil.Session, name string) (api.WebhookView, bool) {
	list, _ := c.Webhooks(ctx)
	for _, w := range list.Webhooks {
		if w.Name == name {
			return w, true
		}
	}
	return api.WebhookView{}, false
}

func newWebhookList(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the webhooks and their pending events",
		Long:  "List the webhooks. Only an operator sees their hosts, and why delivery fails.",
		Args:  cobra.NoArgs,
	}
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		list, err := c.Webhooks(ctx)
		const hint = "no webhooks; an operator creates one with `hearth webhook set NAME`"
		table := func(w io.Writer) error { return webhooksTable(w, list.Webhooks) }
		return list, cmdutil.OrEmpty(s, len(list.Webhooks), hint, table), err
	}
	return cmdutil.ListCommand(s, cmd, call)
}

func webhooksTable(w io.Writer, hooks []api.WebhookView) error {
	t := cmdutil.NewTable(w, "NAME", "HOST", "UPDATED", "ENCRYPTED", "PENDING", "ERROR").
		OmitEmpty("HOST", "ERROR").Spare("UPDATED", "ENCRYPTED", "HOST").Shorten("HOST", "ERROR")
	for _, hook := range hooks {
		t.Row(hook.Name, hook.Host, cmdutil.Time(hook.UpdatedAt), yesNo(hook.Encrypted), hook.Pending, hook.LastError)
	}
	return t.Flush()
}

func newWebhookTest(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "test NAME",
		Short: "Make the leader post a test message",
		Long:  "Make the leader post a test message. The command fails unless the receiver\naccepts it within 4s.",
		Args:  oneWebhookName,

		ValidArgsFunction: cmdutil.CompleteWebhooks(s),
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if err := c.TestWebhook(ctx, args[0]); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("webhook %s accepted the test message", args[0])
	}
	return cmdutil.ClientCommand(s, cmd, call)
}

func newWebhookDelete(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a webhook",
		Long: `Delete a webhook and discard its pending events. The command fails while a
schedule or an active job names it.`,
		Args: oneWebhookName,

		ValidArgsFunction: cmdutil.CompleteWebhooks(s),
	}
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		before, _ := findWebhook(ctx, c, args[0])
		if err := c.DeleteWebhook(ctx, args[0]); err != nil {
			return nil, nil, err
		}
		if before.Pending > 0 {
			return cmdutil.Done("deleted webhook %s; undelivered events: %d", args[0], before.Pending)
		}
		return cmdutil.Done("deleted webhook %s", args[0])
	}
	return cmdutil.ClientCommand(s, cmd, call)
}
