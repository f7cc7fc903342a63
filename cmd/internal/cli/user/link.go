package user

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

func newUserLink(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "link NAME",
		Short: "Give an existing name or Unix account to somebody who uses single sign-on",
		Long: `Single sign-on creates a user by itself only if the name has never been used, and
that user's jobs do not run under a Unix account of the same name. This command
confirms that NAME, with its jobs, secrets and Unix account, belongs to a person.

Pass the --subject that the sign-in page has shown to that person, once you are sure
who is asking. Omit it to confirm whoever already signs in as NAME, whose subject
"hearth user list -o wide" shows.`,
		Example: "  hearth user link ann --subject 5f1c9d0e-8a34-4b7e-9d55-0c6f2a1b7e43\n  hearth user link bob",
		Args:    oneUser,
	}
	subject := cmd.Flags().String("subject", "", "the provider's ID of the person (default: the user's own)")
	reuse := cmd.Flags().Bool("reuse-name", false,
		"replace the user's subject and revoke its tokens, but keep the user's schedules and secrets")
	call := func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		if err := checkNotSystemAccount(args[0]); err != nil {
			return nil, nil, err
		}
		u, err := readUser(ctx, c, args[0], readSettings)
		if err != nil {
			return nil, nil, err
		}
		old, signsOn := u.settings.Identity(u.name)
		isOtherPerson := signsOn && *subject != "" && *subject != old.Subject
		if isOtherPerson && !*reuse {
			return nil, nil, fmt.Errorf("%w: the subject %q already signs in as %s, and may have left code that would "+
				"run as the new user: run hearth user remove %[3]s, or pass --reuse-name if this is the same person",
				model.ErrRejected, old.Subject, u.name)
		}
		if err := c.LinkUser(ctx, args[0], *subject); err != nil {
			return nil, nil, err
		}
		return cmdutil.Done("linked %s, whose jobs may now run under the Unix account of that name", args[0])
	}
	return cmdutil.ClientCommand(s, cmd, call)
}
