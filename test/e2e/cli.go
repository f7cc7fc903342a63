//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
)

// CommandTimeout is a generous limit for one CLI command.
const CommandTimeout = 90 * time.Second

// Result is the outcome of one command.
type Result struct {
	Args           []string
	Stdout, Stderr string
	Code           int // -1 if killed by a signal
	Took           time.Duration
}

// App returns the application ID that submit printed.
func (r Result) App(t testing.TB) model.JobID {
	t.Helper()
	id := strings.TrimSpace(r.Stdout)
	if !strings.HasPrefix(id, "app-") {
		t.Fatalf("hearth %q printed no application id: code %d, stdout %q, stderr %q", r.Args, r.Code, r.Stdout, r.Stderr)
	}
	return model.JobID(id)
}

// WantCode fails the test unless the command exited with code.
func (r Result) WantCode(t testing.TB, code int) Result {
	t.Helper()
	if r.Code != code {
		t.Fatalf("hearth %q: exit code %d, want %d\nstdout: %s\nstderr: %s", r.Args, r.Code, code, Clip(r.Stdout), Clip(r.Stderr))
	}
	return r
}

// WantStderr reports each of parts that stderr does not contain.
func (r Result) WantStderr(t testing.TB, parts ...string) Result {
	t.Helper()
	for _, p := range parts {
		if !strings.Contains(r.Stderr, p) {
			t.Errorf("hearth %q: stderr does not contain %q: %s", r.Args, p, Clip(r.Stderr))
		}
	}
	return r
}

// Decode parses stdout as JSON.
func (r Result) Decode(t testing.TB, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(r.Stdout), into); err != nil {
		t.Fatalf("hearth %q: stdout is not JSON: %v\n%s\nstderr: %s", r.Args, err, Clip(r.Stdout), Clip(r.Stderr))
	}
}

// Clip shortens a text for a failure message.
func Clip(s string) string {
	const most = 2000
	if len(s) > most {
		return s[:most] + "…"
	}
	return s
}

// Command is a running CLI command.
type Command struct {
	Cmd            *exec.Cmd
	cancel         context.CancelFunc
	stdout, stderr bytes.Buffer
	started        time.Time
}

// StartHearth starts the binary under test with extra environment variables.
func StartHearth(t testing.TB, extra []string, stdin string, args ...string) *Command {
	t.Helper()
	return StartBinary(t, Binary, extra, stdin, args...)
}

// StartBinary is StartHearth for a different binary.
func StartBinary(t testing.TB, binary string, extra []string, stdin string, args ...string) *Command {
	t.Helper()
	return StartWith(t, "", binary, extra, stdin, args...)
}

// StartIn starts any program in a directory.
func StartIn(t testing.TB, dir string, argv ...string) *Command {
	t.Helper()
	return StartWith(t, dir, argv[0], nil, "", argv[1:]...)
}

// StartWith starts binary in dir with extra environment variables. It kills it after CommandTimeout.
func StartWith(t testing.TB, dir, binary string, extra []string, stdin string, args ...string) *Command {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), CommandTimeout)
	c := &Command{cancel: cancel, started: time.Now()}
	c.Cmd = exec.CommandContext(ctx, binary, args...)
	c.Cmd.Env, c.Cmd.Dir = CleanEnv(extra...), dir
	c.Cmd.Stdin = strings.NewReader(stdin)
	c.Cmd.Stdout, c.Cmd.Stderr = &c.stdout, &c.stderr
	// Keep terminal signals away from the child.
	c.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cmd.WaitDelay = 5 * time.Second
	if err := c.Cmd.Start(); err != nil {
		cancel()
		t.Fatalf("start hearth %q: %v", args, err)
	}
	return c
}

// Wait waits for the command to exit. An exit code other than 0 is not a failure.
func (c *Command) Wait(t testing.TB) Result {
	t.Helper()
	defer c.cancel()
	err := c.Cmd.Wait()
	r := Result{
		Args: c.Cmd.Args[1:], Stdout: c.stdout.String(), Stderr: c.stderr.String(),
		Code: c.Cmd.ProcessState.ExitCode(), Took: time.Since(c.started),
	}
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("hearth %q: %v\nstdout: %s\nstderr: %s", r.Args, err, Clip(r.Stdout), Clip(r.Stderr))
	}
	return r
}

// Hearth runs a command with no cluster configured.
func Hearth(t testing.TB, args ...string) Result {
	t.Helper()
	return StartHearth(t, nil, "", args...).Wait(t)
}

// Run runs a command against all masters of the cluster.
func (c *Cluster) Run(t testing.TB, args ...string) Result {
	t.Helper()
	return c.Start(t, args...).Wait(t)
}

// Start is Run without the wait.
func (c *Cluster) Start(t testing.TB, args ...string) *Command {
	t.Helper()
	return StartHearth(t, c.Env(c.MasterList), "", args...)
}

// Via runs a command with one master as the only address.
func (c *Cluster) Via(t testing.TB, m *Node, args ...string) Result {
	t.Helper()
	return StartHearth(t, c.Env(m.GRPC), "", args...).Wait(t)
}

// Env returns the CLI environment for connecting to masters.
func (c *Cluster) Env(masters string, more ...string) []string {
	return slices.Concat([]string{config.EnvMasters + "=" + masters}, c.Access.Env, more)
}

// Numbers returns the numbers from 1 to n, one per line.
func Numbers(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintln(&b, i+1)
	}
	return b.String()
}
