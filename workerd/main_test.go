//go:build linux

package workerd

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/recordlog"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/state"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// The first argument makes the test binary act as a supervisor, worker or executor.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "as-supervisor":
			os.Exit(supervisorMain(os.Args[2:]))
		case "as-worker":
			os.Exit(workerMain(os.Args[2], os.Args[3]))
		case "as-executor":
			fmt.Fprintln(os.Stdout, "executor of", os.Getenv(supervisor.EnvAppID), "with", os.Getenv(launcher.EnvDriverAddr))
			ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
			defer stop()
			<-ctx.Done()
			return
		}
	}
	// The race detector delays process exit by a second, longer than the leak check waits.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0"); err != nil {
		panic(err)
	}
	leaktest.Main(m)
}

func supervisorMain(args []string) int {
	fs := flag.NewFlagSet("supervisor", flag.ContinueOnError)
	dir := fs.String("state-dir", "", "")
	id := fs.String("worker-id", "", "")
	if fs.Parse(args) != nil {
		return 2
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	err := supervisor.Main(ctx, supervisor.Config{StateDir: *dir, WorkerID: *id, Logger: hclog.New(&hclog.LoggerOptions{Output: os.Stderr})})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// workerMain runs a worker for the leader at an address until SIGTERM.
func workerMain(dataDir, leader string) int {
	exe, err := os.Executable()
	if err != nil {
		return 1
	}
	w, err := New(Config{Masters: []string{leader}, Cores: 4, MemoryMiB: 512, DataDir: dataDir, Bind: "127.0.0.1"}, Deps{
		Logger: hclog.New(&hclog.LoggerOptions{Output: os.Stderr}), SupervisorExe: []string{exe, "as-supervisor"},
		ExecutorExe: []string{exe, "as-executor"}, Environ: os.Environ(),
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := w.Run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// self is the argv prefix of this binary in another role.
func self(t testing.TB, role string) []string {
	t.Helper()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return []string{exe, role}
}

const waitTimeout = 20 * time.Second

// eventually fails the test unless ok returns true within waitTimeout.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(waitTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-tick.C:
		case <-deadline.C:
			t.Fatalf("timed out after %s waiting until %s", waitTimeout, what)
		}
	}
}

func testLogger(t testing.TB) hclog.Logger {
	t.Helper()
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: testWriter{t}, DisableTime: false})
}

type testWriter struct{ t testing.TB }

func (w testWriter) Write(p []byte) (int, error) {
	w.t.Helper()
	w.t.Log(string(p[:max(0, len(p)-1)]))
	return len(p), nil
}

const app1 = model.JobID("app-20261130061500-0001")

func ref(n int) model.ExecutorRef {
	return model.ExecutorRef{Job: app1, Executor: model.ExecutorID(n)}
}

func discardLogger() hclog.Logger { return hclog.NewNullLogger() }

// savedExits counts the exit records that the supervisor has not yet released.
func savedExits(t *testing.T, dataDir string) int {
	t.Helper()
	n := 0
	_, err := recordlog.Read(filepath.Join(dataDir, supervisorDir, "exits.log"),
		recordlog.Format{Header: "hearth-supervisor-exits 1\n", Limit: 64 << 10}, func(b []byte) error {
			if bytes.HasPrefix(b, []byte(`{"exit":`)) {
				n++
			} else {
				n--
			}
			return nil
		})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

type nopRecorder struct{}

func (nopRecorder) Append(...state.Record) error { return nil }

var clusterA1 = model.ClusterIdentity{ID: "a", Epoch: 1, EpochID: 11}
