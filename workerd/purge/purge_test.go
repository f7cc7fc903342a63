//go:build linux

package purge

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/python/uv"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// worker is a machine with all the stores that a purge clears.
type worker struct {
	testhost.Machine
	launcher *launcher.Launcher
	python   *python.Builder
	purger   *Purger
}

func newWorker(m testhost.Machine, l *launcher.Launcher) worker {
	log := hclog.NewNullLogger()
	cache := python.NewCache(log, l.Dir, 0, nil)
	builder := &python.Builder{Config: python.Config{
		Tool: uv.Tool{Path: "/bin/true"}, Accounts: l.Accounts, Cache: cache, SelectSpark: l.Spark.Select, Log: log,
	}}
	return worker{m, l, builder, New(l.Dir, l.Accounts, l.Temps, cache)}
}

// fakeUV builds an empty environment, and records the directories that uv could write to.
type fakeUV struct {
	python.Agent
	machine testhost.Machine
	dirs    []string
}

func (*fakeUV) WatchBuild(ctx context.Context) (context.Context, func()) { return ctx, func() {} }

func (f *fakeUV) RunBuild(_ context.Context, req supervisor.StartRequest) (supervisor.Exit, error) {
	f.dirs = []string{req.Dir, launch.ParseEnv(req.Env)["UV_CACHE_DIR"]}
	f.machine.Sh(nil, "cd "+req.Dir+"; umask 022; mkdir -p venv/bin; touch venv/bin/python")
	return supervisor.Exit{}, nil
}

// leaveFiles writes a file to each place where an owner's work can leave one, and returns the paths.
func (m worker) leaveFiles(owner string, app int) (paths []string) {
	m.Helper()
	u := m.Account(m.launcher.Accounts, owner)
	o, req := m.PrepareSandbox(m.launcher, owner, app)
	o.Spec.Python, o.Spec.PythonLock = &model.Python{Requirements: "six"}, "# python 3.12\n"
	agent := &fakeUV{machine: m.Machine}
	if _, err := m.python.Prepare(m.Context(), python.Launch{Request: o, User: u, Agent: agent}); err != nil {
		m.Fatal(err)
	}
	for _, dir := range []string{u.Home, req.RunAs.Mounts.Tmp, req.RunAs.Mounts.VarTmp, agent.dirs[0], agent.dirs[1]} {
		paths = append(paths, dir+"/left")
		m.Sh(nil, fmt.Sprintf("touch %s/left", dir))
	}
	return paths
}

func (m worker) purge(owner string, generation int64) {
	m.Helper()
	if err := m.purger.Purge(m.Context(), owner, generation, os.Getpid()); err != nil {
		m.Fatal(err)
	}
}

func (m worker) wantFiles(paths []string, want bool) {
	m.Helper()
	for _, path := range paths {
		if _, err := os.Lstat(path); (err == nil) != want {
			m.Errorf("%s exists: %t, want %t", path, err == nil, want)
		}
	}
}

func TestPurge_DiscardsOneUsersFilesOncePerGeneration(t *testing.T) {
	host := testhost.New(t)
	l := host.SandboxLauncher()
	m := newWorker(host, l)
	thiefs, others := m.leaveFiles("purged", 1), m.leaveFiles("other", 2)
	m.Sh(nil, "rm closed/data/uids/purged.json") // the data directory was replaced
	m.purge("purged", 7)
	m.wantFiles(thiefs, false)
	m.wantFiles(others, true)

	own := m.leaveFiles("purged", 3)
	m.purge("purged", 7)
	m.wantFiles(own, true)
	m.purge("purged", 6) // the masters were restored from a backup
	m.wantFiles(own, true)
	if err := os.RemoveAll(l.Dir.Path() + "/" + generationsDir); err != nil {
		t.Fatal(err)
	}
	m.purge("purged", 7)
	m.wantFiles(own, true)
	m.purge("purged", 8)
	m.wantFiles(own, false)

	m.purger.DeleteDiscarded(hclog.NewNullLogger())
	if left := jobfile.Names(l.Dir.Root(), workdir.PurgedDir); len(left) > 0 {
		t.Errorf("%s still has %v", workdir.PurgedDir, left)
	}
}

// The test stands in for the supervisor, which has lost track of the processes.
func TestPurge_KillsStraysOfOneUser(t *testing.T) {
	host := testhost.New(t)
	l := host.Launcher()
	m := newWorker(host, l)
	strays := map[string]*exec.Cmd{}
	for _, owner := range []string{"ann", "purged", "bob"} {
		strays[owner] = exec.Command("sleep", "600")
		m.Account(l.Accounts, owner).Configure(strays[owner])
		if err := strays[owner].Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, owner := range []string{"ann", "purged"} { // with an account, and without
		exited := make(chan error, 1)
		go func() { exited <- strays[owner].Wait() }()
		m.purge(owner, 1)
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
