package simulate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/spark/driverstate"
)

// Result holds the placements after each step and the final state. Its JSON format is stable.
type Result struct {
	Steps []Step `json:"steps"`
	Final Final  `json:"final"`
}

// Step holds the placements after one step. Steps are numbered from 0.
type Step struct {
	Step       int         `json:"step"`
	Placements []Placement `json:"placements"` // in scheduling order
	// Preemptions lists the executors that were stopped to make room for some of the placements.
	Preemptions []Preemption `json:"preemptions,omitempty"`
}

// Preemption is an executor that was stopped for another application or a driver.
type Preemption struct {
	App      string           `json:"app"`
	Executor model.ExecutorID `json:"executor"`
	Worker   model.WorkerID   `json:"worker"`
	For      string           `json:"for"`
}

// Placement is a placed driver if Driver is set, and a placed executor otherwise.
type Placement struct {
	Driver    string              `json:"driver,omitempty"`
	App       string              `json:"app,omitempty"`
	Executor  *model.ExecutorID   `json:"executor,omitempty"`
	Worker    model.WorkerID      `json:"worker"`
	Cores     int                 `json:"cores"`
	MemoryMiB int64               `json:"memory_mib"`
	Profile   *int                `json:"profile,omitempty"`
	Resources map[string][]string `json:"resources"` // addresses; {} for none
}

// Final is the state after the last step.
type Final struct {
	Apps    []App    `json:"apps"`    // in submission order, including terminated ones
	Drivers []Driver `json:"drivers"` // likewise
	Workers []Worker `json:"workers"` // remaining workers, sorted by ID
}

// App is the final state of an application.
type App struct {
	App       string             `json:"app"`
	State     model.JobState     `json:"state"`
	Cores     int                `json:"cores"`     // of live executors
	Executors []model.ExecutorID `json:"executors"` // live ones, ascending
	Why       string             `json:"why"`       // empty unless waiting
}

// Driver is the final state of a driver.
type Driver struct {
	Driver string            `json:"driver"`
	State  driverstate.State `json:"state"`
	Worker model.WorkerID    `json:"worker"` // empty if queued, or finished while queued
	Why    string            `json:"why"`    // empty unless waiting
}

// Worker is the final resource usage of a worker.
type Worker struct {
	ID                 model.WorkerID      `json:"id"`
	CoresAllocated     int                 `json:"cores_allocated"`
	MemoryAllocatedMiB int64               `json:"memory_allocated_mib"`
	ResourcesAllocated map[string][]string `json:"resources_allocated"` // {} for none
}

// Run executes the scenario. A failed step yields a *StepError.
func (s *Scenario) Run() (*Result, error) {
	w, err := newWorld(s.settings)
	if err != nil {
		return nil, err
	}
	out := &Result{Steps: make([]Step, 0, len(s.steps))}
	for i, st := range s.steps {
		w.tick += w.step
		if err := st.do(w); err != nil {
			return nil, &StepError{Step: i, Op: st.op, Err: err}
		}
		w.recordTerminated()
		step := Step{Step: i, Placements: []Placement{}}
		if err := w.runToQuiescence(&step); err != nil {
			return nil, &StepError{Step: i, Op: st.op, Err: err}
		}
		out.Steps = append(out.Steps, step)
	}
	out.Final = w.final()
	return out, nil
}

func (w *world) final() Final {
	view := w.state.View()
	// Advance the clock so that backoffs have expired.
	x := explain.New(view.At(w.tick+w.step), explain.Options{Reader: api.Reader{Role: model.RoleOperator}})
	out := Final{
		Apps: make([]App, 0, len(w.appOrder)), Drivers: make([]Driver, 0, len(w.driverOrder)),
		Workers: make([]Worker, 0, len(w.workers)),
	}
	for _, name := range w.appOrder {
		out.Apps = append(out.Apps, w.finalApp(view, x, name))
	}
	for _, name := range w.driverOrder {
		out.Drivers = append(out.Drivers, w.finalDriver(view, x, name))
	}
	view.Workers(func(rec *model.Worker) bool {
		if _, present := w.workers[string(rec.ID)]; present {
			u := view.Usage(rec.ID)
			out.Workers = append(out.Workers, Worker{
				ID: rec.ID, CoresAllocated: u.Cores, MemoryAllocatedMiB: u.MemoryMiB,
				ResourcesAllocated: inOrder(rec.Offer.Resources, u.Resources),
			})
		}
		return true
	})
	return out
}

func (w *world) finalApp(view *fsm.View, x *explain.Explainer, name string) App {
	out := App{App: name, State: model.JobFinished, Executors: []model.ExecutorID{}}
	a, kept := view.Job(w.apps[name])
	if !kept {
		return out // finished and pruned
	}
	out.State = a.State
	view.Executors(a.ID, func(e *model.Executor) bool {
		if e.State.Live() {
			out.Executors = append(out.Executors, e.ID)
			out.Cores += e.Cores
		}
		return true
	})
	if !a.State.Terminal() {
		if y := x.Job(a); y.Waiting {
			out.Why = w.replaceIDs(y.Text)
		}
	}
	return out
}

func (w *world) finalDriver(view *fsm.View, x *explain.Explainer, name string) Driver {
	d, kept := view.Job(w.drivers[name])
	if ended, known := w.ended[name]; known {
		return ended
	}
	if !kept { // lost with its worker and pruned within the same step
		return Driver{Driver: name, State: driverstate.Error, Worker: w.ranOn[name]}
	}
	out := Driver{Driver: name, State: driverstate.Of(d), Worker: d.Worker}
	if d.Queued() {
		out.Worker, out.Why = "", w.replaceIDs(x.Job(d).Text)
	}
	return out
}

// replaceIDs replaces generated IDs in text with the scenario's names.
func (w *world) replaceIDs(text string) string {
	if w.replacer == nil {
		var pairs []string
		for _, id := range slices.Backward(slices.Sorted(maps.Keys(w.names))) { // an ID must precede its own prefixes
			pairs = append(pairs, id, w.names[id])
		}
		w.replacer = strings.NewReplacer(pairs...)
	}
	return w.replacer.Replace(text)
}

// inOrder sorts the used addresses in offer order and omits unused resources.
func inOrder(offered, used model.Resources) map[string][]string {
	out := make(map[string][]string, len(used))
	for name, addrs := range used {
		if len(addrs) > 0 {
			list := slices.Clone(addrs)
			slices.SortFunc(list, func(a, b string) int {
				return cmp.Compare(slices.Index(offered[name], a), slices.Index(offered[name], b))
			})
			out[name] = list
		}
	}
	return out
}
