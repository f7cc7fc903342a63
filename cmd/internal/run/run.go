package run

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/executor/taskapp"
	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/internal/logline"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// Run runs the command on the cluster once per input. It blocks until all tasks complete, the halt
// policy triggers or ctx is cancelled. On cancellation it first cancels the tasks and finishes the
// application, unless deps.Abort is closed. A blocked input read is not interrupted, and its
// goroutine may outlive Run.
//
// The exit code is one of:
//   - the number of failed tasks, up to MaxFailureCode
//   - the failed task's own code, under the policy fail=1
//   - the percentage of failed tasks, under the policy fail=N%
//   - CodeUsage, with an error, for invalid options or inputs, or a missing working directory
//   - CodeInterrupted or CodeBrokenPipe
//   - CodeFault, with an error, for any other failure
func Run(ctx context.Context, o Options, deps Deps) (Summary, int, error) {
	started := time.Now()
	p, err := o.prepare()
	if err != nil {
		return Summary{}, CodeUsage, err
	}
	in, err := openInputs(p, deps.Stdin)
	if err != nil {
		return Summary{}, CodeUsage, err
	}
	defer in.close()
	if !p.DryRun {
		if err := errors.Join(p.listen(ctx, &deps), prepareResults(p.ResultsDir)); err != nil {
			return Summary{}, CodeUsage, err
		}
		if err := p.countSlots(ctx, deps.Client); err != nil {
			return Summary{}, CodeFault, err
		}
	}
	log, err := openJoblog(&p.Options)
	if err != nil {
		return Summary{}, CodeUsage, err
	}
	defer log.close()
	if p.Resume || p.ResumeFailed {
		if err := log.skip(in, p, deps.Stderr); err != nil {
			return Summary{}, CodeUsage, err
		}
	}
	if p.DryRun {
		code, err := dryRun(ctx, p, in, deps.Stdout)
		return Summary{}, code, err
	}
	// Handle SIGPIPE, or piping into head would kill the process before it finishes the
	// application.
	pipes, continued := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	defer signal.Stop(pipes)
	signal.Notify(continued, syscall.SIGCONT)
	defer signal.Stop(continued)
	r := &runner{p: p, deps: deps, in: in, log: log, losses: make(chan string, maxLossNotes)}
	sum, code, err := r.run(ctx)
	sum.Elapsed = time.Since(started)
	if code == CodeFault && err != nil && r.ready.Load() {
		err = fmt.Errorf("%w\n%s", err, p.resumeHint(len(continued) > 0))
	}
	return sum, code, err
}

// resumeHint says how to continue a run that ended early.
func (p *plan) resumeHint(suspended bool) string {
	hint := "to run only the remaining tasks, repeat the command with --resume"
	if p.Joblog == "" {
		hint = "to make a run resumable, start it with --joblog FILE and repeat it with --resume"
	}
	if suspended {
		hint = "this process was suspended, and tasks stop when it does not respond\n" + hint
	}
	return hint
}

// dryRun prints the commands. Slots are numbered as if tasks finished in order.
func dryRun(ctx context.Context, p *plan, in *inputs, stdout io.Writer) (int, error) {
	for n := 0; ctx.Err() == nil; n++ {
		rec, err := in.next()
		if errors.Is(err, io.EOF) {
			return 0, nil
		}
		if err != nil {
			return CodeUsage, err
		}
		if err := p.checkPositions(len(rec.inputs)); err != nil {
			return CodeUsage, fmt.Errorf("input %d (%s): %w", rec.seq, shortInputs(rec.inputs), err)
		}
		command := p.command.Expand(rec.inputs, rec.seq, strconv.Itoa(n%max(1, p.Jobs)+1))
		if err := write(stdout, &body{data: []byte(command + "\n")}, p.tag(rec.inputs)); err != nil {
			return CodeFault, fmt.Errorf("write to standard output: %w", err)
		}
	}
	return CodeInterrupted, nil
}

// runner connects the inputs, engine and driver of one run.
type runner struct {
	p    *plan
	deps Deps
	in   *inputs
	log  *joblog
	drv  *taskapp.Driver

	ready atomic.Bool // an executor has connected
	// startFailed is when a worker was last reported as unable to start an executor.
	startFailed atomic.Pointer[time.Time]

	// losses carries messages about lost executors to the engine, because the driver's observer
	// must not block on stderr. lost counts them and never exceeds the channel's capacity.
	losses chan string
	lost   int

	waitNotes logline.Repeats
}

