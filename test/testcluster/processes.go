//go:build linux

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// firstPID is the base of simulated PIDs.
const firstPID = 1000

var errAgentGone = errors.New("the agent was killed")

// processes simulates one host's process table and supervisor state. It outlives the worker.
type processes struct {
	host    string
	rate    float64 // clock speed
	run     func(req supervisor.StartRequest) program
	history *observations

	mu         sync.Mutex
	all        map[string]*simProcess
	nextPID    int
	supervisor *supervisorConn // nil while no agent is attached
	kept       *time.Timer
	lease      supervisor.Lease
	tries      int           // launches that failed with command not found
	ends       []*time.Timer // lease expiry timers
	argv       []string      // replaces every command, if set
	startDelay time.Duration
	renewals   int // of the lease
}

// simProcess is a simulated process. It stays in the table after exit until Forget.
type simProcess struct {
	entry supervisor.Entry
	term  chan struct{} // closed by SIGTERM
	kill  chan struct{} // closed by SIGKILL
	asked bool          // the supervisor signaled it
	over  bool          // its lease expired
	lease bool          // it runs under a lease
	gone  chan struct{} // closed on exit
}

func newProcesses(host string, rate float64, history *observations, run func(supervisor.StartRequest) program) *processes {
	return &processes{host: host, rate: rate, run: run, history: history, all: make(map[string]*simProcess), nextPID: firstPID}
}

// incarnation is one run of the worker daemon.
type incarnation struct {
	ps   *processes
	mu   sync.Mutex
	dead bool
}

// open connects this incarnation to the simulated supervisor.
func (l *incarnation) open(_ context.Context, worker string, _ []supervisor.Proc) (workerd.Runner, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dead {
		return nil, errAgentGone
	}
	return l.ps.attach(worker), nil
}

// end simulates a worker crash.
func (l *incarnation) end() {
	l.mu.Lock()
	l.dead = true
	l.mu.Unlock()
	l.ps.mu.Lock()
	e := l.ps.supervisor
	l.ps.mu.Unlock()
	if e != nil {
		e.lose(errAgentGone)
	}
}

func (ps *processes) attach(worker string) *supervisorConn {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.kept != nil {
		ps.kept.Stop()
		ps.kept = nil
	}
	e := &supervisorConn{ps: ps, worker: worker, events: make(chan supervisor.Event), wake: make(chan struct{}, 1), over: make(chan struct{})}
	ps.supervisor = e
	go e.pump()
	return e
}

// running lists the processes that have not exited.
func (ps *processes) running() []model.ExecutorRef {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	var out []model.ExecutorRef
	for _, key := range slices.Sorted(maps.Keys(ps.all)) {
		if p := ps.all[key]; p.entry.State != supervisor.StateExited {
			if ref, err := model.ParseExecutorRef(key); err == nil {
				out = append(out, ref)
			}
		}
	}
	return out
}

// killAll sends SIGKILL to every process without waiting.
func (ps *processes) killAll() {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.all {
		p.signal(syscall.SIGKILL)
	}
}

// vanish simulates power loss: running processes disappear without an exit status.
func (ps *processes) vanish() {
	ps.killAll()
	ps.mu.Lock()
	defer ps.mu.Unlock()
	maps.DeleteFunc(ps.all, func(_ string, p *simProcess) bool { return p.entry.State != supervisor.StateExited })
	if ps.kept != nil {
		ps.kept.Stop()
		ps.kept = nil
	}
}

// shutdown kills every process and waits for it to exit.
func (ps *processes) shutdown() {
	ps.killAll()
	ps.mu.Lock()
	var left []*simProcess
	for _, p := range ps.all {
		left = append(left, p)
	}
	if ps.kept != nil {
		ps.kept.Stop()
	}
	ps.dropLease()
	ps.mu.Unlock()
	for _, p := range left {
		<-p.gone
	}
}

// signal is called with the lock held.
func (p *simProcess) signal(sig syscall.Signal) {
	if p.entry.State == supervisor.StateExited {
		return
	}
	p.asked = true
	ch := p.term
	if sig == syscall.SIGKILL {
		ch = p.kill
	}
	select {
	case <-ch:
	default:
		close(ch)
	}
}

