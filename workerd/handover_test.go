//go:build linux

package workerd

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/logship"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/session"
	"github.com/hearthd/hearth/workerd/supervisor"
)

func TestRestart_AdoptsExecutors(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	release := filepath.Join(t.TempDir(), "release")
	s.run(ref(0), "/bin/sleep", "1000")
	s.run(ref(1), "/bin/sh", "-c", "while [ ! -e "+release+" ]; do sleep 0.02; done; exit 7")
	s.run(ref(2), "/bin/sh", "-c", "trap '' TERM; echo $$ > pid; while :; do sleep 0.05; done")
	driver := s.launch(ref(3))
	driver.Spec.Kind, driver.Spec.DriverAddr = model.KindTasks, testport.Listen(t).Addr().String()
	s.send(wire.WorkerDown{Launch: driver})
	pids := map[int]int{3: 0}
	for i := range 3 {
		pids[i] = s.reported(ref(i), model.ExecutorRunning).PID
	}
	pids[3] = s.reported(ref(3), model.ExecutorLaunching).PID
	s.kill(ref(2), time.Minute) // the grace period spans the restart
	before := r.worker.GRPCAddr()

	was, err := r.control().Restart(t.Context(), admin.Handover{})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.wait(); !errors.Is(err, ErrRestart) {
		t.Fatalf("worker exited with %v, want ErrRestart", err)
	}
	if s.restart == nil || s.restart.WindowMs != admin.DefaultRestartWindow.Milliseconds() || s.hasLeft() {
		t.Errorf("the leader was asked for %+v, left %v", s.restart, s.hasLeft())
	}
	if err := os.WriteFile(release, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	waitExited(t, pids[1])
	eventually(t, "the supervisor has recorded the exit", func() bool {
		return savedExits(t, r.cfg.DataDir) == 1
	})
	for i, pid := range pids {
		if i != 1 && !isRunning(pid) {
			t.Errorf("process %d of executor %d did not survive the restart", pid, i)
		}
	}

	r.start()
	s2 := leader.welcomed(3)
	if s2.hello.Incarnation != was.Incarnation+1 {
		t.Errorf("incarnation %d after %d", s2.hello.Incarnation, was.Incarnation)
	}
	for _, e := range s2.hello.Inventory {
		if i := int(e.Ref.Executor); e.PID != pids[i] || e.State.Terminal() != (i == 1) {
			t.Errorf("inventory %+v, want process %d", e, pids[i])
		}
	}
	if got := s2.reported(ref(1), model.ExecutorFailed); got.ExitCode != 7 {
		t.Errorf("exit during the restart: %+v, want exit code 7", got)
	}
	s2.reported(ref(0), model.ExecutorRunning)
	now, err := r.control().Status(t.Context())
	if err != nil || now.Recovered != (admin.Recovered{Adopted: 3, Ended: 1}) || now.Incarnation != s2.hello.Incarnation {
		t.Errorf("status %+v, %v", now, err)
	}
	if r.worker.GRPCAddr() != before {
		t.Errorf("address = %s, want %s as before the restart", r.worker.GRPCAddr(), before)
	}
	// Adopted executors can be killed.
	s2.kill(ref(0), time.Second)
	s2.kill(ref(3), time.Second)
	s2.kill(ref(2), 0)
	for _, i := range []int{0, 2, 3} {
		if got := s2.reported(ref(i), model.ExecutorKilled); got.PID != pids[i] || isRunning(got.PID) {
			t.Errorf("report %+v", got)
		}
	}
}

func TestRestart_NeedsForceWithoutLeader(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	leader.set(func() { leader.leads = false })
	s.end <- nil
	eventually(t, "the session is closed", func() bool {
		now, err := r.control().Status(t.Context())
		return err == nil && now.Leader == ""
	})
	if _, err := r.control().Restart(t.Context(), admin.Handover{}); !errors.Is(err, model.ErrNoLeader) {
		t.Errorf("restart without a leader: %v, want ErrNoLeader", err)
	}
	if _, err := r.control().Restart(t.Context(), admin.Handover{Force: true}); err != nil {
		t.Fatal(err)
	}
	if err := r.wait(); !errors.Is(err, ErrRestart) {
		t.Fatalf("worker exited with %v, want ErrRestart", err)
	}
	r.start()
	leader.set(func() { leader.leads = true })
	s2 := leader.welcomed(3)
	if inv := s2.hello.Inventory; len(inv) != 1 || inv[0].PID != pid || !isRunning(pid) {
		t.Errorf("inventory %+v, want process %d", inv, pid)
	}
}

// The installer reloads the first host's worker before the masters have a quorum.
func TestRestart_IdleWorkerNeedsNoLeader(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	leader.set(func() { leader.leads = false })
	r := newRig(t, leader.addr)
	eventually(t, "the worker has started", func() bool {
		_, err := r.control().Status(t.Context())
		return err == nil
	})
	if _, err := r.control().Restart(t.Context(), admin.Handover{}); err != nil {
		t.Fatal(err)
	}
	if err := r.wait(); !errors.Is(err, ErrRestart) {
		t.Fatalf("worker exited with %v, want ErrRestart", err)
	}
	r.start() // the supervisor waits for it
}

// If the worker does not return, the supervisor kills the executors.
func TestRestart_WindowExpires(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	begun := time.Now()
	if _, err := r.control().StopKeepingExecutors(t.Context(), admin.Handover{Window: admin.MinRestartWindow}); err != nil {
		t.Fatal(err)
	}
	if err := r.wait(); err != nil {
		t.Fatalf("worker exited with %v, want nil", err)
	}
	if !isRunning(pid) {
		testtier.Timed(t).Errorf("the executor did not outlive its worker") // the window may have passed
	}
	waitExited(t, pid)
	if took := time.Since(begun); took < admin.MinRestartWindow-time.Second {
		t.Errorf("executor was killed after %s, window is %s", took, admin.MinRestartWindow)
	}
	eventually(t, "the supervisor is gone", func() bool {
		pids, err := processesWith(filepath.Join(r.cfg.DataDir, supervisorDir))
		return err == nil && len(pids) == 0
	})
	r.start()
	s2 := leader.welcomed(3)
	if got := s2.reported(ref(0), model.ExecutorLost); got.Cause != model.CauseInfra {
		t.Errorf("report %+v", got)
	}
}

// A singleton may run for part of the restart window, but must exit before the window closes even
// if the new worker finds no leader.
func TestRestart_SingletonExitsWithinWindow(t *testing.T) {
	testtier.Real(t)
	leader := newShortLeaseLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.singleton(ref(0), "/bin/sh", "-c", ignoreTerm)
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	const window = 2 * shortLease
	asked := supervisor.SinceBoot()
	if _, err := r.control().Restart(t.Context(), admin.Handover{Window: window}); err != nil {
		t.Fatal(err)
	}
	_ = r.wait()
	leader.set(func() { leader.leads = false })
	r.start()
	// Without the restart it would be dead 7 s after the last heartbeat.
	eventually(t, "the session's lease has expired", func() bool {
		if !isRunning(pid) {
			t.Fatal("the singleton was killed before its restart lease expired")
		}
		return supervisor.SinceBoot()-asked > shortLease
	})
	waitExited(t, pid)
	if took := supervisor.SinceBoot() - asked; took > window {
		testtier.Timed(t).Errorf("the singleton was gone %s after the restart began, want less than the window of %s",
			took, window)
	}
	leader.set(func() { leader.leads = true })
	leader.welcomed(3).reported(ref(0), model.ExecutorLost)
}

func TestRestart_FailedCheckChangesNothing(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	r.check = func(context.Context, admin.Status) error { return errors.New("the binary does not run") }
	r.start()
	t.Cleanup(r.stop)
	s := leader.welcomed(3)
	if _, err := r.control().Restart(t.Context(), admin.Handover{}); !errors.Is(err, model.ErrRejected) {
		t.Errorf("restart with a broken binary: %v, want ErrRejected", err)
	}
	for _, window := range []time.Duration{time.Millisecond, time.Hour} {
		if _, err := r.control().StopKeepingExecutors(t.Context(), admin.Handover{Window: window}); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("window of %s: %v, want ErrInvalid", window, err)
		}
	}
	s.roundTrip(ref(0))
	if s.restart != nil {
		t.Error("a restart request reached the leader")
	}
}

