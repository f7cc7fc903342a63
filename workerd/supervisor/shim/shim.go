//go:build linux

package shim

// Each import delays the shim until that package, and many that sort before it, are initialized.
import (
	"errors"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"
	"unsafe"
)

const (
	// Name is the argv[0] that makes a binary run as a shim.
	Name = "hearth-shim"
	// ProbeArg is the only argument with which a binary exits immediately, to show that a process can be started.
	ProbeArg = "hearth-probe"
	// socketFD is the shim's connection to the supervisor.
	socketFD = 3
	// pPID is P_PID of waitid(2).
	pPID = 1
	// Values of si_code for a child that has exited.
	cldExited, cldKilled, cldDumped = 1, 2, 3
)

// The shim runs during package initialization, because initializing the rest of the binary would
// multiply its start time and memory. This also keeps it on the main thread, as Pdeathsig requires.
func init() { //nolint:gochecknoinits // see above
	if len(os.Args) == 2 && os.Args[1] == ProbeArg {
		syscall.Exit(0)
	}
	if len(os.Args) != 1 || os.Args[0] != Name {
		return
	}
	if err := run(); err != nil && !errors.Is(err, io.EOF) {
		_, _ = os.Stderr.WriteString(Name + ": " + err.Error() + "\n")
		syscall.Exit(1)
	}
	syscall.Exit(0)
}

// run is the shim's main function. It starts the supervisor's first command. If that runs as another user, it serves
// further commands, one after the other, for as long as the supervisor releases each process after its exit.
func run() error {
	syscall.CloseOnExec(socketFD)
	socket := os.NewFile(socketFD, "socket")
	_ = os.WriteFile("/proc/self/comm", []byte(Name), 0) // otherwise top shows "exe"
	c, err := receive(socket)
	if err != nil {
		return err
	}
	// A signal to all of the worker's processes must not cut the job's grace period short.
	stopSignals := []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP}
	if c.User == nil {
		result := start(c)
		signal.Ignore(stopSignals...) // after the only fork, because a child would inherit this
		reportAndWait(socket, c, result)
		return nil
	}
	signal.Notify(make(chan os.Signal, 1), stopSignals...) // discards them; unlike Ignore, children do not inherit it
	released := make(chan bool)
	for err == nil {
		// Each process gets a thread that the runtime then discards, with its mounts and credentials. A
		// change of credentials would also clear the main thread's Pdeathsig.
		go func() {
			runtime.LockOSThread()
			released <- reportAndWait(socket, c, start(c))
		}()
		if !<-released {
			return nil
		}
		c, err = receive(socket)
	}
	return err
}

// reportAndWait tells the supervisor the result of a start, and waits for the process to exit. If the shim can be
// reused, it reports that exit too, reaps the process when the supervisor releases it, and returns true. Otherwise
// the shim must exit, so that the supervisor inherits its children and reaps them itself.
func reportAndWait(socket *os.File, c Command, result Result) (released bool) {
	for _, fd := range c.Files {
		_ = syscall.Close(fd)
	}
	if _, err := socket.WriteString(result.encode()); err != nil || result.PID == 0 {
		return false
	}
	exit, exited := awaitExit(result.PID)
	reusable := exited && c.User != nil && isOnlyChild(result.PID)
	if reusable {
		_, _ = socket.WriteString(exit.encode()) // if this fails, so does the read
	} else {
		_ = syscall.Shutdown(socketFD, syscall.SHUT_WR)
	}
	// The supervisor must not inherit the zombie before it has recorded the PID.
	if _, err := socket.Read(make([]byte, 1)); err != nil {
		return false
	}
	pid, _ := syscall.Wait4(result.PID, nil, syscall.WNOHANG, nil)
	return pid == result.PID
}

// awaitExit waits for a child without reaping it. ok is false if the child has only stopped, which
// waitid reports after PTRACE_TRACEME.
func awaitExit(pid int) (exit Exit, ok bool) {
	var info struct { // siginfo_t
		_, _, code   int32
		_            [0]uintptr
		_, _, status int32
		_            [128]byte
	}
	var used syscall.Rusage
	for errno := syscall.EINTR; errno == syscall.EINTR; {
		_, _, errno = syscall.Syscall6(syscall.SYS_WAITID, pPID, uintptr(pid), uintptr(unsafe.Pointer(&info)),
			syscall.WEXITED|syscall.WNOWAIT, uintptr(unsafe.Pointer(&used)), 0)
	}
	exit = Exit{
		Status: syscall.WaitStatus(info.status), CPU: time.Duration(used.Utime.Nano() + used.Stime.Nano()),
		MaxRSS: int64(used.Maxrss) << 10, //nolint:unconvert // an int32 on 32-bit systems
	}
	if info.code == cldExited {
		exit.Status <<= 8 // a WaitStatus has the exit code in its second byte
	}
	return exit, info.code == cldExited || info.code == cldKilled || info.code == cldDumped
}

// isOnlyChild reports whether the calling thread is known to have no child but pid. A process can
// create siblings with CLONE_PARENT, and they must not outlive it.
func isOnlyChild(pid int) bool {
	children, _ := os.ReadFile("/proc/thread-self/children")
	return string(children) == strconv.Itoa(pid)+" "
}
