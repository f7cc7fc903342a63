package executor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/wire"
)

const testTimeout = 30 * time.Second

// fakeDriver is a driver controlled by the test and served over real gRPC.
type fakeDriver struct {
	t        *testing.T
	addr     string
	accepted chan *driverSession
	// reject, if set, can reject a Hello.
	reject func(wire.ExecutorHello) error
	// dropHeartbeats disables heartbeat acks.
	dropHeartbeats bool
	stop           func()
}

type driverSession struct {
	t          *testing.T
	hello      wire.ExecutorHello
	stream     rpc.ExecutorSessionStream
	sendMu     sync.Mutex
	up         chan wire.ExecutorUp // all messages except heartbeats
	heartbeats chan uint64
	ended      chan struct{} // closed when the executor disconnects
	finish     chan error    // ends the stream with the error sent
}

func newFakeDriver(t *testing.T) *fakeDriver {
	t.Helper()
	h := &fakeDriver{t: t, accepted: make(chan *driverSession, 64)}
	h.serveOn(testport.Listen(t))
	return h
}

func (h *fakeDriver) serve(addr string) {
	h.t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		h.t.Fatal(err)
	}
	h.serveOn(l)
}

func (h *fakeDriver) serveOn(l net.Listener) {
	h.addr = l.Addr().String()
	srv := rpc.NewServer(rpc.ServerConfig{Listener: l}, rpc.Services{Executors: h})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- srv.Run(ctx) }()
	h.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			h.t.Errorf("fake driver: %v", err)
		}
	})
	h.t.Cleanup(h.stop)
}

// ExecutorSession serves one executor for the test.
func (h *fakeDriver) ExecutorSession(ctx context.Context, stream rpc.ExecutorSessionStream) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if first.Hello == nil {
		return model.ErrInvalid
	}
	if h.reject != nil {
		if err := h.reject(*first.Hello); err != nil {
			return err
		}
	}
	s := &driverSession{
		t: h.t, hello: *first.Hello, stream: stream, up: make(chan wire.ExecutorUp, 4096),
		heartbeats: make(chan uint64, 4096), ended: make(chan struct{}), finish: make(chan error, 1),
	}
	go func() {
		defer close(s.ended)
		for {
			m, err := stream.Recv()
			if err != nil {
				return
			}
			if m.Heartbeat == nil {
				s.up <- m
				continue
			}
			s.heartbeats <- m.Heartbeat.Number
			if !h.dropHeartbeats {
				s.send(wire.ExecutorDown{HeartbeatAck: m.Heartbeat})
			}
		}
	}()
	h.accepted <- s
	select {
	case err = <-s.finish:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return err
}

// session accepts the executor's next session. A nil adopted adopts all of its tasks.
func (h *fakeDriver) session(adopted []wire.TaskID) *driverSession {
	h.t.Helper()
	select {
	case s := <-h.accepted:
		if adopted == nil {
			adopted = s.hello.Running
		}
		s.send(wire.ExecutorDown{Welcome: &wire.ExecutorWelcome{HeartbeatMs: 100, Adopted: adopted}})
		return s
	case <-time.After(testTimeout):
		h.t.Fatal("timed out waiting for a session")
		return nil
	}
}

func (s *driverSession) send(m wire.ExecutorDown) {
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	_ = s.stream.Send(m) // a failed send surfaces as a timeout
}

func (s *driverSession) tasks(tasks ...wire.ExecTask) { s.send(wire.ExecutorDown{Tasks: tasks}) }

// shell sends one task that runs a script.
func (s *driverSession) shell(id wire.TaskID, script string) { s.tasks(shellTask(id, script)) }

func shellTask(id wire.TaskID, script string) wire.ExecTask {
	return wire.ExecTask{ID: id, Attempt: 1, Argv: []string{"sh", "-c", script}}
}

// result waits for one result.
func (s *driverSession) result() wire.TaskResult {
	s.t.Helper()
	r := s.results(1)
	return r[0]
}

