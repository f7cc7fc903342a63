//go:build linux

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/cgroup"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/workerd/supervisor/memlimit"
)

func TestLookPath_UsesProcessEnvironment(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "bin", "tool")
	plain := filepath.Join(dir, "plain", "tool")
	for path, mode := range map[string]os.FileMode{program: 0o700, plain: 0o600} {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name, word, path string
		want             string
		reason           Reason
	}{
		{"by PATH", "tool", "/nowhere:" + dir + "/bin", program, ""},
		{"by a relative PATH", "tool", "bin", program, ""},
		{"by a path relative to the directory", "./bin/tool", "", program, ""},
		{"skips a non-executable match", "tool", dir + "/plain:" + dir + "/bin", program, ""},
		{"only a non-executable match", "tool", dir + "/plain", "", ReasonNotExecutable},
		{"without a PATH", "tool", "", "", ReasonCommandNotFound},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := lookPath(c.word, []string{"PATH=/ignored", "PATH=" + c.path}, dir)
			diff(t, "path", got, c.want)
			diff(t, "reason", ReasonOf(err), c.reason)
		})
	}
}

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
			t.Cleanup(func() { _ = memlimit.TreeAt(cgroup.Dir(dir)).Clear(); _ = os.Remove(dir) })
			return dir
		}
	}
	t.Skip("no writable cgroup v2 hierarchy")
	return ""
}

func TestAwaitShim_WithoutResponse(t *testing.T) {
	for script, crashed := range map[string]bool{"exit 2": true, "kill -KILL $$": false, "while :; do kill -STOP $$; done": false} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
		cmd.Stdout = w
		if err := errors.Join(cmd.Start(), w.Close()); err != nil {
			t.Fatal(err)
		}
		if pid, err := awaitShim(r, cmd.Process.Pid); (err != nil) != crashed || !crashed && pid != cmd.Process.Pid {
			t.Errorf("%s: got PID %d and %v, want an error = %t", script, pid, err, crashed)
		}
		_, _ = cmd.Wait(), r.Close()
	}
}

func TestSpawn_IntoCgroup(t *testing.T) {
	dir := cgroup2(t)
	tree := memlimit.TreeAt(cgroup.Dir(dir))
	cg, err := tree.Create("app/0", memlimit.Limit{})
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
	pid, err := sp.spawn(spawnSpec{
		path: "/bin/sh", argv: []string{"sh", "-c", "setsid sleep 300 & sleep 300"}, env: os.Environ(), dir: "/",
		stdin: fd, stdout: fd, stderr: fd, cgroupFD: cg.Fd(),
	})
	cg.CloseFd()
	if err != nil {
		t.Fatal(err)
	}
	poll(t, "three processes are in the cgroup", func() bool { return len(cg.PIDs()) == 3 })
	diff(t, "reader", tree.Group("app/0").PIDs(), cg.PIDs())
	main, err := proc.ReadStat(pid)
	if err != nil {
		t.Fatal(err)
	}
	if err := tree.Clear(); err != nil {
		t.Fatal(err)
	}
	var status unix.WaitStatus
	if _, err := unix.Wait4(main.PPID, &status, 0, nil); err != nil || status.ExitStatus() != 0 {
		t.Errorf("wait for the shim, which is outside the cgroup: %v, status %v", err, status)
	}
	poll(t, "the cgroup is empty", func() bool { return len(cg.PIDs()) == 0 })
	poll(t, "the cgroup can be removed", func() bool {
		cg.Remove()
		_, err := os.Stat(filepath.Join(dir, "x-app~0"))
		return err != nil
	})
}
