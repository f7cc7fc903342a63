//go:build linux

package workerd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// Restart policy of the shuffle service. The first restart after a stable run is immediate, because
// executors retry a fetch for only 15 s.
const (
	shuffleFirstBackoff = time.Second
	shuffleMaxBackoff   = 30 * time.Second
	shuffleStableRun    = time.Minute
	// After shuffleMaxStarts starts without a stable run, the service is failing until it has run for shuffleRecovery.
	shuffleMaxStarts = 3
	shuffleRecovery  = 10 * time.Second
)

// shuffleManager keeps Spark's external shuffle service running. The service is a child of the
// supervisor, so it survives a planned restart of the worker and dies with a worker that crashes.
type shuffleManager struct {
	log        hclog.Logger
	supervisor *supervisorConn
	// service is nil if the service is disabled. The manager then only stops one that it inherited.
	service *launcher.ShuffleService
	changed chan struct{} // capacity 1

	starts  atomic.Int32              // since the last stable run
	upSince atomic.Pointer[time.Time] // nil while the service is down
}

// failing reports whether executors cannot rely on the service. It is safe for concurrent use.
func (s *shuffleManager) failing() bool {
	up := s.upSince.Load()
	recovered := up != nil && time.Since(*up) >= shuffleRecovery
	return s.starts.Load() >= shuffleMaxStarts && !recovered
}

func isShuffleService(e supervisor.Entry) bool {
	return strings.HasPrefix(e.Key, launcher.ShuffleName+"/")
}

// notify makes the manager check the service. It never blocks.
func (s *shuffleManager) notify() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// run starts the shuffle service and restarts it whenever it exits, until ctx is canceled. A restart is immediate
// after a stable run, and otherwise backs off. When run returns, the service keeps running under the supervisor.
func (s *shuffleManager) run(ctx context.Context) error {
	backoff := retry.New(shuffleFirstBackoff, shuffleMaxBackoff)
	var started time.Time
	for ctx.Err() == nil {
		running, err := s.sweep(ctx)
		nothingToStart := running || s.service == nil
		if err == nil && nothingToStart {
			s.upSince.CompareAndSwap(nil, new(time.Now()))
			select {
			case <-s.changed:
			case <-ctx.Done():
			}
			continue
		}
		s.upSince.Store(nil)
		if err == nil && time.Since(started) >= shuffleStableRun {
			backoff.Reset()
			s.starts.Store(0)
		} else if backoff.Wait(ctx) != nil {
			break
		}
		if err == nil {
			started = time.Now()
			s.starts.Add(1)
			err = s.start(ctx)
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, supervisor.ErrDisconnected) {
			s.log.Error("failed to start shuffle service", "err", err)
		}
	}
	return nil //nolint:nilerr // cancellation is the normal way to stop
}

// sweep goes through the shuffle services that the supervisor has. It deletes the record of one that has exited, and
// kills one with an outdated configuration, which a planned restart has left. It reports whether any still runs.
func (s *shuffleManager) sweep(ctx context.Context) (running bool, err error) {
	runner := s.supervisor.get()
	if runner == nil {
		return false, supervisor.ErrDisconnected
	}
	ctx, cancel := context.WithTimeout(ctx, supervisorCallTimeout)
	defer cancel()
	entries, err := runner.List(ctx)
	for _, e := range entries {
		current := s.service != nil && e.Key == s.service.Request.Key // the key depends on the configuration
		switch {
		case !isShuffleService(e):
		case e.Exit != nil:
			if current && !e.Exit.KillRequested {
				s.log.Error("shuffle service exited; restarting it", "code", e.Exit.Code, "signal", e.Exit.Signal,
					"cause", s.service.Cause(), "log", s.service.Request.Stderr)
			}
			err = errors.Join(err, runner.Forget(ctx, e.Key))
		case current:
			running = true
		default:
			s.log.Info("stopping shuffle service: its configuration has changed", "pid", e.Proc.PID)
			running = true // until it has exited, it holds the port
			err = errors.Join(err, runner.Kill(ctx, e.Key, defaultGrace))
		}
	}
	return running, err
}

// start starts the shuffle service under the supervisor.
func (s *shuffleManager) start(ctx context.Context) error {
	runner := s.supervisor.get()
	if runner == nil {
		return supervisor.ErrDisconnected
	}
	if err := s.service.Prepare(); err != nil {
		return err
	}
	ctx, cancel := hang.WithTimeout(ctx, supervisorCallTimeout, hang.CPUBusy)
	defer cancel()
	started, err := runner.Start(ctx, s.service.Request)
	if err == nil {
		s.log.Info("started shuffle service", "pid", started.PID, "log", s.service.Request.Stderr)
	}
	return err
}

// newShuffleManager returns the manager of Spark's external shuffle service, after checking that its port is free.
// entries are the supervisor's processes. It returns nil if the service is disabled and none is left to stop.
func (w *Worker) newShuffleManager(ctx context.Context, a *agent, entries []supervisor.Entry) (*shuffleManager, error) {
	conf := w.cfg.Spark
	if !conf.ShuffleService && !slices.ContainsFunc(entries, isShuffleService) {
		return nil, nil //nolint:nilnil // documented
	}
	s := &shuffleManager{log: w.log, supervisor: a.supervisor, changed: make(chan struct{}, 1)}
	if !conf.ShuffleService {
		return s, nil
	}
	s.service = a.launcher.ShuffleService(conf.ShufflePort, a.offer.Cores)
	// Skip the check if processes have survived a planned restart. Our own service may hold the port, and a failed
	// startup would kill the executors.
	if slices.ContainsFunc(entries, func(e supervisor.Entry) bool { return e.Exit == nil }) {
		return s, nil
	}
	l, err := w.listen(ctx, conf.ShufflePort, 0)
	if err != nil {
		return nil, fmt.Errorf("shuffle service: %w; stop the other service or change --spark-shuffle-port", err)
	}
	return s, l.Close()
}
