package executor

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

var ignoreRuntime = cmpopts.IgnoreFields(wire.TaskResult{}, "RuntimeMicro")

func TestTask_Results(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "")
	s := h.session(nil)
	missing := filepath.Join(p.dir, "missing")
	elsewhere := t.TempDir()

	for i, tc := range []struct {
		name string
		task wire.ExecTask
		want wire.TaskResult
	}{
		{
			"output and exit code",
			wire.ExecTask{Argv: []string{"sh", "-c", "echo out; echo err >&2; exit 3"}},
			wire.TaskResult{Outcome: wire.TaskDone, ExitCode: 3, Stdout: []byte("out\n"), Stderr: []byte("err\n"), StdoutBytes: 4, StderrBytes: 4},
		},
		{
			"killed by a signal",
			wire.ExecTask{Argv: []string{"sh", "-c", "kill -9 $$"}},
			wire.TaskResult{Outcome: wire.TaskDone, ExitCode: -1, Signal: 9},
		},
		{
			"input files and modes",
			wire.ExecTask{
				Argv:  []string{"sh", "-c", "./sub/go; ls; cat plain"},
				Files: []model.File{{Name: "sub/go", Mode: 0o755, Data: []byte("#!/bin/sh\necho gone\n")}, {Name: "plain", Data: []byte("text\n")}},
			},
			wire.TaskResult{Outcome: wire.TaskDone, Stdout: []byte("gone\nplain\nsub\ntext\n"), StdoutBytes: 20},
		},
		{
			"file name escapes the directory",
			wire.ExecTask{Argv: []string{"true"}, Files: []model.File{{Name: "../x", Data: []byte("x")}}},
			wire.TaskResult{Outcome: wire.TaskNotRun, ExitCode: -1, Error: `write file "../x": mkdirat ..: path escapes from parent`},
		},
		{
			"explicit directory is kept",
			wire.ExecTask{Argv: []string{"sh", "-c", "pwd; echo kept > kept"}, Dir: elsewhere},
			wire.TaskResult{Outcome: wire.TaskDone, Stdout: []byte(elsewhere + "\n"), StdoutBytes: int64(len(elsewhere) + 1)},
		},
		{
			"the directory of an old client is kept",
			wire.ExecTask{Argv: []string{"sh", "-c", "pwd; echo kept > kept"}, Env: []string{"HEARTH_TRY_DIR=" + elsewhere}},
			wire.TaskResult{Outcome: wire.TaskDone, Stdout: []byte(elsewhere + "\n"), StdoutBytes: int64(len(elsewhere) + 1)},
		},
		{
			"missing directory",
			wire.ExecTask{Argv: []string{"true"}, Dir: missing},
			wire.TaskResult{
				Outcome: wire.TaskNotRun, ExitCode: -1, ErrorCode: wire.TaskNoDirectory,
				Error: "working directory " + missing + ": no such file or directory",
			},
		},
		{
			"missing program",
			wire.ExecTask{Argv: []string{"no-such-program"}, Env: []string{"PATH=/bin"}},
			wire.TaskResult{Outcome: wire.TaskNotRun, ExitCode: -1, ErrorCode: wire.TaskNoProgram, Error: `program "no-such-program": not found in PATH "/bin"`},
		},
		{
			"file not executable",
			wire.ExecTask{Argv: []string{"./text"}, Files: []model.File{{Name: "text", Mode: 0o644}}},
			wire.TaskResult{Outcome: wire.TaskNotRun, ExitCode: -1, ErrorCode: wire.TaskNoProgram, Error: "start process: fork/exec ./text: permission denied"},
		},
		{
			"empty argv",
			wire.ExecTask{},
			wire.TaskResult{Outcome: wire.TaskNotRun, ExitCode: -1, Error: "invalid: the task has no program"},
		},
		{
			"standard input is empty",
			wire.ExecTask{Argv: []string{"cat"}},
			wire.TaskResult{Outcome: wire.TaskDone},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.task.ID, tc.task.Attempt = wire.TaskID(i+1), 2
			tc.want.ID, tc.want.Attempt, tc.want.Executor = tc.task.ID, 2, 3
			s.tasks(tc.task)
			got := s.result()
			if diff := cmp.Diff(tc.want, got, ignoreRuntime, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
			s.send(wire.ExecutorDown{Ack: []wire.TaskID{tc.task.ID}})
		})
	}
	if left, err := os.ReadDir(filepath.Join(p.dir, tasksDir)); err != nil || len(left) > 0 {
		t.Errorf("task directories remain: %v, %v", left, err)
	}
	if _, err := os.Stat(filepath.Join(elsewhere, "kept")); err != nil {
		t.Errorf("the given directory was not kept: %v", err)
	}
	s.send(wire.ExecutorDown{Stop: true})
	if code := p.exit(); code != 0 {
		t.Errorf("after Stop the exit code is %d, want 0", code)
	}
}

