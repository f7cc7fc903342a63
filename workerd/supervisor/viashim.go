//go:build linux

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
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
// The shim is e's main process until it responds. It stays so if it is killed first, by the workload or
// because the start was blocked. Its exit status is then the one that the workload would have had.
func (s *Server) launch(e *entry, req *StartRequest) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return shimError(err)
	}
	_ = unix.SetNonblock(pair[0], true) // lets Close interrupt a read
	socket := os.NewFile(uintptr(pair[0]), "shim")
	defer func() { _ = socket.Close() }()
	c := shim.Command{Dir: req.Dir, Argv: req.Argv, Env: req.Env, InCgroup: e.cgroup != nil}
	if u := req.RunAs; u != nil {
		c.User = &syscall.Credential{Uid: u.UID, Gid: u.GID, Groups: u.Groups}
	}
	spec := spawnSpec{s.devNull.Fd(), e.streams[0].Fd(), e.streams[1].Fd(), uintptr(pair[1])}
	if c.InCgroup {
		spec = append(spec, uintptr(e.cgroup.Fd()))
	}
	err = s.spawnShim(e, spec)
	_ = unix.Close(pair[1])
	if err != nil {
		return err
	}
	response := make(chan shim.Result, 1)
	go func() {
		defer close(response)
		_, _ = socket.WriteString(c.Encode()) // if this fails, so does the read
		if r, err := shim.ReadResult(socket); err == nil {
			response <- r
		}
	}()
	if err := s.awaitShim(e, response); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e.state = StateRunning
	return nil
}

// spawnShim forks e's shim and records its PID before the reaper can see it.
func (s *Server) spawnShim(e *entry, spec spawnSpec) error {
	s.reapMu.Lock()
	defer s.reapMu.Unlock()
	if err := s.killedEarly(e); err != nil {
		return err
	}
	pid, err := s.spawn(spec)
	if err != nil {
		return shimError(err)
	}
	stat, err := proc.ReadStat(pid)
	if err != nil {
		// An unreaped child always has a /proc entry, so /proc is unusable and the process cannot
		// be tracked.
		_ = unix.Kill(pid, unix.SIGKILL)
		return shimError(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e.proc = Proc{PID: pid, StartTicks: stat.StartTicks, BootID: s.info.Proc.BootID}
	s.byPID[pid] = e
	return nil
}

// killedEarly returns an error if e was killed before it had a process.
func (s *Server) killedEarly(e *entry) error {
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

// awaitShim waits for the response of e's shim. The channel is closed if there is none.
func (s *Server) awaitShim(e *entry, response <-chan shim.Result) error {
	tick := time.NewTicker(shimPoll)
	defer tick.Stop()
	var exited <-chan struct{} // set once no response can come
	for stops := 0; ; {
		select {
		case r, ok := <-response:
			switch {
			case !ok:
				response, exited = nil, e.exited
			case r.PID == 0:
				return &Error{Reason(r.Reason), r.Detail}
			default:
				s.adopt(e, r.PID)
				return nil
			}
		case <-exited:
			if e.status.Exited() {
				return shimError(errors.New("it crashed; check the worker's limits on processes and memory"))
			}
			return nil
		case <-tick.C:
			if s.resumeStarting(e) {
				stops++
			}
			s.mu.Lock()
			// A shim that was killed may leave a blocked child, which keeps the socket open.
			abort := e.killing || stops > maxShimStops || e.reaped && !e.status.Exited()
			s.mu.Unlock()
			if abort && len(response) == 0 {
				s.requestKill(e, time.Now(), false) // with a grace period, the program could still start
				return nil
			}
		}
	}
}

// resumeStarting resumes e's shim if it is stopped, and reports whether it was.
func (s *Server) resumeStarting(e *entry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	var info unix.Siginfo
	if e.reaped || unix.Waitid(unix.P_PID, e.proc.PID, &info, unix.WSTOPPED|unix.WNOHANG, nil) != nil || info.Signo == 0 {
		return false
	}
	_ = unix.Kill(e.proc.PID, unix.SIGCONT)
	return true
}

// adopt makes the child of e's shim the main process, unless the shim has been killed and either of
// them is already reaped.
func (s *Server) adopt(e *entry, pid int) {
	stat, err := proc.ReadStat(pid)
	s.reapMu.Lock()
	defer s.reapMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || e.reaped || unix.Kill(pid, 0) != nil {
		return
	}
	delete(s.byPID, e.proc.PID)
	s.shims[e.proc.PID], e.shim = e, e.proc.PID
	e.proc.PID, e.proc.StartTicks = pid, stat.StartTicks
	s.byPID[pid] = e
}

func shimError(err error) error {
	return &Error{ReasonSpawnFailed, fmt.Sprintf("start %s: %v", shim.Name, err)}
}

// resumeShims undoes a SIGSTOP that a workload has sent to its parent, which would hide the workload's exit.
func (s *Server) resumeShims() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pid := range s.shims {
		_ = unix.Kill(pid, unix.SIGCONT)
	}
}
