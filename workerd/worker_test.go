//go:build linux

package workerd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/procfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/admin"
)

// rig runs a worker in the test process, with a real supervisor.
type rig struct {
	t      testing.TB
	logger hclog.Logger
	dial   rpc.DialFunc       // nil = TCP
	check  admin.RestartCheck // may be nil
	keys   [][]byte           // gossip keys; nil = no encryption
	cfg    Config
	worker *Worker
	cancel context.CancelFunc
	ended  chan error
}

func newRig(t testing.TB, masters ...string) *rig {
	t.Helper()
	return newLoggedRig(t, testLogger(t), masters...)
}

func newLoggedRig(t testing.TB, logger hclog.Logger, masters ...string) *rig {
	t.Helper()
	r := &rig{t: t, logger: logger, cfg: rigConfig(t, masters...)}
	r.start()
	t.Cleanup(func() { r.stop() })
	return r
}

func rigConfig(t testing.TB, masters ...string) Config {
	t.Helper()
	return Config{
		Masters: masters, Cores: 4, MemoryMiB: 1024, DataDir: filepath.Join(t.TempDir(), "data"), Bind: "127.0.0.1",
		Resources: model.Resources{"gpu": {"0"}}, Labels: map[string]string{"k": "v"}, Version: "test",
	}
}

func (r *rig) start() {
	r.t.Helper()
	w, err := New(r.cfg, Deps{
		Logger: r.logger, SupervisorExe: self(r.t, "as-supervisor"), ExecutorExe: self(r.t, "as-executor"), Environ: os.Environ(), Dial: r.dial,
		CheckSuccessor: r.check, GossipKeys: r.keys,
	})
	if err != nil {
		r.t.Fatal(err)
	}
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	r.worker, r.ended = w, make(chan error, 1)
	go func() { r.ended <- w.Run(ctx) }()
	select {
	case <-w.Ready():
	case err := <-r.ended:
		r.t.Fatalf("worker ended: %v", err)
	}
}

// stop ends the worker gracefully. Idempotent.
func (r *rig) stop() {
	if r.cancel == nil {
		return
	}
	r.cancel()
	r.cancel = nil
	if err := <-r.ended; err != nil {
		r.t.Errorf("worker: %v", err)
	}
}

func (r *rig) control() admin.Client { return admin.NewClient(r.cfg.DataDir) }

// wait waits for Run to return.
func (r *rig) wait() error {
	r.t.Helper()
	select {
	case err := <-r.ended:
		r.cancel()
		r.cancel = nil
		return err
	case <-time.After(waitTimeout):
		r.t.Fatal("the worker did not exit")
		return nil
	}
}

// log reads a whole log through the worker's gRPC API.
func (r *rig) log(e model.ExecutorRef, s api.LogStream, follow bool) (string, error) {
	r.t.Helper()
	conn, err := rpc.Dial(r.worker.GRPCAddr(), rpc.DialConfig{})
	if err != nil {
		r.t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(r.t.Context(), waitTimeout)
	defer cancel()
	var b strings.Builder
	err = rpc.WorkerClient(conn).ReadLog(ctx, api.LogRequest{Ref: e, Stream: s, Follow: follow}, func(c api.LogChunk) error {
		b.Write(c.Data)
		return nil
	})
	return b.String(), err
}

func (r *rig) get(path string) (int, string) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, "http://"+r.worker.HTTPAddr()+path, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	tr := &http.Transport{DisableKeepAlives: true}
	res, err := (&http.Client{Transport: tr, Timeout: waitTimeout}).Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return res.StatusCode, string(b)
}

// isRunning reports whether a process exists and is not a zombie.
func isRunning(pid int) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	stat, err := p.Stat()
	return err == nil && stat.State != "Z"
}