func TestTask_Environment(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "", "LANG=C", "TZ=Asia/Tokyo", "HEARTH_TOKEN=x", "HEARTH_LOG_URL=http://x", "CUDA_VISIBLE_DEVICES=1", "OMP_NUM_THREADS=2",
		"GPU_DEVICE_ORDINAL=1", "PYTHONUNBUFFERED=1")
	s := h.session(nil)
	task := shellTask(7, "env")
	task.Env = []string{"MINE=1", "LANG=de"}
	s.tasks(task)
	var got []string
	for kv := range strings.SplitSeq(strings.TrimSpace(string(s.result().Stdout)), "\n") {
		name, _, _ := strings.Cut(kv, "=")
		if !slices.Contains([]string{"PATH", "PWD", "HEARTH_DRIVER_ADDR", "_", "SHLVL", "OLDPWD", asExecutor}, name) {
			got = append(got, kv)
		}
	}
	slices.Sort(got)
	want := []string{
		"CUDA_VISIBLE_DEVICES=1", "GPU_DEVICE_ORDINAL=1",
		"HEARTH_APP_ID=" + string(p.app), "HEARTH_CORES=2", "HEARTH_EXECUTOR_ID=3", "HEARTH_LOG_URL=http://x",
		"HEARTH_MEMORY_MIB=512", "HEARTH_TASK_ATTEMPT=1", "HEARTH_TASK_ID=7", "HEARTH_WORKER_ID=w1",
		"HOME=/home/of/executor", "LANG=de", "MINE=1", "OMP_NUM_THREADS=2", "PYTHONUNBUFFERED=1", "TZ=Asia/Tokyo",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}

func TestTask_TimeoutKillsGroup(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "", "HEARTH_KILL_GRACE_MS=100")
	s := h.session(nil)
	graceful, stubborn := shellTask(1, "sleep 1000"), shellTask(2, "trap '' TERM; sleep 1000 & echo $! > "+p.dir+"/child; wait; sleep 1000")
	graceful.TimeoutMs, stubborn.TimeoutMs = 50, 300
	s.tasks(graceful, stubborn)
	child := pidFile(t, filepath.Join(p.dir, "child"))
	want := []wire.TaskResult{
		{ID: 1, Attempt: 1, Outcome: wire.TaskTimedOut, ExitCode: -1, Signal: 15, Executor: 3},
		{ID: 2, Attempt: 1, Outcome: wire.TaskTimedOut, ExitCode: -1, Signal: 9, Executor: 3},
	}
	got := s.results(2)
	if diff := cmp.Diff(want, got, ignoreRuntime, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("results (-want +got):\n%s", diff)
	}
	if alive(child) {
		t.Error("child survived the task timeout")
	}
}

func TestTask_CancelIgnoresFinished(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "")
	s := h.session(nil)
	s.shell(1, "echo $$ > "+p.dir+"/one; exec sleep 1000")
	pidFile(t, filepath.Join(p.dir, "one")) // a task without a process gets no signal
	s.shell(2, "echo done")
	first := s.result()
	if first.ID != 2 || first.Outcome != wire.TaskDone {
		t.Fatalf("the first result is %+v, want task 2 DONE", first)
	}
	s.send(wire.ExecutorDown{Cancel: []wire.TaskID{1, 2, 99}})
	got := s.result()
	want := wire.TaskResult{ID: 1, Attempt: 1, Outcome: wire.TaskKilled, ExitCode: -1, Signal: 15, Executor: 3}
	if diff := cmp.Diff(want, got, ignoreRuntime, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
}

func TestTask_LargeOutputIsSpilled(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "")
	s := h.session(nil)
	s.shell(1, "i=0; while [ $i -lt 20000 ]; do echo line $i of a long output that goes on and on; i=$((i+1)); done; echo small >&2")
	var whole bytes.Buffer
	for i := range 20000 {
		whole.WriteString("line " + strconv.Itoa(i) + " of a long output that goes on and on\n")
	}
	res := s.result()
	if len(res.Stdout) != wire.MaxTaskOutput || !bytes.HasPrefix(whole.Bytes(), res.Stdout) {
		t.Errorf("the result carries %d bytes of stdout, want the first %d", len(res.Stdout), wire.MaxTaskOutput)
	}
	if res.StdoutBytes != int64(whole.Len()) || string(res.Stderr) != "small\n" {
		t.Errorf("stdout %d bytes, stderr %q; want %d and small", res.StdoutBytes, res.Stderr, whole.Len())
	}
	var got []byte
	for {
		c := s.fetch(wire.OutputFetch{ID: 1, Offset: int64(len(got)), Limit: 1 << 30})
		if c.Error != "" || len(c.Data) > MaxChunkBytes || c.Offset != int64(len(got)) {
			t.Fatalf("chunk of %d bytes at %d, error %q", len(c.Data), c.Offset, c.Error)
		}
		if len(c.Data) == 0 {
			break
		}
		got = append(got, c.Data...)
	}
	if !bytes.Equal(got, whole.Bytes()) {
		t.Errorf("fetched %d bytes that differ from the %d written", len(got), whole.Len())
	}
	if c := s.fetch(wire.OutputFetch{ID: 1, Stderr: true, Limit: 3}); string(c.Data) != "sma" {
		t.Errorf("stderr chunk = %q, want sma", c.Data)
	}
	if c := s.fetch(wire.OutputFetch{ID: 1, Offset: -1}); c.Error == "" {
		t.Error("negative offset was accepted")
	}
	s.send(wire.ExecutorDown{Ack: []wire.TaskID{1}})
	if c := s.fetch(wire.OutputFetch{ID: 1}); c.Error == "" {
		t.Error("output can be fetched after its result was acknowledged")
	}
	if left, _ := os.ReadDir(filepath.Join(p.dir, outputDir)); len(left) > 0 {
		t.Errorf("spilled output is left: %v", left)
	}
}

