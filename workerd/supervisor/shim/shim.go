//go:build linux

package shim

// Each import delays the shim until that package, and many that sort before it, are initialized.
import (
	"os"
	"os/signal"
	"syscall"
)

const (
	// Name is the argv[0] that makes a binary run as a shim.
	Name = "hearth-shim"
	// The shim's descriptors after stdin, stdout and stderr.
	socketFD, cgroupFD = 3, 4
	// pPID is P_PID of waitid(2).
	pPID = 1
)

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
	c, err := readCommand(socket)
	if err != nil {
		return err
	}
	syscall.CloseOnExec(socketFD)
	if c.InCgroup {
		syscall.CloseOnExec(cgroupFD)
	}
	result := start(c)
	// A signal to all of the worker's processes must not cut the workload's grace period short. This follows
	// the fork, because an ignored signal stays ignored in a child.
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	if _, err := socket.WriteString(result.encode()); err != nil || result.PID == 0 {
		return err
	}
	_ = os.WriteFile("/proc/self/comm", []byte(Name), 0) // otherwise top shows "exe"
	// The supervisor must not inherit the zombie before it has recorded the PID.
	_, _ = socket.Read(make([]byte, 1))
	for {
		_, _, errno := syscall.Syscall6(syscall.SYS_WAITID, pPID, uintptr(result.PID), 0, syscall.WEXITED|syscall.WNOWAIT, 0, 0)
		if errno == 0 {
			return nil
		}
		if errno != syscall.EINTR {
			return errno
		}
	}
}
