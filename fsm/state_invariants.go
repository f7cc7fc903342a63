package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// checker collects invariant violations, up to a limit that keeps the error readable.
type checker struct {
	s    *state
	errs []error
	more int
}

const maxViolations = 20

func (c *checker) bad(format string, args ...any) {
	if len(c.errs) == maxViolations {
		c.more++
		return
	}
	c.errs = append(c.errs, fmt.Errorf(format, args...))
}

// checkInvariants validates all records and verifies derived data against them.
func (s *state) checkInvariants() error {
	c := &checker{s: s}
	if err := s.meta.settings.Validate(); err != nil || s.meta.nextApp == 0 {
		c.bad("settings or counters: next application %d: %v", s.meta.nextApp, err)
	}
	c.checkWorkers()
	c.checkAllocated()
	c.checkHolds()
	c.checkDerived()
	c.s.jobs.walk(nil, func(j *model.Job) bool { c.checkJob(j); return true })
	c.checkExecutors()
	c.checkJobIndexes()
	c.checkAllDriverApps()
	c.checkUserServers()
	c.checkSecrets()
	c.checkRemovals()
	c.checkBacklogs()
	c.checkCharges()
	c.checkHistory()
	c.checkLedger()
	c.checkNamedJobs()
	c.checkRequests()
	c.checkAccess()
	c.checkIndexes()
	if got := s.recomputeHash(); got != s.hash {
		c.bad("state hash is %s, recomputed %s", s.hash, got)
	}
	if len(c.errs) == 0 {
		return nil
	}
	if c.more > 0 {
		c.errs = append(c.errs, fmt.Errorf("and %d more", c.more))
	}
	return fmt.Errorf("%w at index %d: %w", ErrBroken, s.index, errors.Join(c.errs...))
}

func (c *checker) checkWorkers() {
	usage := map[model.WorkerID]*model.Usage{}
	c.s.executors.walk(nil, func(e *model.Executor) bool {
		if usage[e.Worker] == nil {
			usage[e.Worker] = &model.Usage{}
		}
		charge(usage[e.Worker], e)
		return true
	})
	c.s.usage.tree.walk(func(k string, u *model.Usage) bool {
		if usage[model.WorkerID(k)] == nil {
			c.bad("worker %s: usage without executors: %+v", k, *u)
		}
		return true
	})
	for _, id := range slices.Sorted(maps.Keys(usage)) {
		if _, ok := c.s.worker(id); !ok {
			c.bad("worker %s: holds executors and does not exist", id)
		}
	}
	gone := 0
	c.s.workers.walk(nil, func(w *model.Worker) bool {
		want := model.Usage{}
		if b := usage[w.ID]; b != nil {
			want = *b
		}
		c.checkWorker(w, want)
		if w.State.Gone() {
			gone++
		}
		return true
	})
	if gone > model.MaxGoneWorkers {
		c.bad("%d gone workers, the limit is %d", gone, model.MaxGoneWorkers)
	}
}

func (c *checker) checkWorker(w *model.Worker, want model.Usage) {
	if got := c.s.used(w.ID); !sameUsage(got, want) {
		c.bad("worker %s: recorded usage is %+v, its executors hold %+v", w.ID, got, want)
	}
	flagIsRight := holdsOverbooked(w.Offer, want)
	if w.Overcommitted {
		flagIsRight = !holds(w.Offer, want)
	}
	if !flagIsRight {
		c.bad("worker %s: uses %+v of %d cores and %d MiB with overcommitted=%t",
			w.ID, want, w.Offer.Cores, w.Offer.MemoryMiB, w.Overcommitted)
	}
	if w.State.Gone() && want.Executors > 0 {
		c.bad("worker %s: is %s and holds %d executors", w.ID, w.State, want.Executors)
	}
	wrongUpState := w.State.Up() && w.State != w.UpState(want.Holds())
	if !slices.Contains(model.WorkerStates(), w.State) || wrongUpState {
		c.bad("worker %s: state %q, holding %d executors, under drain %+v", w.ID, w.State, want.Executors, w.Drain)
	}
	noDeadline := w.State == model.WorkerRestarting && w.RestartUntil <= 0
	if noDeadline || w.RestartUntil > w.StateTick+model.MaxRestartMs || w.LastContactTick < 0 {
		c.bad("worker %s: is %s since %d with restart deadline %d, last contact at %d",
			w.ID, w.State, w.StateTick, w.RestartUntil, w.LastContactTick)
	}
	if validID("worker", string(w.ID)) != nil || w.Offer.Validate() != nil || w.Incarnation == 0 || w.StateTick < 0 {
		c.bad("worker %q: id, offer, incarnation or tick is not valid", w.ID)
	}
	for name, addrs := range want.Resources {
		if len(slices.Compact(slices.Sorted(slices.Values(addrs)))) != len(addrs) {
			c.bad("worker %s: an address of %s is allocated twice: %v", w.ID, name, addrs)
		}
	}
}

