//go:build linux

package launcher_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/proclog"
)

func TestLauncher_OnlyOwnerAndShuffleServiceReachFiles(t *testing.T) {
	m := testhost.New(t)
	l := m.Launcher()
	bob := m.Account(l.Accounts, "bob") // in ann's group
	m.Sh(nil, "mkdir -m 1777 tmp")
	m.Sh(bob, "mkdir tmp/bobs; ln -s .. tmp/link")
	l.Spark.Installed[0].DefaultLocalDirs = strings.ReplaceAll("@/open,@/closed,@/tmp/bobs,@/tmp/link/planted,@/tmp/spark", "@", m.Dir)
	for app, name := range []string{"ann", "carol"} {
		u, env := m.Prepare(l, name, app)
		local := filepath.Dir(env["SPARK_EXECUTOR_DIRS"])
		if !strings.HasPrefix(local, m.Dir+"/tmp/spark/") {
			t.Fatalf("got local directories %s, want only the safe one", local)
		}
		for _, dir := range []string{local, env[launcher.EnvLocalDirs]} {
			m.Sh(u, "cd "+dir+"; test ! -w ..; umask 077; mkdir -p blocks/0a; chmod 770 blocks/0a; echo x >blocks/0a/data")
			m.Sh(l.Accounts.Shuffle(), "cd "+dir+"; ls; cat blocks/0a/data; rm blocks/0a/data; test ! -x "+env["PWD"])
		}
		private := []string{local, env[launcher.EnvLocalDirs], env["PWD"], env["TMPDIR"]}
		if name == "carol" {
			private = append(private, env["HOME"])
			m.Sh(u, fmt.Sprintf("grep ^carol:x:%d: %s; test ! -w %[2]s", u.UID, filepath.Dir(u.Home)+"/etc/passwd"))
		}
		for _, dir := range private {
			m.Sh(u, "chmod -R 777 "+dir)
			m.Sh(bob, "test ! -e "+dir)
		}
		if err := l.Dir.RemoveScratch(testhost.App(app)); err != nil {
			t.Fatal(err)
		}
		m.Sh(nil, "test ! -e planted; test ! -e "+filepath.Dir(local))
	}
}

func TestDir_RootIgnoresWhatJobsPlant(t *testing.T) {
	m := testhost.New(t)
	l := m.Launcher()
	ann, hers := m.Prepare(l, "ann", 1)
	bob, his := m.Prepare(l, "bob", 2)
	annRef, bobRef := model.ExecutorRef{Job: testhost.App(1)}, model.ExecutorRef{Job: testhost.App(2)}
	m.Sh(ann, "umask 077; echo private >open/anns; cd "+hers["PWD"]+"; mkdir .hearth-tls; echo old >.hearth-tls/ca.pem; echo own >stderr")
	m.Sh(bob, fmt.Sprintf("mv open/anns %s/stderr; ln -s ../../%s/.hearth-tls %[1]s", his["PWD"], annRef))
	causes := proclog.Diagnoser{Dir: l.Dir}
	if own, moved := causes.StderrTail(annRef), causes.StderrTail(bobRef); own != "own" || moved != "" {
		t.Errorf("ann's log is %q and bob's %q, want only the first", own, moved)
	}
	d := launcher.DriverTLSWith("new")
	if err := d.Refresh(l.Dir, bobRef); err == nil {
		t.Error("the worker followed a symlink to ann's credentials")
	}
	if err := d.Refresh(l.Dir, annRef); err != nil {
		t.Fatal(err)
	}
	m.Sh(ann, "grep new "+hers["PWD"]+"/.hearth-tls/ca.pem")
}

func TestLauncher_ApplicationKeepsAllocatedUID(t *testing.T) {
	m := testhost.New(t)
	l := m.Launcher()
	first, _ := m.Prepare(l, "carol", 1)
	m.Sh(nil, "echo carol:x:5003:100::/:/bin/sh >>passwd")
	l.Accounts = m.Start()
	for app, want := range map[int]int{1: first.UID, 2: 5003} {
		u, err := l.Account(t.Context(), &wire.LaunchRequest{Ref: model.ExecutorRef{Job: testhost.App(app), Executor: 1}, Owner: "carol"})
		if err != nil || u.UID != want {
			t.Errorf("application %d: got %+v (%v), want UID %d", app, u, err, want)
		}
	}
}

func TestLauncher_UnlinkedOwnerGetsNoUnixAccount(t *testing.T) {
	l := testhost.New(t).Launcher()
	u, err := l.Account(t.Context(), &wire.LaunchRequest{Ref: testhost.Ref(1), Owner: "ann", OwnerUnlinked: true})
	if u != nil || !errors.Is(err, account.ErrRefused) || !strings.Contains(err.Error(), "hearth user link ann") {
		t.Errorf("ann has an account: got %+v (%v), want a refusal that names the fix", u, err)
	}
	if _, err := l.Account(t.Context(), &wire.LaunchRequest{Ref: testhost.Ref(1), Owner: "carol", OwnerUnlinked: true}); err != nil {
		t.Errorf("carol has no account: %v", err)
	}
}

func TestShuffleService_WeighsHalfOfTheWorker(t *testing.T) {
	if got := testhost.New(t).Launcher().ShuffleService(7337, 64).Request.Cores; got != 32 {
		t.Errorf("got %d cores, want 32", got)
	}
}

func TestSandbox_KeepsInputsOfSpark(t *testing.T) {
	m := testhost.New(t)
	_, req := m.PrepareSandbox(m.SandboxLauncher(), "ann", 1, "/tmp/lib/a.jar", "/net/slow/b.jar")
	if keep := req.RunAs.Mounts.Keep; !slices.Contains(keep, "/tmp/lib/a.jar") || slices.Contains(keep, "/net/slow/b.jar") {
		t.Errorf("got the kept paths %v, want only the first jar among them", keep)
	}
}

func TestForeignDirectory_IsNotRead(t *testing.T) {
	for _, uid := range []int{5001, 0} {
		t.Run(fmt.Sprint("UID ", uid), func(t *testing.T) {
			m := testhost.NewMover(t, uid)
			m.AsBob("test ! -r $proj/0; mv $proj $cwd/" + model.EventLogDir)
			log, err := proclog.Open(m.Worker.Dir, m.Request.Ref, api.LogEvents)
			if log.Close(); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("event log: got %v, want no such file", err)
			}
			if size := dirtree.Size(t.Context(), m.Worker.Dir.Root(), string(m.Request.Ref.Job), 0); size >= 1<<20 {
				t.Errorf("got the size %d, which includes her file", size)
			}
			m.AsBob("cd $cwd; mv " + model.EventLogDir + " " + launcher.DriverTLSDir)
			d := launcher.DriverTLSWith("new")
			if err := d.Refresh(m.Worker.Dir, m.Request.Ref); err == nil {
				t.Error("the worker has replaced her ca.pem")
			}
		})
	}
}

func TestSandbox_SharedShmIsRemoved(t *testing.T) {
	m := testhost.NewMover(t, 5001)
	shm, err := launcher.MkdirShm(m.Worker, m.Request.Ref.Job, m.Bob)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(filepath.Dir(shm)) })
	m.AsBob("cd " + shm + "; mkdir locked; touch locked/own; chmod 0 locked")
	if err := m.Worker.Dir.RemoveScratch(m.Request.Ref.Job); err != nil {
		t.Fatal(err)
	}
	m.Sh(nil, "test ! -e "+filepath.Dir(shm))
}
