//go:build linux

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

const (
	// shimPoll is how often a start checks whether its shim has been stopped.
	shimPoll = 100 * time.Millisecond
	// maxShimStops is how often a start resumes its shim before it kills it. A start blocks the reaper, so
	// a process that keeps stopping its parent must not prolong it.
	maxShimStops = 3
	// cldExited is CLD_EXITED, the si_code of a child that was not killed.
	cldExited = 1
)

// forkViaShim starts a process under a shim and returns its PID after the exec. The process may kill the
// shim before that has responded. The result is then the shim's PID, which has the same exit status.
func forkViaShim(spec spawnSpec) (int, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, shimError(err)
	}
	_ = unix.SetNonblock(pair[0], true) // enables deadlines
	socket := os.NewFile(uintptr(pair[0]), "shim")
	defer func() { _ = socket.Close() }()
	c := shim.Command{Path: spec.path, Dir: spec.dir, Argv: spec.argv, Env: spec.env, InCgroup: spec.cgroupFD >= 0}
	files := []uintptr{spec.stdin, spec.stdout, spec.stderr, uintptr(pair[1])}
	if c.InCgroup {
		files = append(files, uintptr(spec.cgroupFD))
	}
	// /proc/self/exe is valid even after an upgrade has replaced the binary.
	pid, err := syscall.ForkExec("/proc/self/exe", []string{shim.Name}, &syscall.ProcAttr{
		Env: []string{"GOMAXPROCS=1"}, Files: files,
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	})
	_ = unix.Close(pair[1])
	if err != nil {
		return 0, shimError(err)
	}
	_, _ = socket.WriteString(c.Encode()) // if this fails, so does the read
	_ = unix.Shutdown(pair[0], unix.SHUT_WR)
	return awaitShim(socket, pid)
}

// awaitShim reads the response of the shim with the given PID.
func awaitShim(socket *os.File, pid int) (int, error) {
	buf := make([]byte, 16)
	for stops := 0; ; {
		_ = socket.SetReadDeadline(time.Now().Add(shimPoll))
		n, err := socket.Read(buf)
		var info unix.Siginfo
		switch result, _ := strconv.Atoi(string(buf[:n])); {
		case result > 0:
			return result, nil
		case result < 0:
			return 0, syscall.Errno(-result)
		case !errors.Is(err, os.ErrDeadlineExceeded):
			_ = unix.Waitid(unix.P_PID, pid, &info, unix.WEXITED|unix.WNOWAIT, nil)
			if info.Code == cldExited {
				return 0, shimError(errors.New("it crashed; check the worker's limits on processes and memory"))
			}
			return pid, nil
		case unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WNOHANG, nil) == nil && info.Signo != 0:
			_ = unix.Kill(pid, unix.SIGCONT)
			if stops++; stops > maxShimStops {
				_ = unix.Kill(pid, unix.SIGKILL)
			}
		}
	}
}

// shimError does not wrap err, because spawnError would attribute an errno to the job's program.
func shimError(err error) error { return fmt.Errorf("start %s: %s", shim.Name, err.Error()) }

// resumeShims undoes a SIGSTOP that a job has sent to its parent, which would hide the job's exit.
func (s *Server) resumeShims() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pid := range s.shims {
		_ = unix.Kill(pid, unix.SIGCONT)
	}
}
