package endpoint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/recurring"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
)

const (
	// shownChainRows is the window of api.ScheduleView.Chain.
	shownChainRows = 14
	// maxExtraRows bounds the runs by hand in an api.ChainView, and the failures outside of that window.
	maxExtraRows = 5
)

// grid builds the api.ChainView of one pipeline.
type grid struct {
	v     *fsm.View
	who   api.Reader
	now   int64
	steps []*model.NamedJob
	// table is that of the first step. firstSteps has those of all steps without a predecessor.
	table      recurring.Timetable
	firstSteps map[string]recurring.Timetable
	active     []model.Period // what the active backfills have yet to do
}

func (vs *Views) newGrid(v *fsm.View, who api.Reader, j *model.NamedJob) (*grid, error) {
	g := &grid{v: v, who: who, now: vs.Wall().UnixMilli(), steps: v.Pipeline(j)}
	g.firstSteps = map[string]recurring.Timetable{}
	for _, step := range g.steps {
		if b := step.Schedule.Backfill; b.Active() {
			g.active = append(g.active, b.Remainder())
		}
		if step.Schedule.After != "" {
			continue
		}
		table, err := recurring.NewTimetable(step)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", model.ErrInvalid, err)
		}
		g.firstSteps[step.Key.Name] = table
	}
	g.table = g.firstSteps[g.steps[0].Key.Name]
	return g, nil
}

// Pipeline describes a window of a pipeline in the local replica. Errors wrap model.ErrNotFound or model.ErrInvalid.
func (vs *Views) Pipeline(who api.Reader, req api.PipelineRequest) (api.ChainView, error) {
	v := vs.View()
	j, err := findSchedule(v, who, req.Schedule)
	if err != nil {
		return api.ChainView{}, err
	}
	g, err := vs.newGrid(v, who, j)
	if err != nil {
		return api.ChainView{}, err
	}
	rows := min(max(0, cmp.Or(req.Rows, api.DefaultPipelineRows)), api.MaxPipelineRows)
	if req.Until == "" {
		return g.view(g.latestWindow(rows)), nil
	}
	_, until, err := g.table.Parse(req.Until, vs.Wall())
	if err != nil {
		return api.ChainView{}, err
	}
	_, latest := g.extent()
	return g.view(g.window(min(until, max(latest, g.now)), rows)), nil
}

// chainView returns api.ScheduleView.Chain. Apart from the latest due times, it has those that need attention.
func (vs *Views) chainView(v *fsm.View, who api.Reader, j *model.NamedJob) *api.ChainView {
	g, err := vs.newGrid(v, who, j)
	if err != nil || len(g.steps) == 1 { // the error is among the problems
		return nil
	}
	keys := g.latestWindow(shownChainRows)
	var failed []model.DueKey
	for _, step := range g.steps {
		failed = append(failed, step.Schedule.Record.FailedTimes()...)
		if b := step.Schedule.Backfill; b.Active() && b.Current != 0 {
			keys = append(keys, b.Current)
		}
	}
	return new(g.view(sortKeys(append(keys, firstKeys(sortKeys(failed), maxExtraRows)...))))
}

// sortKeys puts the latest first, and removes duplicates.
func sortKeys(keys []model.DueKey) []model.DueKey {
	slices.SortFunc(keys, func(a, b model.DueKey) int { return cmp.Compare(max(b, -b), max(a, -a)) })
	return slices.Compact(keys)
}

func firstKeys(keys []model.DueKey, n int) []model.DueKey { return keys[:min(n, len(keys))] }

// listed returns the keys of the steps' latest entries and queued runs: those of due times, and the others.
func (g *grid) listed() (dues, byHand []model.DueKey) {
	isDue := map[model.DueKey]bool{}
	for _, step := range g.steps {
		record := step.Schedule.Record
		for i := range step.Runs {
			key := step.Runs[i].Key()
			isDue[key] = record == nil || record.Covers(key)
			if record == nil { // the last of several due times
				isDue[model.DueKey(step.Runs[i].DueWall())] = true
			}
		}
		for _, q := range step.Schedule.Queued {
			isDue[q.Key()] = record == nil || record.Covers(q.Key())
		}
	}
	delete(isDue, 0) // one-off jobs
	for _, key := range sortKeys(slices.Collect(maps.Keys(isDue))) {
		if isDue[key] {
			dues = append(dues, key)
		} else {
			byHand = append(byHand, key)
		}
	}
	return dues, byHand
}

