package endpoint

import (
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// maxChainRows bounds the due times of an api.ChainView.
const maxChainRows = 14

// chainView returns the grid of the chain that j is part of, or nil if j has no other step. It has no reasons, so it is
// the same for all readers. format renders a due time.
func chainView(v *fsm.View, j *model.NamedJob, format func(int64) string) *api.ChainView {
	first := v.FirstStep(j)
	steps := append([]*model.NamedJob{first}, v.LaterSteps(first)...)
	if len(steps) == 1 {
		return nil
	}
	chain := &api.ChainView{Rows: []api.ChainRow{}}
	var dues []int64
	for _, step := range steps {
		s := step.Schedule
		chain.Steps = append(chain.Steps, api.ChainStep{Name: step.Key.Name, After: s.After, Paused: s.Paused})
		for _, run := range step.Runs {
			dues = append(dues, run.DueWall(), run.Due.FirstWall)
		}
		for _, q := range s.Queued {
			dues = append(dues, q.Wall)
		}
	}
	slices.Sort(dues)
	dues = slices.DeleteFunc(slices.Compact(dues), func(due int64) bool { return due == 0 })
	shown := dues[max(0, len(dues)-maxChainRows):]
	if b := j.Schedule.Backfill; b != nil && b.CurrentWall != 0 && b.State != model.RunState(model.JobFinished) {
		shown = append(shown, b.CurrentWall) // it may be long ago
		slices.Sort(shown)
	}
	for _, due := range slices.Backward(slices.Compact(shown)) {
		row := api.ChainRow{DueAt: format(due)}
		for _, step := range steps {
			run, _ := step.RunFor(due)
			if step.Schedule.IsQueued(due) {
				run = model.Run{State: api.RunQueued}
			}
			row.Cells = append(row.Cells, api.ChainCell{State: run.State, ID: run.ID})
		}
		chain.Rows = append(chain.Rows, row)
	}
	return chain
}

// backfillView describes b, which may be nil.
func backfillView(b *model.Backfill, format func(int64) string) *api.BackfillView {
	if b == nil {
		return nil
	}
	at := func(wall int64) string {
		if wall == 0 {
			return ""
		}
		return format(wall)
	}
	return &api.BackfillView{
		Index: b.Index, State: b.State, Count: b.Count, Started: b.Started, Only: b.Only,
		CurrentAt: at(b.CurrentWall), NextAt: at(b.NextWall), LastAt: at(b.LastWall),
		StoppedBy: b.StoppedBy, StoppedByRun: b.StoppedByRun,
	}
}
