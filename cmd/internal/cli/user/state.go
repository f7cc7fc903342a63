package user

import (
	"context"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// userState is what the cluster holds under a name. The masters have no record of a user as such.
type userState struct {
	name        string
	tokens      []api.TokenView
	otherTokens []api.TokenView
	work        []api.JobView
	secrets     []string
	schedules   []string
	properties  bool // saved for Spark Connect
	settings    model.Settings
	cluster     api.ClusterView
}

// readUser returns the given parts of a state that includes all changes before the call.
func readUser(ctx context.Context, c *cmdutil.Session, name string, parts ...userPart) (u *userState, err error) {
	err = c.ReadCurrent(ctx, func() error {
		u = &userState{name: name}
		for _, read := range parts {
			if err := read(ctx, c, u); err != nil {
				return err
			}
		}
		return nil
	})
	return u, err
}

// userPart fills in some fields of a userState. A command reads only the parts that it needs, so that the work of
// a user who floods the cluster cannot make it fail.
type userPart func(context.Context, *cmdutil.Session, *userState) error

func readTokens(ctx context.Context, c *cmdutil.Session, u *userState) error {
	tokens, err := c.Tokens(ctx)
	if err != nil {
		return err
	}
	for _, t := range tokens {
		if t.Name == u.name {
			u.tokens = append(u.tokens, t)
		} else {
			u.otherTokens = append(u.otherTokens, t)
		}
	}
	return nil
}

func readSettings(ctx context.Context, c *cmdutil.Session, u *userState) (err error) {
	u.settings, err = c.Settings(ctx)
	return err
}

// readCluster reads the settings and the status.
func readCluster(ctx context.Context, c *cmdutil.Session, u *userState) (err error) {
	if err := readSettings(ctx, c, u); err != nil {
		return err
	}
	u.cluster, err = c.Status(ctx)
	return err
}

// readWork reads all active work.
func readWork(ctx context.Context, c *cmdutil.Session, u *userState) (err error) {
	u.work, err = c.WorkOf(ctx, u.name)
	return err
}

// readAnyWork reads one active job, if there is any.
func readAnyWork(ctx context.Context, c *cmdutil.Session, u *userState) error {
	jobs, err := c.Jobs(ctx, api.JobsRequest{User: u.name, Page: api.Page{PageSize: 1}})
	u.work = jobs.Jobs
	return err
}

// readSaved reads the secrets, the schedules and the Spark Connect properties.
func readSaved(ctx context.Context, c *cmdutil.Session, u *userState) error {
	secrets, err := c.Secrets(ctx)
	if err != nil {
		return err
	}
	for _, secret := range secrets {
		if secret.User == u.name {
			u.secrets = append(u.secrets, secret.Name)
		}
	}
	schedules, err := c.Schedules(ctx, api.SchedulesRequest{User: u.name})
	if err != nil {
		return err
	}
	for _, schedule := range schedules.Schedules {
		u.schedules = append(u.schedules, schedule.Name)
	}
	connect, err := c.ConnectServers(ctx)
	if err != nil {
		return err
	}
	u.properties = slices.ContainsFunc(connect.Servers, func(s api.ConnectServerView) bool {
		return s.User == u.name && s.Default && len(s.Properties) > 0
	})
	return nil
}

const reuseNameUsage = "give the user all that is left under this name, such as logs and files"

// checkCurrentOrUnused is checkUnused, except for a user who has a token, expired or not, or single sign-on.
func checkCurrentOrUnused(ctx context.Context, c *cmdutil.Session, name string) error {
	u, err := readUser(ctx, c, name, readTokens, readSettings)
	if err != nil {
		return err
	}
	if _, signsOn := u.settings.Identity(name); signsOn || len(u.tokens) > 0 {
		return nil
	}
	return checkUnused(ctx, c, name)
}

// checkUnused returns an error if a new holder of the name would get the data of an earlier one. Groups,
// queues and limits do not count, because an operator may set them up in advance.
func checkUnused(ctx context.Context, c *cmdutil.Session, name string) error {
	u, err := readUser(ctx, c, name, readAnyWork, readSaved)
	if err != nil {
		return err
	}
	if len(u.work)+len(u.schedules)+len(u.secrets) > 0 || u.properties {
		return fmt.Errorf("%w: an earlier user %s still has work, schedules, secrets or saved properties: "+
			"pass --reuse-name if this is the same person, or else run hearth user remove %[2]s",
			model.ErrRejected, u.name)
	}
	hasRun, err := u.hasRunWork(ctx, c)
	if hasRun {
		return fmt.Errorf("%w: an earlier user %s has run work here, whose logs and files a new one could read: "+
			"choose another name, or pass --reuse-name if this is the same person", model.ErrRejected, u.name)
	}
	return err
}

// hasRunWork reports whether the cluster remembers any job under the name.
func (u *userState) hasRunWork(ctx context.Context, c *cmdutil.Session) (bool, error) {
	jobs, err := c.Jobs(ctx, api.JobsRequest{All: true, User: u.name, Page: api.Page{PageSize: 1}})
	if err != nil || len(jobs.Jobs) > 0 {
		return err == nil, err
	}
	usage, err := c.Usage(ctx, api.UsageRequest{ByUser: true, User: u.name}) // outlives the history
	return len(usage.Rows) > 0, err
}
