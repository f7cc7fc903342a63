//go:build linux

package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/test/support/testtier"
)

// agentProcess is an agent subprocess with a supervisor and five process trees.
type agentProcess struct {
	dir, worker string
	cmd         *exec.Cmd
	supervisor  Proc
}

func startAgent(t *testing.T, env ...string) *agentProcess {
	t.Helper()
	a := &agentProcess{dir: t.TempDir(), worker: uniqueWorker(t)}
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = out.Close() }()
	a.cmd = exec.Command(os.Args[0], a.dir, a.worker)
	a.cmd.Env = append(append(os.Environ(), envRole+"="+roleAgent), env...)
	a.cmd.Stdout = in
	if err := a.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.cmd.Process.Kill(); _ = a.cmd.Wait() })
	_ = in.Close()
	pid := 0
	if _, err := fmt.Sscanf(firstLine(out), "ready %d", &pid); err != nil {
		t.Fatalf("agent failed to start: %v", err)
	}
	a.supervisor = procOf(t, pid)
	t.Cleanup(func() { // a test that skips or fails leaves the supervisor running
		_ = a.supervisor.id().Signal(unix.SIGTERM)
		waitGone(t, a.supervisor)
		diff(t, "processes after the test", workerProcs(t, a.worker), []Proc(nil))
	})
	for _, key := range agentKeys {
		for _, name := range family {
			path := filepath.Join(a.dir, "work", key, name)
			poll(t, path, func() bool { _, err := os.Stat(path); return err == nil })
		}
	}
	return a
}

func procOf(t *testing.T, pid int) Proc {
	t.Helper()
	stat, err := proc.ReadStat(pid)
	if err != nil {
		t.Fatal(err)
	}
	boot, err := BootID()
	if err != nil {
		t.Fatal(err)
	}
	return Proc{PID: stat.PID, StartTicks: stat.StartTicks, BootID: boot}
}

// membersOf lists the worker's long-lived processes. It scans twice to filter out their short sleep
// commands.
func membersOf(t *testing.T, worker string) []Proc {
	t.Helper()
	first := workerProcs(t, worker)
	<-time.After(familyPause * 10)
	return slices.DeleteFunc(workerProcs(t, worker), func(p Proc) bool { return !slices.Contains(first, p) })
}

// agentCrashes kill the agent without a clean shutdown.
var agentCrashes = map[string]func(*testing.T, *agentProcess){
	"killed": func(t *testing.T, a *agentProcess) {
		if err := a.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = a.cmd.Wait()
	},
	"out of memory": func(t *testing.T, a *agentProcess) {
		cg := newMemoryCgroup(t, 64)
		cg.take(t, a.cmd.Process.Pid) // the supervisor stays outside
		if err := a.cmd.Process.Signal(unix.SIGUSR1); err != nil {
			t.Fatal(err)
		}
		_ = a.cmd.Wait()
		if n := cg.kills(t); n != 1 {
			t.Fatalf("%d OOM kills, want 1", n)
		}
	},
}

// See https://github.com/apache/spark/pull/11746.
func TestAgentCrash_KillsAllProcesses(t *testing.T) {
	testtier.Real(t)
	for name, die := range agentCrashes {
		t.Run(name, func(t *testing.T) {
			a := startAgent(t)
			die(t, a)
			died := time.Now()
			waitGone(t, a.supervisor)
			diff(t, "left", workerProcs(t, a.worker), []Proc(nil))
			if took := time.Since(died); took > 5*time.Second {
				testtier.Timed(t).Errorf("took %v, want at most 5 s", took)
			}
			// The exits are saved for the next supervisor.
			entries, note := savedExits(t, a.dir)
			if note != "" || len(entries) != len(agentKeys) {
				t.Errorf("exits on disk: %v, note %q, want %d", entries, note, len(agentKeys))
			}
		})
	}
}

