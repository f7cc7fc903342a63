//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/supervisor"
)

func TestSupervisor_UnresponsiveIsNotReplaced(t *testing.T) {
	testtier.Real(t)
	data := t.TempDir()
	dir := filepath.Join(data, supervisorDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	// Orphans are killed by worker ID, so another run of this test must have a different one.
	worker := fmt.Sprintf("worker-20261130061500-%08x", os.Getpid())
	kept := exec.Command("/bin/sleep", "1000")
	kept.Env = []string{supervisor.EnvWorkerID + "=" + worker}
	if err := kept.Start(); err != nil {
		t.Fatal(err)
	}
	reaped := make(chan struct{})
	go func() { defer close(reaped); _ = kept.Wait() }()
	defer func() { _ = kept.Process.Kill(); <-reaped }()
	silent, err := unixsocket.Listen(supervisor.SocketPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	open, err := supervisorOpener(testLogger(t), self(t, "as-supervisor"), data)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := open(ctx, worker, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with an unresponsive supervisor: %v, want a timeout", err)
	}
	if !isRunning(kept.Process.Pid) {
		t.Error("a process of the unresponsive supervisor was killed")
	}
	// A dead supervisor is replaced and its orphans are killed.
	if err := silent.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel = context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	r, err := open(ctx, worker, nil)
	if err != nil {
		t.Fatal(err)
	}
	if isRunning(kept.Process.Pid) {
		t.Error("the orphan is still running")
	}
	if err := errors.Join(r.Shutdown(ctx, 0), r.Close()); err != nil {
		t.Error(err)
	}
}

func TestWorker_CopyOnTheSameHostKillsNothing(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	pids := threeSleepers(leader.welcomed(7))
	cfg := rigConfig(t, leader.addr)
	if out, err := exec.Command("cp", "-a", r.cfg.DataDir, cfg.DataDir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	clone, err := New(cfg, Deps{Logger: r.logger, SupervisorExe: self(t, "as-supervisor"), ExecutorExe: self(t, "as-executor")})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	want := "is already running on this host with the data directory " + r.cfg.DataDir
	if err := clone.Run(ctx); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	for _, pid := range pids {
		if !isRunning(pid) {
			t.Errorf("the copy killed process %d", pid)
		}
	}
}
