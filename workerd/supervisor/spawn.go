//go:build linux

package supervisor

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"

	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// spawnSpec lists the descriptors of a shim, starting with stdin.
type spawnSpec []uintptr

// spawner forks all shims from one locked OS thread. Pdeathsig fires when the forking thread
// exits, so forking from an arbitrary runtime thread could kill healthy children
// (https://github.com/golang/go/issues/27505).
type spawner struct {
	calls chan spawnCall
}

type spawnCall struct {
	spec  spawnSpec
	reply chan<- spawnResult
}

type spawnResult struct {
	pid int
	err error
}

func newSpawner() *spawner { return &spawner{calls: make(chan spawnCall)} }

// run serves spawn calls until stop is closed. Returning terminates the thread, which kills any
// remaining children.
func (sp *spawner) run(stop <-chan struct{}) {
	runtime.LockOSThread()
	for {
		select {
		case call := <-sp.calls:
			pid, err := fork(call.spec)
			call.reply <- spawnResult{pid, err}
		case <-stop:
			return
		}
	}
}

// spawn starts a shim and returns its PID. run must be running.
func (sp *spawner) spawn(spec spawnSpec) (int, error) {
	reply := make(chan spawnResult, 1)
	sp.calls <- spawnCall{spec, reply}
	r := <-reply
	return r.pid, r.err
}

// fork avoids os/exec, which expects to wait for the process itself. Server.reap does that here.
func fork(spec spawnSpec) (int, error) {
	// /proc/self/exe is valid even after an upgrade has replaced the binary.
	return syscall.ForkExec("/proc/self/exe", []string{shim.Name}, &syscall.ProcAttr{
		Env: []string{"GOMAXPROCS=1"}, Files: spec,
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	})
}

// sealDescriptors keeps children from inheriting files that the worker's parent left open.
func sealDescriptors() error {
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return fmt.Errorf("list inherited descriptors: %w", err)
	}
	for _, file := range open {
		if fd, _ := strconv.Atoi(file.Name()); fd > syscall.Stderr {
			syscall.CloseOnExec(fd)
		}
	}
	return nil
}

// WithMounts calls f on a thread in a new mount namespace with the private directories m, so that f and the processes
// that it starts see what a sandboxed job sees. It ignores m.Keep, and fails without CAP_SYS_ADMIN. The thread stays
// locked, so the Go runtime discards it when f returns.
func WithMounts(m shim.Mounts, f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if syscall.Gettid() == os.Getpid() { // the runtime cannot discard the main thread, so hold it and use another
			defer runtime.UnlockOSThread()
			done <- WithMounts(m, f)
		} else if err := shim.Confine(shim.Command{Mounts: m}); err != nil {
			done <- err
		} else {
			done <- f()
		}
	}()
	return <-done
}
