package executor

import (
	"errors"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func TestSession_HelloAndHeartbeats(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "")
	s := h.session(nil)
	host, _ := os.Hostname()
	want := wire.ExecutorHello{App: p.app, Executor: 3, Secret: "sesame", Cores: 2, Host: host, PID: p.cmd.Process.Pid, MaxTasks: MaxHeldTasks}
	if diff := cmp.Diff(want, s.hello); diff != "" {
		t.Errorf("hello (-want +got):\n%s", diff)
	}
	for want := range uint64(3) {
		select {
		case got := <-s.heartbeats:
			if got != want+1 {
				t.Errorf("heartbeat %d, want %d", got, want+1)
			}
		case <-time.After(testTimeout):
			t.Fatal("timed out waiting for a heartbeat")
		}
	}
}

func TestSession_RejectionIsFatal(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for _, refusal := range []error{model.ErrUnauthenticated, model.ErrRejected, model.ErrNotFound, model.ErrEnded} {
		t.Run(refusal.Error(), func(t *testing.T) {
			t.Parallel()
			h := newFakeDriver(t)
			h.reject = func(wire.ExecutorHello) error { return fmt.Errorf("executor 3: %w", refusal) }
			p := startExecutor(t, h, "driver=1h")
			if code := p.exit(); code != 1 {
				t.Errorf("exit code %d, want 1", code)
			}
			if !strings.Contains(p.stderr.String(), refusal.Error()) {
				t.Errorf("stderr lacks the reason:\n%s", p.stderr.String())
			}
		})
	}
}

// While all masters are down, a driver cannot confirm new executors. Its heartbeats must keep them
// waiting beyond the driver timeout.
func TestSession_HeartbeatsExtendWelcomeWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := simnet.New(rand.New(rand.NewSource(1)))
		l, err := network.Host("driver").Listen(":0")
		if err != nil {
			t.Fatal(err)
		}
		h := &fakeDriver{t: t, accepted: make(chan *driverSession, 64), dropHeartbeats: true}
		h.serveOn(l)
		exited := make(chan error, 1)
		go func() {
			exited <- Run(t.Context(), Config{
				App: "app-20260101000000-0001", DriverAddr: h.addr, Secret: "sesame", Cores: 1, WorkDir: t.TempDir(),
				Dial: network.Host("worker").Dial,
			})
		}()
		s := <-h.accepted
		for began := time.Now(); time.Since(began) < 3*DriverTimeout; {
			select {
			case <-time.After(DefaultHeartbeat):
				s.send(wire.ExecutorDown{HeartbeatAck: &wire.Heartbeat{}})
			case <-s.ended:
				t.Fatal("executor closed the stream")
			case err := <-exited:
				t.Fatalf("executor exited: %v", err)
			}
		}
		s.send(wire.ExecutorDown{Welcome: &wire.ExecutorWelcome{}})
		welcomed := time.Now()
		select {
		case <-s.heartbeats:
		case <-s.ended:
			t.Fatal("executor did not accept the welcome")
		}
		// Without heartbeats the driver timeout applies.
		if err := <-exited; err == nil || time.Since(welcomed).Round(time.Second) != DriverTimeout {
			t.Errorf("exited with %v after %s, want an error after %s", err, time.Since(welcomed), DriverTimeout)
		}
	})
}

func TestSession_ResendsUnackedResults(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	startExecutor(t, h, "")
	s := h.session(nil)
	s.shell(1, "echo one")
	s.shell(2, "echo two")
	first := s.results(2)
	s.send(wire.ExecutorDown{Ack: []wire.TaskID{1}})
	s.fetch(wire.OutputFetch{ID: 1}) // round trip: the ack has been processed
	s.finish <- errors.New("the stream breaks")

	s = h.session(nil)
	if diff := cmp.Diff([]wire.TaskID{2}, s.hello.Running); diff != "" {
		t.Errorf("the executor holds (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(first[1], s.result()); diff != "" {
		t.Errorf("the repeated result (-first +second):\n%s", diff)
	}
	s.finish <- nil

	s = h.session([]wire.TaskID{})
	s.shell(3, "echo three")
	if got := s.result(); got.ID != 3 {
		t.Errorf("unadopted result was resent: %+v", got)
	}
}

func TestSession_TasksSurviveReconnect(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "")
	s := h.session(nil)
	file := filepath.Join(p.dir, "go")
	s.shell(1, "while [ ! -e "+file+" ]; do sleep 0.01; done; echo one")
	s.shell(2, "echo $$ > "+p.dir+"/two; sleep 1000")
	unwanted := pidFile(t, filepath.Join(p.dir, "two"))
	h.stop()
	addr := h.addr
	<-s.ended
	h.serve(addr)

	s = h.session([]wire.TaskID{1})
	if diff := cmp.Diff([]wire.TaskID{1, 2}, s.hello.Running); diff != "" {
		t.Errorf("the executor holds (-want +got):\n%s", diff)
	}
	eventually(t, "the unadopted task to exit", func() error {
		if alive(unwanted) {
			return os.ErrExist
		}
		return nil
	})
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := s.result(); got.ID != 1 || string(got.Stdout) != "one\n" {
		t.Errorf("result %+v, want task 1", got)
	}
}