func TestAgentCrash_KeptProcessesAreAdopted(t *testing.T) {
	testtier.Real(t)
	for name, die := range agentCrashes {
		t.Run(name, func(t *testing.T) {
			a := startAgent(t, envKeep+"=1m")
			before := membersOf(t, a.worker)
			if want := len(agentKeys) * len(family); len(before) < want {
				t.Fatalf("%d processes run, want at least %d", len(before), want)
			}
			die(t, a)
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			c, err := Attach(ctx, SocketPath(a.dir), a.worker)
			if err != nil {
				t.Fatal(err)
			}
			diff(t, "supervisor", c.Info().Proc, a.supervisor)
			entries, err := c.List(ctx)
			if err != nil {
				t.Fatal(err)
			}
			running := map[Proc]bool{}
			for _, p := range before {
				running[p] = true
			}
			diff(t, "keys adopted", len(entries), len(agentKeys))
			for _, e := range entries {
				if e.State != StateRunning || e.Killing || !running[e.Proc] {
					t.Errorf("%s changed during adoption: %+v", e.Key, e)
				}
			}
			for _, p := range before {
				if ok, err := IsRunning(p); !ok || err != nil {
					t.Errorf("process %d did not outlive the agent (%v)", p.PID, err)
				}
			}
			_ = c.Close() // without a Keep
			waitGone(t, a.supervisor)
			diff(t, "leftover processes", workerProcs(t, a.worker), []Proc(nil))
		})
	}
}

// Pdeathsig fires when the forking thread exits: https://github.com/golang/go/issues/27505.
func TestPdeathsig_SurvivesThreadChurn(t *testing.T) {
	testtier.Long(t)
	const children = 50
	churn := time.Duration(0) // by default, stop after one thread exit per goroutine
	if testtier.Full() {
		churn = 10 * time.Minute
	}
	r := newRig(t, envChurn+"=1")
	var procs []Proc
	for i := range children {
		procs = append(procs, r.start(fmt.Sprintf("a/%d", i), "exec sleep 3000").Proc)
	}
	begun := time.Now()
	deadline := time.After(churn + 2*time.Minute)
	tick := time.NewTicker(testPoll)
	defer tick.Stop()
	ended := 0
	for ended < churners || time.Since(begun) < churn {
		select {
		case ev := <-r.c.Events():
			t.Fatalf("healthy child exited after %v and %d thread exits: %+v", time.Since(begun), ended, ev)
		case <-tick.C:
			if text, err := os.ReadFile(filepath.Join(r.dir, churnedFile)); err == nil {
				_, _ = fmt.Sscan(string(text), &ended) // a partial write is retried on the next tick
			}
		case <-deadline:
			t.Fatalf("timed out after only %d thread exits", ended)
		}
	}
	t.Logf("%d threads exited in %v", ended, time.Since(begun).Round(time.Millisecond))
	for _, p := range procs {
		wantRunning(t, p)
	}
	begun = time.Now()
	signalIt(t, r.c.Info().Proc, unix.SIGKILL)
	for _, p := range procs {
		r.gone(p)
	}
	if took := time.Since(begun); took > 2*time.Second {
		testtier.Timed(t).Errorf("children exited after %v, want at most 2s", took)
	}
	<-r.c.Done()
	_, err := r.c.List(r.ctx())
	if !errors.Is(err, ErrDisconnected) {
		t.Errorf("list on a dead supervisor: %v, want %v", err, ErrDisconnected)
	}
}

// Descendants that Pdeathsig does not reach are found by their environment.
func TestKillOrphans_AfterSupervisorCrash(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	unrelated := startUnrelated(t, EnvWorkerID+"="+r.worker+"-other")
	r.start("a/0", familyScript)
	r.waitFiles("a/0", family...)
	signalIt(t, r.c.Info().Proc, unix.SIGKILL)
	r.gone(r.c.Info().Proc)
	poll(t, "only the children of the main process are left", func() bool {
		left := workerProcs(t, r.worker)
		for _, p := range left {
			if p.PID == unrelated.PID {
				t.Fatal("unrelated process was listed as an orphan")
			}
		}
		return len(left) >= 3
	})
	killed, err := KillOrphans(r.ctx(), r.worker, nil)
	if err != nil || len(killed) < 3 {
		t.Errorf("killed %v, %v, want the 4 descendants", killed, err)
	}
	diff(t, "left", workerProcs(t, r.worker), []Proc(nil))
	wantRunning(t, unrelated)
	r.launch() // the state directory is free again
	diff(t, "list", r.list(), []Entry(nil))
}