func sameUsage(a, b model.Usage) bool {
	if a.Cores != b.Cores || a.MemoryMiB != b.MemoryMiB || a.Executors != b.Executors ||
		len(a.Resources) != len(b.Resources) {
		return false
	}
	for name, addrs := range a.Resources {
		if !slices.Equal(slices.Sorted(slices.Values(addrs)), slices.Sorted(slices.Values(b.Resources[name]))) {
			return false
		}
	}
	return true
}

func (c *checker) checkJob(a *model.Job) {
	last := c.s.meta.nextApp - 1
	if a.IsDriver() {
		last = c.s.meta.lastDriver
	}
	if rowOfID(a.ID) != rowOf(a) || a.Number > last || a.Number == 0 {
		c.bad("job %q has number %d and kind %q; the last number is %d", a.ID, a.Number, a.Spec.Kind, last)
	}
	if !slices.Contains(model.JobStates(), a.State) {
		c.bad("job %s: state %q", a.ID, a.State)
	}
	live := map[int]int{}
	var stopping, draining, cores, liveCores, leaving int
	var memoryMiB int64
	c.s.executors.walk(jobKey(a), func(e *model.Executor) bool {
		cores += e.Cores
		memoryMiB += e.MemoryMiB
		if e.Leaving && !a.IsDriver() {
			leaving += e.Cores
		}
		if isDraining(e) {
			draining++
		}
		if e.State.Live() {
			live[e.Profile]++
			liveCores += e.Cores
		} else {
			stopping++
		}
		return true
	})
	if memoryMiB != a.MemoryGrantedMiB {
		c.bad("job %s: counts %d MiB; recomputed %d", a.ID, a.MemoryGrantedMiB, memoryMiB)
	}
	if liveCores != a.LiveCores {
		c.bad("job %s: counts %d live cores; recomputed %d", a.ID, a.LiveCores, liveCores)
	}
	if draining != a.Draining {
		c.bad("job %s: counts %d draining executors; recomputed %d", a.ID, a.Draining, draining)
	}
	if stopping != a.Stopping {
		c.bad("job %s: counts %d stopping executors; recomputed %d", a.ID, a.Stopping, stopping)
	}
	if !maps.Equal(live, a.Live) || cores != a.CoresGranted || leaving != a.CoresLeaving {
		c.bad("job %s: counts live %v and %d cores (%d leaving); recomputed %v, %d and %d",
			a.ID, a.Live, a.CoresGranted, a.CoresLeaving, live, cores, leaving)
	}
	if a.State.Terminal() && len(live) > 0 {
		c.bad("job %s: is %s with live executors %v", a.ID, a.State, live)
	}
	hadExecutors := cores > 0 || len(a.Finished) > 0
	if a.State == model.JobWaiting && hadExecutors && !a.IsDriver() {
		c.bad("job %s: is %s but has had executors", a.ID, a.State)
	}
	if a.EndedTick < 0 || len(a.Failures) > model.MaxFailuresKept || profilesInUse(a.Targets) > model.MaxProfiles {
		c.bad("job %s: %d failures, %d profiles, ended at tick %d",
			a.ID, len(a.Failures), len(a.Profiles), a.EndedTick)
	}
	c.checkFinished(a)
	c.checkBatch(a)
	if a.Replacing {
		c.checkReplacing(a)
	}
	if a.IsDriver() {
		c.checkDriver(a)
	} else {
		c.checkApp(a)
	}
}

func (c *checker) checkFinished(a *model.Job) {
	limit := maxFinished(a)
	if len(a.Finished) > limit {
		c.bad("job %s: keeps %d ended executors, the limit is %d", a.ID, len(a.Finished), limit)
	}
	seen := make(map[model.ExecutorID]bool, len(a.Finished))
	for _, e := range a.Finished {
		_, alive := c.s.executors.get(processKey(e.Ref()))
		badID := seen[e.ID] || e.Job != a.ID || e.ID < 0 || e.ID >= a.NextExecutor
		if alive || badID || !e.State.Terminal() {
			c.bad("job %s: terminated executor %s in state %s is inconsistent", a.ID, e.Ref(), e.State)
		}
		seen[e.ID] = true
	}
}