// spec gives each executor one slot, so that its memory and resources belong to one task at a time.
func (r *runner) spec() model.JobSpec {
	spec := model.JobSpec{
		Name: r.p.Name, User: r.p.User, CoresMax: r.p.Jobs * r.p.Cores,
		Profile: model.Profile{Cores: r.p.Cores, MemoryMiB: r.p.MemoryMiB, Resources: r.p.Resources},
		ProcessSpec: model.ProcessSpec{
			KillGraceMs: r.p.KillGraceMs, EnforceMemory: r.p.EnforceMemory, Secrets: r.p.Secrets,
		},
	}
	for _, entry := range r.p.env {
		if checkedByWorkers.MatchString(entry) {
			spec.Command.Env = append(spec.Command.Env, entry)
		}
	}
	r.p.Placing.Apply(&spec)
	return spec
}

func (r *runner) run(ctx context.Context) (Summary, int, error) {
	var err error
	r.drv, err = taskapp.New(taskapp.Config{
		Client: r.deps.Client, Spec: r.spec(), Listen: r.p.bind, Advertise: r.p.host, OnDemand: true,
		CoresPerTask: r.p.Cores, MaxRunning: r.p.Jobs, NoPrefetch: r.p.Halt.stops(), Pause: r.mayHalt,
		AtMostOnce: r.p.AtMostOnce, Spill: openSpill, Observer: r.observe, Logger: r.deps.Logger,
	})
	if err != nil {
		return Summary{}, CodeUsage, err
	}
	// The driver outlives ctx so that it can cancel tasks and finish the application.
	dctx, stopDriver := context.WithCancel(context.WithoutCancel(ctx))
	defer stopDriver()
	driverErr := make(chan error, 1)
	go func() { driverErr <- r.drv.Run(dctx) }()

	// Do not wait for this goroutine: it may be blocked reading a terminal.
	ictx, stopInputs := context.WithCancel(ctx)
	defer stopInputs()
	records := make(chan record)
	go r.in.feed(ictx, records)
	bar, stdout, stderr := newProgress(&r.deps)
	defer bar.close()
	e := &engine{
		p: r.p, drv: r.drv, bar: bar, ended: r.deps.TaskEnded, total: r.in.total, losses: r.losses,
		slotBusy: make([]bool, r.p.slots),
		print:    newPrinter(stdout, stderr, r.p.KeepOrder),
		waiting:  func() bool { return r.waiting(ctx, stderr) },
	}
	e.print.joblog = r.log.file
	defer e.print.close()
	if r.in.total >= 0 {
		bar.total(r.in.total)
	}
	sub := newSubmitter(dctx, r.drv)
	err = e.drive(ctx, records, sub, r.deps.Abort)
	stopInputs()
	sub.cancel()
	for len(r.losses) > 0 {
		note(stderr, "%s", <-r.losses)
	}
	code, err := r.finish(ctx, e, err, stopDriver, driverErr, stderr)
	sub.close()
	e.sum.App = r.drv.App()
	return e.sum, code, err
}

// finish terminates the application and returns the run's exit code.
func (r *runner) finish(
	ctx context.Context, e *engine, err error, stopDriver func(), driverErr <-chan error, stderr io.Writer,
) (int, error) {
	switch {
	case errors.Is(err, errDriverEnded):
		err := <-driverErr
		if r.drv.App() == "" && errors.Is(err, model.ErrInvalid) {
			return CodeUsage, err // for example, an unknown queue
		}
		return CodeFault, err
	case ctx.Err() != nil:
		e.sum.NotDone = e.sum.Tasks - e.sum.Succeeded - e.sum.Failed
		r.end(ctx, stopDriver, driverErr, stderr, model.JobFailed, "interrupted", CodeInterrupted)
		return CodeInterrupted, nil //nolint:nilerr // the exit code reports the interrupt
	case errors.Is(err, syscall.EPIPE): // the reader closed the pipe; exit quietly
		r.end(ctx, stopDriver, driverErr, stderr, model.JobFailed, err.Error(), CodeBrokenPipe)
		return CodeBrokenPipe, nil
	case err != nil:
		e.sum.NotDone = e.sum.Tasks - e.sum.Succeeded - e.sum.Failed
		code := CodeFault
		if errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrTooLarge) {
			code = CodeUsage // a bad input
		}
		r.end(ctx, stopDriver, driverErr, stderr, model.JobFailed, err.Error(), code)
		return code, err
	case e.dirErr != nil:
		reason, _, _ := strings.Cut(e.dirErr.Error(), "\n")
		r.end(ctx, stopDriver, driverErr, stderr, model.JobFailed, reason, CodeUsage)
		return CodeUsage, e.dirErr
	}
	code := r.p.Halt.exitCode(e.halted, e.sum.Failed, e.total, e.code)
	state, reason := model.JobFinished, ""
	if e.sum.Failed > 0 {
		state, reason = model.JobFailed, fmt.Sprintf("%d of %d tasks failed", e.sum.Failed, e.sum.Tasks)
	}
	r.end(ctx, stopDriver, driverErr, stderr, state, reason, code)
	return code, nil
}

