package fsm

import (
	"math"

	"github.com/hearthd/hearth/model"
)

// Without returns the view as it would be once the processes had been killed and had exited. A driver's
// attempt takes its applications' executors with it. v and the FSM are unchanged.
func (v *Scheduling) Without(processes []model.ExecutorRef) *Scheduling {
	// The batch must differ from that of every record, also if v came from Without.
	t := begin(v.s, v.s.index+1, math.MaxUint64-v.s.index)
	end := func(ref model.ExecutorRef) {
		t.killProcess(ref, "")
		if e, ok := t.findProcess(ref); ok {
			t.wall = e.PlacedWall + t.tick - e.PlacedTick
			killed := exitStatus{state: model.ExecutorKilled, cause: model.CauseKill, exitCode: -1, known: processGone}
			t.endProcess(e, killed)
		}
	}
	for _, ref := range processes {
		v.DriverApps(ref.Job, func(a *model.Job) bool {
			v.ExecutorsOf(a.ID, func(e *model.Executor) bool { end(e.Ref()); return true })
			return true
		})
		end(ref)
	}
	return &Scheduling{s: t.commit(), tick: v.tick}
}
