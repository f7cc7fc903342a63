//go:build linux

package testcluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// submission is one registration request and its result.
type submission struct {
	name    string
	request string
	app     model.JobID
	err     error
}

// observations records what actually happened, for comparison with the replicated state. It is safe for
// concurrent use.
type observations struct {
	mu       sync.Mutex
	subs     []submission
	starts   map[string]string // executor -> host that started it
	living   map[string]int    // running processes by executor
	faults   []string          // invariant violations seen so far
	single   map[string]int    // running singleton processes by application
	dials    map[string]int    // executor dials by host
	alive    map[string]int    // running processes by job
	most     map[string]int    // peak of alive
	launched int
	// version is the latest process of replacedJob, and dueStarts counts processes by their due time.
	version   string
	dueStarts map[string]int
}

func (l *observations) init() {
	l.starts, l.living = make(map[string]string), make(map[string]int)
	l.single, l.dials = make(map[string]int), make(map[string]int)
	l.alive, l.most = make(map[string]int), make(map[string]int)
	l.dueStarts = make(map[string]int)
}

func (l *observations) submitted(s submission) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.subs = append(l.subs, s)
}

// started records a launch and checks that no executor is launched twice and no singleton overlaps
// its replacement. It assumes that singleton applications have one executor.
func (l *observations) started(host, executor string, leased bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before, twice := l.starts[executor]; twice {
		l.faults = append(l.faults, fmt.Sprintf("executor %s was launched on %s and again on %s", executor, before, host))
	}
	l.starts[executor] = host
	l.living[executor]++
	l.launched++
	app, _, _ := strings.Cut(executor, "/")
	l.alive[app]++
	l.most[app] = max(l.most[app], l.alive[app])
	if leased {
		if l.single[app]++; l.single[app] > 1 {
			l.faults = append(l.faults, fmt.Sprintf("singleton %s was started on %s while another copy ran", executor, host))
		}
	}
}

func (l *observations) ended(executor string, leased bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.living[executor]--
	app, _, _ := strings.Cut(executor, "/")
	l.alive[app]--
	if leased {
		l.single[app]--
	}
}

func (l *observations) dialled(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dials[host]++
}

// Dials returns the number of times executors on host have dialed their drivers.
func (c *Cluster) Dials(host string) int {
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	return c.history.dials[host]
}

// Starts returns the total number of processes started.
func (c *Cluster) Starts() int {
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	return c.history.launched
}

// PeakProcesses returns the peak number of concurrent processes of a job.
func (c *Cluster) PeakProcesses(app model.JobID) int {
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	return c.history.most[string(app)]
}

// ForgetSubmission exempts an application from Check, because a rollback discards it.
func (c *Cluster) ForgetSubmission(name string) {
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	c.history.subs = slices.DeleteFunc(c.history.subs, func(s submission) bool { return s.name == name })
}

// SubmitSummary reports how many registrations were acknowledged.
func (c *Cluster) SubmitSummary() string {
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	acknowledged := 0
	for _, s := range c.history.subs {
		if s.err == nil {
			acknowledged++
		}
	}
	return fmt.Sprintf("%d of %d registrations were acknowledged", acknowledged, len(c.history.subs))
}

// Quiesce heals the network and the disks, restarts stopped masters, and waits until replicas agree,
// accounting matches the running processes, and nothing more can be scheduled. A FakeWorker runs no
// processes, so with one Quiesce waits only for the replicas.
func (c *Cluster) Quiesce() {
	c.t.Helper()
	c.repair()
	if len(c.masters) == 0 {
		return
	}
	c.Until("the cluster is quiescent", quiesceTimeout, func() error {
		c.restartExitedMasters()
		if _, err := c.settled(); err != nil {
			return err
		}
		if len(c.fakes) > 0 {
			return c.agreed()
		}
		return errors.Join(c.agreed(), c.balanced(), c.idle(), c.served())
	})
}

// repair heals the network and the disks, and restarts stopped masters.
func (c *Cluster) repair() {
	c.t.Helper()
	c.Net.Heal()
	c.resetLinks()
	c.disks.repairAll()
	for host := range c.poweredOff {
		c.Net.Isolate(host)
	}
	for _, m := range c.masters {
		if !m.Up() {
			c.RestartMaster(m)
		}
	}
}

// served returns an error if a command application is waiting while cores are free. It assumes one
// core per executor.
func (c *Cluster) served() error {
	v := c.View()
	free := 0
	v.Workers(func(w *model.Worker) bool {
		if w.State == model.WorkerAlive {
			free += max(0, w.Offer.Cores-v.Usage(w.ID).Cores)
		}
		return true
	})
	var errs []error
	v.ActiveApps(func(a *model.Job) bool {
		if a.Spec.Kind == model.KindService && a.Live[0] < a.Spec.Executors && free > 0 {
			errs = append(errs, fmt.Errorf("%s (%s) has %d of %d executors, and %d cores are free", a.ID, a.Spec.Name, a.Live[0], a.Spec.Executors, free))
		}
		return true
	})
	return errors.Join(errs...)
}

