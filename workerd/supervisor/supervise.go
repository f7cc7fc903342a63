//go:build linux

package supervisor

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
	"github.com/hearthd/hearth/workerd/supervisor/logfile"
)

// entry is a supervised process tree. streams and cgroup belong to the start request until the
// process runs, then to supervise. The other fields in the first group are immutable.
type entry struct {
	key             string
	id              identity
	user            *User // nil for the supervisor's own
	leased          bool
	managesChildren bool // see StartRequest.ManagesChildren
	limitSpec       limits.Spec
	mainExited      chan struct{}     // closed when the main process was reaped
	killAtChanged   chan struct{}     // signalled when killAt is set or moved earlier
	streams         []*logfile.Stream // stdout and stderr
	cgroup          *limits.Group

	// Guarded by Server.mu.
	state            State
	proc             Proc
	shim             *shimProc // the main process's parent, or nil if that is the supervisor
	reaped           bool      // the main process has exited and been reaped
	treeGone         bool      // no descendants remained when it was reaped
	status           unix.WaitStatus
	reapedAt         time.Time
	killGroup        func()    // set if its process group was not killed then; see killGroupOfZombie
	killing          bool      // killAt is valid
	killWasRequested bool      // a kill was requested before the process exited
	killAt           time.Time // when SIGTERM turns into SIGKILL
	stuck            bool      // a process has survived SIGKILL for Config.StuckAfter
	leaseOver        bool      // the lease expired while it was running
	exit             *Exit
	unsaved          bool // writing the exit log failed; sweep retries

	// What the reaped processes used. Guarded by Server.mu.
	cpu    time.Duration
	maxRSS int64 // bytes
	// What limits.Usage.Peak needs besides, in bytes: the size of the shim, and the largest samples of the entry's
	// memory and of one process's mapped files. Guarded by Server.mu.
	shimRSS, maxSample, maxMapped int64

	meter   meter
	sharing sharing
}

func newEntry(key string, id identity) *entry {
	return &entry{
		key: key, id: id, state: StateStarting,
		mainExited: make(chan struct{}), killAtChanged: make(chan struct{}, 1),
	}
}

// loadedEntry restores an entry from the exit log.
func loadedEntry(e Entry) *entry {
	return &entry{key: e.Key, state: StateExited, proc: e.Proc, exit: e.Exit}
}

// view returns the public form of e. The caller holds mu.
func (e *entry) view() Entry {
	return Entry{
		Key: e.key, State: e.state, Proc: e.proc, Exit: e.exit,
		Killing: e.killing && e.state == StateRunning, Stuck: e.stuck && e.state == StateRunning,
	}
}

// killOrigin says why an entry is killed.
type killOrigin int

const (
	// killRequested is a kill by the agent, an expired lease or a shutdown. It sets Exit.KillRequested.
	killRequested killOrigin = iota
	// killCleanUp is the supervisor's own removal of leftovers, or of a start that has failed.
	killCleanUp
)

// requestKill starts killing e, with SIGKILL due at the given time. Later requests can only move
// that earlier.
func (s *Server) requestKill(e *entry, at time.Time, origin killOrigin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	alreadyDue := e.killing && !at.Before(e.killAt)
	if e.state == StateExited || alreadyDue {
		return
	}
	e.killing, e.killAt = true, at
	if origin == killRequested && !e.reaped {
		e.killWasRequested = true
	}
	select {
	case e.killAtChanged <- struct{}{}:
	default:
	}
}

// signalGroup signals e's process group unless the main process was reaped, after which the group
// ID could be reused. The caller holds mu.
func (s *Server) signalGroup(e *entry, sig unix.Signal) {
	if e.proc.PID > 0 && !e.reaped {
		_ = unix.Kill(-e.proc.PID, sig) // ESRCH if the main process left its group and the group is empty
	}
}

// supervise waits for e to exit or be killed, cleans up and records the exit.
func (s *Server) supervise(e *entry) {
	defer s.active.Done()
	warning := ""
	select {
	case <-e.mainExited:
		warning = s.awaitBackground(e)
		s.requestKill(e, time.Now(), killCleanUp) // kill any leftovers
	case <-e.killAtChanged:
	}
	s.mu.Lock()
	if e.killGroup != nil {
		e.killGroup()
	}
	s.mu.Unlock()
	s.stopProcesses(e)
	if !s.nothingLeft(e) {
		s.reapAll() // scans ignore zombies, whose resource usage is not counted yet
	}
	s.collectOutput(e)
	if warning != "" {
		stderr := e.streams[1]
		stderr.Append(warning)
	}
	s.recordExit(e)
}

