package attention

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// MaxStatusJobs is how many of the oldest active jobs a status lists.
const MaxStatusJobs = 100

// maxStalled is how many later jobs with a stalled stream a status lists, so that List can count them.
const maxStalled = 100

// Shortlist selects the jobs of an api.ClusterView: the oldest MaxStatusJobs, and the few later ones that List
// describes. The zero value is ready for use.
type Shortlist struct {
	Active, Crashing int // the jobs so far
	waiting, stalled int
}

// Add counts the next active job in submission order, and reports whether the view must have it. It reads only
// State, Live, Target, Crashing and Streams.
func (s *Shortlist) Add(job *api.JobView) bool {
	s.Active++
	described := false
	if job.Crashing {
		s.Crashing++
		described = s.Crashing <= MaxPerKind
	} else if Waits(job) {
		s.waiting++
		described = s.waiting <= maxExplained
	}
	if _, ok := model.StalledStream(job.Streams); ok {
		s.stalled++
		described = described || s.stalled <= maxStalled
	}
	return described || s.Active <= MaxStatusJobs
}

func crashingJobs(c *api.ClusterView, details Details) []Item {
	var out []Item
	listed := 0
	for i := range c.Jobs {
		if !c.Jobs[i].Crashing {
			continue
		}
		listed++
		if len(out) < MaxPerKind {
			out = append(out, Crash(&c.Jobs[i], details))
		}
	}
	return withOmitted(out, JobCrashing, max(listed, c.CrashingJobs)-len(out))
}

// Crash describes a job that keeps crashing. While such a job runs it has no reason, so that of the process that
// failed last is used.
func Crash(job *api.JobView, details Details) Item {
	item := jobItem(job)
	item.Kind, item.Reason = JobCrashing, job.Reason
	detail := details.Job(job.ID)
	processes := slices.Concat(detail.Executors, detail.Attempts)
	lastEnd, failed := "", 0
	for i := range processes {
		p := &processes[i]
		if p.Cause != model.CauseApp && p.Cause != model.CauseStart {
			continue
		}
		failed++
		if p.EndedAt >= lastEnd {
			lastEnd, item.Reason = p.EndedAt, cmp.Or(p.Reason, item.Reason)
		}
	}
	evictedToo := detail.EndedExecutors[model.CauseApp] + detail.EndedExecutors[model.CauseStart]
	item.Failures, item.RestartInMs = max(job.Failures, failed, evictedToo), restartIn(job, details)
	item.Text = fmt.Sprintf("it keeps crashing: %d failures", item.Failures)
	switch {
	case item.RestartInMs > 0:
		item.Text += ", next restart in " + model.FormatMs((item.RestartInMs+999)/1000*1000)
	case Waits(job):
		item.Text += ", waiting to restart"
	default:
		item.Text += ", running again now"
	}
	return item
}

// StalledStreams returns an item for each job in which a streaming query has stalled.
func StalledStreams(jobs []api.JobView) []Item {
	return bounded(jobs, StreamStalled, func(job *api.JobView) (Item, bool) {
		stream, ok := model.StalledStream(job.Streams)
		if !ok {
			return Item{}, false
		}
		item := jobItem(job)
		item.Text = stream.DescribeStall()
		return item, true
	})
}

// restartIn returns the rest of a job's backoff in ms.
func restartIn(job *api.JobView, details Details) int64 {
	if job.BackoffLeftMs > 0 {
		return job.BackoffLeftMs
	}
	for _, reason := range details.Why(job.ID).Reasons {
		if reason.Code == api.WhyBackoff {
			return reason.LeftMs
		}
	}
	return 0
}

func jobItem(job *api.JobView) Item {
	return Item{Subject: string(job.ID), Name: job.Name, User: job.User, Queue: job.Queue}
}

// Waits reports whether an active job has not started, or has none of the executors that it asks for.
func Waits(job *api.JobView) bool {
	if job.State == model.JobWaiting {
		return true
	}
	return job.Live == 0 && job.Target != 0
}

// waitingJobs examines the oldest waiting jobs. jobs must be in submission order.
func waitingJobs(jobs []api.JobView, now time.Time, why func(model.JobID) api.Why) []Item {
	var items []Item
	explained := 0
	for i := 0; i < len(jobs) && explained < maxExplained; i++ {
		job := &jobs[i]
		if !Waits(job) || job.Crashing {
			continue
		}
		explained++
		w, item := why(job.ID), jobItem(job)
		age := time.Duration(w.AgeMs) * time.Millisecond
		item.Reason, item.Since = w.Text, model.RFC3339(now.Add(-age).UnixMilli())
		switch {
		case w.Never:
			item.Kind, item.Text = JobBlocked, "it cannot start unless the job, a limit or the workers change"
		case age >= longWait:
			item.Kind, item.Text = JobWaiting, fmt.Sprintf("it has waited for over %.0f minutes", longWait.Minutes())
		}
		items = append(items, item)
	}
	only := func(kind Kind) []Item {
		return bounded(items, kind, func(item *Item) (Item, bool) { return *item, item.Kind == kind })
	}
	return append(only(JobBlocked), only(JobWaiting)...)
}

// FailedParts returns an item for each running job whose Reason says which of its parts has failed. The caller has set
// that field from the job's api.LogProgress, and left it empty for a healthy job.
func FailedParts(running []api.JobView) []Item {
	return bounded(running, JobUnhealthy, func(j *api.JobView) (Item, bool) {
		return Item{
			Subject: string(j.ID), Name: j.Name, User: j.User, Queue: j.Queue,
			Text: "its driver still runs, but a part of it has failed", Reason: j.Reason,
		}, j.Reason != ""
	})
}