// balanced compares the replicated state with the running processes.
func (c *Cluster) balanced() error {
	v := c.View()
	var errs []error
	seen := make(map[model.WorkerID]bool)
	for _, w := range c.workers {
		seen[w.ID()] = true
		errs = append(errs, c.balancedWorker(v, w))
	}
	v.AllExecutors(func(e *model.Executor) bool {
		if !seen[e.Worker] {
			errs = append(errs, fmt.Errorf("%s is on unknown worker %s", e.Ref(), e.Worker))
		}
		return true
	})
	return errors.Join(errs...)
}

func (c *Cluster) balancedWorker(v *fsm.View, w *Worker) error {
	var errs []error
	if w.Up() {
		switch rec, ok := v.Worker(w.ID()); {
		case !ok:
			errs = append(errs, fmt.Errorf("%s is not registered", w.Host))
		case rec.Offer.Fault != "":
			errs = append(errs, fmt.Errorf("%s has a fault: %s", w.Host, rec.Offer.Fault))
		case !rec.State.Up():
			errs = append(errs, fmt.Errorf("%s is %s (%s)", w.Host, rec.State, rec.StateReason))
		}
	}
	cores, memory := 0, int64(0)
	var allocated []model.ExecutorRef
	v.WorkerExecutors(w.ID(), func(e *model.Executor) bool {
		allocated = append(allocated, e.Ref())
		cores += e.Cores
		memory += e.MemoryMiB
		return true
	})
	if used := v.Usage(w.ID()); used.Cores != cores || used.MemoryMiB != memory || used.Executors != len(allocated) {
		errs = append(errs, fmt.Errorf("%s: used %+v, but executors total %d cores and %d MiB", w.Host, used, cores, memory))
	}
	runs := w.Runs()
	slices.SortFunc(allocated, model.ExecutorRef.Compare)
	slices.SortFunc(runs, model.ExecutorRef.Compare)
	if !slices.Equal(allocated, runs) {
		errs = append(errs, fmt.Errorf("%s runs %v, but the state has %v", w.Host, runs, allocated))
	}
	return errors.Join(errs...)
}

// idle returns an error unless every non-terminal executor is RUNNING.
func (c *Cluster) idle() error {
	var errs []error
	c.View().AllExecutors(func(e *model.Executor) bool {
		if e.State != model.ExecutorRunning {
			errs = append(errs, fmt.Errorf("%s is %s", e.Ref(), e.State))
		}
		return true
	})
	return errors.Join(errs...)
}

// Check reports invariant violations. The cluster must be quiescent.
func (c *Cluster) Check() {
	c.t.Helper()
	up := c.Masters()
	for _, m := range up {
		if m.Cluster().IsZero() || m.Cluster() != up[0].Cluster() {
			c.t.Errorf("%s belongs to cluster %s, %s to %s", m.Host, m.Cluster(), up[0].Host, up[0].Cluster())
		}
		if err := m.View().CheckInvariants(); err != nil {
			c.t.Errorf("%s: %v", m.Host, err)
		}
		c.checkSubmissions(m)
	}
	for _, w := range c.workers {
		if w.Exited() {
			c.t.Errorf("worker %s exited unexpectedly: %v", w.Host, w.proc.err)
		}
	}
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	for _, f := range c.history.faults {
		c.t.Error(f)
	}
	for _, e := range slices.Sorted(maps.Keys(c.history.living)) {
		if n := c.history.living[e]; n > 1 {
			c.t.Errorf("executor %s runs %d times", e, n)
		}
	}
}

// checkSubmissions checks that m has each acknowledged application exactly once and no rejected
// one. Once the history is full, applications may have been evicted.
func (c *Cluster) checkSubmissions(m *Master) {
	c.t.Helper()
	v := m.View()
	byName := make(map[string][]model.JobID)
	note := func(a *model.Job) bool {
		byName[a.Spec.Name] = append(byName[a.Spec.Name], a.ID)
		return true
	}
	v.ActiveApps(note)
	v.EndedApps(note)
	full := v.CountEndedApps() >= model.MaxEndedApps
	c.history.mu.Lock()
	defer c.history.mu.Unlock()
	for _, s := range c.history.subs {
		got := byName[s.name]
		switch {
		case full && len(got) == 0:
		case len(got) > 1:
			c.t.Errorf("%s: %s was submitted once but exists as %v", m.Host, s.name, got)
		case s.err == nil && (len(got) == 0 || got[0] != s.app):
			c.t.Errorf("%s: %s was acknowledged as %s but exists as %v", m.Host, s.name, s.app, got)
		case s.err != nil && len(got) > 0 && !errors.Is(s.err, model.ErrOutcomeUnknown):
			c.t.Errorf("%s: %s was rejected (%v) but exists as %v", m.Host, s.name, s.err, got)
		}
	}
}
