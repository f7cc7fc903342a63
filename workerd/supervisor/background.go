//go:build linux

package supervisor

import (
	"cmp"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/retry"
)

// maxBackgroundWait bounds awaitBackground if reading /proc blocks.
const maxBackgroundWait = proc.BackgroundGrace + 4*scanWait

// awaitBackground lets the processes that e's main process has left behind exit by themselves. If some outlast
// proc.BackgroundGrace, it returns the warning for e's log. A kill request ends the wait.
func (s *Server) awaitBackground(e *entry) (warning string) {
	s.mu.Lock()
	spared := e.killGroup != nil && e.status.Exited() && !e.treeGone
	s.mu.Unlock()
	if !spared {
		return ""
	}
	result := make(chan string, 1)
	go func() {
		deadline := time.Now().Add(proc.BackgroundGrace)
		backoff := retry.New(firstMemberPoll, lastMemberPoll)
		for emptyScans := 0; emptyScans < emptyScansForExit; {
			due := !time.Now().Before(deadline)
			left, _ := s.members(e) // stopProcesses reports errors
			switch {
			case len(left) == 0:
				emptyScans++
			case due:
				result <- proc.BackgroundWarning(left)
				return
			default:
				emptyScans = 0
				time.Sleep(min(backoff.Next(), time.Until(deadline)))
			}
		}
		result <- ""
	}()
	select {
	case warning = <-result:
	case <-e.killAtChanged:
	case <-time.After(maxBackgroundWait):
	}
	return warning
}

// deferGroupKill returns a function that sends SIGKILL to a process group, or nil after an error. The group's leader
// must not have been reaped yet, and the function must be called once.
//
// kill(2) would be unsafe by then, because the ID of a group can be reused once its leader is reaped. The target of a
// file's I/O signals refers to the group itself, so this makes SIGKILL the I/O signal of a pipe; see F_SETOWN in
// fcntl(2). Linux 6.9 has PIDFD_SIGNAL_PROCESS_GROUP for the same purpose.
func deferGroupKill(pgid int) (kill func()) {
	var pipe [2]int
	if unix.Pipe2(pipe[:], unix.O_CLOEXEC) != nil {
		return nil
	}
	set := func(command, value int) error {
		_, err := unix.FcntlInt(uintptr(pipe[0]), command, value) //nolint:gosec // a descriptor
		return err
	}
	err := cmp.Or(set(unix.F_SETSIG, int(unix.SIGKILL)), set(unix.F_SETOWN, -pgid), set(unix.F_SETFL, unix.O_ASYNC))
	kill = func() {
		_, _ = unix.Write(pipe[1], []byte{0})
		_, _ = unix.Close(pipe[0]), unix.Close(pipe[1])
	}
	if err != nil {
		kill()
		return nil
	}
	return kill
}