// end reports the application's exit and stops the driver. Failing to report is only a warning,
// because the work is done and the cluster will time the application out.
func (r *runner) end(
	ctx context.Context, stopDriver func(), driverErr <-chan error, stderr io.Writer,
	state model.JobState, reason string, code int,
) {
	ctx, cancel := finishContext(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, stopDriver)
	defer stop()
	if r.deps.Abort != nil {
		go func() {
			select {
			case <-r.deps.Abort:
				cancel()
			case <-ctx.Done():
			}
		}()
	}
	if r.drv.App() == "" {
		// Not registered yet. If registration completes while the driver stops, kill the
		// application.
		stopDriver()
		r.driverEnded(<-driverErr)
		if app := r.drv.App(); app != "" {
			if err := r.deps.Client.KillJob(ctx, app, reason); err != nil {
				note(stderr, "failed to kill job %s: %v; the cluster will time it out", app, err)
			}
		}
		return
	}
	if err := r.drv.Finish(ctx, state, reason, code); err != nil && !errors.Is(err, model.ErrEnded) {
		note(stderr, "failed to report exit of %s: %v; the cluster will time it out", r.drv.App(), err)
	}
	r.driverEnded(<-driverErr)
}

// finishContext returns a context that expires after finishTimeout, or interruptTimeout after ctx is
// done.
func finishContext(ctx context.Context) (context.Context, context.CancelFunc) {
	finish, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(interruptTimeout, cancel) })
	return finish, func() {
		stop()
		cancel()
	}
}

// driverEnded logs the result of an intentional driver shutdown.
func (r *runner) driverEnded(err error) {
	if r.deps.Logger != nil {
		r.deps.Logger.Debug("driver stopped", "err", err)
	}
}

// mayHalt reports whether a result could trigger the halt policy. Only those results pause
// dispatch.
func (r *runner) mayHalt(res *wire.TaskResult) bool {
	h := r.p.Halt
	if res.Outcome != wire.TaskDone || res.ExitCode != 0 {
		return h.Fail > 0 || h.FailPercent > 0
	}
	return h.Success > 0
}

// observe records the first executor and any executor or worker failures, then forwards the event.
func (r *runner) observe(e tasksched.Event) {
	if e.Kind == tasksched.EventExecutorReady {
		r.ready.Store(true)
	}
	if e.Kind == tasksched.EventStartFailed {
		r.startFailed.Store(&e.At)
	}
	line := ""
	switch {
	case e.Kind == tasksched.EventExecutorEnded && e.Tasks > 0:
		line = fmt.Sprintf("executor %d on %s terminated with %d unfinished task(s): %s",
			e.Executor, e.Host, e.Tasks, e.Reason)
	case e.Kind == tasksched.EventStartFailed, e.Kind == tasksched.EventWorkerExcluded,
		e.Kind == tasksched.EventTaskBlocked:
		line = e.Reason
	}
	if line != "" && r.lost < maxLossNotes {
		r.lost++
		if r.lost == maxLossNotes {
			line += "; further messages suppressed, see hearth job show " + string(e.App)
		}
		r.losses <- line
	}
	if r.deps.Observer != nil {
		r.deps.Observer(e)
	}
}

// waiting prints why nothing is running yet. It returns false once an executor has connected.
func (r *runner) waiting(ctx context.Context, stderr io.Writer) bool {
	var text string
	switch app, failed := r.drv.App(), r.startFailed.Load(); {
	case r.ready.Load():
		return false
	case failed != nil && time.Since(*failed) < noticeAgain: // the cause has just been printed
	case app != "":
		text = fmt.Sprintf("%s is waiting for executors: %s", app, client.Reason(ctx, r.deps.Client, string(app)))
	default:
		text = "waiting for a response from the masters at " + strings.Join(r.deps.Masters, ", ")
	}
	if text != "" && r.waitNotes.Allow(text) {
		note(stderr, "%s", text)
	}
	return true
}
