//go:build linux

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/cgroup"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// cgroup2 creates a cgroup in any mounted v2 hierarchy. Grouping and killing need no controllers.
func cgroup2(t *testing.T) string {
	t.Helper()
	for _, mount := range []string{cgroup.Mount, filepath.Join(cgroup.Mount, "unified")} {
		var info unix.Statfs_t
		if unix.Statfs(mount, &info) != nil || info.Type != unix.CGROUP2_SUPER_MAGIC {
			continue
		}
		dir := filepath.Join(mount, fmt.Sprintf("hearth-supervisor-test-%d", os.Getpid()))
		if os.Mkdir(dir, 0o755) == nil {
			t.Cleanup(func() { _ = cgroup.Dir(dir).Write("cgroup.kill", "1"); _ = os.Remove(dir) })
			return dir
		}
	}
	t.Skip("no writable cgroup v2 hierarchy")
	return ""
}

func TestLaunch_ShimWithoutResponse(t *testing.T) {
	testtier.Real(t)
	for script, want := range map[string]Reason{"exit 2": ReasonSpawnFailed, "kill -KILL $$": "", "while :; do kill -STOP $$; done": ""} {
		s := stubServer(t, t.TempDir())
		req := startRequest(t.TempDir(), 0).Start
		e, err := s.addEntry(req)
		if err == nil {
			err = s.prepareSpawn(e, req)
		}
		if err != nil {
			t.Fatal(err)
		}
		pid, reaped := 0, make(chan struct{})
		s.spawn = func(spec spawnSpec) (int, error) {
			pid, err = syscall.ForkExec("/bin/sh", []string{"sh", "-c", script}, &syscall.ProcAttr{Files: spec})
			go func() {
				defer close(reaped)
				_ = unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
				s.reapMu.Lock()
				defer s.reapMu.Unlock()
				close(s.reapOne(pid).mainExited)
			}()
			return pid, err
		}
		diff(t, script, ReasonOf(s.launch(e, req)), want)
		diff(t, "main process", e.proc.PID, pid)
		_ = e.proc.id().Signal(unix.SIGKILL) // it may have exited
		<-reaped
		s.abandon(e)
	}
}

func TestSpawn_IntoCgroup(t *testing.T) {
	testtier.Real(t)
	dir := cgroup2(t)
	pids := func() []int { all, _ := cgroup.Dir(dir).PIDs(); return all }
	cg, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	devNull, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = devNull.Close() }()
	fd := devNull.Fd()
	// The spawner's thread must outlive the child.
	sp := newSpawner()
	stop := make(chan struct{})
	defer close(stop)
	go sp.run(stop)
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	socket := os.NewFile(uintptr(pair[0]), "shim")
	_, err = sp.spawn(spawnSpec{fd, fd, fd, uintptr(pair[1])})
	c := shim.Command{Dir: "/", Argv: []string{"sh", "-c", "setsid sleep 300 & sleep 300"}, Env: os.Environ()}
	c.Files = []int{int(fd), int(fd), int(cg.Fd())}
	writeErr := c.Send(socket)
	_ = cg.Close()
	if err := errors.Join(err, writeErr, unix.Close(pair[1])); err != nil {
		t.Fatal(err)
	}
	started, err := shim.ReadResult(socket)
	if err := errors.Join(err, socket.Close()); err != nil {
		t.Fatal(err)
	}
	poll(t, "three processes are in the cgroup", func() bool { return len(pids()) == 3 })
	main, err := proc.ReadStat(started.PID)
	if err != nil {
		t.Fatal(err)
	}
	if err := cgroup.Dir(dir).Write("cgroup.kill", "1"); err != nil {
		t.Fatal(err)
	}
	var status unix.WaitStatus
	if _, err := unix.Wait4(main.PPID, &status, 0, nil); err != nil || status.ExitStatus() != 0 {
		t.Errorf("wait for the shim, which is outside the cgroup: %v, status %v", err, status)
	}
	poll(t, "the cgroup is empty", func() bool { return len(pids()) == 0 })
	poll(t, "the cgroup can be removed", func() bool { return os.Remove(dir) == nil })
}