func (ps *processes) start(req supervisor.StartRequest) (supervisor.Started, error) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.all[req.Key] != nil {
		return supervisor.Started{}, &supervisor.Error{Reason: supervisor.ReasonDuplicateKey, Detail: req.Key}
	}
	if ps.argv != nil {
		req.Argv = ps.argv
	}
	if missing(ps.host, req.Argv) {
		ps.tries++
		return supervisor.Started{}, &supervisor.Error{Reason: supervisor.ReasonCommandNotFound, Detail: req.Argv[0]}
	}
	if req.Leased && ps.lease.TermAt <= ps.sinceBoot() {
		return supervisor.Started{}, &supervisor.Error{Reason: supervisor.ReasonLeaseOver, Detail: req.Key}
	}
	ps.nextPID++
	p := &simProcess{lease: req.Leased, term: make(chan struct{}), kill: make(chan struct{}), gone: make(chan struct{})}
	p.entry = supervisor.Entry{
		Key: req.Key, State: supervisor.StateRunning,
		Proc: supervisor.Proc{PID: ps.nextPID, StartTicks: uint64(ps.nextPID), BootID: ps.host}, //nolint:gosec // small
	}
	ps.all[req.Key] = p
	ps.history.started(ps.host, req.Key, req.Leased)
	ps.history.startedRecurring(req.Key, req.Env)
	prog := ps.run(req)
	go func() {
		defer close(p.gone)
		x := prog(p.term, p.kill)
		ps.ended(p, x)
	}()
	return supervisor.Started{Proc: p.entry.Proc}, nil
}

func (ps *processes) ended(p *simProcess, x supervisor.Exit) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	x.Time, x.KillRequested, x.LeaseOver = time.Now().UTC(), p.asked, p.over
	p.entry.State, p.entry.Stuck, p.entry.Exit = supervisor.StateExited, false, &x
	ps.history.ended(p.entry.Key, p.lease)
	if ps.all[p.entry.Key] == p && ps.supervisor != nil {
		ps.supervisor.emit(supervisor.Event{Kind: supervisor.EventExited, Entry: p.entry})
	}
}

// markStuck reports a process that survived SIGKILL.
func (ps *processes) markStuck(p *simProcess) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p.entry.State == supervisor.StateExited || p.entry.Stuck {
		return
	}
	p.entry.Stuck = true
	if ps.supervisor != nil {
		ps.supervisor.emit(supervisor.Event{Kind: supervisor.EventStuck, Entry: p.entry})
	}
}

// killExternally simulates a SIGKILL that the supervisor did not send.
func (ps *processes) killExternally(key string) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.all[key]
	if p == nil || p.entry.State == supervisor.StateExited {
		return false
	}
	select {
	case <-p.kill:
	default:
		close(p.kill)
	}
	return true
}

// renew replaces the lease. Leased processes are terminated when it expires.
func (ps *processes) renew(l supervisor.Lease) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.dropLease()
	ps.lease = l
	ps.renewals++
	now := ps.sinceBoot()
	in := func(at time.Duration) time.Duration { return time.Duration(float64(at-now) / ps.rate) }
	ps.ends = []*time.Timer{
		time.AfterFunc(in(l.TermAt), func() { ps.expire(l, syscall.SIGTERM) }),
		time.AfterFunc(in(l.KillAt), func() { ps.expire(l, syscall.SIGKILL) }),
	}
}

// dropLease is called with the lock held.
func (ps *processes) dropLease() {
	for _, t := range ps.ends {
		t.Stop()
	}
	ps.ends = nil
}

func (ps *processes) expire(l supervisor.Lease, sig syscall.Signal) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.all {
		if p.lease && ps.lease == l && p.entry.State != supervisor.StateExited {
			p.over = true
			p.signal(sig)
		}
	}
}

// sinceBoot is the host's CLOCK_BOOTTIME, scaled by rate. Time in a synctest bubble starts at
// 2000-01-01 00:00 UTC.
func (ps *processes) sinceBoot() time.Duration {
	passed := time.Since(time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC))
	return time.Hour + time.Duration(float64(passed)*ps.rate)
}

// supervisorConn is the worker's connection to the simulated supervisor.
type supervisorConn struct {
	ps     *processes
	worker string
	events chan supervisor.Event
	wake   chan struct{}
	over   chan struct{} // closed when the connection is lost or closed

	mu    sync.Mutex
	queue []supervisor.Event
	keep  time.Duration
	since time.Time
	err   error
}

var _ workerd.Runner = (*supervisorConn)(nil)