// extent returns the key of the earliest due time of which something is known, and a time up to which that is so. Both
// are 0 if there is none. The due times that a pause is holding count, although they have no entry yet.
func (g *grid) extent() (earliest model.DueKey, latest int64) {
	var end model.DueKey
	add := func(p model.Period) { earliest, end = min(cmp.Or(earliest, p.Key), p.Key), max(end, p.End) }
	dues, _ := g.listed()
	for _, key := range dues {
		add(key.Alone())
	}
	for _, step := range g.steps {
		s := step.Schedule
		if s.NextDueWall <= g.now {
			add(g.firstSteps[step.Key.Name].DueAt(s.NextDueWall).Period)
			latest = g.now
		}
		if s.Record == nil {
			continue
		}
		for _, o := range s.Record.Ranges {
			if o.State != model.RunForgotten || o.Owed {
				add(o.Period)
			}
		}
	}
	if end != 0 { // a wrong clock may have recorded the future, and another zone is up to 26 hours ahead
		latest = max(latest, min(g.table.DueOf(end).Wall-1, g.now+2*model.Day.Milliseconds()))
	}
	return earliest, latest
}

// latestWindow returns up to n of the latest due times, but none from before anything is known.
func (g *grid) latestWindow(n int) []model.DueKey {
	earliest, latest := g.extent()
	return slices.DeleteFunc(g.window(latest, n), func(key model.DueKey) bool { return key < earliest })
}

// window returns n due times up to a time, the latest first. They include those of an earlier expression that have run.
func (g *grid) window(until int64, n int) []model.DueKey {
	dues, _ := g.listed()
	dues = slices.DeleteFunc(dues, func(key model.DueKey) bool { return g.table.DueOf(key).Wall > until })
	return firstKeys(sortKeys(append(g.table.Latest(until, n), dues...)), n)
}

func (g *grid) view(keys []model.DueKey) api.ChainView {
	head := g.steps[0]
	chain := api.ChainView{
		User: head.Key.Owner, TimeZone: head.Schedule.TimeZone, Daily: g.table.Daily(),
		Rows: g.rows(keys), Backfills: []api.BackfillView{},
	}
	_, byHand := g.listed()
	chain.ByHand = g.rows(firstKeys(byHand, maxExtraRows))
	for _, step := range g.steps {
		s := step.Schedule
		chain.Steps = append(chain.Steps, api.ChainStep{
			Name: step.Key.Name, After: s.After, Predecessors: append([]string{}, s.Predecessors()...),
			Paused: s.Paused, Queue: step.Queue,
		})
		if s.Backfill.Active() {
			chain.Backfills = append(chain.Backfills, backfillView(step, s.Backfill, g.table))
		}
		chain.Backfills = append(chain.Backfills, stoppedBackfills(step, g.table)...)
	}
	if earliest, _ := g.extent(); len(keys) > 0 && earliest != 0 && earliest < keys[len(keys)-1] {
		for _, key := range g.window(g.table.DueOf(keys[len(keys)-1]).Wall-1, 1) {
			chain.Earlier = g.table.Label(key)
		}
	}
	return chain
}

func (g *grid) rows(keys []model.DueKey) []api.ChainRow {
	rows, unlisted := []api.ChainRow{}, map[string]map[model.DueKey]*api.ChainCell{}
	for _, key := range keys {
		row := api.ChainRow{Due: g.table.Label(key), DueAt: g.table.FormatKey(key)}
		row.Cells = make([]api.ChainCell, len(g.steps))
		statuses := make(map[string]model.DueStatus, len(g.steps))
		for i, step := range g.steps {
			name, cell := step.Key.Name, &row.Cells[i]
			*cell = g.cell(step, key, statuses)
			statuses[name] = cell.Status
			if cell.Status == model.DueSucceeded && cell.ID == "" {
				if unlisted[name] == nil {
					unlisted[name] = map[model.DueKey]*api.ChainCell{}
				}
				unlisted[name][key] = cell
			}
		}
		rows = append(rows, row)
	}
	if len(unlisted) > 0 {
		g.findSuccesses(unlisted, slices.Min(keys))
	}
	return rows
}

