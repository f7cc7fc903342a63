package fsm

import (
	"errors"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

// Each case corrupts the state directly and expects the checker to report it.
func TestInvariants_DetectViolations(t *testing.T) {
	t.Parallel()
	edit := func(t *tx, id model.JobID) *model.Job {
		j, _ := t.findJob(id)
		return t.editJob(j)
	}
	app := func(change func(*model.Job)) func(*tx) {
		return func(t *tx) { change(edit(t, sampleApp)) }
	}
	driver := func(change func(*model.Job)) func(*tx) {
		return func(t *tx) { change(edit(t, sampleDriver)) }
	}
	worker := func(id model.WorkerID, change func(*model.Worker)) func(*tx) {
		return func(t *tx) { change(t.editWorker(id)) }
	}
	editExecutor := func(t *tx, id model.ExecutorID) *model.Executor {
		return t.editProcess(&model.Executor{Job: sampleApp, ID: id})
	}
	executor := func(change func(*model.Executor)) func(*tx) {
		return func(t *tx) {
			change(editExecutor(t, 0))
		}
	}
	for _, tc := range []struct {
		name    string
		corrupt func(*tx)
		want    string
	}{
		{"a worker uses more than it offers", worker("w1", func(w *model.Worker) { w.Offer.Cores = 1 }), "worker w1: uses"},
		{"a worker is marked overcommitted and is not", worker("w1", func(w *model.Worker) { w.Overcommitted = true }), "worker w1: uses"},
		{"a gone worker holds executors", worker("w1", func(w *model.Worker) { w.State = model.WorkerDead }), "is DEAD and holds"},
		{"unknown worker state", worker("w1", func(w *model.Worker) { w.State = "SLEEPY" }), `state "SLEEPY"`},
		{"usage too high", func(t *tx) { t.editUsage("w1").Cores++ }, "recorded usage is"},
		{"orphaned usage", func(t *tx) { t.editUsage("w9").Cores++ }, "usage without executors"},
		{"an application miscounts its live executors", app(func(a *model.Job) { a.Live[0]++ }), "counts live"},
		{"an application miscounts its draining executors", app(func(a *model.Job) { a.Draining++ }), "draining executors"},
		{"an application miscounts its stopping executors", app(func(a *model.Job) { a.Stopping++ }), "stopping executors"},
		{"a singleton is replaced before it stops", func(t *tx) {
			edit(t, sampleApp).Spec.Disconnect = model.DisconnectSingleton
			t.moveProcess(editExecutor(t, 0), model.ExecutorDecommissioning, "")
		}, "is a singleton"},
		{"an application miscounts its memory", app(func(a *model.Job) { a.MemoryGrantedMiB-- }), "MiB; recomputed"},
		{"an application miscounts its cores", app(func(a *model.Job) { a.CoresGranted-- }), "counts live"},
		{"an ended application has live executors", app(func(a *model.Job) { a.State = model.JobKilled }), "with live executors"},
		{"a waiting application has had executors", app(func(a *model.Job) { a.State = model.JobWaiting }), "is WAITING but"},
		{"application number ahead of counter", func(t *tx) { t.meta.nextApp = 1 }, "the last number is 0"},
		{"an ended executor appears twice", app(func(a *model.Job) { a.Finished = append(a.Finished, a.Finished[0]) }), "is inconsistent"},
		{"an executor that was never placed", app(func(a *model.Job) { a.NextExecutor = 0 }), "the next ID is 0"},
		{"an executor of no application", func(t *tx) { t.jobs.remove(numKey(1)) }, "its job does not exist"},
		{"an executor on no worker", func(t *tx) { t.workers.remove([]byte("w1")) }, "does not exist"},
		{"terminal executor in active table", executor(func(e *model.Executor) { e.State = model.ExecutorLost }), "in the active table"},
		{"an executor of a profile that is not known", executor(func(e *model.Executor) { e.Profile = 5 }), "profile 5"},
		{"future incarnation", executor(func(e *model.Executor) { e.Incarnation = 9 }), "incarnation 9 is ahead"},
		{"an executor moved to another worker", executor(func(e *model.Executor) { e.Worker = "w2" }), "missing from the index"},
		{"an address is allocated twice", func(t *tx) {
			editExecutor(t, 0).Resources = model.Resources{"gpu": {"0"}}
			editExecutor(t, 2).Resources = model.Resources{"gpu": {"0"}}
		}, "allocated twice"},
		{"missing cached result", func(t *tx) { t.requests.remove([]byte(requestKey("register-1", "ann", ""))) }, "in the eviction order but not cached"},
		{"request with future index", func(t *tx) { t.cacheResult(withID(killDrivers(), "r9", 0), Result{}); t.index = 2 }, "applied at index"},
		{"application missing from request index", func(t *tx) { t.requests.remove([]byte(requestKey("register-1", "ann", ""))) }, "missing from the request index"},
		{"application missing from ended index", func(t *tx) {
			k, _, _ := t.ended[classApps].first()
			t.ended[classApps].remove(k)
		}, "the index of ended jobs differs"},
		{"driver missing from ended index", func(t *tx) {
			k, _, _ := t.ended[classDrivers].first()
			t.ended[classDrivers].remove(k)
		}, "the index of ended jobs differs"},
		{"driver missing from the queue", func(t *tx) {
			k, _, _ := t.queued.first()
			t.queued.remove(k)
		}, "the index of queued drivers differs"},
		{"driver number ahead of counter", func(t *tx) { t.meta.lastDriver = 0 }, `kind "driver"; the last number is 0`},
		{"a driver miscounts its cores", driver(func(d *model.Job) { d.CoresGranted++ }), "counts live"},
		{"a waiting driver has a process", driver(func(d *model.Job) { d.State = model.JobWaiting }), "is WAITING with 1 processes"},
		{"a driver wants two processes", driver(func(d *model.Job) { d.Targets[model.ProfileDefault] = 2 }), "targets map[0:2]"},
		{"a driver is not where its attempt is", driver(func(d *model.Job) { d.Worker = "w2" }), "but its attempt is on w1"},
		{"a killed driver's process is live", driver(func(d *model.Job) { d.Killing = true }), "has no process that is stopping"},
		{"a running driver has an error", driver(func(d *model.Job) { d.Errored = true }), "has an error, but is RUNNING"},
		{"a driver is UNKNOWN", driver(func(d *model.Job) { d.State = model.JobUnknown }), "as only an application can"},
		{"a driver has a later attempt than its latest", driver(func(d *model.Job) {
			d.Finished = []*model.Executor{{Job: d.ID, ID: 7, State: model.ExecutorLost}}
		}), "attempt 7 is out of order"},
		{"an application is being killed", app(func(a *model.Job) { a.Killing = true }), "only a driver has"},
		{"an application is its own driver", app(func(a *model.Job) { a.Spec.Driver = a.ID }), "is not a driver"},
		{"a job with a hold has a wrong ID", app(func(a *model.Job) {
			a.ID, a.Holds = sampleDriver+"0", []model.Hold{{Worker: "w1", Cores: 1}}
		}), "does not match its ID"},
		{"worker missing from gone index", func(t *tx) {
			k, _, _ := t.gone.first()
			t.gone.remove(k)
		}, "missing from the gone index"},
		{"settings that are not valid", func(t *tx) { t.meta.settings = &model.Settings{DefaultCores: -1} }, "settings or counters"},
		{"wrong state hash", func(t *tx) { t.hash.add(Hash{hi: 1, lo: 1}) }, "state hash is"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := populatedWorld(t)
			x := begin(w.f.cur.Load(), w.index+1, 1<<40)
			tc.corrupt(x)
			err := (&View{s: x.commit()}).CheckInvariants()
			if !errors.Is(err, ErrBroken) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("err = %v, want ErrBroken with %q", err, tc.want)
			}
		})
	}
}

func TestApply_InvariantViolation(t *testing.T) {
	t.Parallel()
	w := populatedWorld(t)
	bad := *w.f.cur.Load()
	bad.hash.add(Hash{lo: 1})
	w.f.cur.Store(&bad)
	entry, err := EncodeBatch(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.f.Apply(w.index+1, entry); !errors.Is(err, ErrBroken) {
		t.Errorf("err = %v, want ErrBroken", err)
	}
	if w.v().Index() != w.index {
		t.Error("entry was applied despite the violation")
	}
}

func TestChecker_LimitsViolations(t *testing.T) {
	t.Parallel()
	c := &checker{}
	for i := range 3 * maxViolations {
		c.bad("complaint %d", i)
	}
	if len(c.errs) != maxViolations || c.more != 2*maxViolations {
		t.Errorf("%d complaints and %d more, want %d and %d", len(c.errs), c.more, maxViolations, 2*maxViolations)
	}
}
