//go:build linux

package workdir

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/uv"
)

// leaveFiles writes a file to each place where an owner's work can leave one, and returns the paths.
func (m machine) leaveFiles(l *Launcher, owner string, app int) (paths []string) {
	m.Helper()
	u := m.account(l.Accounts, owner)
	o, req := m.prepareSandbox(l, owner, app)
	b, err := l.PreparePython(o, u, uv.Command{})
	if err == nil {
		err = b.Keep(o.Ref.App)
	}
	if err != nil {
		m.Fatal(err)
	}
	b.Close()
	dirs := []string{u.home, req.RunAs.Mounts.Tmp, req.RunAs.Mounts.VarTmp, b.Request.Dir, l.Dir.path + "/" + b.cache}
	for _, dir := range dirs {
		paths = append(paths, dir+"/left")
		m.run(nil, fmt.Sprintf("touch %s/left", dir))
	}
	return paths
}

func (m machine) purge(l *Launcher, owner string, generation int64) {
	m.Helper()
	if err := l.Purge(m.Context(), owner, generation, os.Getpid()); err != nil {
		m.Fatal(err)
	}
}

func (m machine) wantFiles(paths []string, want bool) {
	m.Helper()
	for _, path := range paths {
		if _, err := os.Lstat(path); (err == nil) != want {
			m.Errorf("%s exists: %t, want %t", path, err == nil, want)
		}
	}
}

func TestPurge_DiscardsOneUsersFilesOncePerGeneration(t *testing.T) {
	m := newMachine(t)
	l := m.sandboxLauncher()
	thiefs, others := m.leaveFiles(l, "purged", 1), m.leaveFiles(l, "other", 2)
	m.run(nil, "rm closed/data/uids/purged.json") // the data directory was replaced
	m.purge(l, "purged", 7)
	m.wantFiles(thiefs, false)
	m.wantFiles(others, true)

	own := m.leaveFiles(l, "purged", 3)
	m.purge(l, "purged", 7)
	m.wantFiles(own, true)
	m.purge(l, "purged", 6) // the masters were restored from a backup
	m.wantFiles(own, true)
	if err := os.RemoveAll(l.Dir.path + "/" + generationsDir); err != nil {
		t.Fatal(err)
	}
	m.purge(l, "purged", 7)
	m.wantFiles(own, true)
	m.purge(l, "purged", 8)
	m.wantFiles(own, false)

	NewCleaner(hclog.NewNullLogger(), l.Dir, 0, 0, &fakeJobs{}, nil, nil).deletePurged()
	if left := l.Dir.names(purgedDir); len(left) > 0 {
		t.Errorf("%s still has %v", purgedDir, left)
	}
}

// The test stands in for the supervisor, which has lost track of the processes.
func TestPurge_KillsStraysOfOneUser(t *testing.T) {
	m := newMachine(t)
	l := m.launcher()
	strays := map[string]*exec.Cmd{}
	for _, owner := range []string{"ann", "purged", "bob"} {
		strays[owner] = exec.Command("sleep", "600")
		m.account(l.Accounts, owner).Configure(strays[owner])
		if err := strays[owner].Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, owner := range []string{"ann", "purged"} { // with an account, and without
		exited := make(chan error, 1)
		go func() { exited <- strays[owner].Wait() }()
		m.purge(l, owner, 1)
		_ = strays[owner].Process.Signal(os.Interrupt)
		if err := <-exited; fmt.Sprint(err) != "signal: killed" {
			t.Errorf("the process of %s: got %v, want it killed", owner, err)
		}
	}
	_ = strays["bob"].Process.Signal(os.Interrupt)
	if err := strays["bob"].Wait(); fmt.Sprint(err) != "signal: interrupt" {
		t.Errorf("the process of bob: got %v, want it spared", err)
	}
}

// The worker also keeps results in memory under these keys, such as the packages that a host's Python lacks.
func TestPythonKey_HasGeneration(t *testing.T) {
	key := func(generation int64) string {
		return new(Launcher).PythonKey(&wire.LaunchRequest{Owner: "ann", Generation: generation}, nil, uv.Command{})
	}
	if key(0) == key(1) {
		t.Error("two generations share a key")
	}
}
