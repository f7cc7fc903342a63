package leader

import (
	"context"
	"fmt"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/outlier"
	"github.com/hearthd/hearth/masterd/session"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Term is a Raft term in which this master serves as leader.
type Term struct {
	Number   uint64
	Sessions *session.Manager

	schedule watch.Notifier
}

// lead serves one term. It returns when ctx is canceled or a loop fails, after all the term's
// loops and sessions have exited.
func (r *Runner) lead(ctx context.Context, term uint64) (err error) {
	log := r.Log.With("term", term)
	began := time.Now()
	log.Info("elected; establishing leadership", "after", since(r.Node.LeaderSince(), began))
	defer func() { log.Info("stopped leading", "err", err) }()

	if err := r.establish(ctx, term); err != nil {
		return err
	}
	established := time.Now()

	group, gctx := errgroup.WithContext(ctx)
	env := loopEnv{node: r.Node, view: r.View, hub: r.Hub, log: log}
	q := newQuarantine(env, r.Hooks)
	schedule := watch.NewNotifier()
	sessions := r.NewSessions(gctx, session.Leader{
		Term: term, Log: log, Schedule: schedule, Shield: q.shield, NotLeader: r.NotLeader,
	})
	workers := sessions.TrackedWorkers()

	// Loop state is created inside each function, so that a restart after a panic discards it.
	loops := map[string]Loop{
		"scheduler": func(ctx context.Context) error {
			p := planner{loopEnv: env, quarantine: q, workers: sessions, metrics: r.Metrics, wake: schedule}
			p.exits = r.Exits
			p.outliers = outlier.New(r.View())
			return p.run(ctx)
		},
		"deadlines": func(ctx context.Context) error {
			d := deadlines{loopEnv: env, quarantine: q, workers: sessions}
			return d.run(ctx)
		},
		"drains":     (&drainer{loopEnv: env, quarantine: q}).run,
		"liveness":   sessions.RunLiveness,
		"quarantine": q.run,
	}
	maps.Copy(loops, r.Loops)
	for name, loop := range loops {
		group.Go(func() error { return r.runLoop(gctx, log, name, loop) })
	}
	r.setLeading(&Term{Number: term, Sessions: sessions, schedule: schedule})
	r.OnLeading()
	log.Info("leading", "workers", workers, "index", r.View().Index(),
		"established_in", since(began, established), "ready_in", since(began, time.Now()))

	<-gctx.Done()
	r.setLeading(nil)
	err = group.Wait()
	sessions.Close()
	return err
}

// establish prepares this master to lead. It applies all committed entries, initializes a new
// cluster and registers the local addresses.
func (r *Runner) establish(ctx context.Context, term uint64) error {
	bctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	if err := r.Hooks.setUpTerm(bctx, term); err != nil {
		return fmt.Errorf("set up the term: %w", err)
	}
	if err := r.Node.Barrier(bctx); err != nil {
		return fmt.Errorf("barrier at the start of the term: %w", err)
	}
	return r.Register(bctx)
}

// since formats an interval for logging.
func since(from, to time.Time) string {
	if from.IsZero() {
		return "unknown"
	}
	return to.Sub(from).Round(10 * time.Microsecond).String()
}

// WorkerSession passes a worker's stream to the current term, or redirects it to the leader.
func (r *Runner) WorkerSession(ctx context.Context, stream rpc.WorkerSessionStream) error {
	if t := r.Current(); t != nil {
		return t.Sessions.WorkerSession(ctx, stream)
	}
	return r.NotLeader()
}

// DriverSession passes a driver's stream to the current term, or redirects it to the leader.
func (r *Runner) DriverSession(ctx context.Context, stream rpc.DriverSessionStream) error {
	if t := r.Current(); t != nil {
		return t.Sessions.DriverSession(ctx, stream)
	}
	return r.NotLeader()
}

// OnGossipEvent notifies the current term of a membership event. It never blocks.
func (r *Runner) OnGossipEvent(ev gossip.Event) {
	if t := r.Current(); t != nil {
		t.schedule.Notify()
		if ev.Kind != gossip.MemberUpdated {
			t.Sessions.GossipChanged()
		}
	}
}

// Hooks let tests inject delays, errors and panics. The zero value does nothing.
type Hooks struct {
	// SetUp runs before the barrier of each term.
	SetUp func(ctx context.Context, term uint64) error
	// App runs before the leader processes an application.
	App func(model.JobID)
}

func (s Hooks) setUpTerm(ctx context.Context, term uint64) error {
	if s.SetUp == nil {
		return nil
	}
	return s.SetUp(ctx, term)
}

func (s Hooks) beforeApp(id model.JobID) {
	if s.App != nil {
		s.App(id)
	}
}
