package demo

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

const (
	appName           = "demo"
	executorMemoryMiB = 512
	wordCountTimeout  = 5 * time.Minute
	// finishTimeout is how long an interrupted hearth run may take to exit.
	finishTimeout = 20 * time.Second
	// watchInterval is how often the state of the executors is read.
	watchInterval = 25 * time.Millisecond
	// killLeaderAt is the percentage of completed tasks at which the leader is killed.
	killLeaderAt = 25
	// backlogPerCore is the number of tasks in flight per core. The backlog keeps every executor busy, so
	// killing a worker always loses a task.
	backlogPerCore = 16
)

type phase int

const (
	phaseWork     phase = iota // waiting for enough results
	phaseElection              // the leader was killed
	phaseVictim                // waiting until all executors run
	phaseReplace               // the worker was killed
	phaseRest                  // an executor was replaced
)

// wordCount is one run of the task application. It is not safe for concurrent use.
type wordCount struct {
	outcome
	tl      *timeline
	cluster *cluster
	in      *input
	runner  *runner
	cores   int

	phase    phase
	elected  chan election
	killedAt time.Time

	submitted int
	inFlight  map[int]bool // by task number
	app       api.JobView  // latest view
	shown     int          // progress printed so far, in quarters
}

type election struct {
	leader *node
	at     time.Time
	err    error
}

type outcome struct {
	counts   [][]Counts // by task
	results  int        // including those of repeated tasks
	replaced int
	reruns   int
}

// cores returns the word count's core limit. It aims to load the machine and use every worker, but leaves
// enough spare capacity to lose one worker.
func (c Config) cores(machine int) int {
	return min((c.Workers-1)*c.WorkerCores, max(c.Workers, 2*machine))
}

// runWordCount submits the word count through standby, injects both failures and collects the results.
func runWordCount(
	ctx context.Context, cfg Config, tl *timeline, c *cluster, in *input, standby *node, machine int,
) (*outcome, error) {
	overdue := fmt.Errorf("word count did not finish within %s", wordCountTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, wordCountTimeout, overdue)
	defer cancel()
	cl, err := client.New(client.Config{
		Masters: []string{standby.endpoints.GRPC}, TLS: c.sec.clientTLS(), Token: c.sec.token(), Principal: "demo",
	})
	if err != nil {
		return nil, err
	}
	defer func() { _ = cl.Close() }()
	wc := &wordCount{
		outcome: outcome{counts: make([][]Counts, len(in.tasks))}, tl: tl, cluster: c, in: in,
		cores: cfg.cores(machine), elected: make(chan election, 1), inFlight: map[int]bool{},
	}
	tl.logf("hearth run is submitting %d tasks through the standby %s (%s)",
		len(in.tasks), standby.Name, standby.endpoints.GRPC)
	wc.runner, err = startRunner(ctx, tl, c, standby.endpoints.GRPC, wc.cores)
	if err != nil {
		return nil, err
	}
	views := make(chan api.JobView)
	var watcher sync.WaitGroup
	watcher.Go(func() { watchApp(ctx, cl, views) })
	err = wc.collect(ctx, views)
	cancel()
	for range wc.runner.results { // until the process has exited
		continue
	}
	watcher.Wait()
	return &wc.outcome, err
}

// watchApp polls the word count's application until ctx is done. WaitJob would miss executors that start.
func watchApp(ctx context.Context, cl *client.Client, views chan<- api.JobView) {
	var id model.JobID
	for retry.Sleep(ctx, watchInterval) == nil {
		if id == "" {
			list, _ := cl.Jobs(ctx, api.JobsRequest{}) // an error leaves it empty
			if i := slices.IndexFunc(list.Jobs, func(a api.JobView) bool { return a.Name == appName }); i >= 0 {
				id = list.Jobs[i].ID
			}
			continue
		}
		if app, err := cl.Job(ctx, api.JobRequest{ID: string(id), RecordOnly: true}); err == nil {
			select {
			case views <- app:
			case <-ctx.Done():
			}
		}
	}
}

// feed refills the backlog. It repeats tasks until an executor has been replaced, so that both kills and
// the recovery happen under load, however fast the machine is.
func (wc *wordCount) feed() {
	for len(wc.inFlight) < wc.cores*backlogPerCore {
		if wc.phase == phaseRest && wc.submitted >= len(wc.in.tasks) {
			_ = wc.runner.stdin.Close() // repeated calls are harmless
			return
		}
		if wc.submitted == len(wc.in.tasks) {
			wc.tl.logf("all tasks are submitted; repeating them until the cluster has recovered")
		}
		wc.runner.submit(wc.submitted, wc.in.paths(wc.submitted%len(wc.in.tasks)))
		wc.inFlight[wc.submitted] = true
		wc.submitted++
	}
}

// collect processes results and events until hearth run exits.
func (wc *wordCount) collect(ctx context.Context, views <-chan api.JobView) error {
	for {
		wc.feed()
		select {
		case r, ok := <-wc.runner.results:
			if !ok {
				return wc.exited(ctx)
			}
			if err := wc.result(ctx, r); err != nil {
				return err
			}
		case app := <-views:
			wc.update(app)
		case e := <-wc.elected:
			if e.err != nil {
				return fmt.Errorf("no new leader: %w", e.err)
			}
			wc.tl.at(e.at, "new leader %s (%s), %s after the kill",
				e.leader.Name, e.leader.endpoints.ID, millis(e.at.Sub(wc.killedAt)))
			wc.phase = phaseVictim
		}
	}
}