func (c *checker) checkExecutors() {
	c.s.executors.tree.walk(func(key string, en *entry[model.Executor]) bool {
		k, e := []byte(key), en.rec
		a, ok := c.s.job(e.Job)
		switch {
		case !ok:
			c.bad("executor %s: its job does not exist", e.Ref())
			return true
		case !bytes.Equal(k, processKey(e.Ref())) || e.ID < 0 || e.ID >= a.NextExecutor:
			c.bad("executor %s: invalid key or ID; the next ID is %d", e.Ref(), a.NextExecutor)
		case !slices.Contains(model.ExecutorStates(), e.State) || e.State.Terminal():
			c.bad("executor %s: state %q in the active table", e.Ref(), e.State)
		}
		if _, known := a.Profiles[e.Profile]; !known {
			c.bad("executor %s: profile %d does not exist", e.Ref(), e.Profile)
		}
		liveButLeaving := e.Leaving && e.State.Live()
		decommissioningButStaying := e.State == model.ExecutorDecommissioning && !e.Leaving
		if liveButLeaving || decommissioningButStaying {
			c.bad("executor %s: is %s with leaving=%t", e.Ref(), e.State, e.Leaving)
		}
		replaceable := e.PreemptTick == 0 || model.Unmet(a, e.Profile) > 0
		if e.Leaving && !a.IsDriver() && a.Spec.Policy().Singleton && replaceable {
			c.bad("executor %s: is a singleton, but its cores are released for replacements", e.Ref())
		}
		if e.Cores < 1 || e.MemoryMiB < 0 {
			c.bad("executor %s: holds %d cores and %d MiB", e.Ref(), e.Cores, e.MemoryMiB)
		}
		if w, found := c.s.worker(e.Worker); found && e.Incarnation > w.Incarnation {
			c.bad("executor %s: incarnation %d is ahead of its worker's %d", e.Ref(), e.Incarnation, w.Incarnation)
		}
		if _, found := c.s.byWorker.tree.get(byWorkerKey(e.Worker, k)); !found {
			c.bad("executor %s: is missing from the index of worker %s", e.Ref(), e.Worker)
		}
		return true
	})
	if c.s.byWorker.n != c.s.executors.n {
		c.bad("%d executors, %d in the index by worker", c.s.executors.n, c.s.byWorker.n)
	}
}

func (c *checker) checkRequests() {
	if c.s.requests.n > model.MaxCachedResults || c.s.reqOrder.n != c.s.requests.n {
		c.bad("%d cached results, %d in the eviction order, the limit is %d",
			c.s.requests.n, c.s.reqOrder.n, model.MaxCachedResults)
	}
	var last uint64
	c.s.reqOrder.tree.walk(func(_, id string) bool {
		r, ok := c.s.requests.get([]byte(id))
		if !ok {
			c.bad("request %s: in the eviction order but not cached", id)
			return true
		}
		if r.index < last || r.index > c.s.index || len(r.result) > model.MaxCachedResultBytes {
			c.bad("request %s: applied at index %d after %d, with a result of %d bytes",
				id, r.index, last, len(r.result))
		}
		last = r.index
		return true
	})
}

func (c *checker) checkIndexes() {
	var reqs, gone, spark int
	c.s.jobs.walk(nil, func(a *model.Job) bool {
		if _, cached := c.s.requests.get([]byte(jobRequest(a))); !cached && a.RequestID != "" {
			reqs++
			if n, ok := c.s.byReq.tree.get([]byte(jobRequest(a))); !ok || n != rowOf(a) {
				c.bad("job %s: missing from the request index", a.ID)
			}
		}
		if inSparkIndex(a) {
			spark++
		}
		return true
	})
	c.s.workers.walk(nil, func(w *model.Worker) bool {
		if w.State.Gone() {
			gone++
			if _, ok := c.s.gone.tree.get(goneKey(w)); !ok {
				c.bad("worker %s: missing from the gone index", w.ID)
			}
		}
		return true
	})
	got := [3]int{c.s.byReq.n, c.s.gone.n, c.s.spark.n}
	if want := [3]int{reqs, gone, spark}; got != want {
		c.bad("indexes have %v entries, want %v (by request, gone, Spark)", got, want)
	}
}