// handoverAgent returns an agent that the test steps manually.
func handoverAgent(t *testing.T) (a *agent, reconnects *int) {
	t.Helper()
	rep := reconcile.NewReports(1)
	a = &agent{
		log: testLogger(t), table: reconcile.NewTable(testLogger(t), nopRecorder{}, rep), reports: rep, leases: session.NewLeaseTracker(nil),
		shipper: &logship.Shipper{},
	}
	reconnects = new(int)
	a.reconnect = func() { *reconnects++ }
	a.prepareToStop(func(time.Duration) {})
	return a, reconnects
}

func TestHandover_TimesOutWithoutAck(t *testing.T) {
	a, reconnects := handoverAgent(t)
	a.up = make(chan<- wire.WorkerUp)
	now := time.Now()
	h := &handover{restart: true, window: time.Minute, done: make(chan error, 1)}
	if err := a.beginHandover(h, false, now); err != nil {
		t.Fatal(err)
	}
	if err := a.beginHandover(&handover{window: time.Minute}, false, now); !errors.Is(err, model.ErrConflict) {
		t.Errorf("a second restart: %v, want ErrConflict", err)
	}
	m, _ := a.outgoing(now)
	if m == nil || m.Restart == nil {
		t.Fatalf("outgoing = %+v, want a restart request", m)
	}
	a.sent(m, now)
	if again, _ := a.outgoing(now); again != nil {
		t.Errorf("duplicate restart request: %+v", again)
	}
	a.restart.advance(now.Add(handoverTimeout))
	if !a.restart.inProgress() {
		t.Fatal("handover aborted too early")
	}
	a.restart.advance(now.Add(handoverTimeout + time.Second))
	if err := <-h.done; !errors.Is(err, context.DeadlineExceeded) || a.restart.inProgress() || a.restart.handedOver {
		t.Errorf("result %v, in progress %v, handed over %v", err, a.restart.inProgress(), a.restart.handedOver)
	}
	if *reconnects != 1 {
		t.Errorf("%d reconnects, want 1", *reconnects)
	}
	a.handleRequest(wire.WorkerDown{RestartAck: &wire.RestartAck{}}) // too late
	a.restart.advance(now)
	if a.restart.handedOver {
		t.Error("a late ack completed the handover")
	}
}

