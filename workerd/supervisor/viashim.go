//go:build linux

package supervisor

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

const (
	// shimPoll is how often a start checks for a kill request and for a stopped shim.
	shimPoll = 100 * time.Millisecond
	// maxShimStops is how often a start resumes its shim before it kills it.
	maxShimStops = 3
)

// launch starts e's process under a shim, and returns after the exec or a kill request. It holds no
// lock while it waits.
//
// The shim is e's main process until it responds. It stays so if it is killed first, by the job or
// because the start was blocked. Its exit status is then the one that the job would have had.
func (s *Server) launch(e *entry, req *StartRequest) error {
	c := shim.Command{
		Dir: req.Dir, Argv: req.Argv, Env: req.Env,
		Files: []int{int(e.streams[0].Fd()), int(e.streams[1].Fd())}, // stdout and stderr
	}
	c.Mounts.ReadOnly = req.ReadOnly
	if u := req.RunAs; u != nil {
		c.User, c.Mounts = &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}, u.Mounts
	}
	if e.cgroup != nil {
		c.Files = append(c.Files, e.cgroup.Files()...)
	}
	sh, err := s.assignShim(e)
	if err != nil {
		return err
	}
	restoreScore := func() {}
	if e.cgroup != nil {
		restoreScore = e.cgroup.LendOOMScore(sh.PID) // the process inherits its oom_score_adj from the shim
	}
	response := make(chan shim.Result, 1)
	go func() {
		defer close(response)
		if c.Send(sh.socket) != nil {
			_ = sh.socket.Close()
		} else if r, err := shim.ReadResult(sh.socket); err == nil {
			response <- r
		}
	}()
	err = s.awaitShim(e, response)
	restoreScore()
	s.mu.Lock()
	if err == nil {
		e.state = StateRunning
	}
	adopted := e.shim != nil // the program has replaced the shim as e's main process
	s.mu.Unlock()
	if adopted && e.reusesShim() {
		go s.awaitExit(e, sh)
	} else {
		_ = sh.socket.Close() // waits for Send, so the caller may close c.Files
	}
	return err
}

// assignShim takes a shim for e and records it as e's main process, until the real one has started. It holds reapMu,
// so that the reaper cannot see the exit of a shim that belongs to no entry yet.
func (s *Server) assignShim(e *entry) (*shimProc, error) {
	s.reapMu.Lock()
	defer s.reapMu.Unlock()
	if err := s.checkNotKilled(e); err != nil {
		return nil, err
	}
	sh, err := s.takeShim(e)
	if err != nil {
		return nil, shimError(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e.proc = Proc{PID: sh.PID, StartTicks: sh.StartTicks, BootID: s.info.Proc.BootID}
	s.byPID[sh.PID], s.shims[sh.PID] = e, sh
	e.meter = newMeter(time.Now())
	return sh, nil
}

// checkNotKilled returns an error if e was killed before it had a process.
func (s *Server) checkNotKilled(e *entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !e.killing:
		return nil
	case e.leaseOver:
		return &Error{ReasonLeaseOver, e.key + " requires a valid lease"}
	case s.closing:
		return &Error{ReasonShuttingDown, "supervisor is shutting down"}
	}
	return &Error{ReasonNotRunning, e.key + " was killed before it started"}
}

// awaitShim waits until e's shim has started the program or has failed to. response is closed without a value if the
// shim dies first. It also returns nil if the start is killed or the shim dies of a signal: the shim then remains e's
// main process, and its death is reported as e's exit. A job can stop its parent with SIGSTOP before that has
// responded, so awaitShim resumes the shim, and kills it after maxShimStops.
func (s *Server) awaitShim(e *entry, response <-chan shim.Result) error {
	tick := time.NewTicker(shimPoll)
	defer tick.Stop()
	var exited <-chan struct{} // set once no response can come
	for stops := 0; ; {
		select {
		case r, ok := <-response:
			switch {
			case !ok:
				response, exited = nil, e.mainExited
			case r.PID == 0: // the program could not be started
				return &Error{Reason(r.Reason), r.Detail}
			default:
				s.adopt(e, r.PID)
				return nil
			}
		case <-exited:
			if e.status.Exited() { // with an exit code, not by a signal
				return shimError(errors.New("it crashed; check the worker's limits on processes and memory"))
			}
			return nil
		case <-tick.C:
			if s.resumeStoppedShim(e) {
				stops++
			}
			s.mu.Lock()
			// A shim that was killed may leave a blocked child, which keeps the socket open.
			shimKilled := e.reaped && !e.status.Exited()
			abort := e.killing || stops > maxShimStops || shimKilled
			s.mu.Unlock()
			if abort && len(response) == 0 {
				s.requestKill(e, time.Now(), killCleanUp) // with a grace period, the program could still start
				return nil
			}
		}
	}
}

// resumeStoppedShim sends SIGCONT to the shim that is starting e if a signal has stopped it, and reports if it did.
func (s *Server) resumeStoppedShim(e *entry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.reaped {
		return false
	}
	var info unix.Siginfo
	err := unix.Waitid(unix.P_PID, e.proc.PID, &info, unix.WSTOPPED|unix.WNOHANG, nil)
	if err != nil || info.Signo == 0 {
		return false
	}
	_ = unix.Kill(e.proc.PID, unix.SIGCONT)
	return true
}

// adopt records pid, which e's shim has just started, as e's main process in place of the shim. It does nothing if
// the shim has been killed and either of them is already reaped.
func (s *Server) adopt(e *entry, pid int) {
	stat, err := proc.ReadStat(pid)
	shimRSS := limits.LauncherMemory(stat.PPID)
	s.reapMu.Lock()
	defer s.reapMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || e.reaped || unix.Kill(pid, 0) != nil {
		return
	}
	delete(s.byPID, e.proc.PID)
	e.shim, e.shimRSS = s.shims[e.proc.PID], shimRSS
	e.proc.PID, e.proc.StartTicks = pid, stat.StartTicks
	s.byPID[pid] = e
}

func shimError(err error) error {
	return &Error{ReasonSpawnFailed, fmt.Sprintf("start %s: %v", shim.Name, err)}
}

// resumeShims undoes a SIGSTOP that a job has sent to its parent, which would hide the job's exit.
func (s *Server) resumeShims() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pid := range s.shims {
		_ = unix.Kill(pid, unix.SIGCONT)
	}
}
