package submit

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/job"
	"github.com/hearthd/hearth/internal/safetext"
)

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
	for _, o := range job.ProcessOptions(v.ProcessView) {
		s["--"+o.Flag+" "] = o.Value
	}
	if v.Supervise {
		s["--supervise"] = ""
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
	if schedule.After != "" {
		var names []string
		for _, name := range cmdutil.Predecessors(schedule) {
			names = append(names, safetext.ShellWord(name, "NAME"))
		}
		s["--after "] = strings.Join(names, " --after ")
		return s
	}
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
