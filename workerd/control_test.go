//go:build linux

package workerd

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/logship"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/session"
	"github.com/hearthd/hearth/workerd/state"
)

func TestControl_SocketLifecycle(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.cfg.DataDir = filepath.Join(r.cfg.DataDir, strings.Repeat("deep/", 40)) // longer than a socket address
	path := admin.SocketPath(r.cfg.DataDir)
	if _, err := r.control().Status(t.Context()); !errors.Is(err, admin.ErrNotRunning) {
		t.Errorf("status before the first start: %v, want ErrNotRunning", err)
	}
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	got, err := r.control().Status(t.Context())
	if err != nil || got.Worker != r.worker.ID() || got.Leader != leader.addr || got.Cluster != clusterA1.ID || got.Process.PID != os.Getpid() ||
		len(got.Executors) != 1 || got.Executors[0].PID != pid || got.Version != 1 {
		t.Errorf("status %+v, %v", got, err)
	}
	for file, want := range map[string]fs.FileMode{path: 0o600, r.cfg.DataDir: 0o700} {
		if st, err := os.Stat(file); err != nil || st.Mode().Perm() != want {
			t.Errorf("%s: %v, %v; want mode %o", file, st.Mode(), err, want)
		}
	}
	// A second worker fails on the lock and must not remove the socket.
	other, err := New(r.cfg, Deps{Logger: r.logger, SupervisorExe: self(t, "as-supervisor"), ExecutorExe: self(t, "as-executor")})
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Run(t.Context()); !errors.Is(err, state.ErrLocked) {
		t.Errorf("second worker: %v, want ErrLocked", err)
	}
	if _, err := r.control().Status(t.Context()); err != nil {
		t.Errorf("status after a second worker has tried: %v", err)
	}
	if _, err := r.control().Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := r.wait(); err != nil {
		t.Errorf("worker exited with %v", err)
	}
	if !s.hasLeft() || isRunning(pid) {
		t.Errorf("left %v, executor runs %v", s.hasLeft(), isRunning(pid))
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket is left behind: %v", err)
	}
	// A stale socket reads as not running and does not block the next start.
	dead, err := unixsocket.Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := dead.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := r.control().Status(t.Context()); !errors.Is(err, admin.ErrNotRunning) {
		t.Errorf("status of a dead worker: %v, want ErrNotRunning", err)
	}
	r.start()
	if _, err := r.control().Status(t.Context()); err != nil {
		t.Errorf("status after the next start: %v", err)
	}
}

// Arbitrary input must not crash or hang the worker.
func FuzzControl(f *testing.F) {
	for _, seed := range []string{
		`{"version":1,"op":"status"}`, `{"version":1,"op":"stop"}`, `{"version":1,"op":"restart","window_ms":60000,"force":true}`,
		`{"version":1,"op":"keep","window_ms":-1}`, `{"version":1,"op":"keep","window_ms":9223372036854775807}`,
		`{"version":1,"op":"rejoin","cluster_id":"x"}`, `{"version":2,"op":"status"}`, `{"version":1,"op":"format"}`,
		`{"version":1,"op":"status"}{}`, `{`, ``, "GET / HTTP/1.1\r\n\r\n", strings.Repeat("[", 4<<10),
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		rep := reconcile.NewReports(1)
		a := &agent{
			log: hclog.NewNullLogger(), id: &state.Identity{ID: "worker-1", Incarnation: 1}, fence: &state.Fence{}, reports: rep,
			table: reconcile.NewTable(hclog.NewNullLogger(), nopRecorder{}, rep), leases: session.NewLeaseTracker(nil), shipper: &logship.Shipper{},
			journal: &state.Journal{}, calls: make(chan func()), done: make(chan struct{}),
		}
		a.prepareToStop(func(time.Duration) {})
		ended := make(chan struct{})
		go func() { // the agent's goroutine; it has no processes and no leader
			defer close(ended)
			for {
				select {
				case call := <-a.calls:
					a.batch(call)
					if a.restart.inProgress() {
						a.restart.abort(model.ErrNoLeader)
					}
				case <-ctx.Done():
					return
				}
			}
		}()
		c := admin.NewControlServer(hclog.NewNullLogger(), nil, a, nil)
		server, client := net.Pipe()
		served := make(chan struct{})
		go func() { defer close(served); c.ServeConn(ctx, server) }()
		go func() { _, _ = client.Write(b); _ = client.Close() }()
		<-served
		cancel()
		<-ended
	})
}
