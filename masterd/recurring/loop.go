package recurring

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// minScanInterval bounds the cost of scans while named jobs change all the time.
const minScanInterval = 100 * time.Millisecond

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	ClusterTick() int64
	Propose(ctx context.Context, cmd *replogv1.Command) (fsm.Result, error)
	ProposeAll(ctx context.Context, cmds []*replogv1.Command) ([]fsm.Result, error)
}

// Deps holds the dependencies of the loop. All but Problems and Streams are required.
type Deps struct {
	Node Node
	View func() *fsm.View
	Hub  *watch.Hub
	Wall func() time.Time
	// Prepare readies the submission of a schedule for a run.
	Prepare Preparer
	// Problems returns a function that says what would keep the next run of a schedule from starting.
	Problems func(*fsm.View) func(*model.NamedJob) []string
	// Streams returns the latest samples of the streaming queries, by driver.
	Streams func() map[model.JobID][]model.Stream
	// WorkerTimeout is how long a new leader waits for a silent worker, before it declares it dead.
	WorkerTimeout time.Duration
	Log           hclog.Logger

	Webhooks *Webhooks
}

// loop is the state of one call of Run.
type loop struct {
	Deps
	// wake starts a scan. Background work notifies it when it has a result.
	wake    watch.Notifier
	starter starter
	// senders are the goroutines that deliver events.
	senders sync.WaitGroup
}

// scan is one pass over the named jobs.
type scan struct {
	view *fsm.View
	now  time.Time     // by the wall clock
	wait time.Duration // until the next scan, unless a named job changes
}

// wakeIn asks for another scan after d at the latest.
func (s *scan) wakeIn(d time.Duration) { s.wait = min(s.wait, d) }

// Run is a leader.Loop. It scans the named jobs when one changes, when one needs it, and at least every 30 s, which
// is how it notices that the wall clock has jumped.
func Run(ctx context.Context, deps Deps) error {
	changed, unwatch := deps.Hub.WatchNamedJobs()
	defer unwatch()
	l := &loop{Deps: deps, wake: changed}
	l.starter.began, l.starter.progress = time.Now(), map[model.JobKey]*progress{}
	l.starter.inherited = unfinishedRuns(l.View())
	defer l.starter.running.Wait()
	defer l.senders.Wait()
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // after a panic, the goroutines must end before the leader can restart this loop
	if l.Problems != nil {
		watching.Go(func() { l.watchBlocked(ctx) })
	}
	if l.Streams != nil {
		watching.Go(func() { l.watchStreams(ctx) })
	}
	for {
		s := &scan{view: l.View(), now: l.Wall(), wait: watch.Interval(false)}
		l.scan(ctx, s)
		if watch.Await(ctx, minScanInterval, nil, nil) == watch.ByCancel {
			return nil
		}
		if watch.Await(ctx, s.wait-minScanInterval, l.wake, nil) == watch.ByCancel {
			return nil
		}
	}
}

// scan does all the work that is due. It may wait only for Raft, so runs and deliveries get goroutines.
func (l *loop) scan(ctx context.Context, s *scan) {
	l.scanSchedules(ctx, s)
	l.checkDue(ctx, s) // after the schedules, whose runs are more urgent
	for j := range s.view.NamedJobsWithEvents {
		l.deliver(ctx, j)
	}
}