// A finished task's orphans are killed however they detached. Those of other tasks are untouched.
func TestTask_OrphansAreKilled(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for _, tc := range []struct{ name, script string }{
		{"a background child", "sleep 1000 & echo $! > $OUT"},
		{"an orphan in a new session", "(setsid sh -c 'echo $$ > $OUT; exec sleep 1000' &) ; while [ ! -s $OUT ]; do sleep 0.01; done"},
		{"an orphan without an environment", "(sh -c 'echo $$ > $OUT; exec env -i sleep 1000' &) ; while [ ! -s $OUT ]; do sleep 0.01; done"},
		{
			"an unmarked child of a marked orphan",
			"(setsid sh -c 'setsid env -i sh -c \"echo \\$\\$ > '$OUT'; exec sleep 1000\" & wait' &) ; while [ ! -s $OUT ]; do sleep 0.01; done",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			h := newFakeDriver(t)
			p := startExecutor(t, h, "sweep=1h")
			s := h.session(nil)
			s.shell(1, "(setsid sh -c 'echo $$ > "+p.dir+"/neighbour; exec sleep 1000' &); sleep 1000")
			neighbour := pidFile(t, filepath.Join(p.dir, "neighbour"))
			out := filepath.Join(p.dir, "pid")
			task := shellTask(2, tc.script)
			task.Env = []string{"OUT=" + out}
			s.tasks(task)
			if res := s.result(); res.ID != 2 || res.Outcome != wire.TaskDone || res.ExitCode != 0 {
				t.Fatalf("result %+v, want task 2 DONE", res)
			}
			if pid := pidFile(t, out); alive(pid) {
				t.Errorf("process %d outlived its task", pid)
			}
			if !alive(neighbour) {
				t.Error("an orphan of another task was killed")
			}
		})
	}
}

func TestSweep_KillsUnknownOrphanWhenIdle(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	h := newFakeDriver(t)
	p := startExecutor(t, h, "sweep=10ms")
	s := h.session(nil)
	out := filepath.Join(p.dir, "pid")
	s.shell(1, "(setsid env -i sh -c 'echo $$ > "+out+"; exec sleep 1000' &) ; while [ ! -s "+out+" ]; do sleep 0.01; done")
	s.result()
	pid := pidFile(t, out)
	eventually(t, "the orphan to exit", func() error {
		if alive(pid) {
			return os.ErrExist
		}
		return nil
	})
}

// A wrapper shell exits immediately on SIGTERM. The program it started must still get the full
// grace period.
func TestTask_GraceAppliesToWholeGroup(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for _, tc := range []struct {
		name, grace, trap string
		want              int64
	}{
		{"cleanup output exceeds the pipe buffer", "600000", "head -c 1000000 /dev/zero; exit", 1000000},
		{"ignores SIGTERM", "100", "", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			h := newFakeDriver(t)
			p := startExecutor(t, h, "", "HEARTH_KILL_GRACE_MS="+tc.grace)
			s := h.session(nil)
			out := filepath.Join(p.dir, "pid")
			s.shell(1, `sh -c 'trap "`+tc.trap+`" TERM; echo $$ > `+out+`; while :; do sleep 0.05; done'; true`)
			child := pidFile(t, out)
			s.send(wire.ExecutorDown{Cancel: []wire.TaskID{1}})
			if res := s.result(); res.Outcome != wire.TaskKilled || res.StdoutBytes != tc.want {
				t.Errorf("%s with %d bytes of output, want KILLED with %d", res.Outcome, res.StdoutBytes, tc.want)
			}
			if alive(child) {
				t.Error("child survived")
			}
		})
	}
}

func TestTask_ReportsKilledBackgroundStep(t *testing.T) {
	testtier.Real(t)
	h := newFakeDriver(t)
	startExecutor(t, h, "")
	s := h.session(nil)
	s.shell(0, "mkfifo f; cat f & exec >f; echo last")
	if r := s.result(); string(r.Stdout) != "last\n" || len(r.Stderr) > 0 {
		t.Errorf("got stdout %q and stderr %q, want the helper's output and no warning", r.Stdout, r.Stderr)
	}
	s.shell(1, "sleep 60 &")
	if r := s.result(); r.ExitCode != 0 || strings.Count(string(r.Stderr), "still ran in the background") != 1 {
		t.Errorf("got the exit code %d and stderr %q, want 0 and one warning", r.ExitCode, r.Stderr)
	}
}
