//go:build linux

package supervisor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/workerd/supervisor/logfile"
)

// LaunchConfig configures Launch.
type LaunchConfig struct {
	// StateDir and WorkerID must match the supervisor's arguments.
	StateDir string
	WorkerID string
	// Env is the supervisor's environment; nil inherits the agent's. HEARTH_WORKER_ID is removed,
	// so that Orphans does not match the supervisor.
	Env []string
}

// Launch starts exe as the supervisor and attaches to it. The supervisor gets its own session, so
// Ctrl-C in the agent's terminal does not reach it. A background goroutine reaps it.
//
// Try Attach first. Launch waits for a previous supervisor that is shutting down, but fails if one
// is still keeping processes.
func Launch(ctx context.Context, exe string, args []string, cfg LaunchConfig) (*Client, error) {
	if err := os.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return nil, fmt.Errorf("launch supervisor: %w", err)
	}
	// The supervisor would reject a corrupt file too, but only in its own log.
	if _, err := readExits(filepath.Join(cfg.StateDir, exitLogName), func([]byte) error { return nil }); err != nil {
		return nil, fmt.Errorf("launch supervisor: %w", err)
	}
	cmd, log, err := supervisorCommand(exe, args, cfg)
	if err != nil {
		return nil, fmt.Errorf("launch supervisor: %w", err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	c, err := awaitSupervisor(ctx, cmd.Process.Pid, exited, cfg)
	if err != nil {
		// It has no children yet, so there is no need to kill the group.
		_ = cmd.Process.Kill()
		return nil, fmt.Errorf("launch supervisor, see %s: %w", log, err)
	}
	return c, nil
}

// logPath returns the file that receives the supervisor's stdout and stderr.
func logPath(stateDir string) string { return filepath.Join(stateDir, "supervisor.log") }

// supervisorCommand starts the supervisor in its own session, with its output appended to its log. It returns the
// process and the path of that log.
func supervisorCommand(exe string, args []string, cfg LaunchConfig) (*exec.Cmd, string, error) {
	path := logPath(cfg.StateDir)
	if err := logfile.RotateInPlace(path, DefaultLogBytes); err != nil {
		return nil, path, err
	}
	log, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, path, err
	}
	defer func() { _ = log.Close() }()
	env := cfg.Env
	if env == nil {
		env = os.Environ()
	}
	// Not CommandContext: the supervisor outlives ctx, which bounds only the launch.
	cmd := exec.Command(exe, args...) //nolint:gosec,noctx // the agent's own binary
	cmd.Stdout, cmd.Stderr = log, log
	// Not the worker's start directory, which a job of another user could enter through /proc/self/cwd.
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Env = []string{}
	for _, kv := range env {
		if !strings.HasPrefix(kv, EnvWorkerID+"=") {
			cmd.Env = append(cmd.Env, kv)
		}
	}
	return cmd, path, cmd.Start()
}

// awaitSupervisor attaches as soon as the process pid is listening.
func awaitSupervisor(ctx context.Context, pid int, exited <-chan error, cfg LaunchConfig) (*Client, error) {
	ctx, cancel := hang.WithTimeout(ctx, launchTimeout, hang.CPUBusy)
	defer cancel()
	tick := time.NewTicker(retryInterval)
	defer tick.Stop()
	var last error
	for {
		conn, err := unixsocket.Dial(ctx, SocketPath(cfg.StateDir))
		if err == nil {
			// The listener may be a previous supervisor that is shutting down. Do not attach to
			// that one.
			if err = checkListener(conn, pid); err == nil {
				return attachConn(ctx, conn, cfg.WorkerID)
			}
			_ = conn.Close()
		}
		last = err
		select {
		case <-tick.C:
		case err := <-exited:
			if err == nil {
				err = errors.New("exit status 0")
			}
			return nil, fmt.Errorf("supervisor exited during startup: %w", err)
		case <-ctx.Done():
			return nil, fmt.Errorf("supervisor is not responding: %w (%w)", ctx.Err(), last)
		}
	}
}

func checkListener(conn *net.UnixConn, pid int) error {
	cred, err := unixsocket.Peer(conn)
	if err != nil {
		return err
	}
	if int(cred.Pid) != pid {
		return fmt.Errorf("socket belongs to process %d, not %d", cred.Pid, pid)
	}
	return nil
}
