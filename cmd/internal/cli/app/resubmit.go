package app

import (
	"context"
	"errors"
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// refuseSecondCopy returns an error if job is a supervised driver or a service, and the user already has one with its
// name. It catches a forgotten --replace, and is no lock: two concurrent submissions can both pass. The masters cannot
// make this check, because they do not know whether the user has chosen the name.
func refuseSecondCopy(ctx context.Context, c *cmdutil.Session, job model.Submission) error {
	v := api.SubmissionViewOf(job)
	runsForEver := v.Supervise || v.Kind == model.KindService
	if !runsForEver || v.Replace {
		return nil
	}
	others, err := ownJobsNamed(ctx, c, v.Name)
	if err != nil {
		return err
	}
	for _, other := range others {
		if cmdutil.RunsForEver(other) {
			return fmt.Errorf("your job %q is already active as %s, and this would start a second copy; "+
				"add --replace to stop that one first, or choose another --name", v.Name, other.ID)
		}
	}
	return nil
}

// ownJobsNamed returns the user's active jobs with a name. It may add a terminated one.
func ownJobsNamed(ctx context.Context, c *cmdutil.Session, name string) (jobs []api.AppView, err error) {
	job, err := c.App(ctx, api.AppRequest{ID: name, Merge: true, Strong: true})
	switch {
	case err == nil && job.Name == name:
		return []api.AppView{job}, nil
	case err == nil, errors.Is(err, model.ErrNotFound):
		return nil, nil
	case !errors.Is(err, model.ErrInvalid):
		return nil, err
	}
	// Several jobs have the name. The latest one tells under which user name the masters know the caller.
	latest, ok := readSubmission(ctx, c, api.SubmissionRequest{Job: name})
	if !ok {
		return nil, nil
	}
	active, err := c.Apps(ctx, api.AppsRequest{Merge: true})
	for _, job := range active.Apps {
		if job.Name == name && job.User == latest.User {
			jobs = append(jobs, job)
		}
	}
	return jobs, err
}

// readSubmission reports false if there is no such submission, or it cannot be read.
func readSubmission(ctx context.Context, c *cmdutil.Session, req api.SubmissionRequest) (api.SubmissionView, bool) {
	submitted, err := c.ReadSubmission(ctx, req)
	if err != nil {
		return api.SubmissionView{}, false
	}
	return api.SubmissionViewOf(submitted), true
}