func TestWorker_LaunchAndKill(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	if o := s.hello.Offer; o.Cores != 4 || o.MemoryMiB != 1024 || o.GRPCAddr != r.worker.GRPCAddr() || len(o.Resources["gpu"]) != 1 {
		t.Errorf("offer %+v", o)
	}
	s.run(ref(0), "/bin/sh", "-c", "echo out $HEARTH_CORES $HEARTH_EXECUTOR_ID; echo err >&2; pwd")
	s.run(ref(1), "/bin/sh", "-c", "exit 3")
	s.run(ref(2), "/bin/sh", "-c", "kill -SEGV $$")
	s.run(ref(3), "/no/such/command")
	s.run(ref(4), "/bin/sleep", "1000")
	s.run(ref(5), "/bin/sh", "-c", "trap '' TERM; echo ready; while :; do sleep 0.1; done")
	driver := s.launch(ref(6))
	driver.Spec.Kind, driver.Spec.DriverAddr = model.KindTasks, testport.Listen(t).Addr().String()
	s.send(wire.WorkerDown{Launch: driver})
	unreachable := s.launch(ref(7))
	unreachable.Spec.Kind, unreachable.Spec.DriverAddr = model.KindTasks, "127.0.0.1:1"
	s.send(wire.WorkerDown{Launch: unreachable})

	if got := s.reported(ref(7), model.ExecutorFailed); !strings.Contains(got.Reason, "127.0.0.1:1: connection refused (check the driver's --advertise") {
		t.Errorf("unreachable driver: %+v", got)
	}
	s.reported(ref(0), model.ExecutorExited)
	if got := s.reported(ref(1), model.ExecutorFailed); got.ExitCode != 3 || got.Cause != model.CauseApp {
		t.Errorf("exit 3: %+v", got)
	}
	if got := s.reported(ref(2), model.ExecutorFailed); got.Signal != int(syscall.SIGSEGV) || got.Cause != model.CauseApp {
		t.Errorf("SIGSEGV: %+v", got)
	}
	if got := s.reported(ref(3), model.ExecutorFailed); got.Cause != model.CauseStart {
		t.Errorf("no such command: %+v", got)
	}
	if got := s.reported(ref(4), model.ExecutorRunning); !isRunning(got.PID) {
		t.Errorf("sleep: %+v is not running", got)
	}
	s.reported(ref(5), model.ExecutorRunning)
	if got := s.reported(ref(6), model.ExecutorLaunching); !isRunning(got.PID) {
		t.Errorf("executor of a driver: %+v is not running", got)
	}
	for i, grace := range map[int]time.Duration{4: time.Minute, 5: 50 * time.Millisecond, 6: time.Minute} {
		s.kill(ref(i), grace)
		if got := s.reported(ref(i), model.ExecutorKilled); got.Cause != model.CauseKill || isRunning(got.PID) {
			t.Errorf("kill: %+v", got)
		}
	}
	if got := s.report(ref(5)).Signal; got != int(syscall.SIGKILL) {
		t.Errorf("process ignoring SIGTERM exited with signal %d, want 9", got)
	}

	dir := filepath.Join(r.cfg.DataDir, "work", string(app1), "0")
	if got, err := r.log(ref(0), api.LogStdout, true); err != nil || got != "out 1 0\n"+dir+"\n" {
		t.Errorf("stdout %q, %v", got, err)
	}
	if got, err := r.log(ref(0), api.LogStderr, false); err != nil || !strings.HasSuffix(got, "\n"+strings.Repeat("=", 40)+"\nerr\n") {
		t.Errorf("stderr %q, %v", got, err)
	}
	if got, err := r.log(ref(6), api.LogStdout, false); err != nil || got != "executor of "+string(app1)+" with "+driver.Spec.DriverAddr+"\n" {
		t.Errorf("executor's stdout %q, %v", got, err)
	}
	if _, err := r.log(ref(77), api.LogStdout, true); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("log of an unknown executor: %v, want ErrNotFound", err)
	}
	if code, got := r.get("/logs/" + string(app1) + "/0/stdout?offset=-4"); code != 200 || got != dir[len(dir)-3:]+"\n" {
		t.Errorf("log by HTTP: %d %q", code, got)
	}
	scratch := filepath.Join(r.cfg.DataDir, "work", string(app1), "scratch")
	if _, err := os.Stat(scratch); err != nil {
		t.Error(err)
	}
	s.send(wire.WorkerDown{AppEnded: &wire.AppEndedNotice{Fence: s.fence, App: app1}})
	eventually(t, "scratch is removed", func() bool { _, err := os.Stat(scratch); return os.IsNotExist(err) })
	eventually(t, "the supervisor has released all exit records", func() bool {
		return savedExits(t, r.cfg.DataDir) == 0
	})
}

func TestWorker_StatusEndpoints(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	leader.set(func() { leader.leads = false })
	r := newRig(t, leader.addr)
	if code, _ := r.get("/healthz"); code != 200 {
		t.Errorf("healthz %d", code)
	}
	if code, body := r.get("/readyz"); code != 503 || !strings.Contains(body, "no session") {
		t.Errorf("readyz without a leader: %d %q", code, body)
	}
	leader.set(func() { leader.leads = true })
	s := leader.welcomed(3)
	eventually(t, "ready", func() bool { code, _ := r.get("/readyz"); return code == 200 })
	s.run(ref(0), "/bin/sleep", "1000")
	s.reported(ref(0), model.ExecutorLaunching)
	var got admin.Status
	_, body := r.get("/json")
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatal(err)
	}
	if got.Version != 1 || got.Worker != r.worker.ID() || got.Leader != leader.addr || len(got.Executors) != 1 || got.Executors[0].ID != ref(0).String() {
		t.Errorf("status %s", body)
	}
	conn, err := rpc.Dial(r.worker.GRPCAddr(), rpc.DialConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	id, err := rpc.WorkerClient(conn).Identify(t.Context())
	if err != nil || id.Worker != r.worker.ID() || id.Incarnation != 1 {
		t.Errorf("identity %+v, %v", id, err)
	}
	for _, path := range []string{
		"/logs/../x/stdout", "/logs/app/0/stdout",
		"/logs/" + string(app1) + "/0/secret", "/logs/" + string(app1) + "/0/stdout?offset=x",
	} {
		if code, _ := r.get(path); code < 400 || code >= 500 {
			t.Errorf("%s: %d, want a 4xx", path, code)
		}
	}
}