// stopProcesses signals the processes of e, and blocks until the main process is reaped and no other remains. During
// the grace period, until e.killAt, a process gets at most one SIGTERM. Afterwards all get SIGKILL in every round.
// Each round scans before signalling, because ancestry is lost when parents die. A scan can miss the child of a
// process that exits during it, so two empty scans are required.
func (s *Server) stopProcesses(e *entry) {
	signalled := make(map[proc.ID]bool) // those that got SIGTERM
	emptyScans := 0
	scanFailed := false
	allSignalled := false // an earlier round has signalled all processes that existed then
	backoff := retry.New(firstMemberPoll, lastMemberPoll)
	for !s.nothingLeft(e) {
		poll := backoff.Next()
		left, err := s.scan(e, signalled)
		s.mu.Lock()
		reaped, killAt, anyReaped := e.reaped, e.killAt, s.anyReaped
		s.mu.Unlock()
		if err != nil && !scanFailed {
			s.log.Warn("failed to scan processes", "key", e.key, "err", err)
		}
		scanFailed = err != nil
		if reaped && !scanFailed && len(left) == 0 {
			emptyScans++
			if emptyScans == emptyScansForExit {
				return
			}
			continue
		}
		emptyScans = 0

		now := time.Now()
		graceOver := !now.Before(killAt)
		switch {
		case graceOver:
			s.kill(e, left)
		case allSignalled: // spare the commands that their signal handlers have started since
			s.terminate(e, outsideSignalledTrees(left, signalled), signalled)
		default:
			s.terminate(e, left, signalled)
		}
		allSignalled = allSignalled || !scanFailed

		stuckAt := killAt.Add(s.cfg.StuckAfter)
		var wait time.Duration
		switch {
		case !graceOver && !reaped: // no need to poll: the exit of the main process ends the wait
			wait = killAt.Sub(now)
		case !graceOver:
			wait = min(poll, killAt.Sub(now))
		case now.Before(stuckAt):
			wait = min(poll, stuckAt.Sub(now))
		case onlyNeedCPU(left) && now.Before(killAt.Add(hang.MaxExtension*s.cfg.StuckAfter)):
			wait = poll
		default:
			s.reportStuck(e, left)
			wait = poll
		}
		if changed := e.await(wait, reaped, anyReaped); changed {
			backoff.Reset()
		}
	}
}

// onlyNeedCPU reports whether all of the killed processes are running or runnable, so that they will exit as soon as
// they have had enough CPU time. A stuck process sleeps in the kernel.
func onlyNeedCPU(killed []proc.Stat) bool {
	return !slices.ContainsFunc(killed, func(p proc.Stat) bool { return !proc.Runnable(p.PID) })
}

// outsideSignalledTrees returns the processes that neither got SIGTERM nor descend from a live process that
// did. Such a descendant is probably a command of a signal handler, which needs the grace period to
// clean up. procs lists parents before children.
func outsideSignalledTrees(procs []proc.Stat, signalled map[proc.ID]bool) (others []proc.Stat) {
	stopping := make(map[int]bool)
	for _, p := range procs {
		stopping[p.PID] = signalled[p.ID] || stopping[p.PPID]
		if !stopping[p.PID] {
			others = append(others, p)
		}
	}
	return others
}

// scan returns the live processes of e, which is being killed. Reading /proc blocks if any process on the host hangs
// in the kernel with a lock held. So that this cannot delay the kill, scan meanwhile sends the signal that is due to
// e's process group, and notes a SIGTERM in signalled. It returns early if that leaves no process.
func (s *Server) scan(e *entry, signalled map[proc.ID]bool) ([]proc.Stat, error) {
	var left []proc.Stat
	done := make(chan error, 1)
	go func() {
		var err error
		left, err = s.members(e)
		done <- err
	}()
	tick := time.NewTicker(scanWait)
	defer tick.Stop()
	group := 0 // the process group that got SIGTERM
	for {
		select {
		case err := <-done:
			for _, p := range left {
				signalled[p.ID] = signalled[p.ID] || p.PGID == group
			}
			return left, err
		case <-tick.C:
		}
		s.mu.Lock()
		treeGone, main := e.treeGone, e.proc.id()
		graceOver := !time.Now().Before(e.killAt)
		s.mu.Unlock()
		switch {
		case treeGone:
			return nil, nil
		case graceOver:
			s.kill(e, nil)
		case !signalled[main]:
			s.terminate(e, nil, signalled)
			if signalled[main] && !e.managesChildren {
				group = main.PID
			}
		}
	}
}

// nothingLeft reports whether e had no other processes when its main process was reaped.
func (s *Server) nothingLeft(e *entry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return e.treeGone
}

// await pauses between two rounds of killing e. It sleeps for d, or until the deadline for SIGKILL moves or the main
// process exits, in which cases it returns true. If reaped says that the main process has exited already, it instead
// wakes when the supervisor reaps any child, which may have been e's last.
func (e *entry) await(d time.Duration, reaped bool, anyReaped <-chan struct{}) (changed bool) {
	exited := e.mainExited
	if reaped {
		exited = nil // already closed
	} else {
		anyReaped = nil // other entries would cause constant wakeups
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return false
	case <-anyReaped:
		return false
	case <-exited:
	case <-e.killAtChanged:
	}
	return true
}

