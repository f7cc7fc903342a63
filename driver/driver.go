package driver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/driver/internal/blob"
	"github.com/hearthd/hearth/driver/internal/dynalloc"
	"github.com/hearthd/hearth/driver/internal/tasksched"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Driver is the low-level API: it registers one application and runs tasks on its executors. Most
// programs should use Main instead. It is safe for concurrent use.
type Driver struct {
	cfg Config
	log hclog.Logger
	// tls holds the listener's ephemeral certificate. Executors verify it against the digest pin.
	tls *tls.Config
	pin string

	started atomic.Bool
	app     atomic.Pointer[model.RegisterAppResponse] // nil until registered

	sched *tasksched.Scheduler
	alloc *dynalloc.Manager // nil without Config.Dynamic
	blobs *blob.Store       // the executable and broadcast values
}

// New returns a driver that Run starts. Configuration errors wrap model.ErrInvalid.
func New(cfg Config) (*Driver, error) {
	if err := cfg.prepare(); err != nil {
		return nil, fmt.Errorf("driver: %w", err)
	}
	d := &Driver{cfg: cfg, log: cfg.Logger, blobs: blob.NewStore()}
	d.sched = tasksched.New(tasksched.Config{
		App: d.App, Killer: cfg.Client, Exclude: d.exclude, Dynamic: cfg.Dynamic != nil,
		CoresPerTask: cfg.CoresPerTask, MaxRunning: cfg.MaxRunning, NoPrefetch: cfg.NoPrefetch, Pause: cfg.Pause,
		SuspectAfter: cfg.SuspectAfter, ExecutorTimeout: cfg.ExecutorTimeout, AnnounceWait: cfg.AnnounceWait,
		Spill: cfg.Spill, Observer: cfg.Observer, Logger: cfg.Logger,
	})
	if cfg.Dynamic != nil {
		d.alloc = d.newAllocation()
	}
	if !cfg.plain {
		var err error
		if d.tls, d.pin, err = tlsconf.Ephemeral(cfg.Spec.Name); err != nil {
			return nil, fmt.Errorf("driver: generate certificate: %w", err)
		}
	}
	return d, nil
}

// Run listens for executors, registers the application and blocks until it terminates. It returns
// nil after Finish, an *AppEndedError if the cluster or an operator terminates the application, and
// an error wrapping ctx.Err() if ctx is done. Without Finish, the cluster terminates the
// application after scheduler.driver_timeout. Run fails the application if no worker can connect
// to the driver. It may be called only once.
func (d *Driver) Run(ctx context.Context) error {
	if d.started.Swap(true) {
		return fmt.Errorf("run driver: %w: already started", model.ErrConflict)
	}
	d.sched.Start(ctx)
	err := d.run(ctx)
	d.sched.Close(err)
	return err
}

func (d *Driver) run(ctx context.Context) error {
	listener, err := d.listen(ctx)
	if err != nil {
		return fmt.Errorf("listen for executors on %s: %w", d.cfg.Listen, err)
	}
	addr, err := d.register(ctx, listener)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	app, updates := d.app.Load(), d.sched.Updates()
	session, err := d.cfg.Client.OpenDriver(client.DriverConfig{
		App: app.App, Token: app.Token, Addr: addr, Handler: updates, Linked: updates.SetConnected,
	})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	server := rpc.NewServer(rpc.ServerConfig{
		Listener: listener, TLS: d.tls, Logger: d.log, AuthenticateExecutor: d.sched.Authenticate,
		// Without a session to the leader, the driver cannot admit new executors.
		Ready: func(context.Context) bool { return !updates.ConnectedSince().IsZero() },
	}, rpc.Services{Executors: d.sched, Content: blob.NewServer(d.blobs, d.sched.Authenticate)})

	// The session and server outlive ctx so that the scheduler can still stop the executors.
	hctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	sessionEnded, serverEnded := make(chan error, 1), make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() { sessionEnded <- session.Run(hctx) })
	wg.Go(func() { serverEnded <- server.Run(hctx) })
	if d.alloc != nil {
		wg.Go(func() { d.alloc.Run(hctx) })
	}
	err = d.sched.Serve(ctx, session, sessionEnded, serverEnded)
	cancel()
	wg.Wait()
	if errors.Is(err, tasksched.ErrUnreachable) {
		return errors.Join(err, d.fail(ctx, err))
	}
	return err
}

// fail reports the application as FAILED, so that the leader stops launching its executors.
func (d *Driver) fail(ctx context.Context, cause error) error {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	app := d.app.Load()
	return d.cfg.Client.FinishApp(ctx, model.FinishAppRequest{
		App: app.App, Token: app.Token, State: model.AppFailed, Reason: model.TrimReason(cause.Error()), ExitCode: CodeFault,
	})
}

func (d *Driver) listen(ctx context.Context) (net.Listener, error) {
	if d.cfg.ListenOn != nil {
		return d.cfg.ListenOn(d.cfg.Listen)
	}
	var lc net.ListenConfig
	return lc.Listen(ctx, "tcp", d.cfg.Listen)
}

// register registers the application. Retries share a request ID, so they cannot create a
// duplicate.
func (d *Driver) register(ctx context.Context, listener net.Listener) (addr string, err error) {
	_, port, err := net.SplitHostPort(listener.Addr().String())
	if err != nil {
		return "", fmt.Errorf("parse listener address: %w", err)
	}
	spec := d.cfg.Spec
	spec.DriverAddr, spec.DriverCert = net.JoinHostPort(d.cfg.Advertise, port), d.pin
	ctx, cancel := context.WithTimeout(ctx, d.cfg.RegisterTimeout)
	defer cancel()
	reply, err := d.cfg.Client.RegisterAppWithID(ctx, d.cfg.Client.NewRequestID(), spec)
	if err != nil {
		return "", err
	}
	d.app.Store(&reply)
	d.log.Info("application registered", "app", string(reply.App), "driver", spec.DriverAddr)
	d.cfg.Observer(Event{At: time.Now(), Kind: EventRegistered, App: reply.App})
	return spec.DriverAddr, nil
}

