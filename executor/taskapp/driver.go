package taskapp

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

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/executor/taskapp/dynalloc"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/wire"
)

const (
	// registerTimeout limits the registration of the application.
	registerTimeout = 60 * time.Second
	// failTimeout limits the report that the application has failed.
	failTimeout = 10 * time.Second
	// codeFault is the exit code of an application whose driver no worker can reach.
	codeFault = 255
)

// Driver registers one task application and runs tasks on its executors. It is safe for concurrent
// use.
type Driver struct {
	cfg Config
	log hclog.Logger
	// tls holds the listener's ephemeral certificate. Executors verify it against the digest pin.
	tls *tls.Config
	pin string

	started atomic.Bool
	app     atomic.Pointer[api.SubmitJobResponse] // nil until registered

	sched *tasksched.Scheduler
}

// New returns a driver that Run starts. Configuration errors wrap model.ErrInvalid.
func New(cfg Config) (*Driver, error) {
	if err := cfg.prepare(); err != nil {
		return nil, fmt.Errorf("driver: %w", err)
	}
	d := &Driver{cfg: cfg, log: cfg.Logger}
	d.sched = tasksched.New(tasksched.Config{
		App: d.App, Killer: cfg.Client, Exclude: d.exclude,
		CoresPerTask: cfg.CoresPerTask, MaxRunning: cfg.MaxRunning, NoPrefetch: cfg.NoPrefetch, Pause: cfg.Pause,
		SuspectAfter: cfg.SuspectAfter, ExecutorTimeout: cfg.ExecutorTimeout, AnnounceWait: cfg.AnnounceWait,
		AtMostOnce: cfg.AtMostOnce, Spill: cfg.Spill, Observer: cfg.Observer, Logger: cfg.Logger,
	})
	if !cfg.plain {
		var err error
		d.tls, d.pin, err = tlsconf.Ephemeral(cfg.Spec.Name)
		if err != nil {
			return nil, fmt.Errorf("driver: generate certificate: %w", err)
		}
	}
	return d, nil
}

