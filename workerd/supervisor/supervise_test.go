//go:build linux

package supervisor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/cgroup"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestExit_CodesAndSignals(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	for key, c := range map[string]struct {
		name   string
		script string
		want   Exit
	}{
		"a/0": {"success", "exit 0", Exit{Code: 0}},
		"a/1": {"failure", "exit 42", Exit{Code: 42}},
		"a/2": {"SIGKILL", "kill -9 $$", Exit{Code: -1, Signal: 9}},
		"a/3": {"code above 128", "exit 137", Exit{Code: 137}},
		"a/4": {"SIGTERM", "kill -15 $$", Exit{Code: -1, Signal: 15}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r.t = t
			started := r.start(key, c.script)
			got := r.exit(key)
			diff(t, "exit", got, c.want, cmpopts.IgnoreFields(Exit{}, "Time", "CPUMs", "MaxRSSMiB", "UsedMemoryMiBMs"))
			if age := time.Since(got.Time); age < 0 || age > testTimeout {
				t.Errorf("exit at %v, %v ago", got.Time, age)
			}
			diff(t, "process in event", r.exits[key].Proc, started.Proc)
			diff(t, "listed entry", r.entry(key), r.exits[key])
		})
	}
	r.t = t
}

func TestExit_SignalToParentAffectsOnlyTheSender(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("other/0", "exec sleep 300")
	r.start("a/0", "kill -KILL $PPID; exec sleep 300")
	diff(t, "after SIGKILL", r.exit("a/0").Signal, 9)
	r.start("a/1", "until test -e started; do sleep 0.01; done; kill -TERM $PPID; exit 3")
	if err := os.WriteFile(r.file("a/1", "started"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	diff(t, "after SIGTERM", r.exit("a/1").Code, 3)
	r.start("a/2", "while kill -STOP $PPID; do :; done")
	r.kill("a/2", 0)
	diff(t, "after repeated SIGSTOP", r.exit("a/2").Signal, 9)
	r.start("a/3", "kill -STOP $PPID; exit 4")
	diff(t, "after SIGSTOP", r.exit("a/3").Code, 4)
	diff(t, "other process", r.entry("other/0").State, StateRunning)
}

func TestStart_EnvironmentAndFiles(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	req := r.request("a/0", `cat; env; pwd; echo "to stderr" >&2`)
	req.Argv = []string{"/bin/sh", "-c", req.Argv[2]}
	req.Header = "hearth: command\n" + strings.Repeat("=", 40) + "\n"
	if _, err := r.c.Start(r.ctx(), req); err != nil {
		t.Fatal(err)
	}
	r.exit("a/0")
	got := map[string]bool{}
	for line := range strings.Lines(r.content(req.Stdout)) {
		got[strings.TrimSpace(line)] = true
	}
	want := map[string]bool{req.Dir: true, "PWD=" + req.Dir: true}
	for _, kv := range req.Env {
		want[kv] = true
	}
	delete(got, "_=/usr/bin/env") // set by the shell
	diff(t, "environment and directory", got, want)
	diff(t, "stderr", r.content(req.Stderr), req.Header+"to stderr\n")
	for path, want := range map[string]os.FileMode{
		req.Stdout: 0o600, req.Stderr: 0o600, r.dir: os.ModeDir | 0o700,
		SocketPath(r.dir): os.ModeSocket | 0o600,
	} {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		diff(t, "mode of "+path, info.Mode(), want)
	}
}

func TestStart_FailureReasons(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	text := filepath.Join(r.dir, "text")
	garbage := filepath.Join(r.dir, "garbage")
	dangling := filepath.Join(r.dir, "dangling")
	for path, c := range map[string]struct {
		content string
		mode    os.FileMode
	}{
		text: {"hello", 0o600}, garbage: {"\x01\x02\x03", 0o700}, dangling: {"#!/no/such/interpreter\n", 0o700},
	} {
		if err := os.WriteFile(path, []byte(c.content), c.mode); err != nil {
			t.Fatal(err)
		}
	}
	r.start("live/0", "sleep 60")
	for i, c := range []struct {
		name   string
		change func(*StartRequest)
		want   Reason
	}{
		{"a command not in PATH", func(q *StartRequest) {
			// An unreadable directory in the inherited PATH would give "permission denied", as with execvp.
			q.Argv[0], q.Env = "no-such-command", append(q.Env, "PATH=/usr/bin:/bin")
		}, ReasonCommandNotFound},
		{"a path that does not exist", func(q *StartRequest) { q.Argv[0] = "/no/such" }, ReasonCommandNotFound},
		{"a file without execute permission", func(q *StartRequest) { q.Argv[0] = text }, ReasonNotExecutable},
		{"a directory", func(q *StartRequest) { q.Argv[0] = "/" }, ReasonNotExecutable},
		{"an invalid executable format", func(q *StartRequest) { q.Argv[0] = garbage }, ReasonNotExecutable},
		{"a script without its interpreter", func(q *StartRequest) { q.Argv[0] = dangling }, ReasonCommandNotFound},
		{"a directory that does not exist", func(q *StartRequest) { q.Dir = "/no/such" }, ReasonBadDirectory},
		{"output into a directory that does not exist", func(q *StartRequest) { q.Stdout = "/no/such/stdout" }, ReasonOutputFailed},
		{"output into a device", func(q *StartRequest) { q.Stderr = "/dev/null" }, ReasonOutputFailed},
		{"an environment of another worker", func(q *StartRequest) { q.Env = append(q.Env, EnvWorkerID+"=other") }, ReasonInvalid},
		{"an environment without an executor", func(q *StartRequest) { q.Env = q.Env[:3] }, ReasonInvalid},
		{"an argument with a NUL", func(q *StartRequest) { q.Argv = append(q.Argv, "a\x00b") }, ReasonInvalid},
		{"an argument that is not UTF-8", func(q *StartRequest) { q.Argv = append(q.Argv, "a\xff") }, ReasonInvalid},
		{"a relative directory", func(q *StartRequest) { q.Dir = "work" }, ReasonInvalid},
		{"a key with a space", func(q *StartRequest) { q.Key = "a b" }, ReasonInvalid},
		{"a key in use", func(q *StartRequest) { q.Key = "live/0" }, ReasonDuplicateKey},
		{"the identity of a running process", func(q *StartRequest) {
			q.Env = append(q.Env, EnvAppID+"=live", EnvExecutorID+"=0")
		}, ReasonInvalid},
	} {
		t.Run(c.name, func(t *testing.T) {
			req := r.request(fmt.Sprintf("bad/%d", i), "exit 0")
			c.change(&req)
			_, err := r.c.Start(r.ctx(), req)
			diff(t, fmt.Sprintf("reason of %v", err), ReasonOf(err), c.want)
		})
	}
	if got := r.list(); len(got) != 1 {
		t.Errorf("entries after failed starts: %v, want only live/0", got)
	}
	if got := r.content(r.file("bad/0", "stderr")); !strings.Contains(got, "no-such-command") {
		t.Errorf("stderr %q does not name the missing command", got)
	}
}

func TestServer_RejectsInvalidRequests(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", "sleep 60")
	diff(t, "kill", ReasonOf(r.c.Kill(r.ctx(), "no", 0)), ReasonUnknownKey)
	diff(t, "signal", ReasonOf(r.c.Signal(r.ctx(), "no", unix.SIGUSR1)), ReasonUnknownKey)
	diff(t, "signal 0", ReasonOf(r.c.Signal(r.ctx(), "a/0", 0)), ReasonInvalid)
	diff(t, "forget running", ReasonOf(r.c.Forget(r.ctx(), "a/0")), ReasonStillRunning)
	diff(t, "forget unknown", r.c.Forget(r.ctx(), "no"), nil)
	diff(t, "grace", ReasonOf(r.c.Kill(r.ctx(), "a/0", 2*MaxGrace)), ReasonInvalid)
	diff(t, "keep", ReasonOf(r.c.Keep(r.ctx(), 2*MaxKeep)), ReasonInvalid)
	r.kill("a/0", 0)
	r.exit("a/0")
	r.kill("a/0", 0) // idempotent
	diff(t, "signal exited", ReasonOf(r.c.Signal(r.ctx(), "a/0", unix.SIGUSR1)), ReasonNotRunning)
}

func TestSignal_ReachesMainProcess(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", `trap 'exit 9' USR1; touch up; while :; do sleep 0.02; done`)
	r.waitFiles("a/0", "up")
	if err := r.c.Signal(r.ctx(), "a/0", unix.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	diff(t, "exit", r.exit("a/0"), Exit{Code: 9}, cmpopts.IgnoreFields(Exit{}, "Time", "CPUMs", "MaxRSSMiB", "UsedMemoryMiBMs"))
}

// See https://github.com/hashicorp/nomad/issues/1110.
func TestKill_TerminatesWholeTree(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", familyScript)
	r.start("a/1", familyScript)
	r.waitFiles("a/0", family...)
	r.waitFiles("a/1", family...)
	begun := time.Now()
	r.kill("a/0", time.Hour)
	got := r.exit("a/0")
	diff(t, "exit", got, Exit{Code: 7, KillRequested: true}, cmpopts.IgnoreFields(Exit{}, "Time", "CPUMs", "MaxRSSMiB", "UsedMemoryMiBMs"))
	if took := time.Since(begun); took > 5*time.Second {
		testtier.Timed(t).Errorf("graceful exit took %v", took)
	}
	for _, name := range family {
		if _, err := os.Stat(r.file("a/0", name+".term")); err != nil {
			t.Errorf("%s did not get SIGTERM: %v", name, err)
		}
	}
	for _, p := range workerProcs(t, r.worker) {
		for _, kv := range proc.Environ(p.PID) {
			if kv == EnvExecutorID+"=0" {
				t.Errorf("process %d of a/0 is left", p.PID)
			}
		}
	}
	for _, name := range family {
		if _, err := os.Stat(r.file("a/1", name+".term")); err == nil {
			t.Errorf("%s of the other executor got SIGTERM", name)
		}
	}
	diff(t, "other executor", r.entry("a/1").State, StateRunning)
}

// The helper cleans up until the orphan that it leaves gets SIGTERM, which takes another scan.
func TestKill_SparesCommandsOfSignalHandler(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", `
cat > orphan.sh <<'END'
trap 'echo > scanned; exit' TERM
echo > trapped
while :; do sleep 0.01; done
END
cat > cleanup.sh <<'END'
(sh orphan.sh & until [ -e trapped ]; do sleep 0.01; done)
until [ -e scanned ]; do sleep 0.01; done
echo > clean
END
sh -c 'trap "sh cleanup.sh; exit" TERM; echo > up; while :; do sleep 0.01; done' &
wait`)
	r.waitFiles("a/0", "up")
	r.kill("a/0", time.Hour)
	r.exit("a/0")
	if _, err := os.Stat(r.file("a/0", "clean")); err != nil {
		t.Errorf("the handler's command was interrupted: %v", err)
	}
}

func TestKill_EscalatesToSIGKILL(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", `trap '' TERM; (setsid sleep 300 &); touch up; while :; do sleep 1; done`)
	r.waitFiles("a/0", "up")
	const grace = 300 * time.Millisecond
	begun := time.Now()
	r.kill("a/0", grace)
	r.kill("a/0", time.Hour) // must not extend the grace period
	got := r.exit("a/0")
	took := time.Since(begun)
	diff(t, "exit", got, Exit{Code: -1, Signal: 9, KillRequested: true}, cmpopts.IgnoreFields(Exit{}, "Time", "CPUMs", "MaxRSSMiB", "UsedMemoryMiBMs"))
	if took < grace {
		t.Errorf("gone after %v, want at least %v", took, grace)
	}
	if took > grace+2*time.Second {
		testtier.Timed(t).Errorf("gone after %v, want at most %v", took, grace+2*time.Second)
	}
	diff(t, "left", workerProcs(t, r.worker), []Proc(nil))
}

func TestKill_ResumesStoppedProcess(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	p := r.start("a/0", `trap 'exit 3' TERM; touch up; while :; do sleep 0.02; done`)
	r.waitFiles("a/0", "up")
	signalIt(t, p.Proc, unix.SIGSTOP)
	r.kill("a/0", time.Hour)
	diff(t, "code", r.exit("a/0").Code, 3)
}

func TestExit_KillsLeftovers(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", `trap '' TERM; sleep 300 & (setsid sleep 300 &) ; env -i sleep 300 & sleep 0.1; exit 5`)
	diff(t, "exit", r.exit("a/0"), Exit{Code: 5}, cmpopts.IgnoreFields(Exit{}, "Time", "CPUMs", "MaxRSSMiB", "UsedMemoryMiBMs"))
	diff(t, "left", workerProcs(t, r.worker), []Proc(nil))
	poll(t, "the supervisor has no children", func() bool { return len(below(t, r.c.Info().Proc.PID)) == 0 })
}

// A child that clears its environment and leaves its session is still attributed by ancestry.
func TestKill_ChildWithClearedEnvironment(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	r.start("a/0", `env -i setsid sh -c 'echo $$ > pid; touch up; exec sleep 300' & wait`)
	r.waitFiles("a/0", "up")
	var pid int
	if _, err := fmt.Sscan(r.content(r.file("a/0", "pid")), &pid); err != nil {
		t.Fatal(err)
	}
	r.start("a/1", "exec sleep 300") // so that the child could belong to either
	r.kill("a/0", 0)
	r.exit("a/0")
	if child, err := proc.ReadStat(pid); err == nil && !child.Dead() {
		t.Errorf("child %d is still running after the exit was reported", pid)
	}
}

func below(t *testing.T, pid int) []proc.Stat {
	t.Helper()
	procs, err := proc.Scan()
	if err != nil {
		t.Fatal(err)
	}
	var found []proc.Stat
	for _, p := range procs {
		if p.PPID == pid {
			found = append(found, p)
		}
	}
	return found
}

func TestExit_ManyShortProcesses(t *testing.T) {
	testtier.Real(t)
	const count = 200
	r := newRig(t)
	for i := range count {
		r.start(fmt.Sprintf("a/%d", i), fmt.Sprintf("exit %d", i%100))
	}
	r.take("all exits", func() bool { return len(r.exits) == count })
	for i := range count {
		key := fmt.Sprintf("a/%d", i)
		diff(t, key, r.exits[key].Exit.Code, i%100)
	}
	if saved, note := savedExits(t, r.dir); len(saved) != count || note != "" {
		t.Errorf("%d exits are written, note %q, want %d", len(saved), note, count)
	}
	for i := range count {
		if err := r.c.Forget(r.ctx(), fmt.Sprintf("a/%d", i)); err != nil {
			t.Fatal(err)
		}
	}
	diff(t, "list", r.list(), []Entry(nil))
	fds, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", r.c.Info().Proc.PID))
	if err != nil || len(fds) >= count {
		t.Errorf("the supervisor has %d descriptors open, error %v, want fewer than one per process", len(fds), err)
	}
	if len(fds) > 30 {
		testtier.Timed(t).Errorf("the supervisor has %d descriptors open, want at most 30", len(fds))
	}
}

// The pipe is held by a process outside the supervisor's tree, here the test itself.
func TestExit_NotBlockedByOpenPipe(t *testing.T) {
	testtier.Real(t)
	const outputWait = 200 * time.Millisecond
	r := newRig(t, withTimes(t, testTimes{OutputWait: outputWait}))
	p := r.start("a/0", "echo before; touch up; while [ ! -e go ]; do sleep 0.02; done")
	r.waitFiles("a/0", "up")
	for _, fd := range []int{1, 2} {
		pipe, err := os.OpenFile(fmt.Sprintf("/proc/%d/fd/%d", p.PID, fd), os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = pipe.Close() }()
	}
	if err := os.WriteFile(r.file("a/0", "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.exit("a/0")
	diff(t, "stdout", r.content(r.file("a/0", "stdout")), "before\n")
}

func TestOutput_Rotates(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	req := r.request("a/0", `i=0; while [ $i -lt 1000 ]; do echo "line $i"; i=$((i+1)); done`)
	req.Rotation = Rotation{MaxBytes: MinRotateBytes, KeepFiles: 3}
	if _, err := r.c.Start(r.ctx(), req); err != nil {
		t.Fatal(err)
	}
	r.exit("a/0")
	all := r.content(req.Stdout+".2") + r.content(req.Stdout+".1") + r.content(req.Stdout)
	lines := strings.Split(strings.TrimSuffix(all, "\n"), "\n")
	for i, line := range lines {
		if want := fmt.Sprintf("line %d", 1000-len(lines)+i); line != want {
			t.Fatalf("line %d of the kept output is %q, want %q", i, line, want)
		}
	}
	if _, err := os.Stat(req.Stdout + ".3"); err == nil {
		t.Error("a fourth file is kept")
	}
}

func TestOutput_DirectWithoutRotation(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	req := r.request("a/0", `readlink /proc/$$/fd/1; echo more`)
	req.Rotation.Disabled = true
	if _, err := r.c.Start(r.ctx(), req); err != nil {
		t.Fatal(err)
	}
	r.exit("a/0")
	diff(t, "stdout", r.content(req.Stdout), req.Stdout+"\nmore\n")
}

func TestOutput_MasksSecretsUnlessTheSupervisorIsOlder(t *testing.T) {
	testtier.Real(t)
	r := newRig(t)
	for version, want := range map[int]string{ProtocolVersion: "*********(redacted)\n", versionWithoutMasking: "correct-horse\n"} {
		r.c.info.Version = version // an older supervisor would reject the field
		req := r.request(fmt.Sprint("a/", version), `printf correct-; echo horse; echo correct-horse >&2`)
		req.Masked = []string{"correct-horse", strings.Repeat("x", MaxFrameBytes)}
		if _, err := r.c.Start(r.ctx(), req); err != nil {
			t.Fatal(err)
		}
		r.exit(req.Key)
		diff(t, "stdout", r.content(req.Stdout), want)
		diff(t, "stderr ends with "+want, strings.HasSuffix(r.content(req.Stderr), want), true)
	}
}

func TestStart_RunAs(t *testing.T) {
	testtier.Real(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	r := newRig(t)
	req := r.request("a/0", `id -u; id -g; id -G; echo reopened > /dev/stdout`)
	req.Dir = "/"
	req.RunAs = &User{UID: 65534, GID: 65534, Groups: []uint32{65533}}
	if _, err := r.c.Start(r.ctx(), req); err != nil {
		t.Fatal(err)
	}
	diff(t, "code", r.exit("a/0").Code, 0)
	diff(t, "stdout", r.content(req.Stdout), "65534\n65534\n65534 65533\nreopened\n")
}

// The cgroup v1 freezer makes a process unkillable until it is thawed.
func TestKill_ReportsStuckProcess(t *testing.T) {
	testtier.Real(t)
	freezer := fmt.Sprintf("/sys/fs/cgroup/freezer/hearth-supervisor-test-%d", os.Getpid())
	if err := os.Mkdir(freezer, 0o755); err != nil {
		t.Skipf("no cgroup v1 freezer: %v", err)
	}
	t.Cleanup(func() { poll(t, "freezer is removed", func() bool { return os.Remove(freezer) == nil }) })
	r := newRig(t, withTimes(t, testTimes{StuckAfter: 100 * time.Millisecond}))
	p := r.start("a/0", "exec sleep 300")
	if err := cgroup.Dir(freezer).Add(p.PID); err != nil {
		t.Fatal(err)
	}
	thaw := func() { _ = cgroup.Dir(freezer).Write("freezer.state", "THAWED") }
	t.Cleanup(thaw)
	if err := cgroup.Dir(freezer).Write("freezer.state", "FROZEN"); err != nil {
		t.Fatal(err)
	}
	r.kill("a/0", 0)
	r.take("stuck", func() bool { return r.stuck["a/0"].Stuck })
	diff(t, "stuck", r.stuck["a/0"], Entry{Key: "a/0", State: StateRunning, Proc: p.Proc, Killing: true, Stuck: true})
	diff(t, "list", r.entry("a/0"), r.stuck["a/0"])
	thaw()
	diff(t, "signal", r.exit("a/0").Signal, 9)
}

func TestExit_MeasuresChildren(t *testing.T) {
	testtier.Real(t)
	// The child holds 24 MB, and spins until it has used 5 clock ticks of 10 ms.
	const child = `sh -c 'big=$(head -c 24000000 /dev/zero | tr "\0" x); u=0 s=0
		while [ $((u + s)) -lt 5 ]; do read -r _ _ _ _ _ _ _ _ _ _ _ _ _ u s _ < /proc/$$/stat; done
		touch done; [ $0 = exits ] || exec sleep 100' `
	r := newRig(t)
	for key, script := range map[string]string{
		"awaited/0": child + "exits; true",
		"orphan/0":  child + "stays & until [ -e done ]; do sleep 0.01; done",
	} {
		r.start(key, script)
		if got := r.exit(key); got.CPUMs < 50 || got.MaxRSSMiB < 22 || got.MaxRSSMiB > 1000 {
			t.Errorf("%s: got %d ms and %d MiB, want at least 50 ms, and 22 to 1000 MiB", key, got.CPUMs, got.MaxRSSMiB)
		}
	}
}