// recomputeHash computes the state hash from scratch.
func (s *state) recomputeHash() Hash {
	var hr hasher
	h := hr.meta(&s.meta)
	s.masters.walk(nil, func(m *model.Master) bool { h.add(hr.master(m)); return true })
	s.workers.walk(nil, func(w *model.Worker) bool {
		h.add(hr.worker(w))
		h.add(hr.offer(w))
		return true
	})
	s.jobs.walk(nil, func(a *model.Job) bool {
		h.add(hr.job(a))
		h.add(hr.spec(a))
		for _, e := range a.Finished {
			h.add(hr.finished(e))
		}
		return true
	})
	s.executors.walk(nil, func(e *model.Executor) bool { h.add(hr.executor(e)); return true })
	s.requests.walk(nil, func(r *cachedResult) bool { h.add(hr.request(r)); return true })
	s.audit.walk(nil, func(l *model.AuditLine) bool { h.add(hr.auditLine(l)); return true })
	s.servers.walk(nil, func(c *model.UserServer) bool { h.add(hr.userServer(c)); return true })
	s.secrets.walk(nil, func(x *model.StoredSecret) bool { h.add(hr.secret(x)); return true })
	s.removals.walk(nil, func(r *model.Removal) bool { h.add(hr.removal(r)); return true })
	s.uids.walk(nil, func(user *string) bool { h.add(hr.uid(user)); return true })
	s.namedJobs.walk(nil, func(j *model.NamedJob) bool { h.add(hr.namedJob(j)); return true })
	s.tokens.walk(nil, func(t *model.Token) bool { h.add(hr.token(t)); return true })
	s.history.walk(nil, func(j *model.HistoryRecord) bool { h.add(hr.history(j)); return true })
	s.ledger.walk(nil, func(r *model.UsageRecord) bool { h.add(hr.usageRecord(r)); return true })
	return h
}

// checkApp checks how an application depends on the driver that has registered it.
func (c *checker) checkApp(a *model.Job) {
	cannotWait := a.State.Terminal() || a.Spec.Driver == "" || len(a.Live) > 0
	if a.ContextStopped && cannotWait {
		c.bad("application %s: waits for driver %q, but is %s with live executors %v",
			a.ID, a.Spec.Driver, a.State, a.Live)
	}
	if a.Killing || a.Errored || a.Attempt != 0 || a.IsUserServer() {
		c.bad("application %s: has fields that only a driver has", a.ID)
	}
	if a.Spec.Driver != "" && !model.ValidDriverID(a.Spec.Driver) {
		c.bad("application %s: %q is not a driver", a.ID, a.Spec.Driver)
	}
	if a.Spec.Driver == "" || a.State.Terminal() {
		return
	}
	if d, ok := c.s.job(a.Spec.Driver); !ok || d.State != model.JobRunning || a.Spec.Attempt != d.Attempt {
		c.bad("application %s: is %s but attempt %d of driver %s has terminated",
			a.ID, a.State, a.Spec.Attempt, a.Spec.Driver)
	}
}

// checkDriver checks that a driver has at most one process, which is its latest attempt and decides its state.
func (c *checker) checkDriver(d *model.Job) {
	e, present := c.s.executors.get(processKey(d.Ref()))
	processes := d.Live[model.ProfileDefault] + d.Stopping
	running := d.State == model.JobRunning
	if running != present || present != (processes > 0) || processes > 1 {
		c.bad("driver %s: is %s with %d processes, and attempt %d has active=%t",
			d.ID, d.State, processes, d.Attempt, present)
	}
	if d.Attempt < 0 || model.ExecutorID(d.Attempt) >= d.NextExecutor || d.Targets[model.ProfileDefault] != 1 {
		c.bad("driver %s: attempt %d, next attempt %d, targets %v", d.ID, d.Attempt, d.NextExecutor, d.Targets)
	}
	if present && e.Worker != d.Worker {
		c.bad("driver %s: is on worker %s, but its attempt is on %s", d.ID, d.Worker, e.Worker)
	}
	if d.Killing && d.Stopping == 0 {
		c.bad("driver %s: is being killed, but has no process that is stopping", d.ID)
	}
	if d.Errored && d.State != model.JobFailed {
		c.bad("driver %s: has an error, but is %s", d.ID, d.State)
	}
	if d.Spec.Driver != "" || d.State == model.JobUnknown {
		c.bad("driver %s: has the driver %q or the state %s, as only an application can", d.ID, d.Spec.Driver, d.State)
	}
	last := model.ExecutorID(0)
	for _, old := range d.Finished {
		if old.ID <= last || int(old.ID) > d.Attempt {
			c.bad("driver %s: terminated attempt %d is out of order", d.ID, old.ID)
		}
		last = old.ID
	}
}

// checkAccess checks the audit trail and the tokens.
func (c *checker) checkAccess() {
	c.checkAudit()
	if limit := c.s.meta.maxTokens(); c.s.tokens.n > limit {
		c.bad("%d tokens, the limit is %d", c.s.tokens.n, limit)
	}
	c.s.tokens.tree.walk(func(k string, en *entry[model.Token]) bool {
		t := en.rec
		_, err := model.ParseRole(string(t.Role))
		wrongID := t.ID != t.Hash.ID() || k != string(t.ID)
		if err != nil || model.ValidTokenName(t.Name) != nil || wrongID || t.ExpiresTick < 0 {
			c.bad("token %s: name %q, role %q, expiry or hash is not valid", t.ID, t.Name, t.Role)
		}
		return true
	})
}