// results waits for n results and sorts them by ID.
func (s *driverSession) results(n int) []wire.TaskResult {
	s.t.Helper()
	var out []wire.TaskResult
	deadline := time.After(testTimeout)
	for len(out) < n {
		select {
		case m := <-s.up:
			out = append(out, m.Results...)
		case <-s.ended:
			s.t.Fatalf("the stream ended after %d of %d results", len(out), n)
		case <-deadline:
			s.t.Fatalf("timed out after %d of %d results", len(out), n)
		}
	}
	slices.SortFunc(out, func(a, b wire.TaskResult) int { return int(a.ID) - int(b.ID) })
	return out
}

func (s *driverSession) fetch(f wire.OutputFetch) wire.OutputChunk {
	s.t.Helper()
	s.send(wire.ExecutorDown{Fetch: &f})
	deadline := time.After(testTimeout)
	for {
		select {
		case m := <-s.up:
			if m.Chunk != nil {
				return *m.Chunk
			}
		case <-deadline:
			s.t.Fatal("timed out waiting for a chunk")
		}
	}
}

// execProcess is an executor running as a subprocess.
type execProcess struct {
	t      *testing.T
	app    model.JobID
	dir    string
	cmd    *exec.Cmd
	stderr bytes.Buffer
	exited chan struct{}
}

func startExecutor(t *testing.T, h *fakeDriver, timings string, env ...string) *execProcess {
	t.Helper()
	base := t.TempDir()
	secret := filepath.Join(base, "secret")
	if err := os.WriteFile(secret, []byte("sesame\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := &execProcess{t: t, app: uniqueApp(), dir: filepath.Join(base, "work"), exited: make(chan struct{})}
	if err := os.Mkdir(p.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	p.cmd = exec.Command(self)
	p.cmd.Dir = p.dir
	p.cmd.Stderr = &p.stderr
	p.cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"), "HOME=/home/of/executor", "UNRELATED=1",
		asExecutor + "=" + timings,
		"HEARTH_APP_ID=" + string(p.app), "HEARTH_EXECUTOR_ID=3", "HEARTH_CORES=2", "HEARTH_MEMORY_MIB=512",
		"HEARTH_DRIVER_ADDR=" + h.addr, "HEARTH_SECRET_FILE=" + secret, "HEARTH_WORKER_ID=w1",
	}, env...)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.exited)
		_ = p.cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = p.cmd.Process.Signal(syscall.SIGTERM) // a clean shutdown also kills orphans
		select {
		case <-p.exited:
		case <-time.After(testTimeout):
			t.Error("executor did not exit on SIGTERM")
			_ = p.cmd.Process.Kill()
			<-p.exited
		}
		p.gone()
		if t.Failed() {
			t.Logf("executor:\n%s", p.stderr.String())
		}
	})
	return p
}

// uniqueApp returns a unique app ID, which a test uses to find its own processes.
func uniqueApp() model.JobID {
	n := time.Now().UnixNano()
	return model.AppIDFor(n/1e6, uint64(n))
}

// exit waits for the executor to exit and returns its exit code.
func (p *execProcess) exit() int {
	p.t.Helper()
	select {
	case <-p.exited:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(testTimeout):
		p.t.Fatal("executor did not exit")
		return 0
	}
}

// gone waits until no process has the executor's app ID in its environment.
func (p *execProcess) gone() {
	p.t.Helper()
	eventually(p.t, "all executor processes to exit", func() error {
		if left := marked("HEARTH_APP_ID=" + string(p.app)); len(left) > 0 {
			return fmt.Errorf("processes %v are left", left)
		}
		return nil
	})
}

// marked lists the live processes whose environment contains entry.
func marked(entry string) []int {
	pids, _ := proc.PIDs()
	return slices.DeleteFunc(pids, func(pid int) bool { return !slices.Contains(proc.Environ(pid), entry) || !alive(pid) })
}

func alive(pid int) bool {
	st, err := proc.ReadStat(pid)
	return err == nil && !st.Zombie()
}

// eventually polls until check returns nil.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(testTimeout)
	err := errors.New("not checked")
	for err != nil {
		select {
		case <-tick.C:
			err = check()
		case <-deadline:
			t.Fatalf("timed out waiting for %s: %v", what, err)
		}
	}
}

// pidFile waits for a process id that a script writes into a file.
func pidFile(t *testing.T, path string) int {
	t.Helper()
	pid := 0
	eventually(t, "a process id in "+filepath.Base(path), func() error {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		pid, err = strconv.Atoi(string(bytes.TrimSpace(b)))
		return err
	})
	return pid
}
