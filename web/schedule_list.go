package web

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/attention"
	"github.com/hearthd/hearth/model"
)

// listedPipeline is a row of the list of schedules: a whole pipeline, or a schedule without other steps.
type listedPipeline struct {
	scheduleRow // the first step
	Steps       []api.ScheduleView
	// Result is the trouble of the earliest step that has any, or else the latest outcome. ResultStep names that step.
	Result     api.DueView
	ResultStep string
	// Troubled is set if the overview lists a step as failing, or a next run could not start.
	Troubled bool
	// Notes says what needs attention.
	Notes []string
	// Running, PausedSteps and FailedTimes are sums over the steps.
	Running, PausedSteps, FailedTimes int
	CannotStart                       bool
	// Recent has the latest due times of a pipeline of several steps, the oldest first.
	Recent []gridCell
}

func listedPipelineOf(steps []api.ScheduleView) listedPipeline {
	p := listedPipeline{scheduleRow: scheduleRowOf(steps[0]), Steps: steps}
	p.Troubled = len(attention.FailingSchedules(steps)) > 0
	named := func(step, text string) string {
		if len(steps) == 1 {
			return text
		}
		return step + ": " + text
	}
	hasTrouble := false
	for _, step := range steps {
		switch {
		case hasTrouble:
		case step.Trouble != nil:
			p.Result, p.ResultStep, hasTrouble = *step.Trouble, step.Name, true
			if p.Troubled && step.Trouble.Reason != "" {
				p.Notes = append(p.Notes, named(step.Name, step.Trouble.Reason))
			}
		case step.Latest != nil && followsWell(p.Result):
			p.Result, p.ResultStep = *step.Latest, step.Name
		}
		if len(step.Problems) > 0 && !p.CannotStart {
			p.Notes, p.CannotStart = append(p.Notes, named(step.Name, step.Problems[0])), true
		}
		for _, b := range step.StoppedBackfills {
			p.Notes = append(p.Notes, "The backfill of "+step.Name+" "+describeBackfill(b)+".")
		}
		if scheduleRowOf(step).Active.ID != "" {
			p.Running++
		}
		if step.Paused {
			p.PausedSteps++
		}
		p.FailedTimes += step.FailedCount
	}
	return p
}

// followsWell reports whether a later step says more about a pipeline than the step with this outcome.
func followsWell(earlier api.DueView) bool {
	return earlier.State == "" || earlier.State == model.RunFinished
}

// Link returns the page that the row leads to.
func (p listedPipeline) Link() string {
	if len(p.Steps) > 1 {
		return p.GridPath()
	}
	return p.Path()
}

type schedulesBody struct {
	Table    table[listedPipeline]
	States   []string
	Troubled int
}

// schedules lists the pipelines and the other schedules, those that need attention first.
func (h *Handler) schedules(w http.ResponseWriter, r *http.Request, s *Snapshot) error {
	q := readQuery(r, "user")
	var troubled, others []listedPipeline
	for _, steps := range api.Pipelines(h.cfg.Source.AllSchedules(readerOf(r), q.User())) {
		if row := listedPipelineOf(steps); row.Troubled {
			troubled = append(troubled, row)
		} else {
			others = append(others, row)
		}
	}
	body := schedulesBody{Table: schedulePage(slices.Concat(troubled, others), q), Troubled: len(troubled)}
	for i := range body.Table.Rows {
		if row := &body.Table.Rows[i]; len(row.Steps) > 1 {
			row.Recent = h.recentDueTimes(readerOf(r), api.ScheduleRef{User: row.User, Name: row.Name})
		}
	}
	body.States = append(texts([]model.JobState{model.JobFinished, model.JobFailed, model.JobKilled, model.JobUnknown}),
		string(model.RunActive), string(model.RunSkipped), string(model.RunMissed))
	h.render(w, r, http.StatusOK, "schedules", frame{Title: "Schedules", Nav: "schedules", Snap: s, Body: body})
	return nil
}

// recentDueTimes sums up a pipeline's steps for each of its latest due times.
func (h *Handler) recentDueTimes(who api.Reader, ref api.ScheduleRef) []gridCell {
	c, _ := h.cfg.Source.Pipeline(who, api.PipelineRequest{Schedule: ref, Rows: api.MaxListedRuns}) // it may be gone
	return mapped(newestFirst(c.Rows), func(row api.ChainRow) gridCell {
		shown := lookOf(statusOfRow(row))
		return gridCell{look: shown, Summary: dueLabel(row.Due) + ": " + shown.Words}
	})
}

func schedulePage(list []listedPipeline, q query) table[listedPipeline] {
	type P = listedPipeline
	return page(
		list, q,
		func(p *P) string { return string(p.Result.State) },
		func(p *P) []string {
			words := slices.Concat([]string{p.User, p.Result.Reason}, p.Notes)
			for _, s := range p.Steps {
				words = append(append(words, s.Name, s.Queue, s.Cron, s.TimeZone, s.Notify), s.Problems...)
			}
			return words
		},
		map[string]func(a, b *P) int{
			"name":  func(a, b *P) int { return compareNames(a.Name, b.Name) },
			"user":  func(a, b *P) int { return compareNames(a.User, b.User) },
			"state": func(a, b *P) int { return cmp.Compare(a.Result.State, b.Result.State) },
			"next":  func(a, b *P) int { return cmp.Compare(dueUnix(a.NextAt()), dueUnix(b.NextAt())) },
		},
	)
}
