package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// jobChart is the input of the template jobchart, and of charts.js.
type jobChart struct {
	useColumns
	DiskMiB     resourceColumns `json:"disk_mib"`
	BorrowedMiB column          `json:"borrowed_mib,omitempty"` // nil if the job never borrowed
	Marks       []mark          `json:"marks,omitempty"`

	// Missing is the sentence that replaces a chart without measurements.
	Missing string `json:"-"`
	// Unmarked counts the failed and preempted executors whose records were evicted.
	Unmarked int `json:"-"`
}

// Kinds of mark. hearth.css and charts.js have a symbol for each.
const (
	markFailure    = "failure"
	markPreemption = "preemption"
)

// mark stands for the processes that failed, or were preempted, at about the same time.
type mark struct {
	At   float64 `json:"at"` // Unix time of the first
	Kind string  `json:"kind"`
	Text string  `json:"text"` // describes the first
	More int     `json:"more"` // counts the others
}

// Has reports whether the legend needs a kind of mark.
func (c jobChart) Has(kind string) bool {
	return slices.ContainsFunc(c.Marks, func(m mark) bool { return m.Kind == kind })
}

// jobChart charts what a job has used over its whole life. job is a result of Source.App.
func (h *Handler) jobChart(job api.JobView, s *Snapshot) jobChart {
	points := h.cfg.Source.JobSeries(job.ID)
	end := timeOr(job.EndedAt, s.Taken)
	if !anyMeasured(points) {
		return jobChart{Missing: whyNoChart(job, end)}
	}
	points = padded(points, timeOr(job.StartedAt, end), end)
	c := jobChart{useColumns: useColumnsOf(points, end)}
	for _, p := range points {
		c.DiskMiB.add(p.DiskMiB)
		c.BorrowedMiB = append(c.BorrowedMiB, float64(p.BorrowedMiB))
	}
	c.Cores.Offered, c.MemoryMiB.Offered, c.DiskMiB.Offered, c.DiskMiB.Allocated = nil, nil, nil, nil
	if slices.Max(c.BorrowedMiB) <= 0 {
		c.BorrowedMiB = nil
	}
	c.Marks, c.Unmarked = marksOf(job, end), unmarked(job)
	return c
}

// whyNoChart explains why a job has no measurements.
func whyNoChart(job api.JobView, end time.Time) string {
	started := job.StartedAt != "" || len(job.Processes()) > 0
	ran := end.Sub(timeOr(cmp.Or(job.StartedAt, job.SubmittedAt), end))
	interval := span(wire.StatsInterval)
	switch {
	case !started && job.Terminal:
		return "The job ended before it started a process, so it used nothing."
	case !started:
		return "The job has not started a process yet."
	case !job.Terminal && job.Used.Note != "" && job.Used.Note != api.NoteNotYet:
		return fmt.Sprintf("There is no chart: %s.", strings.TrimSuffix(job.Used.Note, "."))
	case !job.Terminal:
		return fmt.Sprintf("There is no chart yet: workers measure running processes every %s.", interval)
	case ran < sampleDelay:
		return fmt.Sprintf("The job ran for %s, which is too short for a chart: workers measure every %s.",
			span(ran), interval)
	}
	return "There is no chart: the job's processes were not measured, or the masters no longer keep the measurements."
}

// markKind returns "" unless a process that ended with cause gets a mark.
func markKind(cause model.Cause) string {
	switch cause {
	case model.CauseApp, model.CauseStart, model.CauseInfra:
		return markFailure
	case model.CausePreempted:
		return markPreemption
	default:
		return ""
	}
}

// marksOf returns at most maxMarks marks of each kind, oldest first.
func marksOf(job api.JobView, end time.Time) []mark {
	type event struct {
		at      time.Time
		process *api.ExecutorView
	}
	var events []event
	processes := job.Processes()
	for i := range processes {
		if e := &processes[i]; e.Terminal && markKind(e.Cause) != "" {
			events = append(events, event{timeOr(e.EndedAt, end), e})
		}
	}
	if len(events) == 0 {
		return nil
	}
	slices.SortStableFunc(events, func(a, b event) int { return a.at.Compare(b.at) })
	start := slices.MinFunc([]time.Time{timeOr(job.StartedAt, end), events[0].at}, time.Time.Compare)
	end = slices.MaxFunc([]time.Time{end, events[len(events)-1].at}, time.Time.Compare)
	apart := end.Sub(start).Seconds() / (maxMarks - 1)

	var marks []mark
	latest, name := make(map[string]int), processNamer(job)
	for _, e := range events {
		kind, at := markKind(e.process.Cause), unixSeconds(e.at)
		if i, ok := latest[kind]; ok && at-marks[i].At <= apart {
			marks[i].More++
			continue
		}
		latest[kind] = len(marks)
		marks = append(marks, mark{At: at, Kind: kind, Text: markText(name(*e.process), *e.process)})
	}
	return marks
}

// markText says what happened to a process, where and why.
func markText(name string, e api.ExecutorView) string {
	verbs := map[model.Cause]string{
		model.CauseApp: "failed", model.CauseStart: "failed to start", model.CauseInfra: "was lost",
		model.CausePreempted: "was preempted",
	}
	text := fmt.Sprintf("%s %s on %s", name, verbs[e.Cause], e.ShownWorker())
	why, _, _ := strings.Cut(e.Reason, "\n")
	if why == "" || why == api.Hidden {
		why = exitStatus(e)
	}
	if runes := []rune(why); len(runes) > maxMarkReason {
		why = string(runes[:maxMarkReason]) + "…"
	}
	if why == "" {
		return text
	}
	return text + ": " + why
}

func unmarked(job api.JobView) int {
	n := 0
	for cause, count := range job.EndedExecutors {
		if markKind(cause) != "" {
			n += count
		}
	}
	for i := range job.Executors {
		if e := &job.Executors[i]; e.Terminal && markKind(e.Cause) != "" {
			n--
		}
	}
	return max(0, n)
}