// emit queues an event without blocking.
func (e *supervisorConn) emit(ev supervisor.Event) {
	e.mu.Lock()
	e.queue = append(e.queue, ev)
	e.mu.Unlock()
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

func (e *supervisorConn) pump() {
	defer close(e.events)
	for {
		e.mu.Lock()
		batch := e.queue
		e.queue = nil
		e.mu.Unlock()
		for _, ev := range batch {
			select {
			case e.events <- ev:
			case <-e.over:
				return
			}
		}
		select {
		case <-e.wake:
		case <-e.over:
			return
		}
	}
}

// lose closes the connection and kills all processes, after the Keep window if one is set.
func (e *supervisorConn) lose(why error) {
	e.mu.Lock()
	first := e.err == nil
	if first {
		e.err = why
		close(e.over)
	}
	left := e.keep - time.Since(e.since)
	e.mu.Unlock()
	if !first {
		return
	}
	e.ps.mu.Lock()
	if e.ps.supervisor == e {
		e.ps.supervisor = nil
		if left > 0 {
			e.ps.kept = time.AfterFunc(left, e.ps.killAll)
		}
	}
	e.ps.mu.Unlock()
	if left <= 0 {
		e.ps.killAll()
	}
}

func (e *supervisorConn) check(ctx context.Context) error {
	if err := e.Err(); err != nil {
		return fmt.Errorf("%w: %w", supervisor.ErrDisconnected, err)
	}
	return ctx.Err()
}

func (e *supervisorConn) Info() supervisor.Info {
	return supervisor.Info{
		Version: supervisor.ProtocolVersion, WorkerID: e.worker,
		Proc: supervisor.Proc{PID: 1, BootID: e.ps.host}, LimitsError: "processes are simulated",
	}
}

func (e *supervisorConn) Events() <-chan supervisor.Event { return e.events }

func (e *supervisorConn) Err() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.err
}

func (e *supervisorConn) Start(ctx context.Context, req supervisor.StartRequest) (supervisor.Started, error) {
	if err := e.check(ctx); err != nil {
		return supervisor.Started{}, err
	}
	e.ps.mu.Lock()
	delay := e.ps.startDelay
	e.ps.mu.Unlock()
	if delay > 0 {
		if err := retry.Sleep(ctx, delay); err != nil {
			return supervisor.Started{}, err
		}
	}
	return e.ps.start(req)
}

func (e *supervisorConn) Kill(ctx context.Context, key string, grace time.Duration) error {
	if err := e.check(ctx); err != nil {
		return err
	}
	e.ps.mu.Lock()
	defer e.ps.mu.Unlock()
	p := e.ps.all[key]
	switch {
	case p == nil:
		return &supervisor.Error{Reason: supervisor.ReasonUnknownKey, Detail: key}
	case p.entry.State == supervisor.StateExited:
		return &supervisor.Error{Reason: supervisor.ReasonNotRunning, Detail: key}
	}
	p.signal(syscall.SIGTERM)
	go func() {
		t := time.NewTimer(grace)
		defer t.Stop()
		select {
		case <-t.C:
		case <-p.gone:
			return
		}
		e.ps.mu.Lock()
		p.signal(syscall.SIGKILL)
		e.ps.mu.Unlock()
		t.Reset(supervisor.DefaultStuckAfter)
		select {
		case <-t.C:
			e.ps.markStuck(p)
		case <-p.gone:
		}
	}()
	return nil
}

func (e *supervisorConn) List(ctx context.Context) ([]supervisor.Entry, error) {
	if err := e.check(ctx); err != nil {
		return nil, err
	}
	e.ps.mu.Lock()
	defer e.ps.mu.Unlock()
	var out []supervisor.Entry
	for _, key := range slices.Sorted(maps.Keys(e.ps.all)) {
		out = append(out, e.ps.all[key].entry)
	}
	return out, nil
}

func (e *supervisorConn) Forget(ctx context.Context, key string) error {
	if err := e.check(ctx); err != nil {
		return err
	}
	e.ps.mu.Lock()
	defer e.ps.mu.Unlock()
	p := e.ps.all[key]
	switch {
	case p == nil:
		return &supervisor.Error{Reason: supervisor.ReasonUnknownKey, Detail: key}
	case p.entry.State != supervisor.StateExited:
		return &supervisor.Error{Reason: supervisor.ReasonStillRunning, Detail: key}
	}
	delete(e.ps.all, key)
	return nil
}

func (e *supervisorConn) Keep(ctx context.Context, d time.Duration) error {
	if err := e.check(ctx); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.keep, e.since = d, time.Now()
	return nil
}

func (e *supervisorConn) Lease(ctx context.Context, l supervisor.Lease) error {
	if err := e.check(ctx); err != nil {
		return err
	}
	e.ps.renew(l)
	return nil
}

func (e *supervisorConn) Shutdown(ctx context.Context, _ time.Duration) error {
	e.mu.Lock()
	e.keep = 0
	e.mu.Unlock()
	e.lose(errors.New("shut down"))
	e.ps.mu.Lock()
	var left []*simProcess
	for _, p := range e.ps.all {
		left = append(left, p)
	}
	e.ps.mu.Unlock()
	for _, p := range left {
		select {
		case <-p.gone:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (e *supervisorConn) Close() error {
	e.lose(errors.New("closed"))
	return nil
}
