package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// refuseSecondCopy returns an error if job is a supervised driver or a service, and the user already has one with its
// name. It catches a forgotten --replace, and is no lock: two concurrent submissions can both pass. The masters cannot
// make this check, because they do not know whether the user has chosen the name.
func refuseSecondCopy(ctx context.Context, c *cmdutil.Session, job model.JobSpec) error {
	if !job.LongRunning() || job.Replace {
		return nil
	}
	others, err := ownJobsNamed(ctx, c, job.Name)
	if err != nil {
		return err
	}
	for _, other := range others {
		if cmdutil.IsLongRunning(other) {
			return fmt.Errorf("your job %q is already active as %s, and this would start a second copy; "+
				"add --replace to stop that one first, or choose another --name", job.Name, other.ID)
		}
	}
	return nil
}

// ownJobsNamed returns the user's active jobs with a name. It may add a terminated one.
func ownJobsNamed(ctx context.Context, c *cmdutil.Session, name string) (jobs []api.JobView, err error) {
	job, err := c.App(ctx, api.AppRequest{ID: name, Merge: true, Strong: true})
	switch {
	case err == nil && job.Name == name:
		return []api.JobView{job}, nil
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
	active, err := c.Apps(ctx, api.AppsRequest{Merge: true, User: latest.User})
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

// settings holds the flags of a submission whose loss would go unnoticed until something fails. A key is the text
// before the value, such as "--queue " or "--secret DB=". It is nil if the submission could not be read.
type settings map[string]string

func settingsOf(v api.SubmissionView) settings {
	s := settings{"--queue ": v.Queue}
	for _, o := range processOptions(v.ProcessView) {
		if o.compared {
			s["--"+o.flag+" "] = o.value
		}
	}
	if v.Supervise {
		s["--supervise"] = ""
	}
	if v.Retries > 0 {
		s["--retries "] = strconv.Itoa(v.Retries)
	}
	for target, name := range v.Secrets {
		s["--secret "+target+"="] = name
	}
	return s
}

func jobSettings(ctx context.Context, c *cmdutil.Session, id string) settings {
	v, ok := readSubmission(ctx, c, api.SubmissionRequest{Job: id})
	if !ok {
		return nil
	}
	return settingsOf(v)
}

func scheduleSettings(ctx context.Context, c *cmdutil.Session, name string) settings {
	ref := api.ScheduleRef{Name: name}
	schedule, err := c.Schedule(ctx, ref)
	if err != nil {
		return nil
	}
	v, ok := readSubmission(ctx, c, api.SubmissionRequest{Schedule: ref})
	if !ok {
		return nil
	}
	s := settingsOf(v)
	s["--schedule "], s["--time-zone "] = safetext.ShellWord(schedule.Cron, "CRON"), schedule.TimeZone
	return s
}

// printChanges says which settings a new version of a job or a schedule has dropped or changed.
func printChanges(w io.Writer, before, after settings) {
	if after == nil {
		return
	}
	w = safetext.NewWriter(w)
	for _, flag := range slices.Sorted(maps.Keys(before)) {
		switch value, kept := after[flag]; {
		case !kept:
			_, _ = fmt.Fprintf(w, "hearth: note: it no longer has %s%s\n", flag, before[flag])
		case value != before[flag]:
			_, _ = fmt.Fprintf(w, "hearth: note: it now has %s%s instead of %s\n", flag, value, before[flag])
		}
	}
}
