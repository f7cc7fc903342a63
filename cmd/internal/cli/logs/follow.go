package logs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/logsearch"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

const (
	// followPause limits how often a follower fetches the list of executors.
	followPause = 100 * time.Millisecond
	// followPerWorker limits the executors that are followed on one worker, which serves a user 70 streams.
	followPerWorker = 16
	// followTotal keeps the streams well within a user's share of a master.
	followTotal = 512
	// followPace staggers the opening of streams, in groups of followPerWorker executors.
	followPace = 20 * time.Millisecond
	// followEvicted limits the concurrent reads from executors whose worker is unknown.
	followEvicted = 4
	// lostGrace is how long the output of a lost executor may take to arrive.
	lostGrace = 5 * time.Second
)

// selection is a range of executors: from First on, or only First. The zero value selects all.
type selection struct {
	First  model.ExecutorID
	Only   bool
	except map[model.ExecutorID]bool
	// allNew is set if the job had no process when the command began, so that no output is too old for --tail.
	allNew bool
}

func (s selection) includes(id model.ExecutorID) bool {
	if s.except[id] {
		return false
	}
	if s.Only {
		return id == s.First
	}
	return id >= s.First
}

// pick returns the selected executors that are not in seen, by ID, and adds them to it. Evicted
// executors have no worker.
func (s selection) pick(p jobwatch.Progress, seen map[model.ExecutorID]bool) []api.ExecutorView {
	var out []api.ExecutorView
	add := func(e api.ExecutorView) {
		if s.includes(e.ID) && !seen[e.ID] {
			seen[e.ID] = true
			out = append(out, e)
		}
	}
	for _, e := range p.Executors {
		add(e)
	}
	for id := range p.Part().EvictedIDs {
		add(logsearch.Process{Ref: model.ExecutorRef{Job: model.JobID(p.ID), Executor: id}}.View())
	}
	slices.SortFunc(out, func(a, b api.ExecutorView) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// FollowSubmitted implements --follow for a new job. It streams the output until the job has terminated, and returns
// its last view. verbose keeps Spark's INFO records. s must be safe for concurrent use.
func FollowSubmitted(
	ctx context.Context, c *cmdutil.Session, s cmdutil.Streams, id string, verbose bool,
) (api.JobView, error) {
	printer := &logPrinter{
		c: c, stdout: s.Out, stderr: cmdutil.Verbatim(s.Err), notices: s.Err,
		bare: true, merged: s.Merged, quiet: !verbose,
	}
	return follow(ctx, c, printer, id, selection{})
}

// follow streams the output of the chosen executors, including future ones, until they or the
// job have terminated. It returns the last view.
func follow(ctx context.Context, c jobwatch.Waiter, out *logPrinter, id string, chosen selection) (api.JobView, error) {
	v, err := jobwatch.AwaitPlacement(ctx, c, id)
	if err != nil {
		return v, err
	}
	g, ctx := errgroup.WithContext(ctx)
	f := &follower{
		out: out, chosen: chosen, group: g, seen: map[model.ExecutorID]bool{}, active: map[model.ExecutorID]*followed{},
		latest: map[int]*followed{},
	}
	tail := out.tail
	if chosen.allNew {
		tail = logTail{}
	}
	g.Go(func() error {
		for {
			p := jobwatch.ProgressOf(v)
			f.update(ctx, p, tail)
			tail = logTail{} // all output of later executors is new
			if chosen.Only && p.Terminal && len(f.seen) == 0 {
				return fmt.Errorf("%w: executor %s/%d", model.ErrNotFound, id, chosen.First)
			}
			foundTheOnlyOne := chosen.Only && len(f.seen) > 0
			noMoreToCome := p.Terminal || foundTheOnlyOne
			if noMoreToCome && len(f.active) == 0 {
				return nil
			}
			if err := retry.Sleep(ctx, followPause); err != nil {
				return err
			}
			next, err := c.WaitJob(ctx, model.JobID(id), p.ChangeIndex)
			if err != nil {
				return err
			}
			if jobwatch.ProgressOf(next).ChangeIndex >= p.ChangeIndex { // another master may lag
				v = next
			}
		}
	})
	err = g.Wait()
	return v, err
}

// followSlots are the semaphores that limit the followed executors of all applications of a job. The zero value
// is ready, and safe for concurrent use.
type followSlots struct {
	mu       sync.Mutex
	onWorker map[model.WorkerID]chan struct{}
	total    chan struct{}
}

// of returns the semaphore of a worker, which is "" for evicted executors, and that of all workers.
func (s *followSlots) of(worker model.WorkerID) (onWorker, total chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.total == nil {
		s.total = make(chan struct{}, followTotal)
		s.onWorker = map[model.WorkerID]chan struct{}{"": make(chan struct{}, followEvicted)}
	}
	if s.onWorker[worker] == nil {
		s.onWorker[worker] = make(chan struct{}, followPerWorker)
	}
	return s.onWorker[worker], s.total
}

// follower starts one goroutine per executor. Only one goroutine may call its methods.
type follower struct {
	out    *logPrinter
	chosen selection
	group  *errgroup.Group
	seen   map[model.ExecutorID]bool
	active map[model.ExecutorID]*followed // not yet known to have terminated
	latest map[int]*followed              // by job index
}

// followed is an executor whose logs are being copied.
type followed struct {
	exited  chan struct{}    // closed when final is set
	final   api.ExecutorView // its last record
	last    bool             // its reason is also that of the job
	printed chan struct{}
}

// update starts following the new executors in p and tells the others if they have terminated.
func (f *follower) update(ctx context.Context, p jobwatch.Progress, tail logTail) {
	for _, e := range f.chosen.pick(p, f.seen) {
		f.start(ctx, p, e, tail)
	}
	for id, x := range f.active {
		e := logsearch.Process{Ref: model.ExecutorRef{Job: model.JobID(p.ID), Executor: id}}.View() // if unlisted
		byID := func(e api.ExecutorView, id model.ExecutorID) int { return cmp.Compare(e.ID, id) }
		if i, ok := slices.BinarySearchFunc(p.Executors, id, byID); ok {
			e = p.Executors[i]
		}
		if !e.Terminal {
			continue
		}
		x.final, x.last = e, p.Terminal && p.Serial && id == p.Executors[len(p.Executors)-1].ID
		close(x.exited)
		delete(f.active, id)
	}
}

func (f *follower) start(ctx context.Context, p jobwatch.Progress, e api.ExecutorView, tail logTail) {
	x := &followed{exited: make(chan struct{}), printed: make(chan struct{})}
	f.active[e.ID] = x
	var previous *followed // the attempt whose output comes first
	hasAttempts := p.Job || model.IsDriver(e.Job)
	if hasAttempts && e.Worker != "" {
		previous = f.latest[e.JobIndex]
		f.latest[e.JobIndex] = x
	}
	slots, total := f.out.slots.of(e.Worker)
	f.group.Go(func() error {
		defer close(x.printed)
		if previous != nil {
			<-previous.printed
			if ctx.Err() != nil { // previous.final may not be set
				return ctx.Err()
			}
			if p.Gang && e.JobIndex == 0 {
				f.out.noticef("the gang has restarted")
			} else if p.Job && !p.Gang && wasInterrupted(previous.final) {
				f.out.noticef("running the command again from its start, as %s; --retries 0 prevents that",
					jobwatch.RefOf(e))
			}
		}
		acquire := func(pool chan struct{}, where string) {
			select {
			case pool <- struct{}{}:
			default:
				if !p.Job && !e.Terminal {
					f.out.noticef("warning: already following %d executors%s; %s has to wait",
						cap(pool), where, jobwatch.RefOf(e))
				}
				pool <- struct{}{} // holders return when ctx is canceled
			}
		}
		acquire(slots, " on worker "+e.ShownWorker())
		acquire(total, "")
		_ = retry.Sleep(ctx, time.Duration(len(total)/followPerWorker)*followPace) // copy reports a canceled ctx
		err := x.copy(ctx, f.out.copies(e, tail), !p.Serial || f.out.merged)
		<-total
		<-slots
		if fatal(err) {
			return err
		}
		select {
		case <-x.exited:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		f.out.missing(x.final, err)
		if x.final.Cause != model.CauseClean && x.final.Worker != "" && !x.last {
			f.out.noticef("%s: %s", p.Describe(x.final), x.final.Reason)
		}
		return nil
	})
}

// wasInterrupted reports whether something other than its own program has ended a process that had started.
func wasInterrupted(e api.ExecutorView) bool {
	interruptions := []model.Cause{model.CauseInfra, model.CauseKill, model.CausePreempted}
	return e.PID != 0 && slices.Contains(interruptions, e.Cause)
}

// copy follows an executor's streams concurrently. If the executor is lost, it stops after
// lostGrace, because a stream from a frozen worker never ends.
func (x *followed) copy(ctx context.Context, copies []*logCopy, lines bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-x.exited:
			if x.final.State == model.ExecutorLost && retry.Sleep(ctx, lostGrace) == nil {
				cancel(fmt.Errorf("worker %s is unreachable", x.final.ShownWorker()))
			}
		case <-ctx.Done():
		}
	}()
	errs := make([]error, len(copies))
	var wg sync.WaitGroup
	for i, c := range copies {
		c.lines = lines
		wg.Go(func() { errs[i] = c.follow(ctx, x.exited) })
	}
	wg.Wait()
	return cmp.Or(context.Cause(ctx), cmp.Or(errs...))
}
