package demo

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/test/support/testtier"
)

// shell starts a node that runs script instead of a daemon. $1 is its data directory.
func shell(t *testing.T, c Config, name, script string) *node {
	t.Helper()
	c.Exe = "/bin/sh"
	n, err := c.start(name, []string{"-c", script}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.kill(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func testConfig(t *testing.T) Config {
	t.Helper()
	return Config{Dir: t.TempDir(), Env: append(os.Environ(), "HEARTH_CONFIG_LOG_LEVEL=trace")}
}

func TestNode_EarlyExitShowsLog(t *testing.T) {
	n := shell(t, testConfig(t), "master-1", "echo port taken >&2; exit 1")
	err := n.await(t.Context(), endpointfile.Ready)
	if err == nil || !strings.Contains(err.Error(), "port taken") || !strings.Contains(err.Error(), n.LogPath) {
		t.Errorf("got error %v, want the log tail and path", err)
	}
}

func TestNode_AwaitAndKill(t *testing.T) {
	testtier.Real(t)
	n := shell(t, testConfig(t), "worker-1", `printf '{"id":"w","pid":%d}' $$ >"$1"/tmp; mv "$1"/tmp "$1"/ready.json; exec sleep 60`)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := n.await(ctx, endpointfile.Ready); err != nil {
		t.Fatal(err)
	}
	if n.endpoints.ID != "w" || !n.Running() || !procID(n.ID).alive() {
		t.Errorf("got %+v, running %t", n.endpoints, n.Running())
	}
	if err := n.kill(); err != nil {
		t.Fatal(err)
	}
	if n.Running() || procID(n.ID).alive() {
		t.Error("still running after SIGKILL")
	}
}

func TestNode_EnvOmitsHearthVariables(t *testing.T) {
	c := testConfig(t)
	for _, kv := range c.childEnv() {
		if strings.HasPrefix(kv, "HEARTH_") {
			t.Errorf("%s is passed on", kv)
		}
	}
	if !slices.Contains(c.childEnv(), c.mark()) {
		t.Error("the mark is missing")
	}
}

func TestMarks_KillLeftovers(t *testing.T) {
	testtier.Real(t)
	c := testConfig(t)
	m := marks{c.mark()}
	// The child has its own session and outlives the shell.
	n := shell(t, c, "worker-1", "setsid sleep 60 & exec sleep 60")
	waitFor(t, "both processes to be found", func() bool { return len(m.processes()) >= 2 })
	if err := n.kill(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := m.awaitExit(ctx); err == nil || !strings.Contains(err.Error(), "left over") {
		t.Errorf("got error %v, want a leftover report", err)
	}
	waitFor(t, "the leftover to be gone", func() bool { return len(m.processes()) == 0 })
}

func TestStop_RunningDemo(t *testing.T) {
	c := testConfig(t)
	cl := &cluster{cfg: c}
	cl.masters = []*node{shell(t, c, "master-1", "exec sleep 60")}
	cl.workers = []*node{shell(t, c, "worker-1", "exec sleep 60")}
	if err := cl.save(); err != nil {
		t.Fatal(err)
	}
	if _, err := prepareDir(c.Dir); !errors.Is(err, ErrUsage) {
		t.Errorf("directory of a running demo was reused: %v", err)
	}
	if err := Stop(t.Context(), c.Dir); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*node{cl.masters[0], cl.workers[0]} {
		if procID(n.ID).alive() {
			t.Errorf("%s is alive", n.Name)
		}
	}
	if err := Stop(t.Context(), c.Dir); err != nil {
		t.Errorf("stopped again: %v", err)
	}
	if dir, err := prepareDir(c.Dir); err != nil || dir != c.Dir {
		t.Errorf("directory is not reusable: %q, %v", dir, err)
	}
	if err := Stop(t.Context(), t.TempDir()); !errors.Is(err, ErrUsage) {
		t.Errorf("nothing to stop: got error %v, want a usage error", err)
	}
}

func TestSignal_IgnoresReusedPID(t *testing.T) {
	n := shell(t, testConfig(t), "worker-1", "exec sleep 60")
	stale := procID(n.ID)
	stale.StartTicks--
	if err := stale.signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if stale.alive() || !procID(n.ID).alive() {
		t.Error("process was matched by PID alone")
	}
}

func TestPrepareDir_RejectsUnrelatedFiles(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "master-thesis")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := prepareDir(dir); !errors.Is(err, ErrUsage) {
		t.Errorf("got error %v, want a usage error", err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Error(err)
	}
	for name, want := range map[string]bool{
		"demo.json": true, "master-1": true, "worker-12.log": true,
		"master-1.txt": false, "master-": false, "other-1": false, "worker-1.log.log": false,
	} {
		if got := isDemoFile(name); got != want {
			t.Errorf("isDemoFile(%s) = %t, want %t", name, got, want)
		}
	}
}

func waitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	deadline := time.After(30 * time.Second)
	for !ok() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("waited 10 s for %s", what)
		}
	}
}
