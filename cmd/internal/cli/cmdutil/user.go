package cmdutil

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// UserFlag is the flag --user. It rejects an empty name, so that an unset shell variable does not select
// all users.
type UserFlag string

// BindUser adds --user to cmd.
func BindUser(cmd *cobra.Command, usage string) *UserFlag {
	u := new(UserFlag)
	cmd.Flags().Var(u, "user", usage)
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

// WorkOf lists a user's active work. Drivers come first, because they can register more applications.
// Call it within ReadCurrent.
func (c *Session) WorkOf(ctx context.Context, user string) (list []Work, err error) {
	drivers, err := c.Jobs(ctx, api.JobsRequest{Drivers: true, User: user})
	if err != nil {
		return nil, err
	}
	ownDrivers := map[model.JobID]bool{}
	for _, d := range drivers.Jobs {
		list = append(list, Work{string(d.ID), d.Name, d.ClusterDriver.State == driverstate.Killing})
		ownDrivers[d.ID] = true
	}
	apps, err := c.Jobs(ctx, api.JobsRequest{User: user})
	for _, a := range apps.Jobs {
		// A Spark application ends with its driver, which needs the executors for a graceful stop.
		endsWithDriver := a.Kind == model.KindSpark && ownDrivers[a.Driver]
		if !endsWithDriver {
			list = append(list, Work{ID: string(a.ID), Name: a.Name})
		}
	}
	return list, err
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