// Run listens for executors, registers the application and blocks until it terminates. It returns
// nil after Finish, a *tasksched.AppEndedError if the cluster or an operator terminates the
// application, and an error wrapping ctx.Err() if ctx is done. Without Finish, the cluster terminates
// the application after the driver timeout. Run fails the application if no worker can connect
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
		App: app.Job, Token: app.Token, Addr: addr, Handler: updates, Linked: updates.SetConnected,
	})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	server := rpc.NewServer(rpc.ServerConfig{
		Listener: listener, TLS: d.tls, Logger: d.log, AuthenticateExecutor: d.sched.Authenticate,
		// Without a session to the leader, the driver cannot admit new executors.
		Ready: func(context.Context) bool { return !updates.ConnectedSince().IsZero() },
	}, rpc.Services{Executors: d.sched})

	// The session and server outlive ctx so that the scheduler can still stop the executors.
	hctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	sessionEnded, serverEnded := make(chan error, 1), make(chan error, 1)
	var wg sync.WaitGroup
	wg.Go(func() { sessionEnded <- session.Run(hctx) })
	wg.Go(func() { serverEnded <- server.Run(hctx) })
	if d.cfg.OnDemand {
		wg.Go(func() { d.allocate(hctx) })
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
	ctx, cancel := context.WithTimeout(ctx, failTimeout)
	defer cancel()
	app := d.app.Load()
	return d.cfg.Client.FinishApp(ctx, api.FinishAppRequest{
		App: app.Job, Token: app.Token, State: model.JobFailed, Reason: clipReason(cause.Error()), ExitCode: codeFault,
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
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	reply, err := d.cfg.Client.SubmitJobWithID(ctx, d.cfg.Client.NewRequestID(), spec)
	if err != nil {
		return "", err
	}
	d.app.Store(&reply)
	d.log.Info("application registered", "app", string(reply.Job), "driver", spec.DriverAddr)
	d.cfg.Observer(tasksched.Event{At: time.Now(), Kind: tasksched.EventRegistered, App: reply.Job})
	return spec.DriverAddr, nil
}

// App returns the application ID, or "" before registration.
func (d *Driver) App() model.JobID {
	if r := d.app.Load(); r != nil {
		return r.Job
	}
	return ""
}

// Submit queues a task and returns its ID. Tasks start in submission order. While
// tasksched.MaxQueued tasks are waiting, Submit blocks until there is space, ctx is done or the driver
// stops. A task with Retry set skips the queue and never blocks. Validation errors wrap
// model.ErrInvalid or model.ErrTooLarge.
func (d *Driver) Submit(ctx context.Context, t tasksched.Task) (wire.TaskID, error) {
	return d.sched.Submit(ctx, t)
}

// CancelAll cancels every task submitted so far, without waiting for them to exit. Queued and running
// tasks are reported as KILLED; completed tasks keep their results. It fails only if the driver has
// stopped.
func (d *Driver) CancelAll() error {
	return d.sched.CancelAll()
}

// CancelQueued is CancelAll for the tasks not yet sent to an executor.
func (d *Driver) CancelQueued() error {
	return d.sched.CancelQueued()
}

// Resume acknowledges one result that had Paused set. Earlier submissions and cancellations take
// effect before the next task is dispatched.
func (d *Driver) Resume() error {
	return d.sched.Resume()
}

// Load returns the waiting and running tasks and the live executors, sorted by ID. It fails if ctx is
// done or the driver has stopped.
func (d *Driver) Load(ctx context.Context) (tasksched.Load, error) { return d.sched.Load(ctx) }

// Finish reports the registered application as FINISHED or FAILED with the given exit code, stops
// its executors and blocks until Run returns. Unfinished tasks are dropped without a result, so
// cancel or await them first. If the leader is unreachable until ctx is done, Finish stops the
// driver anyway and returns the error; the cluster then times the application out.
func (d *Driver) Finish(ctx context.Context, state model.JobState, reason string, exit int) error {
	if err := d.sched.BeginShutdown(ctx); err != nil {
		return fmt.Errorf("finish application: %w", err)
	}
	app := d.app.Load()
	err := d.cfg.Client.FinishApp(ctx, api.FinishAppRequest{
		App: app.Job, Token: app.Token, State: state, Reason: clipReason(reason), ExitCode: exit,
	})
	d.sched.Stop(ctx) // even if the leader could not be reached
	return err
}

// Results returns a channel that delivers one result per task, in completion order. Dispatch pauses
// while tasksched.MaxUndelivered results are unread. The channel is closed when Run returns.
func (d *Driver) Results() <-chan tasksched.Result {
	return d.sched.Results()
}

// SetTargets sends req to the leader with the application's ID and token, and blocks until it is
// committed. Call it only after registration.
func (d *Driver) SetTargets(ctx context.Context, req api.SetTargetsRequest) error {
	app := d.app.Load()
	req.App, req.Token = app.Job, app.Token
	return d.cfg.Client.SetTargets(ctx, req)
}

// exclude replaces the workers on which the leader places none of the application's executors.
func (d *Driver) exclude(ctx context.Context, workers []model.WorkerID) error {
	return d.SetTargets(ctx, api.SetTargetsRequest{SetExcluded: true, Excluded: workers})
}

// allocate scales the executors with the load until ctx is done.
func (d *Driver) allocate(ctx context.Context) {
	m := dynalloc.Manager{
		App: d.App(), Slots: d.cfg.Spec.Profile.Cores / d.cfg.CoresPerTask, Gang: d.cfg.Spec.MinExecutors,
		IdleTimeout: d.cfg.IdleTimeout, Load: d.Load, Retire: d.sched.Retire, Killer: d.cfg.Client, Logger: d.log,
		SetTarget: func(ctx context.Context, n int) error {
			return d.SetTargets(ctx, api.SetTargetsRequest{Totals: map[int]int{model.ProfileDefault: n}})
		},
	}
	m.Run(ctx)
}

// clipReason leaves the escaping to the master, which must redact the text first.
func clipReason(reason string) string { return model.TrimText(reason, model.MaxReasonBytes) }