func startUnrelated(t *testing.T, env ...string) Proc {
	t.Helper()
	cmd := exec.Command("sleep", "300")
	cmd.Env = env
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return procOf(t, cmd.Process.Pid)
}

func wantRunning(t *testing.T, p Proc) {
	t.Helper()
	if ok, err := IsRunning(p); !ok || err != nil {
		t.Errorf("process is no longer running (%v)", err)
	}
}

func TestKeep_AgentRestart(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	lives := r.start("a/0", "exec sleep 300")
	r.start("a/1", "exit 11")
	r.exit("a/1")
	r.start("a/2", "while [ ! -e go ]; do sleep 0.02; done; exit 12")
	if err := r.c.Keep(r.ctx(), time.Minute); err != nil {
		t.Fatal(err)
	}
	supervisor := r.c.Info().Proc
	_ = r.c.Close()
	if err := os.WriteFile(r.file("a/2", "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	poll(t, "the exit is saved while no agent is attached", func() bool {
		entries, _ := savedExits(t, r.dir)
		return slices.ContainsFunc(entries, func(e Entry) bool { return e.Key == "a/2" })
	})
	r.attach()
	poll(t, "the exit is listed", func() bool { return r.entry("a/2").Exit != nil })
	diff(t, "supervisor", r.c.Info().Proc, supervisor)
	diff(t, "adopted", r.entry("a/0"), Entry{Key: "a/0", State: StateRunning, Proc: lives.Proc})
	diff(t, "exit before", r.entry("a/1").Exit.Code, 11)
	diff(t, "exit meanwhile", r.entry("a/2").Exit.Code, 12)
	r.kill("a/0", time.Second)
	diff(t, "signal", r.exit("a/0").Signal, 15)
	// Attaching cancelled the Keep.
	r.start("a/3", "exec sleep 300")
	_ = r.c.Close()
	r.gone(supervisor)
}

func TestKeep_Expires(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	p := r.start("a/0", "exec sleep 300")
	if err := r.c.Keep(r.ctx(), 200*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	_ = r.c.Close()
	r.gone(p.Proc)
	r.gone(r.c.Info().Proc)
}

func TestKeep_Cancel(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	p := r.start("a/0", "exec sleep 300")
	for _, d := range []time.Duration{time.Hour, 0} {
		if err := r.c.Keep(r.ctx(), d); err != nil {
			t.Fatal(err)
		}
	}
	_ = r.c.Close()
	r.gone(p.Proc)
}

func TestForget_ExitsPersistUntilCalled(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	p := r.start("app-20261130061500-0003/3", "exit 33")
	r.exit("app-20261130061500-0003/3")
	want := r.list()
	diff(t, "process", want[0].Proc, p.Proc)
	signalIt(t, r.c.Info().Proc, unix.SIGKILL)
	r.gone(r.c.Info().Proc)
	r.launch()
	diff(t, "list of the next supervisor", r.list(), want)
	if err := r.c.Forget(r.ctx(), "app-20261130061500-0003/3"); err != nil {
		t.Fatal(err)
	}
	diff(t, "list after forget", r.list(), []Entry(nil))
	_ = r.c.Close()
	r.gone(r.c.Info().Proc)
	r.launch()
	diff(t, "list of the third supervisor", r.list(), []Entry(nil))
}

func TestAttach_ReplacesPreviousAgent(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	p := r.start("a/0", "exec sleep 300")
	older := r.c
	r.attach()
	select {
	case <-older.Done():
	case <-time.After(testTimeout):
		t.Fatal("the older connection stays open")
	}
	_ = older.Close()
	if _, err := older.List(r.ctx()); !errors.Is(err, ErrDisconnected) {
		t.Errorf("list of the replaced agent: %v", err)
	}
	diff(t, "running", r.entry("a/0").Proc, p.Proc)
}

func TestAttach_RejectsWrongWorker(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", "exec sleep 300")
	_, err := Attach(r.ctx(), SocketPath(r.dir), "worker-other")
	diff(t, "reason", ReasonOf(err), ReasonWrongWorker)
	diff(t, "state", r.entry("a/0").State, StateRunning)
}

func TestServer_SurvivesGarbage(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", "exec sleep 300")
	for _, garbage := range []string{"GET / HTTP/1.1\r\n\r\n", "\x00\x00\x00\x02{}", "\xff\xff\xff\xff", "\x00\x00\x00\x00"} {
		c, err := unixsocket.Dial(r.ctx(), SocketPath(r.dir))
		if err != nil {
			t.Fatal(err)
		}
		_, _ = c.Write([]byte(garbage))
		_ = c.SetReadDeadline(time.Now().Add(testTimeout))
		if n, err := c.Read(make([]byte, 1)); n != 0 || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("after %q: read %d, %v, want a closed connection", garbage, n, err)
		}
		_ = c.Close()
	}
	diff(t, "state", r.entry("a/0").State, StateRunning)
}

