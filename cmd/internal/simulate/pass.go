package simulate

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
)

// maxPlacedTogether limits the placements per command. Gangs are never split.
const maxPlacedTogether = 64

// ErrRejected means that the FSM rejected the scheduler's plan, which is a bug in one of them.
var ErrRejected = errors.New("internal error: the state machine rejected the scheduler's plan")

// pass runs the scheduler once, commits its plan and starts the placed processes. again is true if
// there were holds, which may have displaced the ordinary placements.
func (w *world) pass() (out []Placement, again bool, err error) {
	w.tick += w.step // let backoffs expire
	// Schedule incrementally, like a master, to keep the cost per step constant. Elapsed time needs
	// no rescan, because executors never fail in a scenario.
	changes := scheduler.Changes{
		All: w.changes.All, Jobs: slices.Compact(slices.Sorted(slices.Values(w.changes.Jobs))),
		Workers: slices.Compact(slices.Sorted(slices.Values(w.changes.Workers))),
	}
	w.changes = scheduler.Changes{}
	view := w.state.View().At(w.tick)
	plan := w.claims.Pass(w.index, view, changes, scheduler.Options{})
	out = make([]Placement, 0, len(plan))
	for rest := plan; len(rest) > 0; {
		n := commandLength(rest)
		placed, err := w.place(rest[:n])
		if err != nil {
			return nil, false, err
		}
		out = append(out, placed...)
		rest = rest[n:]
	}
	return out, len(out) > 0 && len(view.Holders()) > 0, nil
}

// commandLength returns how many placements from the start of plan go into one command. It is at least 1.
func commandLength(plan []model.Placement) int {
	if model.IsDriver(plan[0].Job) {
		return 1
	}
	for n := 1; n < len(plan); n++ {
		gang := plan[n].Gang
		continuesGang := gang != 0 && gang == plan[n-1].Gang
		fitsAlone := gang == 0 && n < maxPlacedTogether
		if !continuesGang && !fitsAlone {
			return n
		}
	}
	return len(plan)
}

// placeCommand returns the command for one driver, or for executors.
func placeCommand(plan []model.Placement) *replogv1.Command {
	place := &replogv1.PlaceExecutors{}
	for _, p := range plan {
		p.Secret = secret
		place.Placements = append(place.Placements, codec.PlacementToProto(p))
	}
	return &replogv1.Command{Kind: &replogv1.Command_PlaceExecutors{PlaceExecutors: place}}
}

// place commits placements in one command, and starts their processes.
func (w *world) place(plan []model.Placement) ([]Placement, error) {
	res, err := w.commit(placeCommand(plan))
	if err != nil {
		return nil, err
	}
	var out []Placement
	for i, p := range plan {
		v, name := res.Placements[i], w.names[string(p.Job)]
		if v.Err() != nil {
			return nil, fmt.Errorf("%w: %s", ErrRejected, v.Text)
		}
		placed := Placement{Worker: p.Worker, Cores: p.Cores, MemoryMiB: p.MemoryMiB, Resources: addresses(p.Resources)}
		if model.IsDriver(p.Job) {
			placed.Driver = name
			w.ranOn[name] = p.Worker
		} else {
			placed.App, placed.Executor, placed.Profile = name, new(v.Executor), new(p.Profile)
		}
		out = append(out, placed)
		e, ok := w.state.View().Executor(model.ExecutorRef{Job: p.Job, Executor: v.Executor})
		if !ok {
			return nil, fmt.Errorf("%w: process %s/%d not found", ErrRejected, name, v.Executor)
		}
		if err := w.start(e); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// start simulates the worker's launch report and the driver's confirmation.
func (w *world) start(e *model.Executor) error {
	if e.Batch != nil || model.IsDriver(e.Job) { // it registers with no driver
		return w.report(e, model.ExecutorLaunching, model.ExecutorRunning)
	}
	if err := w.report(e, model.ExecutorLaunching); err != nil {
		return err
	}
	confirm := &replogv1.ConfirmExecutors{App: string(e.Job), Executors: []int32{int32(e.ID)}}
	_, err := w.commit(&replogv1.Command{
		Principal: string(e.Job),
		Kind:      &replogv1.Command_ConfirmExecutors{ConfirmExecutors: confirm},
	})
	return err
}

// addresses copies r into a non-nil map, so that it encodes as {} if empty.
func addresses(r model.Resources) map[string][]string {
	out := make(map[string][]string, len(r))
	maps.Copy(out, r)
	return out
}