// exited returns an error unless hearth run has succeeded and printed every result.
func (wc *wordCount) exited(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%w (%d of %d results)", context.Cause(ctx), wc.results, len(wc.in.tasks))
	case wc.runner.err != nil:
		return fmt.Errorf("hearth run: %w", wc.runner.err)
	case len(wc.inFlight) > 0:
		return fmt.Errorf("hearth run printed no result for %d tasks", len(wc.inFlight))
	}
	return nil
}

// result records a task result and kills the leader or a worker when it is due.
func (wc *wordCount) result(ctx context.Context, r taskResult) error {
	if !wc.inFlight[r.number] {
		return fmt.Errorf("duplicate result for task %d", r.number)
	}
	delete(wc.inFlight, r.number)
	task := r.number % len(wc.in.tasks)
	counts, err := parseCounts(r.counts, wc.in.paths(task))
	if err != nil {
		return fmt.Errorf("task %d: %w", r.number, err)
	}
	if before := wc.counts[task]; before != nil && !slices.Equal(before, counts) {
		return fmt.Errorf("wrong result: task %d counted %+v and then %+v", task, before, counts)
	}
	wc.counts[task] = counts
	wc.results++
	if r.attempt > 1 {
		wc.reruns++
		wc.tl.logf("rerunning task %d succeeded at attempt %d", r.number, r.attempt)
	}
	if quarter := wc.percent() / 25; quarter > wc.shown {
		wc.shown = quarter
		wc.tl.logf("%d%% complete", 25*quarter)
	}
	switch {
	case wc.phase == phaseWork && wc.percent() >= killLeaderAt:
		return wc.killLeader(ctx)
	case wc.phase == phaseVictim && wc.app.Running == wc.cores:
		return wc.killWorker()
	}
	return nil
}

func (wc *wordCount) percent() int { return min(100, 100*wc.results/len(wc.in.tasks)) }

func (wc *wordCount) killLeader(ctx context.Context) error {
	leader, err := wc.cluster.awaitLeader(ctx)
	if err != nil {
		return fmt.Errorf("find the leader to kill: %w", err)
	}
	wc.killedAt = time.Now()
	if err := leader.kill(); err != nil {
		return err
	}
	wc.tl.at(wc.killedAt, "kill -9 of the leader %s (%s, process %d) at %d%%",
		leader.Name, leader.endpoints.ID, leader.ID.PID, wc.percent())
	wc.phase = phaseElection
	go func() {
		next, err := wc.cluster.awaitLeader(ctx)
		wc.elected <- election{leader: next, at: time.Now(), err: err}
	}()
	return nil
}

// killWorker kills the worker with the most running executors.
func (wc *wordCount) killWorker() error {
	running := map[string]int{}
	for _, e := range wc.app.Executors {
		if e.State == model.ExecutorRunning {
			running[string(e.Worker)]++
		}
	}
	victim := slices.MaxFunc(wc.cluster.workers, func(a, b *node) int {
		return running[a.endpoints.ID] - running[b.endpoints.ID]
	})
	wc.killedAt = time.Now()
	if err := victim.kill(); err != nil {
		return err
	}
	wc.tl.at(wc.killedAt, "kill -9 of %s (%s, process %d) with %d executors at %d%%",
		victim.Name, victim.endpoints.ID, victim.ID.PID, running[victim.endpoints.ID], wc.percent())
	wc.phase = phaseReplace
	return nil
}

// update adds the changes since the previous view to the timeline.
func (wc *wordCount) update(app api.JobView) {
	if wc.app.ID == "" {
		wc.tl.logf("registered as %s", app.ID)
	}
	before := map[model.ExecutorID]model.ExecutorState{}
	for _, e := range wc.app.Executors {
		before[e.ID] = e.State
	}
	wc.app = app
	for _, e := range app.Executors {
		name := fmt.Sprintf("executor %d on %s", e.ID, wc.workerName(e.Worker))
		switch {
		case e.State == before[e.ID]:
		case e.State == model.ExecutorLost, e.State == model.ExecutorFailed:
			wc.tl.logf("%s is %s: %s", name, e.State, e.Reason)
		case e.State != model.ExecutorRunning:
		case wc.phase < phaseReplace:
			wc.tl.logf("%s is ready", name)
		default: // the word count was at its core limit when the worker was killed
			wc.replaced++
			wc.phase = phaseRest
			wc.tl.logf("%s replaced a lost executor, %s after the kill", name, millis(time.Since(wc.killedAt)))
		}
	}
}

func (wc *wordCount) workerName(id model.WorkerID) string {
	at := slices.IndexFunc(wc.cluster.workers, func(n *node) bool { return n.endpoints.ID == string(id) })
	if at < 0 {
		return string(id)
	}
	return wc.cluster.workers[at].Name
}