// kill sends SIGKILL to e's process group, to its cgroup, and to left, the processes that the last scan has found.
func (s *Server) kill(e *entry, left []proc.Stat) {
	s.mu.Lock()
	s.signalGroup(e, unix.SIGKILL)
	if e.shim != nil && s.shims[e.shim.PID] == e.shim && !e.reusesShim() {
		_ = unix.Kill(e.shim.PID, unix.SIGKILL) // a stopped shim would never release the main process
	}
	s.mu.Unlock()
	if e.cgroup != nil {
		e.cgroup.Kill()
	}
	for _, p := range left {
		_ = p.Signal(unix.SIGKILL) // retried in the next round
	}
}

// terminate sends SIGTERM once to each process of e, followed by SIGCONT so that a stopped process can handle it.
// left is the processes that a scan has found, and signalled records those that have had their SIGTERM. If the main
// process stops its own children, as a Spark JVM does, the others get theirs only after it has exited.
func (s *Server) terminate(e *entry, left []proc.Stat, signalled map[proc.ID]bool) {
	s.mu.Lock()
	main := e.proc.id()
	if e.managesChildren && !e.reaped {
		if !signalled[main] {
			_ = unix.Kill(main.PID, unix.SIGTERM)
			_ = unix.Kill(main.PID, unix.SIGCONT)
		}
		signalled[main] = true
		s.mu.Unlock()
		return
	}
	sentToGroup := !e.reaped && !signalled[main]
	if sentToGroup {
		s.signalGroup(e, unix.SIGTERM)
		s.signalGroup(e, unix.SIGCONT)
		signalled[main] = true
	}
	s.mu.Unlock()
	for _, p := range left {
		needsSignal := !signalled[p.ID]
		switch {
		case sentToGroup && p.PGID == main.PID:
			needsSignal = false
		case sentToGroup && p.ID == main: // it has left its process group, and so has missed the signal
			needsSignal = true
		}
		if needsSignal && p.Signal(unix.SIGTERM) == nil {
			_ = p.Signal(unix.SIGCONT)
		}
		signalled[p.ID] = true
	}
}

// reportStuck notifies the agent, once, of a process that survived SIGKILL.
func (s *Server) reportStuck(e *entry, left []proc.Stat) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.stuck || len(left) == 0 {
		return
	}
	e.stuck = true
	view := e.view()
	if e.reaped { // name a process that still exists
		view.Proc = Proc{PID: left[0].PID, StartTicks: left[0].StartTicks, BootID: e.proc.BootID}
	}
	s.log.Warn("process still running after SIGKILL", "key", e.key, "pid", view.Proc.PID)
	s.push(EventStuck, view)
}

// collectOutput waits up to OutputWait for the streams to drain. An outside process may hold a pipe
// open.
func (s *Server) collectOutput(e *entry) {
	bound := time.NewTimer(s.cfg.OutputWait)
	defer bound.Stop()
	for _, st := range e.streams {
		select {
		case <-st.Done():
		case <-bound.C:
			bound.Reset(0) // the timeout covers both streams
			st.Stop()
		}
	}
}

// recordExit releases the cgroup of e, whose processes have all exited, and computes its Exit. It writes that to the
// exit log and then tells the agent. It tells the agent even if the write fails, so that a full disk does not hide
// exits; sweep retries the write.
func (s *Server) recordExit(e *entry) {
	var used limits.Usage
	if e.cgroup != nil {
		succeeded := e.status == 0 // the status is final once the process is reaped
		used = e.cgroup.Remove(succeeded)
	}
	s.mu.Lock()
	view := e.view()
	view.State, view.Killing, view.Stuck = StateExited, false, false
	view.Exit = exitOf(e.status, e.reapedAt, e.killWasRequested)
	view.Exit.recordLimitHit(used, e.limitSpec)
	view.Exit.LeaseOver = e.leaseOver
	used.MappedBytes = max(used.MappedBytes, e.maxMapped)
	view.Exit.MaxRSSMiB = toMiB(max(used.Peak(e.maxRSS, e.shimRSS), e.maxSample, 1)) // 0 would mean unknown
	cpu, memoryMiBMs := e.meter.finish(e.reapedAt, e.cpu, view.Exit.MaxRSSMiB)
	view.Exit.CPUMs, view.Exit.UsedMemoryMiBMs = max(used.CPU, cpu).Milliseconds(), memoryMiBMs
	s.mu.Unlock()

	err := s.exits.save(view)
	if err != nil {
		s.log.Error("failed to write exit log", "key", e.key, "err", err)
	}
	s.rotateOwnLog() // the log grows with every process
	s.mu.Lock()
	defer s.mu.Unlock()
	e.state, e.exit, e.unsaved = StateExited, view.Exit, err != nil
	e.streams, e.cgroup = nil, nil
	delete(s.byID, e.id)
	for id, other := range s.owned {
		if other == e {
			delete(s.owned, id)
		}
	}
	s.log.Info("process exited",
		"key", e.key, "pid", e.proc.PID, "code", e.exit.Code, "signal", e.exit.Signal, "oom", e.exit.OOMKilled)
	s.push(EventExited, view)
}

func exitOf(status unix.WaitStatus, at time.Time, requested bool) *Exit {
	exit := &Exit{Code: status.ExitStatus(), Time: at.UTC(), KillRequested: requested}
	if status.Signaled() {
		exit.Code, exit.Signal = -1, int(status.Signal())
	}
	return exit
}
