//go:build linux

package shim

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// name is the shim's argv[0].
	name = "hearth-shim"
	// The shim's descriptors after stdin, stdout and stderr.
	socketFD, cgroupFD = 3, 4
	// resumeInterval is how often Start resumes a shim that has not responded.
	resumeInterval = time.Second
)

// Command describes a process to start.
type Command struct {
	Path      string
	Argv, Env []string
	Dir       string
	Stdio     []uintptr // stdin, stdout and stderr
	CgroupFD  int       // the cgroup v2 directory to start in, or -1
}

type response struct {
	PID   int
	Errno syscall.Errno
}

// Start runs c in a new process group and returns its PID after the exec. If the exec fails, the
// error is a syscall.Errno. If the shim is killed before it responds, Start returns the shim's PID, so
// that the caller sees a process that was killed.
//
// The caller must not reap children during the call. The process is killed when the calling thread
// exits.
func Start(c Command) (int, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return 0, fmt.Errorf("start shim: %s", err.Error())
	}
	socket := os.NewFile(uintptr(pair[0]), name)
	defer func() { _ = socket.Close() }()
	files := []uintptr{c.Stdio[0], c.Stdio[1], c.Stdio[2], uintptr(pair[1])}
	if c.CgroupFD >= 0 {
		files = append(files, uintptr(c.CgroupFD))
	}
	// /proc/self/exe is valid even after an upgrade has replaced the binary.
	pid, err := syscall.ForkExec("/proc/self/exe", []string{name}, &syscall.ProcAttr{
		Env: []string{"GOMAXPROCS=1"}, Files: files,
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	})
	_ = unix.Close(pair[1])
	if err != nil {
		return 0, fmt.Errorf("start shim: %s", err.Error()) // not wrapped: the errno is not about c
	}
	_ = json.NewEncoder(socket).Encode(c) // if this fails, so does the read
	for {
		var r response
		_ = socket.SetReadDeadline(time.Now().Add(resumeInterval))
		switch err := json.NewDecoder(socket).Decode(&r); {
		case errors.Is(err, os.ErrDeadlineExceeded):
			_ = unix.Kill(pid, unix.SIGCONT) // the process may have stopped its parent
		case err != nil:
			return pid, nil // the shim has died
		case r.Errno != 0:
			return 0, r.Errno
		default:
			return r.PID, nil
		}
	}
}

// The shim runs during package initialization, because initializing the rest of the binary would
// multiply its start time and memory. This also keeps it on the main thread, as Pdeathsig requires.
func init() { //nolint:gochecknoinits // see above
	if len(os.Args) != 1 || os.Args[0] != name {
		return
	}
	if err := run(); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		syscall.Exit(1)
	}
	syscall.Exit(0)
}

func run() error {
	// A SIGTERM to all of the worker's processes must not cut the job's grace period short. The job
	// would inherit signal.Ignore.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM)
	socket := os.NewFile(socketFD, name)
	var c Command
	if err := json.NewDecoder(socket).Decode(&c); err != nil {
		return fmt.Errorf("read command: %w", err)
	}
	syscall.CloseOnExec(socketFD)
	attr := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if c.CgroupFD >= 0 {
		syscall.CloseOnExec(cgroupFD)
		attr.UseCgroupFD, attr.CgroupFD = true, cgroupFD
	}
	pid, err := syscall.ForkExec(c.Path, c.Argv, &syscall.ProcAttr{Dir: c.Dir, Env: c.Env, Files: []uintptr{0, 1, 2}, Sys: attr})
	r := response{PID: pid}
	if err != nil && !errors.As(err, &r.Errno) {
		return err
	}
	if err := json.NewEncoder(socket).Encode(r); err != nil || r.Errno != 0 {
		return err
	}
	for {
		if err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