func TestWorker_DuplicateAndKilledLaunches(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	newRig(t, leader.addr)
	s := leader.welcomed(3)
	count := filepath.Join(t.TempDir(), "count")
	s.kill(ref(1), time.Second)
	for range 5 {
		s.run(ref(0), "/bin/sh", "-c", "echo x >> "+count+"; sleep 1000")
		s.run(ref(1), "/bin/sh", "-c", "echo y >> "+count)
	}
	s.reported(ref(0), model.ExecutorRunning)
	if got := s.reported(ref(1), model.ExecutorKilled); got.PID != 0 {
		t.Errorf("killed before its launch: %+v", got)
	}
	if b, err := os.ReadFile(count); err != nil || string(b) != "x\n" {
		t.Errorf("output = %q, %v; want one x", b, err)
	}
}

func TestWorker_ExecutorsSurviveFailover(t *testing.T) {
	testtier.Real(t)
	first, second := newFakeLeader(t), newFakeLeader(t)
	second.set(func() { second.leads, second.hint = false, first.addr })
	newRig(t, second.addr) // a standby that redirects to the leader
	s := first.welcomed(3)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID

	second.set(func() { second.leads = true })
	first.set(func() { first.leads, first.hint = false, second.addr })
	s.end <- rpc.NotLeader(second.addr)
	s2 := second.welcomed(4)
	if inv := s2.hello.Inventory; len(inv) != 1 || inv[0].PID != pid ||
		inv[0].State != model.ExecutorRunning || s2.hello.Incarnation != 1 || s2.hello.HighestTerm != 3 {
		t.Errorf("hello to the next leader: %+v", s2.hello)
	}
	s2.roundTrip(ref(1))
	// The worker rejects a deposed leader and its kill request.
	first.set(func() { first.leads, first.hint = true, "" })
	second.set(func() { second.leads, second.hint = false, first.addr })
	s2.end <- rpc.NotLeader(first.addr)
	stale := first.welcomed(3)
	stale.kill(ref(0), 0)
	stale.waitClosed()
	second.set(func() { second.leads = true })
	first.set(func() { first.leads, first.hint = false, second.addr })
	s3 := second.welcomed(4)
	if !isRunning(pid) {
		t.Error("the executor was killed by a deposed leader")
	}
	s3.kill(ref(0), time.Second)
	s3.reported(ref(0), model.ExecutorKilled)
}

func TestWorker_ReconnectsAndReregisters(t *testing.T) {
	testtier.Real(t)
	leader := newShortLeaseLeader(t)
	newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	leader.set(func() { leader.silent = true })
	s.waitClosed()
	leader.set(func() { leader.silent = false })

	s2 := leader.next()
	if s2.hello.Incarnation != 1 || s2.hello.ReportSeq == 0 {
		t.Errorf("hello after the timeout: %+v", s2.hello)
	}
	s2.send(wire.WorkerDown{Reregister: &wire.Reregister{Fence: wire.Fence{Cluster: clusterA1, Term: 3}, Reason: "declared dead"}})
	s3 := leader.welcomed(3)
	if h := s3.hello; h.Incarnation != 2 || h.ReportSeq != 0 || len(h.Inventory) != 1 || h.Inventory[0].PID != pid {
		t.Errorf("hello after Reregister: %+v", h)
	}
	// A request for the old incarnation is rejected.
	s3.fence.Incarnation = 1
	s3.kill(ref(0), 0)
	s3.fence.Incarnation = 2
	s3.run(ref(1), "/bin/true")
	s3.reported(ref(1), model.ExecutorExited)
	if !isRunning(pid) {
		t.Error("a request for another incarnation was executed")
	}
}

