package explain

import (
	"fmt"
	"slices"
	"testing"

	"go.uber.org/goleak"

	"github.com/hearthd/hearth/model"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// state is a small cluster that satisfies View.
type state struct {
	settings  model.Settings
	tick      int64
	workers   []*model.Worker
	apps      []*model.Job
	executors []*model.Executor
	drivers   []*model.Job
	stopping  []model.JobID // the jobs that any replacement waits for
	history   map[model.JobID]*model.HistoryRecord
}

var _ View = (*state)(nil)

func newState() *state { return &state{settings: model.DefaultSettings(), tick: 100_000} }

func (s *state) Settings() model.Settings { return s.settings }
func (s *state) Tick() int64              { return s.tick }

func (s *state) used(id model.WorkerID) model.Usage {
	var u model.Usage
	for _, e := range s.executors {
		if e.Worker != id {
			continue
		}
		u.Executors++
		u.Cores += e.Cores
		u.MemoryMiB += e.MemoryMiB
		for name, list := range e.Resources {
			if u.Resources == nil {
				u.Resources = model.Resources{}
			}
			u.Resources[name] = append(u.Resources[name], list...)
		}
	}
	return u
}

func (s *state) PresentWorkers(f func(*model.Worker, model.Usage) bool) {
	for _, w := range s.workers {
		if !w.State.Gone() && !f(w, s.used(w.ID)) {
			return
		}
	}
}

func open(w *model.Worker) bool { return w.State == model.WorkerAlive && !w.Overcommitted }

func (s *state) SchedulableWorkers(f func(*model.Worker, model.Usage) bool) {
	s.PresentWorkers(func(w *model.Worker, u model.Usage) bool { return !open(w) || f(w, u) })
}

func (s *state) SchedulableWorker(id model.WorkerID) (*model.Worker, model.Usage, bool) {
	for _, w := range s.workers {
		if w.ID == id {
			return w, s.used(id), open(w)
		}
	}
	return nil, model.Usage{}, false
}

func (s *state) Job(id model.JobID) (*model.Job, bool) {
	for _, a := range slices.Concat(s.apps, s.drivers) {
		if a.ID == id {
			return a, true
		}
	}
	return nil, false
}

func (s *state) ActiveApps(f func(*model.Job) bool) {
	for _, a := range s.apps {
		if !a.State.Terminal() && !f(a) {
			return
		}
	}
}

func (s *state) ActiveApp(id model.JobID) (*model.Job, bool) {
	a, ok := s.Job(id)
	return a, ok && !a.IsDriver() && !a.State.Terminal()
}

func (s *state) BacksOff(id model.JobID) bool {
	a, _ := s.Job(id)
	return a.BackoffUntil > s.tick
}

func (s *state) HasWorkerExclusions() bool { return false }

func (s *state) Excluded(a *model.Job) map[model.WorkerID]bool {
	return a.ExcludedAt(s.tick)
}

func (s *state) Allocated(scope model.Scope) model.Amount {
	sum := s.AllocatedToDrivers(scope)
	for _, e := range s.executors {
		if a, ok := s.Job(e.Job); ok && !a.IsDriver() && !e.Leaving && charged(a.Tenant(), scope) {
			sum = sum.Plus(1, e.Amount())
		}
	}
	return sum
}

func (s *state) AllocatedToDrivers(scope model.Scope) (sum model.Amount) {
	for _, e := range s.executors {
		if d, ok := s.Job(e.Job); ok && d.IsDriver() && charged(d.Tenant(), scope) {
			sum = sum.Plus(1, e.Amount())
		}
	}
	return sum
}

func charged(t model.Tenant, scope model.Scope) bool {
	scopes := t.Scopes()
	return slices.Contains(scopes[:], scope)
}

func (s *state) Offered() (sum model.Amount) {
	s.SchedulableWorkers(func(w *model.Worker, _ model.Usage) bool {
		sum = sum.Plus(1, w.Offer.Amount())
		return true
	})
	return sum
}

func (s *state) HoldingExecutors(f func(*model.Executor) bool) {
	for _, e := range s.executors {
		if !f(e) {
			return
		}
	}
}

func (s *state) ExecutorsOf(id model.JobID, f func(*model.Executor) bool) {
	s.HoldingExecutors(func(e *model.Executor) bool { return e.Job != id || f(e) })
}

func (s *state) WorkerExecutors(id model.WorkerID, f func(*model.Executor) bool) {
	s.HoldingExecutors(func(e *model.Executor) bool { return e.Worker != id || f(e) })
}

func (s *state) Holders() []model.JobID { return nil }

func (s *state) Usage(id model.WorkerID) model.Usage { return s.used(id) }

func (s *state) Room(id model.WorkerID) model.Amount {
	w, _, _ := s.SchedulableWorker(id)
	room := w.Offer.Amount()
	s.WorkerExecutors(id, func(e *model.Executor) bool {
		room = room.Plus(-1, e.Amount())
		return true
	})
	return room
}

func (s *state) DriverApps(id model.JobID, f func(*model.Job) bool) {
	s.ActiveApps(func(a *model.Job) bool { return a.Spec.Driver != id || f(a) })
}

func (s *state) Attempt(d *model.Job) (*model.Executor, bool) {
	for _, e := range s.executors {
		if e.Job == d.ID {
			return e, true
		}
	}
	return nil, false
}

func (s *state) QueuedDrivers(f func(*model.Job) bool) {
	for _, d := range s.drivers {
		if d.Queued() && !f(d) {
			return
		}
	}
}

func (s *state) StoppingJobs(model.JobKey) []model.JobID { return s.stopping }

func (s *state) WaitingDrivers(f func(*model.Job) bool) {
	s.QueuedDrivers(func(d *model.Job) bool { return d.BackoffUntil > s.tick || f(d) })
}

func (s *state) WaitingDriver(id model.JobID) (*model.Job, bool) {
	for _, d := range s.drivers {
		if d.ID == id {
			return d, d.Queued() && d.BackoffUntil <= s.tick
		}
	}
	return nil, false
}

func (s *state) PlacedDrivers() int {
	n := 0
	for _, d := range s.drivers {
		if d.State == model.JobRunning {
			n++
		}
	}
	return n
}

func (s *state) HoldingDrivers(f func(*model.Job) bool) {
	for _, d := range s.drivers {
		if d.Worker != "" && !f(d) {
			return
		}
	}
}

func (s *state) DriverCursor() model.WorkerID { return "" }

func (s *state) DriverCores() (cores, most int) {
	for _, d := range s.drivers {
		if d.State == model.JobRunning && !d.Killing {
			cores += d.Spec.Profile.Cores
		}
	}
	for _, w := range s.workers {
		if open(w) {
			most += w.Offer.Cores
		}
	}
	return cores, most * s.settings.DriverShareMilli / 1000
}

func (s *state) Worker(id model.WorkerID) (*model.Worker, bool) {
	for _, w := range s.workers {
		if w.ID == id {
			return w, true
		}
	}
	return nil, false
}

func (s *state) EndedApps(f func(*model.Job) bool) {
	for _, a := range s.apps {
		if a.State.Terminal() && !f(a) {
			return
		}
	}
}

func (s *state) HistoryRecord(id model.JobID) (*model.HistoryRecord, bool) {
	return s.history[id], s.history[id] != nil
}

// worker adds an ALIVE worker.
func (s *state) worker(id string, cores int, memoryMiB int64, gpus int) *model.Worker {
	w := &model.Worker{ID: model.WorkerID(id), State: model.WorkerAlive, Incarnation: 1, Offer: model.Offer{Cores: cores, MemoryMiB: memoryMiB}}
	for i := range gpus {
		if w.Offer.Resources == nil {
			w.Offer.Resources = model.Resources{}
		}
		w.Offer.Resources["gpu"] = append(w.Offer.Resources["gpu"], fmt.Sprint(i))
	}
	s.workers = append(s.workers, w)
	return w
}

// app adds a waiting application.
func (s *state) app(id string, executors, cores int, memoryMiB int64) *model.Job {
	p := model.Profile{Cores: cores, MemoryMiB: memoryMiB}
	a := &model.Job{
		ID: model.JobID(id), Number: uint64(len(s.apps)) + 1, State: model.JobWaiting, SubmittedTick: s.tick - 7000,
		Spec:     model.JobSpec{Name: id + ".py", User: "ann", Kind: model.KindTasks, Executors: executors, Profile: p},
		Profiles: map[int]model.Profile{0: p}, Targets: map[int]int{0: executors}, Live: map[int]int{},
	}
	s.apps = append(s.apps, a)
	return a
}

// run puts an executor of an application on a worker.
func (s *state) run(a *model.Job, worker string, cores int, st model.ExecutorState) *model.Executor {
	e := &model.Executor{
		Job: a.ID, ID: a.NextExecutor, Worker: model.WorkerID(worker), Cores: cores, MemoryMiB: a.Spec.Profile.MemoryMiB, State: st,
	}
	a.NextExecutor++
	a.CoresGranted += cores
	a.MemoryGrantedMiB += e.MemoryMiB
	a.State = model.JobRunning
	if st.Live() {
		a.Live[0]++
		a.LiveCores += cores
	} else {
		a.Stopping++
	}
	s.executors = append(s.executors, e)
	return e
}

// driver adds a queued driver.
func (s *state) driver(id string, cores int, memoryMiB int64) *model.Job {
	p := model.Profile{Cores: cores, MemoryMiB: memoryMiB}
	d := &model.Job{
		ID: model.JobID(id), Number: uint64(len(s.drivers)) + 1, State: model.JobWaiting, SubmittedTick: s.tick - 5000,
		Spec:     model.JobSpec{Kind: model.KindDriver, Profile: p, Name: id + ".py", User: "ben"},
		Profiles: map[int]model.Profile{0: p}, Targets: map[int]int{0: 1}, Live: map[int]int{},
	}
	s.drivers = append(s.drivers, d)
	return d
}

// sparkDriver adds a Spark driver. It and its executors each take one core and 512 MiB. It runs on
// worker, or is queued if that is empty.
func (s *state) sparkDriver(id string, worker model.WorkerID) {
	d := s.driver(id, 1, 512)
	d.Spec.SparkSubmit, d.Spec.ExecutorProfile = true, d.Spec.Profile
	if worker != "" {
		d.State, d.Worker = model.JobRunning, worker
		s.executors = append(s.executors, &model.Executor{Job: d.ID, Worker: worker, Cores: 1, MemoryMiB: 512})
	}
}
