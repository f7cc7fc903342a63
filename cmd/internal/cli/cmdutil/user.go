package cmdutil

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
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

// Work is an active job. Spark Connect servers and History Servers are drivers.
type Work struct {
	ID       string
	Name     string
	Stopping bool // it has been killed, but has not exited
}

// WorkOf lists a user's active jobs. Drivers come first, because they can submit more jobs. Call it within
// ReadCurrent.
func (c *Session) WorkOf(ctx context.Context, user string) ([]Work, error) {
	list, err := c.Jobs(ctx, api.JobsRequest{User: user, Brief: true})
	var drivers, others []Work
	for _, job := range list.Jobs {
		w := Work{ID: string(job.ID), Name: job.Name, Stopping: job.Killing}
		if job.Driver != nil {
			drivers = append(drivers, w)
		} else {
			others = append(others, w)
		}
	}
	return append(drivers, others...), err
}

// KillWork kills w, unless it has terminated meanwhile.
func (c *Session) KillWork(ctx context.Context, w Work, reason string) error {
	if w.Stopping {
		return nil
	}
	err := c.KillJob(ctx, model.JobID(w.ID), reason)
	if errors.Is(err, model.ErrEnded) {
		return nil
	}
	return err
}
