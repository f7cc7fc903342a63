package recurring

import (
	"context"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// planner returns the plans of a backfill for due times in ascending order. It computes one for each stretch in which
// no step's record changes, so that its cost does not grow with steps × due times.
type planner struct {
	scope   *model.BackfillScope
	changes []model.DueKey
	reuses  bool
	plan    model.DuePlan
	until   model.DueKey // plan holds for the keys before it
}

func newPlanner(scope *model.BackfillScope) *planner {
	p := &planner{scope: scope, until: -model.NeverWall}
	p.changes, p.reuses = scope.Changes()
	return p
}

func (p *planner) at(key model.DueKey) model.DuePlan {
	if key < p.until && p.reuses {
		return p.plan
	}
	p.plan, p.until = p.scope.Plan(key), model.NeverWall
	if i, _ := slices.BinarySearch(p.changes, key+1); i < len(p.changes) {
		p.until = p.changes[i]
	}
	return p.plan
}

// Plan says what a backfill runs for some due times in ascending order. It fails only if ctx is canceled.
func (t Timetable) Plan(ctx context.Context, scope *model.BackfillScope, dues []Due) (*api.RunPlan, error) {
	out, plans := &api.RunPlan{}, newPlanner(scope)
	var runs, blocked, unknown parts
	for i, due := range dues {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		plan := plans.at(due.Period.Key)
		if len(plan.Start) > 0 {
			out.DueCount, out.RunCount = out.DueCount+1, out.RunCount+len(plan.Run)
			runs.add(i, plan.Run, "")
		}
		blocked.add(i, plan.Blocked, plan.Reason)
		unknown.add(i, plan.Unknown, "")
	}
	describe := func(list parts) []api.PlanPart {
		described := []api.PlanPart{}
		for _, p := range list[:min(len(list), api.MaxPlanParts)] {
			described = append(described, api.PlanPart{
				From: t.Label(dues[p.first].Period.Key), To: t.Label(dues[p.last].Period.Key),
				Count: p.last - p.first + 1, Steps: p.steps, Reason: p.reason,
			})
		}
		out.Truncated = out.Truncated || len(list) > api.MaxPlanParts
		return described
	}
	out.Runs, out.Blocked, out.Unknown = describe(runs), describe(blocked), describe(unknown)
	return out, nil
}

// part is an api.PlanPart, with positions in place of labels.
type part struct {
	first, last int
	steps       []string
	reason      string
}

type parts []part

func (list *parts) add(position int, steps []string, reason string) {
	if len(steps) == 0 {
		return
	}
	if n := len(*list); n > 0 {
		last := &(*list)[n-1]
		reused := len(last.steps) == len(steps) && &last.steps[0] == &steps[0] // the planner has returned the same plan
		alike := reused || slices.Equal(last.steps, steps)
		if last.last == position-1 && last.reason == reason && alike {
			last.last, last.steps = position, steps
			return
		}
	}
	*list = append(*list, part{position, position, steps, reason})
}
