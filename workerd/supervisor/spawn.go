//go:build linux

package supervisor

import (
	"runtime"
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
