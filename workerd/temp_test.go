//go:build linux

package workerd

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/admin"
)

// runWithTemp starts a process that keeps a file in its TMPDIR, and returns that directory.
func (s *fakeSession) runWithTemp(t *testing.T, r model.ExecutorRef) string {
	t.Helper()
	link := filepath.Join(t.TempDir(), "link")
	s.run(r, "/bin/sh", "-c", `touch "${TMPDIR:?}/file" && ln -s "$TMPDIR" "$0" && exec sleep 1000`, link)
	s.reported(r, model.ExecutorRunning)
	var dir string
	eventually(t, "the process uses its TMPDIR", func() bool { dir, _ = os.Readlink(link); return dir != "" })
	return dir
}

func waitRemoved(t *testing.T, path string) {
	t.Helper()
	eventually(t, path+" is removed", func() bool { _, err := os.Lstat(path); return err != nil })
}

func TestTempDir_LivesAsLongAsItsProcess(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.WorkDir = filepath.Join(t.TempDir(), strings.Repeat("long", 30))
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	first, second := s.runWithTemp(t, ref(0)), s.runWithTemp(t, ref(1))
	socket, err := net.Listen("unix", filepath.Join(first, strings.Repeat("s", 68)))
	if err != nil {
		t.Fatal(err)
	}
	_ = socket.Close()

	if _, err := r.control().Restart(t.Context(), admin.Handover{}); err != nil || !errors.Is(r.wait(), ErrRestart) {
		t.Fatalf("restart failed: %v", err)
	}
	r.start()
	leader.welcomed(3).kill(ref(0), 0)
	waitRemoved(t, first)
	file, err := filepath.EvalSymlinks(filepath.Join(second, "file"))
	if err != nil {
		t.Fatalf("a running process lost its file: %v", err)
	}
	r.stop()
	waitRemoved(t, file)
	waitRemoved(t, filepath.Dir(second))
}

// A process that runs as root can unpack a tarball with its owners.
func TestTempDir_OfRootIsRemovedWithAllOwners(t *testing.T) {
	testtier.Real(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	t.Parallel()
	leader := newFakeLeader(t)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.WorkDir = filepath.Join(t.TempDir(), "work")
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	temp := s.runWithTemp(t, ref(0))
	if err := errors.Join(os.MkdirAll(temp+"/unpacked/a/b", 0o700), os.Chown(temp+"/unpacked", 5001, -1)); err != nil {
		t.Fatal(err)
	}
	s.kill(ref(0), 0)
	waitRemoved(t, temp)
	if _, err := os.Lstat(filepath.Join(r.cfg.WorkDir, dirtree.ForeignDir)); err == nil {
		t.Error("a directory was set aside")
	}
}

func TestTempDir_IsRemovedAfterCrash(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader, data := newFakeLeader(t), filepath.Join(t.TempDir(), "data")
	worker := workerProcess(t, data, leader.addr)
	running := leader.welcomed(3).runWithTemp(t, ref(0))
	killNine(t, worker)
	forgotten := filepath.Join(filepath.Dir(running), "AAAAAAAAAA") // the crash interrupted its removal
	if err := os.Mkdir(forgotten, 0o700); err != nil {
		t.Fatal(err)
	}
	workerProcess(t, data, leader.addr)
	leader.welcomed(4)
	waitRemoved(t, running)
	waitRemoved(t, forgotten)
}

// Without this, the directory of a process that has run for a week would be pruned as soon as it exits.
func TestExit_StartsRetentionOfDirectory(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.WorkDir = filepath.Join(t.TempDir(), "work")
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	temp := s.runWithTemp(t, ref(0))
	dir, started := filepath.Join(r.cfg.WorkDir, ref(0).String()), time.Now().AddDate(0, 0, -1)
	if err := os.Chtimes(dir, started, started); err != nil {
		t.Fatal(err)
	}
	s.kill(ref(0), 0)
	waitRemoved(t, temp)
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	if info.ModTime().Before(started.Add(time.Hour)) {
		t.Errorf("got mtime %s, want the time of the exit", info.ModTime())
	}
}
