package web

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// timeline is the input of the template timeline, and of charts.js.
type timeline struct {
	Rows    []timelineRow `json:"rows"`
	Omitted int           `json:"-"` // older processes that have no bar
}

// timelineRow holds the executors on one worker, or the attempts of a cluster-mode driver. It has as many lanes as
// they ran concurrently.
type timelineRow struct {
	Name  string          `json:"name"`
	Lanes [][]timelineBar `json:"lanes"`
}

// timelineBar spans a process's life from placement to termination, in Unix seconds.
type timelineBar struct {
	From float64 `json:"from"`
	To   float64 `json:"to"`
	Tone string  `json:"tone"`
	Text string  `json:"text"`
}

// processNamer returns a function that names the processes of a job. Each application numbers its own
// executors, so the names include the application if the job has several.
func processNamer(job api.JobView) func(api.ExecutorView) string {
	several := slices.ContainsFunc(job.Executors, func(e api.ExecutorView) bool {
		return e.Job != job.Executors[0].Job
	})
	return func(e api.ExecutorView) string {
		name := processName(model.ExecutorRef{Job: e.Job, Executor: e.ID})
		if several && !model.IsDriver(e.Job) {
			return name + " of " + string(e.Job)
		}
		return name
	}
}

// timelineOf lays out the newest executors and driver attempts of a job.
func timelineOf(job api.JobView, s *Snapshot) timeline {
	newest := func(list []api.ExecutorView) []api.ExecutorView { return list[max(0, len(list)-maxTimelineBars):] }
	executors, attempts := newest(job.Executors), newest(job.Attempts)
	t := timeline{Rows: []timelineRow{}, Omitted: max(0, executorsEver(job)-len(executors))}
	workers := make(map[model.WorkerID]string, len(s.Cluster.Workers))
	for _, w := range s.Cluster.Workers {
		workers[w.ID] = cmp.Or(w.Name, w.Hostname)
	}
	workerName := func(id model.WorkerID) string { return cmp.Or(workers[id], string(id)) }
	name := processNamer(job)
	rowOf := func(title string, list []api.ExecutorView) timelineRow {
		row := timelineRow{Name: title}
		for _, e := range list {
			row.add(barOf(name(e)+" on "+workerName(e.Worker), e, s.Taken))
		}
		return row
	}

	byWorker := make(map[model.WorkerID][]api.ExecutorView)
	for _, e := range executors {
		byWorker[e.Worker] = append(byWorker[e.Worker], e)
	}
	for _, id := range slices.Sorted(maps.Keys(byWorker)) {
		t.Rows = append(t.Rows, rowOf(workerName(id), byWorker[id]))
	}
	slices.SortStableFunc(t.Rows, func(a, b timelineRow) int { return cmp.Compare(a.Name, b.Name) })
	if len(attempts) > 0 {
		t.Rows = slices.Insert(t.Rows, 0, rowOf("driver", attempts))
		t.Omitted += job.EvictedAttempts + len(job.Attempts) - len(attempts)
	}
	return t
}

// executorsEver counts a job's executors, including those whose records were evicted.
func executorsEver(job api.JobView) int {
	total := 0
	for _, n := range job.EndedExecutors {
		total += n
	}
	for _, e := range job.Executors {
		if !e.Terminal {
			total++
		}
	}
	return total
}

// add puts a bar into the first lane that is free at its start.
func (r *timelineRow) add(bar timelineBar) {
	free := slices.IndexFunc(r.Lanes, func(lane []timelineBar) bool { return lane[len(lane)-1].To <= bar.From })
	if free < 0 {
		free, r.Lanes = len(r.Lanes), append(r.Lanes, nil)
	}
	r.Lanes[free] = append(r.Lanes[free], bar)
}

func barOf(name string, e api.ExecutorView, now time.Time) timelineBar {
	from, to := timeOr(e.PlacedAt, now), timeOr(e.EndedAt, now)
	if to.Before(from) { // the times come from the clocks of different masters
		to = from
	}
	text := fmt.Sprintf("%s: %s, %s, %s", name, e.ShownState(), span(to.Sub(from)), exitStatus(e))
	return timelineBar{
		From: unixSeconds(from), To: unixSeconds(to), Tone: processBadge(e).Tone,
		Text: strings.TrimSuffix(text, ", "),
	}
}

func timeOr(text string, otherwise time.Time) time.Time {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t
	}
	return otherwise
}