// App returns the application ID, or "" before registration.
func (d *Driver) App() model.AppID {
	if r := d.app.Load(); r != nil {
		return r.App
	}
	return ""
}

// Submit queues a task and returns its ID. Tasks start in submission order. While MaxQueued tasks
// of the same profile are waiting, Submit blocks until there is space, ctx is done or the driver
// stops. A task with Retry set skips the queue and never blocks. Validation errors wrap
// model.ErrInvalid or model.ErrTooLarge.
func (d *Driver) Submit(ctx context.Context, t Task) (model.TaskID, error) {
	return d.sched.Submit(ctx, t)
}

// SubmitAll is a batched Submit with less overhead per task. It returns the number of tasks
// accepted, which is len(tasks) unless there is an error. ids receives their IDs and must be nil or
// as long as tasks.
func (d *Driver) SubmitAll(ctx context.Context, tasks []Task, ids []model.TaskID) (int, error) {
	return d.sched.SubmitAll(ctx, tasks, ids)
}

// Cancel cancels tasks without waiting for them to exit. Queued and running tasks are reported as
// KILLED; completed tasks keep their results. It fails only if the driver has stopped.
func (d *Driver) Cancel(ids ...model.TaskID) error {
	return d.sched.Cancel(ids...)
}

// CancelAll is Cancel for every task submitted so far.
func (d *Driver) CancelAll() error {
	return d.sched.CancelAll()
}

// CancelQueued is Cancel for every task not yet sent to an executor.
func (d *Driver) CancelQueued() error {
	return d.sched.CancelQueued()
}

// Resume acknowledges one result that had Paused set. Earlier submissions and cancellations take
// effect before the next task is dispatched.
func (d *Driver) Resume() error {
	return d.sched.Resume()
}

// Executors returns the live executors, sorted by ID. It returns nil if ctx is done or the driver
// has stopped.
func (d *Driver) Executors(ctx context.Context) []ExecutorInfo {
	return d.sched.Executors(ctx)
}

// Finish reports the registered application as FINISHED or FAILED with the given exit code, stops
// its executors and blocks until Run returns. Unfinished tasks are dropped without a result, so
// cancel or await them first. If the leader is unreachable until ctx is done, Finish stops the
// driver anyway and returns the error; the cluster then times the application out.
func (d *Driver) Finish(ctx context.Context, state model.AppState, reason string, exit int) error {
	if err := d.sched.BeginShutdown(ctx); err != nil {
		return fmt.Errorf("finish application: %w", err)
	}
	app := d.app.Load()
	err := d.cfg.Client.FinishApp(ctx, model.FinishAppRequest{
		App: app.App, Token: app.Token, State: state, Reason: model.TrimReason(reason), ExitCode: exit,
	})
	d.sched.Stop(ctx) // even if the leader could not be reached
	return err
}

// Take moves results into buf, which must not be empty, and returns their number. It blocks until
// there is at least one, ctx is done (ctx.Err()) or Run has returned (io.EOF). It is cheaper than
// Results for many small results. Use only one of the two.
func (d *Driver) Take(ctx context.Context, buf []Result) (int, error) {
	return d.sched.Take(ctx, buf)
}

// Results returns a channel that delivers one result per task, in completion order. Dispatch pauses
// while MaxUndelivered results are unread. The channel is closed when Run returns.
func (d *Driver) Results() <-chan Result {
	return d.sched.Results()
}

// RequestExecutors is App.RequestExecutors for a driver without a Program. Before the application
// is registered, it returns an error wrapping model.ErrConflict. Config.Dynamic no longer applies to
// the profiles in req.Totals.
func (d *Driver) RequestExecutors(ctx context.Context, req ExecutorRequest) error {
	if d.alloc != nil {
		for profile := range req.Totals {
			d.alloc.Release(profile)
		}
	}
	return d.request(ctx, req)
}

func (d *Driver) request(ctx context.Context, req ExecutorRequest) error {
	app := d.app.Load()
	if app == nil {
		return fmt.Errorf("request executors: %w: the application is not registered", model.ErrConflict)
	}
	profiles := make(map[int]model.Profile, len(req.Profiles))
	for id, p := range req.Profiles {
		if p.Cores == 0 {
			p.Cores = d.cfg.Spec.Profile.Cores
		}
		if p.MemoryMiB == 0 {
			p.MemoryMiB = d.cfg.Spec.Profile.MemoryMiB
		}
		profiles[id] = p.Clone()
	}
	err := d.cfg.Client.SetTargets(ctx, model.SetTargetsRequest{App: app.App, Token: app.Token, Totals: req.Totals, Profiles: profiles})
	if err != nil {
		return fmt.Errorf("request executors of %s: %w", app.App, err)
	}
	return d.sched.RecordTargets(ctx, req.Totals)
}

func (d *Driver) setTarget(ctx context.Context, profile, n int) error {
	return d.RequestExecutors(ctx, ExecutorRequest{Totals: map[int]int{profile: n}})
}

// exclude replaces the workers on which the leader places none of the application's executors.
func (d *Driver) exclude(ctx context.Context, workers []model.WorkerID) error {
	app := d.app.Load()
	return d.cfg.Client.SetTargets(ctx, model.SetTargetsRequest{App: app.App, Token: app.Token, SetExcluded: true, Excluded: workers})
}
