//go:build linux

package shim

// Each import delays the shim until that package, and many that sort before it, are initialized.
import (
	"errors"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
)

const (
	// Name is the argv[0] that makes a binary run as a shim.
	Name = "hearth-shim"
	// The shim's descriptors after stdin, stdout and stderr.
	socketFD, cgroupFD = 3, 4
	// The fields of an encoded Command that precede Argv and Env.
	fixedFields = 4
	// pPID is P_PID of waitid(2).
	pPID = 1
)

// Command describes the process to start. Its strings must not contain NUL.
type Command struct {
	Path, Dir string
	Argv, Env []string
	InCgroup  bool // descriptor 4 is the cgroup v2 directory to start in
}

// Encode returns c as the shim reads it.
func (c Command) Encode() string {
	fields := []string{c.Path, c.Dir, strconv.FormatBool(c.InCgroup), strconv.Itoa(len(c.Argv))}
	return strings.Join(append(append(fields, c.Argv...), c.Env...), "\x00")
}

func decode(text string) (Command, error) {
	if fields := strings.Split(text, "\x00"); len(fields) > fixedFields {
		rest := fields[fixedFields:]
		if argc, err := strconv.Atoi(fields[3]); err == nil && argc > 0 && argc <= len(rest) {
			return Command{Path: fields[0], Dir: fields[1], InCgroup: fields[2] == "true", Argv: rest[:argc], Env: rest[argc:]}, nil
		}
	}
	return Command{}, errors.New("malformed command")
}

// The shim runs during package initialization, because initializing the rest of the binary would
// multiply its start time and memory. This also keeps it on the main thread, as Pdeathsig requires.
func init() { //nolint:gochecknoinits // see above
	if len(os.Args) != 1 || os.Args[0] != Name {
		return
	}
	if err := run(); err != nil {
		_, _ = os.Stderr.WriteString(Name + ": " + err.Error() + "\n")
		syscall.Exit(1)
	}
	syscall.Exit(0)
}

func run() error {
	socket := os.NewFile(socketFD, "socket")
	text, err := io.ReadAll(socket)
	if err != nil {
		return err
	}
	c, err := decode(string(text))
	if err != nil {
		return err
	}
	syscall.CloseOnExec(socketFD)
	if c.InCgroup {
		syscall.CloseOnExec(cgroupFD)
	}
	pid, err := syscall.ForkExec(c.Path, c.Argv, &syscall.ProcAttr{
		Dir: c.Dir, Env: c.Env, Files: []uintptr{0, 1, 2},
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL, UseCgroupFD: c.InCgroup, CgroupFD: cgroupFD},
	})
	if errno, failed := errors.AsType[syscall.Errno](err); failed {
		pid = -int(errno) //nolint:gosec // an errno is small
	}
	// A signal to all of the worker's processes must not cut the job's grace period short. This follows
	// the fork, because an ignored signal stays ignored in a child.
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	if _, err := socket.WriteString(strconv.Itoa(pid)); err != nil || pid <= 0 {
		return err
	}
	_ = os.WriteFile("/proc/self/comm", []byte(Name), 0) // otherwise top shows "exe"
	for {
		_, _, errno := syscall.Syscall6(syscall.SYS_WAITID, pPID, uintptr(pid), 0, syscall.WEXITED|syscall.WNOWAIT, 0, 0)
		if errno == 0 {
			return nil
		}
		if errno != syscall.EINTR {
			return errno
		}
	}
}
