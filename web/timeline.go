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

// timeline is the input of the executor chart in charts.js.
type timeline struct {
	Workers []timelineWorker `json:"workers"`
	Omitted int              `json:"-"` // older executors that have no bar
}

// timelineWorker has as many lanes as the worker ran executors concurrently.
type timelineWorker struct {
	Name  string          `json:"name"`
	Lanes [][]timelineBar `json:"lanes"`
}

// timelineBar spans an executor's life from placement to termination, in Unix seconds.
type timelineBar struct {
	From float64 `json:"from"`
	To   float64 `json:"to"`
	Tone string  `json:"tone"`
	Text string  `json:"text"`
}

// timelineOf lays out the newest executors of an application.
func timelineOf(app api.AppView, s *Snapshot) timeline {
	shown := app.Executors[max(0, len(app.Executors)-maxTimelineBars):]
	lanes := make(map[model.WorkerID][][]timelineBar)
	t := timeline{Workers: []timelineWorker{}}
	for _, n := range app.EndedExecutors { // includes those whose records were evicted
		t.Omitted += n
	}
	for _, e := range app.Executors {
		if !e.Terminal {
			t.Omitted++
		}
	}
	t.Omitted = max(0, t.Omitted-len(shown))
	for _, e := range shown {
		bar := barOf(e, s.Taken)
		own := lanes[e.Worker]
		free := slices.IndexFunc(own, func(lane []timelineBar) bool { return lane[len(lane)-1].To <= bar.From })
		if free < 0 {
			free, own = len(own), append(own, nil)
		}
		own[free] = append(own[free], bar)
		lanes[e.Worker] = own
	}
	names := make(map[model.WorkerID]string, len(s.Cluster.Workers))
	for _, w := range s.Cluster.Workers {
		names[w.ID] = cmp.Or(w.Name, w.Hostname)
	}
	for _, id := range slices.Sorted(maps.Keys(lanes)) {
		t.Workers = append(t.Workers, timelineWorker{Name: cmp.Or(names[id], string(id)), Lanes: lanes[id]})
	}
	slices.SortStableFunc(t.Workers, func(a, b timelineWorker) int { return cmp.Compare(a.Name, b.Name) })
	return t
}

func barOf(e api.ExecutorView, now time.Time) timelineBar {
	from, to := timeOr(e.PlacedAt, now), timeOr(e.EndedAt, now)
	if to.Before(from) { // the times come from the clocks of different masters
		to = from
	}
	text := fmt.Sprintf("executor %d: %s, %s, %s", e.ID, shownState(e), span(to.Sub(from)), exitStatus(e))
	return timelineBar{
		From: unixSeconds(from), To: unixSeconds(to), Tone: tone(shownState(e)),
		Text: strings.TrimSuffix(text, ", "),
	}
}

func timeOr(text string, otherwise time.Time) time.Time {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t
	}
	return otherwise
}
