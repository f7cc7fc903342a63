//go:build linux

package supervisor

import (
	"os"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// Starting a shim costs several times more than starting a small program. A process of another user
// can neither signal nor trace its shim, so that shim can go on to start the next process.

// shimProc is a shim and the supervisor's end of its socket. Once the socket is closed, the shim exits
// as soon as it has no live child.
type shimProc struct {
	proc.ID
	socket *os.File
}

// reusesShim reports whether e's shim can start another process afterwards. It can if e runs as another user, and so
// is unable to signal or trace it.
func (e *entry) reusesShim() bool { return e.user != nil && int(e.user.UID) != os.Geteuid() }

// takeShim returns an idle shim if e may use one, or else forks one. The caller holds reapMu.
func (s *Server) takeShim(e *entry) (*shimProc, error) {
	if e.reusesShim() {
		if sh := s.takeIdleShim(); sh != nil {
			return sh, nil
		}
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	_ = unix.SetNonblock(pair[0], true) // lets Close interrupt a read
	socket := os.NewFile(uintptr(pair[0]), "shim")
	pid, err := s.spawn(spawnSpec{s.devNull.Fd(), uintptr(unix.Stderr), uintptr(unix.Stderr), uintptr(pair[1])})
	_ = unix.Close(pair[1])
	var stat proc.Stat
	if err == nil {
		stat, err = proc.ReadStat(pid)
	}
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	return &shimProc{ID: stat.ID, socket: socket}, nil
}

// takeIdleShim removes the most recently used live shim from the pool, or returns nil.
func (s *Server) takeIdleShim() *shimProc {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.idleShims) > 0 {
		last := len(s.idleShims) - 1
		sh := s.idleShims[last]
		s.idleShims = s.idleShims[:last]
		if s.shims[sh.PID] == sh {
			return sh
		}
		_ = sh.socket.Close() // it was killed
	}
	return nil
}

// retireShims makes the idle shims exit.
func (s *Server) retireShims() {
	for sh := s.takeIdleShim(); sh != nil; sh = s.takeIdleShim() {
		_ = sh.socket.Close()
	}
}

// awaitExit waits until the reusable shim sh reports the exit of its child, e's main process. It records that exit,
// lets sh reap the child, and returns sh to the pool. If sh dies first, the supervisor inherits the process and
// reapAll handles it.
func (s *Server) awaitExit(e *entry, sh *shimProc) {
	exit, err := shim.ReadExit(sh.socket)
	s.reapMu.Lock()
	defer s.reapMu.Unlock()
	s.mu.Lock()
	if err != nil || e.reaped {
		s.mu.Unlock()
		_ = sh.socket.Close()
		return
	}
	s.killGroupOfZombie(e)
	e.addUsage(exit.CPU, exit.MaxRSS)
	s.markReaped(e, unix.WaitStatus(exit.Status))
	if shim.Release(sh.socket) == nil { // one byte on an empty socket does not block
		s.idleShims = append(s.idleShims, sh)
	} else {
		_ = sh.socket.Close()
	}
	s.mu.Unlock()
	s.announceReaped([]*entry{e})
}