func TestWorker_ResendsReportsUntilAcked(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.mu.Lock()
	s.acks = false
	s.mu.Unlock()
	s.run(ref(0), "/bin/sh", "-c", "exit 4")
	s.reported(ref(0), model.ExecutorFailed)
	before := s.sequences()
	eventually(t, "the report is repeated on the same session", func() bool { return s.sequences() > before })
	s.end <- nil
	s2 := leader.welcomed(3)
	if inv := s2.hello.Inventory; len(inv) != 1 || inv[0].ExitCode != 4 {
		t.Errorf("inventory %+v", inv)
	}
	s2.reported(ref(0), model.ExecutorFailed)
	s2.end <- nil
	eventually(t, "the acknowledged exit leaves the inventory", func() bool {
		s := leader.welcomed(3)
		empty := len(s.hello.Inventory) == 0
		if !empty { // the session ended before the worker had handled the ack
			s.reported(ref(0), model.ExecutorFailed)
		}
		s.end <- nil
		return empty
	})
}

func TestWorker_GracefulStop(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	r.stop()
	if !s.stopping {
		t.Error("the leader received no Stopping message")
	}
	if got := s.report(ref(0)); got.State != model.ExecutorLost || got.Cause != model.CauseInfra || !s.hasLeft() || isRunning(pid) {
		t.Errorf("last report %+v, left %v", got, s.hasLeft())
	}
	// After a restart the worker has the same ID and fence, and an empty inventory.
	r.start()
	stale := leader.welcomed(2)
	stale.waitClosed()
	s2 := leader.welcomed(3)
	if h := s2.hello; h.Worker != s.hello.Worker || h.Incarnation != 2 || len(h.Inventory) != 0 || h.HighestTerm != 3 {
		t.Errorf("hello after a restart: %+v", h)
	}
}

func TestWorker_StopDuringStartup(t *testing.T) {
	w, err := New(rigConfig(t, "127.0.0.1:1"), Deps{
		Logger: testLogger(t), SupervisorExe: self(t, "as-supervisor"), ExecutorExe: self(t, "as-executor"), Environ: os.Environ(),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := w.Run(ctx); err != nil {
		t.Errorf("got %v", err)
	}
}

func TestWorker_ReplacesCrashedSupervisor(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	for i := range 2 {
		old := supervisorPID(t, r)
		if err := syscall.Kill(old, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		if got := s.reported(ref(i), model.ExecutorLost); got.Cause != model.CauseInfra {
			t.Errorf("report %+v", got)
		}
		s.run(ref(i+1), "/bin/sleep", "1000")
		s.reported(ref(i+1), model.ExecutorRunning)
	}
	if isRunning(pid) {
		t.Error("an executor outlived its supervisor")
	}
}

// supervisorPID finds this rig's supervisor among the children of the test.
func supervisorPID(t *testing.T, r *rig) int {
	t.Helper()
	pids, err := processesWith(filepath.Join(r.cfg.DataDir, supervisorDir))
	if err != nil || len(pids) != 1 {
		t.Fatalf("supervisors %v, %v; want one", pids, err)
	}
	return pids[0]
}

// processesWith lists the other processes that have word as an argument.
func processesWith(word string) ([]int, error) {
	pids, err := proc.PIDs()
	return slices.DeleteFunc(pids, func(pid int) bool {
		return pid == os.Getpid() || !slices.Contains(proc.Cmdline(pid), word)
	}), err
}

func TestHealth_ServingOnlyWithLeaderSession(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	leader.set(func() { leader.leads = false })
	r := newRig(t, leader.addr)
	conn, err := grpc.NewClient(r.worker.GRPCAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	health := healthpb.NewHealthClient(conn)
	if got, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{}); got.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Errorf("without a leader: got %v, %v; want NOT_SERVING", got, err)
	}
	leader.set(func() { leader.leads = true })
	leader.welcomed(3)
	eventually(t, "SERVING", func() bool {
		got, _ := health.Check(t.Context(), &healthpb.HealthCheckRequest{})
		return got.GetStatus() == healthpb.HealthCheckResponse_SERVING
	})
}

// knownLeader is a standby's fixed view of the leader.
type knownLeader string

func (knownLeader) Leading() bool { return false }

func (knownLeader) Elected() bool { return false }

func (l knownLeader) LeaderAddr() string { return string(l) }

func (knownLeader) Changed() <-chan struct{} { return nil }

func TestSession_ProxiedThroughStandby(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	l := testport.Listen(t)
	never := &fakeLeader{t: t, hint: leader.addr}
	standby := rpc.NewServer(rpc.ServerConfig{Listener: l, Leader: knownLeader(leader.addr)}, rpc.Services{Workers: never})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- standby.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("standby: %v", err)
		}
	})

	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, l.Addr().String())}
	r.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if addr == leader.addr {
			return nil, fmt.Errorf("dial %s: %w", addr, syscall.EHOSTUNREACH)
		}
		var d net.Dialer
		return d.DialContext(ctx, "tcp", addr)
	}
	r.start()
	t.Cleanup(r.stop)
	leader.welcomed(1)
	eventually(t, "the worker is ready", func() bool {
		code, _ := r.get("/readyz")
		return code == 200
	})
}
