//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/workerd/supervisor"
)

// Runner starts and monitors a worker's processes. See *supervisor.Client for the methods, which
// are safe for concurrent use. Closing or losing a Runner kills its processes unless Keep was
// called.
type Runner interface {
	Info() supervisor.Info
	Events() <-chan supervisor.Event
	Err() error
	Start(ctx context.Context, req supervisor.StartRequest) (supervisor.Started, error)
	Kill(ctx context.Context, key string, grace time.Duration) error
	List(ctx context.Context) ([]supervisor.Entry, error)
	Forget(ctx context.Context, key string) error
	Keep(ctx context.Context, d time.Duration) error
	Lease(ctx context.Context, l supervisor.Lease) error
	// Shutdown kills all processes and waits for the runner itself to exit.
	Shutdown(ctx context.Context, grace time.Duration) error
	Close() error
}

// OpenRunner attaches to the runner kept by a planned restart. If there is none, it kills leftover
// processes and starts a new runner. known lists the processes in the journal.
type OpenRunner func(ctx context.Context, worker string, known []supervisor.Proc) (Runner, error)

// supervisorRunner is a Runner backed by a supervisor process.
type supervisorRunner struct{ *supervisor.Client }

var _ Runner = supervisorRunner{}

// Shutdown implements Runner. It stops all processes, and polls until the supervisor itself has exited.
func (k supervisorRunner) Shutdown(ctx context.Context, grace time.Duration) error {
	err := errors.Join(k.Client.Shutdown(ctx, grace), k.Client.Close())
	tick := time.NewTicker(supervisorPoll)
	defer tick.Stop()
	for {
		running, runErr := supervisor.IsRunning(k.Info().Proc)
		if runErr != nil || !running {
			return errors.Join(err, runErr)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errors.Join(err, fmt.Errorf("stop supervisor %d: %w", k.Info().Proc.PID, ctx.Err()))
		}
	}
}

// attach connects to an existing supervisor. It returns nil if there is none or it is shutting
// down. It retries an unresponsive supervisor until ctx is canceled, because the host may only be
// overloaded and replacing the supervisor would kill all executors.
func attach(ctx context.Context, log hclog.Logger, socket, worker string) (*supervisor.Client, error) {
	for {
		c, err := supervisor.Attach(ctx, socket, worker)
		switch {
		case err == nil:
			return c, nil
		case !errors.Is(err, context.DeadlineExceeded):
			log.Debug("no supervisor to attach to", "err", err)
			return nil, nil //nolint:nilnil // the normal case
		case ctx.Err() != nil:
			return nil, fmt.Errorf("existing supervisor is not responding: %w", err)
		}
		log.Warn("existing supervisor is not responding; retrying", "err", err)
	}
}

// reap waits for a supervisor that this process started before an exec, so that it does not become
// a zombie. It returns immediately if pid is not a child.
func reap(pid int) {
	if p, err := os.FindProcess(pid); err == nil {
		_, _ = p.Wait()
	}
}

// supervisorOpener returns an OpenRunner that attaches to the supervisor that a planned restart has left running. If
// there is none, it kills the processes that a crash has left, and starts a new supervisor with argv, followed by
// flags for the state directory and worker ID.
func supervisorOpener(log hclog.Logger, argv []string, dataDir string) (OpenRunner, error) {
	if len(argv) == 0 {
		return nil, errors.New("supervisor command is required")
	}
	dir, err := filepath.Abs(filepath.Join(dataDir, supervisorDir))
	if err != nil {
		return nil, fmt.Errorf("supervisor directory: %w", err)
	}
	return func(ctx context.Context, worker string, known []supervisor.Proc) (Runner, error) {
		c, err := attach(ctx, log, supervisor.SocketPath(dir), worker)
		if err != nil {
			return nil, err
		}
		if c != nil {
			go reap(c.Info().Proc.PID)
			return supervisorRunner{c}, nil
		}
		orphans, err := supervisor.KillOrphans(ctx, worker, known)
		if err != nil {
			return nil, fmt.Errorf("kill orphaned processes: %w", err)
		}
		if len(orphans) > 0 {
			log.Warn("killed orphaned processes from a previous run",
				"count", len(orphans), "first_pid", orphans[0].PID)
		}
		args := append(slices.Clone(argv[1:]), supervisor.Flags(dir, worker)...)
		c, err = supervisor.Launch(ctx, argv[0], args, supervisor.LaunchConfig{StateDir: dir, WorkerID: worker})
		if err != nil {
			return nil, err
		}
		return supervisorRunner{c}, nil
	}, nil
}

// refuseCopy fails if a worker with the same ID runs on this host from another data directory. It comes before anything
// that this worker would clean up or announce under that ID.
func (w *Worker) refuseCopy(_ context.Context, p *parts) error {
	if w.deps.Runner != nil { // there is no supervisor process
		return nil
	}
	twin, err := supervisor.FindTwin(filepath.Join(w.cfg.DataDir, supervisorDir), string(p.id.ID))
	if err != nil || twin == "" {
		return err
	}
	return fmt.Errorf("worker %s is already running on this host with the data directory %s, and %s has the same "+
		"identity; give a second worker an empty data directory, or stop the first one if it is moving here",
		p.id.ID, filepath.Dir(twin), w.cfg.DataDir)
}
