//go:build linux

package supervisor

import (
	"errors"
	"os"
	"os/signal"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
)

// reap reaps children as they exit. SIGCHLDs coalesce, so each one drains all zombies.
func (s *Server) reap(stop <-chan struct{}) {
	sigchld := make(chan os.Signal, 1)
	signal.Notify(sigchld, unix.SIGCHLD)
	defer signal.Stop(sigchld)
	for {
		s.reapAll()
		select {
		case <-sigchld:
		case <-stop:
			return
		}
	}
}

// reapAll reaps all children that have exited, including inherited orphans, and wakes the goroutines that wait for
// them. It is the only place that waits for children.
func (s *Server) reapAll() {
	s.reapMu.Lock()
	defer s.reapMu.Unlock()
	found := false
	var ended []*entry
	for {
		pid, err := peekExited()
		if err != nil {
			s.log.Error("failed to wait for children", "err", err)
			break
		}
		if pid == 0 {
			break
		}
		if e := s.reapOne(pid); e != nil {
			ended = append(ended, e)
		}
		found = true
	}
	if found {
		s.announceReaped(ended)
	}
}

// announceReaped wakes the goroutines that wait for the entries in ended, whose main processes were just reaped, and
// those that wait for any child to be reaped. The caller holds reapMu.
func (s *Server) announceReaped(ended []*entry) {
	if len(ended) > 0 {
		s.markTreesGone(ended)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range ended {
		close(e.mainExited)
	}
	close(s.anyReaped)
	s.anyReaped = make(chan struct{})
}

// reapOne reaps the zombie pid and adds its CPU time and peak memory to the entry that it belonged to. It returns
// that entry if pid was its main process, and otherwise nil.
func (s *Server) reapOne(pid int) *entry {
	charged := s.entryOfZombie(pid)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.byPID[pid]
	if e != nil {
		s.killGroupOfZombie(e)
	}
	var status unix.WaitStatus
	var used unix.Rusage // includes the descendants that the process has waited for
	for {
		_, err := unix.Wait4(pid, &status, unix.WNOHANG, &used)
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	if charged != nil {
		//nolint:unconvert // Maxrss is an int32 on 32-bit systems
		charged.addUsage(time.Duration(used.Utime.Nano()+used.Stime.Nano()), int64(used.Maxrss)<<10)
	}
	delete(s.shims, pid)
	if e != nil {
		s.markReaped(e, status)
	}
	return e
}

// killGroupOfZombie kills the process group of e unless a grace period is running. That is atomic with
// respect to forks, and safe only until the leader is reaped. If a program other than Spark has exited by itself,
// it leaves the kill to supervise; see awaitBackground. The caller holds mu.
func (s *Server) killGroupOfZombie(e *entry) {
	if !e.killing && !e.managesChildren && e.state == StateRunning {
		e.killGroup = deferGroupKill(e.proc.PID)
		if e.killGroup != nil {
			return
		}
	}
	if !e.killing || !time.Now().Before(e.killAt) {
		s.signalGroup(e, unix.SIGKILL)
	}
}

// markReaped records the status of e's main process, whose PID may now be reused. The caller holds mu.
func (s *Server) markReaped(e *entry, status unix.WaitStatus) {
	delete(s.byPID, e.proc.PID)
	e.reaped, e.status, e.reapedAt = true, status, time.Now()
}

// addUsage counts a reaped process, whose peak memory is in bytes. The caller holds mu.
func (e *entry) addUsage(cpu time.Duration, maxRSS int64) {
	e.cpu += cpu
	e.maxRSS = max(e.maxRSS, maxRSS)
}

// entryOfZombie returns the entry to charge for the CPU time and memory of the unreaped child pid, or nil. Orphans
// count too, because a kill often ends a shell first, and the supervisor then inherits the program that did the work.
func (s *Server) entryOfZombie(pid int) *entry {
	s.mu.Lock()
	e, isShim := s.byPID[pid], s.shims[pid] != nil
	s.mu.Unlock()
	if isShim {
		return nil // its usage includes the processes of earlier entries
	}
	if e != nil {
		return e
	}
	orphan, err := proc.ReadStat(pid)
	if err != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.owned[orphan.ID]; e != nil {
		return e
	}
	for _, e := range s.entries {
		if e.state == StateRunning && e.proc.PID == orphan.PGID {
			return e
		}
	}
	return nil
}

// waitInfo is the start of siginfo_t as filled in by waitid. The empty array gives the union its
// pointer alignment.
type waitInfo struct {
	signo, errno, code int32
	_                  [0]uintptr
	pid                int32
}

// peekExited returns the PID of an exited child without reaping it, or 0 if there is none.
func peekExited() (int, error) {
	for {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.ECHILD):
			return 0, nil
		case err != nil:
			return 0, err
		default:
			return int((*waitInfo)(unsafe.Pointer(&info)).pid), nil
		}
	}
}
