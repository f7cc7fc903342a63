package cmdutil

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/internal/safetext"
)

// completionTimeout limits how long the shell hangs if the masters do not respond.
const completionTimeout = 2 * time.Second

// Complete returns a shell completion that asks the cluster for names. It offers nothing after an error. The
// command must have the ClusterFlags.
//
// Every completion that is not a constant must use Complete, because it offers only names that need no quotes. Bash
// inserts the common prefix of several candidates unquoted, and on the next Tab cobra's script passes the line to
// eval. A name such as "etl$(id)" would then run a command as the user who pressed Tab.
func Complete(s Streams, names func(context.Context, *Session) ([]string, error)) cobra.CompletionFunc {
	s.Err = io.Discard
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		c, err := OpenSession(cmd, s, cmd.Flag("config").Value.String())
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer func() { _ = c.Close() }()
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		list, _ := names(ctx, c)
		list = slices.DeleteFunc(list, func(name string) bool {
			return !strings.HasPrefix(name, prefix) || !safetext.IsShellWord(name)
		})
		slices.Sort(list)
		return slices.Compact(list), cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteWebhooks completes the name of a webhook.
func CompleteWebhooks(s Streams) cobra.CompletionFunc {
	return Complete(s, func(ctx context.Context, c *Session) (names []string, err error) {
		list, err := c.Webhooks(ctx)
		for _, w := range list.Webhooks {
			names = append(names, w.Name)
		}
		return names, err
	})
}
