package simulate

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/spark/driverstate"
)

// The cluster clock advances by stepTick between steps, so that every backoff and exclusion
// expires.
const (
	startWall = 1_796_018_400_000 // only affects generated IDs
	stepTick  = 24 * 3600 * 1000
)

// Placeholders for secrets that the FSM requires.
const (
	appToken = "token"
	secret   = "secret"
)

// world holds the FSM and maps scenario names to generated IDs.
type world struct {
	state   *fsm.FSM
	index   *scheduler.Index
	claims  preempt.Planner
	changes scheduler.Changes // since the last pass
	entry   uint64            // last applied log index
	tick    int64
	step    int64  // clock increment between steps
	seq     uint64 // counter for report numbers and incarnations

	touched []model.ExecutorRef // changed processes, which a replay consumes

	workers  map[string]uint64 // incarnations of the current workers
	apps     map[string]model.JobID
	drivers  map[string]model.JobID
	names    map[string]string // scenario names by ID
	replacer *strings.Replacer // built once, when the run finishes or fails
	// Names in submission order. The FSM prunes terminated records.
	appOrder, driverOrder []string
	ended                 map[string]Driver         // drivers, by name
	ranOn                 map[string]model.WorkerID // last worker of each driver
}

func newWorld(settings model.Settings) (*world, error) {
	w := &world{
		state: fsm.New(), index: scheduler.NewIndex(), step: stepTick, changes: scheduler.Changes{All: true},
		workers: make(map[string]uint64), apps: make(map[string]model.JobID), drivers: make(map[string]model.JobID),
		names: make(map[string]string), ended: make(map[string]Driver), ranOn: make(map[string]model.WorkerID),
	}
	_, err := w.commit(&replogv1.Command{Kind: &replogv1.Command_InitCluster{InitCluster: &replogv1.InitCluster{
		Cluster:  codec.ClusterToProto(model.ClusterIdentity{ID: "simulation", Epoch: 1, EpochID: 1}),
		Settings: codec.SettingsToProto(settings),
	}}})
	if err != nil {
		return nil, fmt.Errorf("settings: %w", err)
	}
	return w, nil
}

// commit applies one command and returns a rejection as an error.
func (w *world) commit(c *replogv1.Command) (fsm.Result, error) {
	c.Wall, c.Tick, c.Proposer = startWall, w.tick, "simulation"
	entry, err := fsm.EncodeBatch([]*replogv1.Command{c})
	if err != nil {
		return fsm.Result{}, fmt.Errorf("encode: %w", err)
	}
	w.entry++
	out, err := w.state.Apply(w.entry, entry)
	if err != nil {
		return fsm.Result{}, fmt.Errorf("apply: %w", err)
	}
	for _, c := range out.Changes {
		if c.Job != "" {
			w.changes.Jobs = append(w.changes.Jobs, c.Job)
		}
		if c.Kind == fsm.ChangeExecutor {
			w.touched = append(w.touched, model.ExecutorRef{Job: c.Job, Executor: c.Executor})
		}
		if c.Worker != "" {
			w.changes.Workers = append(w.changes.Workers, c.Worker)
		}
	}
	res := out.Results[0]
	if res.Err() != nil {
		return res, res.Rejection.Err(w.replaceIDs(res.Text))
	}
	return res, nil
}

// app returns the named application, which must be active.
func (w *world) app(name string) (*model.Job, error) { return w.activeJob("application", name, w.apps) }

// activeJob looks up a name in w.apps or w.drivers. An application and a driver may have the same name.
func (w *world) activeJob(noun, name string, ids map[string]model.JobID) (*model.Job, error) {
	id, ok := ids[name]
	if !ok {
		return nil, fmt.Errorf("%w: %s %q was never submitted", model.ErrInvalid, noun, name)
	}
	j, ok := w.state.View().Job(id)
	if !ok || j.State.Terminal() {
		return nil, fmt.Errorf("%w: %s %q has terminated", model.ErrInvalid, noun, name)
	}
	return j, nil
}

// report simulates a worker reporting state changes of one process.
func (w *world) report(e *model.Executor, states ...model.ExecutorState) error {
	w.seq++
	r := &replogv1.ReportExecutors{Worker: string(e.Worker), Incarnation: e.Incarnation, Seq: w.seq}
	for _, s := range states {
		r.Executors = append(r.Executors, codec.ReportToProto(model.ExecutorReport{Ref: e.Ref(), State: s}))
	}
	_, err := w.commit(&replogv1.Command{
		Principal: string(e.Worker),
		Kind:      &replogv1.Command_ReportExecutors{ReportExecutors: r},
	})
	return err
}

// reap reports all of an application's executors that are being killed as KILLED.
func (w *world) reap(id model.JobID) error {
	var dying []*model.Executor
	w.state.View().Executors(id, func(e *model.Executor) bool {
		if !e.State.Live() {
			dying = append(dying, e)
		}
		return true
	})
	var errs []error
	for _, e := range dying {
		errs = append(errs, w.report(e, model.ExecutorKilled))
	}
	return errors.Join(errs...)
}

// recordTerminated saves newly terminated drivers before the FSM prunes them.
func (w *world) recordTerminated() {
	w.state.View().EndedDrivers(func(d *model.Job) bool {
		name := w.names[string(d.ID)]
		if _, known := w.ended[name]; known {
			return false // older ones are already recorded
		}
		ended := Driver{Driver: name, State: driverstate.Of(d), Worker: d.Worker}
		if d.State == model.JobKilled { // finishDriver killed it while it was queued
			ended.State, ended.Worker = driverstate.Finished, ""
		}
		w.ended[name] = ended
		return true
	})
}