func TestHandover_AbortedByStop(t *testing.T) {
	a, _ := handoverAgent(t)
	a.up = make(chan<- wire.WorkerUp)
	h := &handover{window: time.Minute, done: make(chan error, 1)}
	if err := a.beginHandover(h, false, time.Now()); err != nil {
		t.Fatal(err)
	}
	a.beginStop(time.Now())
	if err := <-h.done; !errors.Is(err, model.ErrConflict) || !a.stop.begun {
		t.Errorf("result %v, stopping %v", err, a.stop.begun)
	}
	if err := a.beginHandover(h, true, time.Now()); !errors.Is(err, model.ErrConflict) {
		t.Errorf("restart of a stopping worker: %v, want ErrConflict", err)
	}
}

func TestRestart_CrashAfterHandover(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	data := filepath.Join(t.TempDir(), "data")
	w := workerProcess(t, data, leader.addr)
	s := leader.welcomed(3)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	if _, err := admin.NewClient(data).Restart(t.Context(), admin.Handover{}); err != nil {
		t.Fatal(err)
	}
	_ = w.Process.Signal(syscall.SIGKILL) // it may have exited already
	_ = w.Wait()
	workerProcess(t, data, leader.addr)
	if inv := leader.welcomed(3).hello.Inventory; len(inv) != 1 || inv[0].PID != pid || !isRunning(pid) {
		t.Errorf("inventory %+v, want process %d", inv, pid)
	}
}

// The restart does not wait for the download. The new worker repeats the launch with its secret,
// and the leader sees it as LAUNCHING throughout.
func TestRestart_DuringArtifactDownload(t *testing.T) {
	testtier.Real(t)
	script := []byte("#!/bin/sh\necho \"$WORD $(cat \"$HEARTH_SECRET_FILE\")\"\nexec sleep 1000\n")
	var asked atomic.Int32
	url := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(len(script)))
		if asked.Add(1) > 1 {
			_, _ = w.Write(script)
			return
		}
		_, _ = w.Write(script[:10])
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	o := s.launch(ref(0), "./bin/driver")
	o.Secret, o.Spec.Artifacts = "open sesame", []model.Artifact{artifactAt(url+"/driver", script)}
	o.Spec.Command.Env = []string{"WORD=hello"}
	s.send(wire.WorkerDown{Launch: o})
	s.reported(ref(0), model.ExecutorLaunching)
	eventually(t, "the download has started", func() bool { return asked.Load() == 1 })

	began := time.Now()
	if _, err := r.control().Restart(t.Context(), admin.Handover{}); err != nil {
		t.Fatal(err)
	}
	if err := r.wait(); !errors.Is(err, ErrRestart) {
		t.Fatalf("worker exited with %v, want ErrRestart", err)
	}
	if took := time.Since(began); took > handoverTimeout/2 {
		testtier.Timed(t).Errorf("restart took %s; it must not wait for the download", took)
	}
	r.start()
	s2 := leader.welcomed(3)
	if inv := s2.hello.Inventory; len(inv) != 1 || inv[0].Ref != ref(0) || inv[0].State != model.ExecutorLaunching {
		t.Errorf("inventory %+v, want %s LAUNCHING", inv, ref(0))
	}
	s2.reported(ref(0), model.ExecutorRunning)
	if n := asked.Load(); n != 2 {
		t.Errorf("got %d artifact requests, want 2", n)
	}
	if out, err := r.log(ref(0), api.LogStdout, false); err != nil || out != "hello open sesame\n" {
		t.Errorf("stdout = %q, %v", out, err)
	}
	s2.kill(ref(0), time.Second)
	s2.reported(ref(0), model.ExecutorKilled)
}

func startServer(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func artifactAt(url string, data []byte) model.Artifact {
	sum := sha256.Sum256(data)
	return model.Artifact{URL: url, SHA256: hex.EncodeToString(sum[:]), Name: "bin/driver", Executable: true}
}

func TestListen_SavedPortInUse(t *testing.T) {
	w := &Worker{cfg: Config{Bind: "127.0.0.1"}}
	first, err := w.listen(t.Context(), 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	second, err := w.listen(t.Context(), 0, first.Addr().(*net.TCPAddr).Port)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(first.Close(), second.Close()); err != nil {
		t.Error(err)
	}
}
