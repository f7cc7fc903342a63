//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"
)

// SparkWithin is a generous limit for anything that waits for a JVM.
const SparkWithin = 5 * time.Minute

// LoggedProcess is a running program, such as one from Spark's bin directory.
type LoggedProcess struct {
	Cmd     *exec.Cmd
	Stdin   io.WriteCloser
	logPath string // stdout and stderr
	exited  chan struct{}
}

// StartLogged runs any program in a temporary directory, with extra environment variables. Test
// cleanup kills it, and prints the end of its log under the given title if the test has failed.
func StartLogged(t testing.TB, title string, env []string, argv ...string) *LoggedProcess {
	t.Helper()
	dir := t.TempDir()
	p := &LoggedProcess{Cmd: exec.Command(argv[0], argv[1:]...), logPath: filepath.Join(dir, "log"), exited: make(chan struct{})}
	log, err := os.Create(p.logPath)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p.Cmd.Dir, p.Cmd.Env, p.Cmd.Stdout, p.Cmd.Stderr = dir, CleanEnv(env...), log, log
	p.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if p.Stdin, err = p.Cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := p.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.exited)
		_ = p.Cmd.Wait() // Wait returns the exit code
	}()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			text := StackFrames.ReplaceAllString(p.Log(t), "")
			t.Logf("=== %s\n%s", title, text[max(0, len(text)-8000):])
		}
	})
	return p
}

// StackFrames matches the frames of a JVM stack trace.
var StackFrames = regexp.MustCompile(`(?m)^\s+at .*\n`)

// Kill sends SIGKILL to the process and its children. It is idempotent.
func (p *LoggedProcess) Kill() {
	if p.Running() {
		_ = syscall.Kill(-p.Cmd.Process.Pid, syscall.SIGKILL) // it may have just exited
		<-p.exited
	}
}

// Running reports whether the process has not exited yet.
func (p *LoggedProcess) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Wait waits for the process to exit and returns its exit code.
func (p *LoggedProcess) Wait(t testing.TB) int {
	t.Helper()
	select {
	case <-p.exited:
	case <-time.After(SparkWithin):
		t.Fatalf("%q has not exited within %s", p.Cmd.Args, SparkWithin)
	}
	return p.Cmd.ProcessState.ExitCode()
}

// Succeed waits for exit code 0 and returns the log.
func (p *LoggedProcess) Succeed(t testing.TB) string {
	t.Helper()
	if code := p.Wait(t); code != 0 {
		t.Fatalf("%q: exit code %d, want 0", p.Cmd.Args, code)
	}
	return p.Log(t)
}

// Log returns the process's log so far.
func (p *LoggedProcess) Log(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile(p.logPath)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// AwaitLog waits until the log matches a regular expression, and returns the first match followed
// by its groups.
func (p *LoggedProcess) AwaitLog(t testing.TB, pattern string) []string {
	t.Helper()
	return p.AwaitLogAfter(t, 0, pattern)
}

// AwaitLogAfter is AwaitLog without the first offset bytes of the log.
func (p *LoggedProcess) AwaitLogAfter(t testing.TB, offset int, pattern string) []string {
	t.Helper()
	re := regexp.MustCompile(pattern)
	var match []string
	searched := -1
	Eventually(t, SparkWithin, fmt.Sprintf("the process logs %q", pattern), func() string {
		running := p.Running()
		if text := p.Log(t)[offset:]; len(text) > searched {
			match, searched = re.FindStringSubmatch(text), len(text)
		}
		if match != nil {
			return ""
		}
		if !running {
			t.Fatalf("the process exited with code %d and never logged %q", p.Cmd.ProcessState.ExitCode(), pattern)
		}
		return "no such line"
	})
	return match
}
