package preempt

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// PlanWithTrial runs the phases of a wave, and also returns the trial that a further phase would see.
func (p *Planner) PlanWithTrial(v View) ([]model.Claim, *fairshare.Trial) {
	due, mayOverbook, _ := p.dueWaits(v, v.Settings())
	s := NewSearch(v, Options{})
	wave, _ := p.runPhases(s, due, mayOverbook)
	return wave, s.trial
}
