package cmdutil

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
)

// UserFlag is the flag --user. It rejects an empty name, so that an unset shell variable does not select
// all users.
type UserFlag string

// BindUser adds --user to cmd.
func BindUser(cmd *cobra.Command, usage string) *UserFlag {
	u := new(UserFlag)
	cmd.Flags().VarP(u, "user", "u", usage)
	return u
}

// Set implements pflag.Value.
func (u *UserFlag) Set(name string) error {
	if name == "" {
		return errors.New("must not be empty")
	}
	*u = UserFlag(name)
	return nil
}

// Type implements pflag.Value.
func (*UserFlag) Type() string { return "string" }

func (u *UserFlag) String() string { return string(*u) }

// Excludes reports whether the flag names another user.
func (u *UserFlag) Excludes(name string) bool { return *u != "" && string(*u) != name }

// WorkOf lists a user's active jobs, including their Spark Connect servers and History Servers. Call it within
// ReadCurrent.
func (c *Session) WorkOf(ctx context.Context, user string) ([]api.JobView, error) {
	list, err := c.Jobs(ctx, api.JobsRequest{User: user, Brief: true})
	return list.Jobs, err
}