func TestShutdown_ReportsAllExits(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	for i := range 5 {
		r.start(fmt.Sprintf("a/%d", i), "trap 'exit 4' TERM; touch up; while :; do sleep 0.02; done")
		r.waitFiles(fmt.Sprintf("a/%d", i), "up")
	}
	if err := r.c.Shutdown(r.ctx(), testTimeout); err != nil {
		t.Fatal(err)
	}
	r.take("all exits", func() bool { return len(r.exits) == 5 })
	for key, e := range r.exits {
		diff(t, key, *e.Exit, Exit{Code: 4, KillRequested: true}, cmpopts.IgnoreFields(Exit{}, "Time", "CPUMs", "MaxRSSMiB", "UsedMemoryMiBMs"))
	}
	r.gone(r.c.Info().Proc)
	if _, err := os.Stat(SocketPath(r.dir)); err == nil {
		t.Error("socket was not removed")
	}
}

func TestServer_GracefulOnSIGTERM(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", "trap 'exit 4' TERM; touch up; while :; do sleep 0.02; done")
	r.waitFiles("a/0", "up")
	signalIt(t, r.c.Info().Proc, unix.SIGTERM)
	diff(t, "code", r.exit("a/0").Code, 4)
	r.gone(r.c.Info().Proc)
}

func TestServer_StateDirLocked(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	s, err := New(Config{StateDir: r.dir, WorkerID: r.worker})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := s.Run(ctx); err == nil || !strings.Contains(err.Error(), "another supervisor") {
		t.Errorf("Run with a locked state directory: %v", err)
	}
	diff(t, "first supervisor", r.list(), []Entry(nil))
}

func TestServer_ExitsWithoutAgent(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.Command(os.Args[0], dir, "worker-lonely")
	cmd.Env = supervisorEnv(withTimes(t, testTimes{FirstContact: 50 * time.Millisecond}))
	out, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "never connected") {
		t.Errorf("supervisor exited with %v:\n%s", err, out)
	}
}

func TestLaunch_ReportsStartupFailure(t *testing.T) {
	dir := t.TempDir()
	_, err := Launch(t.Context(), "/bin/false", nil, LaunchConfig{StateDir: dir, WorkerID: "w"})
	if err == nil || !strings.Contains(err.Error(), "supervisor.log") {
		t.Errorf("launch: %v, want an error that names the log", err)
	}
	if _, err := Launch(t.Context(), "/no/such", nil, LaunchConfig{StateDir: dir, WorkerID: "w"}); err == nil {
		t.Error("Launch of a missing executable succeeded")
	}
}

