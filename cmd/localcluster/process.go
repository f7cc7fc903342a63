package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/internal/proc"
)

const (
	pollInterval = 10 * time.Millisecond
	logTailBytes = 2 << 10
)

// Process is a child process with a data directory and a log file.
type Process struct {
	Name    string
	DataDir string
	LogPath string
	ID      proc.ID

	process *os.Process
	exited  chan struct{}
}

// Start creates the data directory dir/name and starts cmd. Stderr, and stdout unless the caller
// has set it, are appended to dir/name.log. The process gets its own session, so terminal signals
// do not reach it and the caller must stop it.
func Start(dir, name string, cmd *exec.Cmd) (*Process, error) {
	p := &Process{
		Name:    name,
		DataDir: filepath.Join(dir, name),
		LogPath: filepath.Join(dir, name+".log"),
		exited:  make(chan struct{}),
	}
	if err := os.MkdirAll(p.DataDir, 0o700); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	log, err := os.OpenFile(p.LogPath, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	defer func() { _ = log.Close() }()
	cmd.Stderr = log
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
	cmd.SysProcAttr.Setsid = true
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	// The PID cannot be reused until Wait reaps the child.
	stat, _ := proc.ReadStat(cmd.Process.Pid)
	p.process, p.ID = cmd.Process, proc.ID{PID: cmd.Process.Pid, StartTicks: stat.StartTicks}
	go func() {
		defer close(p.exited)
		_ = cmd.Wait() // callers report the log instead
	}()
	return p, nil
}

// Await blocks until the process has written the given endpoint file. If the process exits or ctx
// is done first, the error includes the tail of the log.
func (p *Process) Await(ctx context.Context, file string) (endpointfile.Endpoints, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		e, err := endpointfile.Read(p.DataDir, file, p.ID.PID)
		if err == nil {
			return e, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return e, fmt.Errorf("%s: %w", p.Name, err)
		}
		select {
		case <-tick.C:
		case <-p.exited:
			return e, fmt.Errorf("%s exited before it was ready; tail of %s:\n%s", p.Name, p.LogPath, p.LogTail())
		case <-ctx.Done():
			return e, fmt.Errorf("%s is not ready (no %s): %w; tail of %s:\n%s",
				p.Name, file, context.Cause(ctx), p.LogPath, p.LogTail())
		}
	}
}

// Running reports whether the process has not been reaped yet.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Wait blocks until the process has exited.
func (p *Process) Wait() { <-p.exited }

// Kill sends SIGKILL and waits for the process to exit. It is idempotent.
func (p *Process) Kill() error {
	if err := p.process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill %s: %w", p.Name, err)
	}
	p.Wait()
	return nil
}

// LogTail returns the last 2 KiB of the log, for use in error messages.
func (p *Process) LogTail() string {
	f, err := os.Open(p.LogPath)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = f.Close() }()
	_, _ = f.Seek(-logTailBytes, io.SeekEnd) // fails for a shorter log, which is read in full
	text, _ := io.ReadAll(io.LimitReader(f, logTailBytes))
	return strings.TrimRight(string(text), "\n")
}

// CleanEnv returns env without HEARTH_ variables, which would reconfigure the daemons.
func CleanEnv(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(kv string) bool { return strings.HasPrefix(kv, "HEARTH_") })
}

// LoopbackArgs returns the flags that bind a daemon to ephemeral loopback ports, followed by extra.
func LoopbackArgs(extra ...string) []string {
	return append([]string{"--bind", "127.0.0.1", "--grpc-port", "0", "--serf-port", "0", "--http-port", "0"}, extra...)
}