// findSuccesses gives the cells whose runs the steps no longer list their latest successful jobs from the history.
// cells is by step and due time, and earliest is not after any of these times.
func (g *grid) findSuccesses(cells map[string]map[model.DueKey]*api.ChainCell, earliest model.DueKey) {
	head := g.steps[0]
	since := earliest.Time().Add(-model.Day).UnixMilli() // a local date begins before that in UTC
	for rec := range g.v.History {
		if len(cells) == 0 || rec.EndedWall < since {
			return
		}
		isOwn := rec.Principal == head.Key.Owner && rec.Verified == head.Key.Verified && rec.Driver == ""
		if !isOwn || cells[rec.Name] == nil || rec.Outcome() != model.JobFinished {
			continue
		}
		key := model.KeyOfScheduledTime(rec.ScheduledTime, earliest.IsDate())
		if cell := cells[rec.Name][key]; cell != nil {
			cell.ID, cell.ElapsedMs = rec.ID, g.elapsed(rec.StartedWall, rec.EndedWall)
			delete(cells[rec.Name], key)
		}
		if len(cells[rec.Name]) == 0 {
			delete(cells, rec.Name)
		}
	}
}

func (g *grid) elapsed(startedWall, endedWall int64) int64 {
	if startedWall == 0 {
		return 0
	}
	return max(0, cmp.Or(endedWall, g.now)-startedWall)
}

// cell describes a step for a due time. earlier has the statuses of its predecessors.
func (g *grid) cell(j *model.NamedJob, key model.DueKey, earlier map[string]model.DueStatus) api.ChainCell {
	o := j.OutcomeOf(key)
	cell := api.ChainCell{Status: o.Status(), State: o.State, ID: o.Job, Reason: o.Describe()}
	if entry, ok := g.entryOf(j, o); ok {
		cell.ID, cell.ElapsedMs = entry.ID, g.elapsed(entry.StartedWall, entry.EndedWall)
		if entry.Reason != "" && entry.State != model.RunFinished {
			owner := api.Ownership{User: j.Key.Owner, Queue: entry.Queue}
			cell.Reason = g.who.Reason(owner, explain.NameWorkers(g.v, entry.Reason))
		}
	}
	if cell.Status == model.DueNotRun {
		if status, reason := g.expected(j, o, earlier); reason != "" {
			cell.Status, cell.Reason = status, reason
		}
	}
	return cell
}

// entryOf is NamedJob.EntryOf. For a failure that the step no longer lists, it makes an entry from the history.
func (g *grid) entryOf(j *model.NamedJob, o model.Outcome) (model.Run, bool) {
	entry, ok := j.EntryOf(o)
	if ok || o.Job == "" {
		return entry, ok
	}
	rec, ok := g.v.HistoryRecord(o.Job)
	if !ok {
		return entry, false
	}
	return model.Run{
		ID: rec.ID, State: o.State, Reason: rec.Reason, Queue: rec.Queue,
		StartedWall: rec.StartedWall, EndedWall: rec.EndedWall,
	}, true
}

// expected says what a step that has not run for a due time is waiting for, or lacks. It returns "" if o says it all.
func (g *grid) expected(
	j *model.NamedJob, o model.Outcome, earlier map[string]model.DueStatus,
) (model.DueStatus, string) {
	key, s := o.Period.Key, j.Schedule
	if o.Owed && slices.ContainsFunc(g.active, func(p model.Period) bool { return p.Contains(key) }) {
		return model.DueWaiting, "it waits for the backfill"
	}
	if table, isFirst := g.firstSteps[j.Key.Name]; isFirst && o.State == "" && !key.ByHand() {
		switch wall := table.DueOf(key).Wall; {
		case wall < s.NextDueWall:
		case s.Paused:
			return model.DueNotRun, "the schedule is paused"
		default:
			return model.DueWaiting, "it is due at " + table.Format(wall)
		}
	}
	waitsFor := ""
	for _, name := range s.Predecessors() {
		switch status := earlier[name]; {
		case status == model.DueRunning || status == model.DueWaiting:
			waitsFor = cmp.Or(waitsFor, name)
		case status != model.DueSucceeded && o.StoppedBy == "" && o.State != model.RunPaused:
			return model.DueNotRun, fmt.Sprintf("the earlier step %s has not succeeded", name)
		case status != model.DueSucceeded:
			return "", ""
		}
	}
	if waitsFor == "" || s.Paused {
		return "", ""
	}
	return model.DueWaiting, "it waits for " + waitsFor
}

func backfillView(j *model.NamedJob, b *model.Backfill, table recurring.Timetable) api.BackfillView {
	return api.BackfillViewOf(j.Key.Name, b, table.Label, table.FormatKey)
}

func stoppedBackfills(j *model.NamedJob, table recurring.Timetable) []api.BackfillView {
	views := []api.BackfillView{}
	for _, b := range j.Schedule.StoppedBackfills() {
		views = append(views, backfillView(j, &b, table))
	}
	return views
}