func TestLaunch_LongStateDir(t *testing.T) {
	testtier.Real(t)
	dir := filepath.Join(t.TempDir(), strings.Repeat("long/", 40))
	r := &rig{t: t, dir: dir, worker: uniqueWorker(t)}
	r.launch()
	r.start("a/0", "exit 1")
	diff(t, "code", r.exit("a/0").Code, 1)
	_ = r.c.Close()
	r.gone(r.c.Info().Proc)
}

func TestServer_RotatesOwnLog(t *testing.T) {
	testtier.Real(t)
	const limit = 4 << 10
	r := newRig(t, withTimes(t, testTimes{LogBytes: limit}))
	path := logPath(r.dir)
	lives := r.start("a/0", "exec sleep 300")
	for i := 1; i <= 40; i++ {
		key := fmt.Sprintf("a/%d", i)
		r.start(key, "exit 0")
		r.exit(key)
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		// Allow for lines written between size checks.
		if info.Size() > limit+1<<10 {
			t.Fatalf("the log has %d bytes, want little more than %d", info.Size(), limit)
		}
	}
	files, err := filepath.Glob(path + "*")
	if err != nil {
		t.Fatal(err)
	}
	diff(t, "files", files, []string{path, path + ".1"})
	diff(t, "running child", r.entry("a/0").Proc, lives.Proc)
	// Both stdout and stderr point to the new file.
	for _, fd := range []int{1, 2} {
		to, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", r.c.Info().Proc.PID, fd))
		if err != nil {
			t.Fatal(err)
		}
		diff(t, fmt.Sprintf("descriptor %d", fd), to, path)
	}
}

// memoryCgroup is a memory-limited cgroup for tests.
type memoryCgroup struct {
	dir string
	v1  bool
}

// newMemoryCgroup creates a v1 or v2 cgroup under the test's own, or skips the test.
func newMemoryCgroup(t *testing.T, limitMiB int) memoryCgroup {
	t.Helper()
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Skipf("no cgroups here: %v", err)
	}
	var c memoryCgroup
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case fields[1] == "memory":
			c = memoryCgroup{dir: filepath.Join("/sys/fs/cgroup/memory", fields[2]), v1: true}
		case fields[1] == "" && c.dir == "":
			c = memoryCgroup{dir: filepath.Join("/sys/fs/cgroup", fields[2])}
		}
	}
	c.dir = filepath.Join(c.dir, fmt.Sprintf("hearth-test-%d", os.Getpid()))
	if err := os.Mkdir(c.dir, 0o700); err != nil {
		t.Skipf("cannot create a cgroup: %v", err)
	}
	t.Cleanup(func() {
		// A reaped process leaves its cgroup asynchronously.
		poll(t, "the cgroup is removed", func() bool { return os.Remove(c.dir) == nil })
	})
	file := "memory.max"
	if c.v1 {
		file = "memory.limit_in_bytes"
	}
	if err := os.WriteFile(filepath.Join(c.dir, file), []byte(strconv.Itoa(limitMiB<<20)), 0o600); err != nil {
		t.Skipf("cannot set a memory limit: %v", err)
	}
	if !c.v1 {
		// Disable swap, if there is any.
		_ = os.WriteFile(filepath.Join(c.dir, "memory.swap.max"), []byte("0"), 0o600)
	}
	return c
}

func (c memoryCgroup) take(t *testing.T, pid int) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(c.dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0o600); err != nil {
		t.Fatal(err)
	}
}

// kills returns the cgroup's OOM kill count.
func (c memoryCgroup) kills(t *testing.T) int {
	t.Helper()
	file := "memory.events"
	if c.v1 {
		file = "memory.oom_control"
	}
	text, err := os.ReadFile(filepath.Join(c.dir, file))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if n, ok := strings.CutPrefix(strings.TrimSpace(line), "oom_kill "); ok {
			count, err := strconv.Atoi(n)
			if err != nil {
				t.Fatal(err)
			}
			return count
		}
	}
	t.Fatalf("%s does not count kills:\n%s", file, text)
	return 0
}