func TestSession_DuplicateAndNewerAttempts(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "")
	s := h.session(nil)
	log := filepath.Join(p.dir, "log")
	task := shellTask(1, "echo first >> "+log+"; sleep 1000")
	s.tasks(task, task)
	eventually(t, "the first attempt to start", func() error {
		b, err := os.ReadFile(log)
		if err == nil && len(b) == 0 {
			err = errors.New("file is still empty")
		}
		return err
	})
	again := shellTask(1, "echo second >> "+log)
	again.Attempt = 2
	s.tasks(again)
	if got := s.result(); got.Attempt != 2 || got.Outcome != wire.TaskDone {
		t.Errorf("result %+v, want attempt 2 DONE", got)
	}
	s.tasks(again) // resends the result
	if got := s.result(); got.Attempt != 2 {
		t.Errorf("result %+v, want attempt 2 again", got)
	}
	b, _ := os.ReadFile(log)
	if diff := cmp.Diff("first\nsecond\n", string(b)); diff != "" {
		t.Errorf("attempts run (-want +got):\n%s", diff)
	}
}

func TestSession_ReconnectsWhenIdle(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	h.dropHeartbeats = true
	p := startExecutor(t, h, "silence=300ms")
	// Any session can time out before its first message arrives. So, like a real driver, act on each hello.
	var held []wire.TaskID
	for deadline, running := time.After(testTimeout), true; running; {
		select {
		case s := <-h.accepted:
			held = s.hello.Running
			s.send(wire.ExecutorDown{Welcome: &wire.ExecutorWelcome{HeartbeatMs: 100, Adopted: held}})
			if len(held) == 0 {
				s.shell(1, "sleep 1000")
			} else {
				s.send(wire.ExecutorDown{Stop: true})
			}
		case <-p.exited:
			running = false
		case <-deadline:
			t.Fatal("the executor did not reconnect with its task")
		}
	}
	if diff := cmp.Diff([]wire.TaskID{1}, held); diff != "" {
		t.Errorf("the executor holds (-want +got):\n%s", diff)
	}
	if code := p.exit(); code != 0 {
		t.Errorf("exit code %d, want 0", code)
	}
}

// No task outlives the executor. Unless the executor itself is killed, tasks get SIGTERM first.
func TestRun_ExitKillsTasks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for _, tc := range []struct {
		name     string
		timings  string
		end      func(*fakeDriver, *driverSession, *execProcess)
		code     int
		stderr   string
		graceful bool
	}{
		{"stop request", "", func(_ *fakeDriver, s *driverSession, _ *execProcess) { s.send(wire.ExecutorDown{Stop: true}) }, 0, "", true},
		{"SIGTERM", "", func(_ *fakeDriver, _ *driverSession, p *execProcess) { _ = p.cmd.Process.Signal(syscall.SIGTERM) }, 0, "", true},
		{"driver timeout", "driver=500ms", func(h *fakeDriver, _ *driverSession, _ *execProcess) { h.stop() }, 1, "no response for 500ms", true},
		{"SIGKILL", "", func(_ *fakeDriver, _ *driverSession, p *execProcess) { _ = p.cmd.Process.Kill() }, -1, "", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			h := newFakeDriver(t)
			p := startExecutor(t, h, tc.timings)
			s := h.session(nil)
			s.shell(1, "trap 'echo bye > "+p.dir+"/bye; exit' TERM; echo $$ > "+p.dir+"/pid; while :; do sleep 0.01; done")
			pid := pidFile(t, filepath.Join(p.dir, "pid"))
			tc.end(h, s, p)
			if code := p.exit(); code != tc.code {
				t.Errorf("exit code %d, want %d", code, tc.code)
			}
			if !strings.Contains(p.stderr.String(), tc.stderr) {
				t.Errorf("stderr lacks %q:\n%s", tc.stderr, p.stderr.String())
			}
			eventually(t, "the task to exit", func() error {
				if alive(pid) {
					return os.ErrExist
				}
				return nil
			})
			if _, err := os.Stat(filepath.Join(p.dir, "bye")); tc.graceful != (err == nil) {
				t.Errorf("task got SIGTERM: %v, want %v", err == nil, tc.graceful)
			}
			if left, _ := os.ReadDir(filepath.Join(p.dir, tasksDir)); tc.graceful && len(left) > 0 {
				t.Errorf("task directories are left: %v", left)
			}
		})
	}
}

func TestRun_UnreachableDriver(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	h.stop()
	p := startExecutor(t, h, "driver=300ms")
	if code := p.exit(); code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}
}

func TestRun_ManySmallTasks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	startExecutor(t, h, "")
	s := h.session(nil)
	const n = 300
	var tasks []wire.ExecTask
	for i := range n {
		tasks = append(tasks, wire.ExecTask{ID: wire.TaskID(i + 1), Attempt: 1, Argv: []string{"echo", strconv.Itoa(i)}})
	}
	s.tasks(tasks...)
	for i, r := range s.results(n) {
		if r.ID != wire.TaskID(i+1) || r.Outcome != wire.TaskDone || string(r.Stdout) != strconv.Itoa(i)+"\n" {
			t.Fatalf("result %+v, want %d DONE with its number", r, i+1)
		}
	}
}
