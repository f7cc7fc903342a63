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
	jobName           = "demo"
	executorMemoryMiB = 512
	jobTimeout        = 5 * time.Minute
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

// job is one run of the word count. It is not safe for concurrent use.
type job struct {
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
	app       api.AppView  // latest view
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

// cores returns the job's core limit. It aims to load the machine and use every worker, but leaves
// enough spare capacity to lose one worker.
func (c Config) cores(machine int) int {
	return min((c.Workers-1)*c.WorkerCores, max(c.Workers, 2*machine))
}

// runJob submits the job through standby, injects both failures and collects the results.
func runJob(ctx context.Context, cfg Config, tl *timeline, c *cluster, in *input, standby *node, machine int) (*outcome, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, jobTimeout, fmt.Errorf("job did not finish within %s", jobTimeout))
	defer cancel()
	cl, err := client.New(client.Config{Masters: []string{standby.endpoints.GRPC}, TLS: c.sec.clientTLS(), Token: c.sec.token(), Principal: "demo"})
	if err != nil {
		return nil, err
	}
	defer func() { _ = cl.Close() }()
	j := &job{
		outcome: outcome{counts: make([][]Counts, len(in.tasks))}, tl: tl, cluster: c, in: in,
		cores: cfg.cores(machine), elected: make(chan election, 1), inFlight: map[int]bool{},
	}
	tl.logf("hearth run is submitting %d tasks through the standby %s (%s)", len(in.tasks), standby.Name, standby.endpoints.GRPC)
	if j.runner, err = startRunner(ctx, tl, c, standby.endpoints.GRPC, j.cores); err != nil {
		return nil, err
	}
	views := make(chan api.AppView)
	var watcher sync.WaitGroup
	watcher.Go(func() { watchApp(ctx, cl, views) })
	err = j.collect(ctx, views)
	cancel()
	for range j.runner.results { // until the process has exited
		continue
	}
	watcher.Wait()
	return &j.outcome, err
}

// watchApp polls the job's application until ctx is done. WaitApp would miss executors that start.
func watchApp(ctx context.Context, cl *client.Client, views chan<- api.AppView) {
	var id model.AppID
	for retry.Sleep(ctx, watchInterval) == nil {
		if id == "" {
			list, _ := cl.Apps(ctx, api.AppsRequest{}) // an error leaves it empty
			if i := slices.IndexFunc(list.Apps, func(a api.AppView) bool { return a.Name == jobName }); i >= 0 {
				id = list.Apps[i].ID
			}
			continue
		}
		if app, err := cl.App(ctx, api.AppRequest{ID: string(id)}); err == nil {
			select {
			case views <- app:
			case <-ctx.Done():
			}
		}
	}
}

// feed refills the backlog. It repeats tasks until an executor has been replaced, so that both kills and
// the recovery happen under load, however fast the machine is.
func (j *job) feed() {
	for len(j.inFlight) < j.cores*backlogPerCore {
		if j.phase == phaseRest && j.submitted >= len(j.in.tasks) {
			_ = j.runner.stdin.Close() // repeated calls are harmless
			return
		}
		if j.submitted == len(j.in.tasks) {
			j.tl.logf("all tasks are submitted; repeating them until the cluster has recovered")
		}
		j.runner.submit(j.submitted, j.in.paths(j.submitted%len(j.in.tasks)))
		j.inFlight[j.submitted] = true
		j.submitted++
	}
}

// collect processes results and events until hearth run exits.
func (j *job) collect(ctx context.Context, views <-chan api.AppView) error {
	for {
		j.feed()
		select {
		case r, ok := <-j.runner.results:
			if !ok {
				return j.exited(ctx)
			}
			if err := j.result(ctx, r); err != nil {
				return err
			}
		case app := <-views:
			j.update(app)
		case e := <-j.elected:
			if e.err != nil {
				return fmt.Errorf("no new leader: %w", e.err)
			}
			j.tl.at(e.at, "new leader %s (%s), %s after the kill", e.leader.Name, e.leader.endpoints.ID, millis(e.at.Sub(j.killedAt)))
			j.phase = phaseVictim
		}
	}
}

// exited returns an error unless hearth run has succeeded and printed every result.
func (j *job) exited(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%w (%d of %d results)", context.Cause(ctx), j.results, len(j.in.tasks))
	case j.runner.err != nil:
		return fmt.Errorf("hearth run: %w", j.runner.err)
	case len(j.inFlight) > 0:
		return fmt.Errorf("hearth run printed no result for %d tasks", len(j.inFlight))
	}
	return nil
}

// result records a task result and kills the leader or a worker when it is due.
func (j *job) result(ctx context.Context, r taskResult) error {
	if !j.inFlight[r.number] {
		return fmt.Errorf("duplicate result for task %d", r.number)
	}
	delete(j.inFlight, r.number)
	task := r.number % len(j.in.tasks)
	counts, err := parseCounts(r.counts, j.in.paths(task))
	if err != nil {
		return fmt.Errorf("task %d: %w", r.number, err)
	}
	if before := j.counts[task]; before != nil && !slices.Equal(before, counts) {
		return fmt.Errorf("wrong result: task %d counted %+v and then %+v", task, before, counts)
	}
	j.counts[task] = counts
	j.results++
	if r.attempt > 1 {
		j.reruns++
		j.tl.logf("rerunning task %d succeeded at attempt %d", r.number, r.attempt)
	}
	if quarter := j.percent() / 25; quarter > j.shown {
		j.shown = quarter
		j.tl.logf("%d%% complete", 25*quarter)
	}
	switch {
	case j.phase == phaseWork && j.percent() >= killLeaderAt:
		return j.killLeader(ctx)
	case j.phase == phaseVictim && j.app.Running == j.cores:
		return j.killWorker()
	}
	return nil
}

func (j *job) percent() int { return min(100, 100*j.results/len(j.in.tasks)) }

func (j *job) killLeader(ctx context.Context) error {
	leader, err := j.cluster.awaitLeader(ctx)
	if err != nil {
		return fmt.Errorf("find the leader to kill: %w", err)
	}
	j.killedAt = time.Now()
	if err := leader.kill(); err != nil {
		return err
	}
	j.tl.at(j.killedAt, "kill -9 of the leader %s (%s, process %d) at %d%%", leader.Name, leader.endpoints.ID, leader.ID.PID, j.percent())
	j.phase = phaseElection
	go func() {
		next, err := j.cluster.awaitLeader(ctx)
		j.elected <- election{leader: next, at: time.Now(), err: err}
	}()
	return nil
}

// killWorker kills the worker with the most running executors.
func (j *job) killWorker() error {
	running := map[string]int{}
	for _, e := range j.app.Executors {
		if e.State == model.ExecutorRunning {
			running[string(e.Worker)]++
		}
	}
	victim := slices.MaxFunc(j.cluster.workers, func(a, b *node) int { return running[a.endpoints.ID] - running[b.endpoints.ID] })
	j.killedAt = time.Now()
	if err := victim.kill(); err != nil {
		return err
	}
	j.tl.at(j.killedAt, "kill -9 of %s (%s, process %d) with %d executors at %d%%",
		victim.Name, victim.endpoints.ID, victim.ID.PID, running[victim.endpoints.ID], j.percent())
	j.phase = phaseReplace
	return nil
}

// update adds the changes since the previous view to the timeline.
func (j *job) update(app api.AppView) {
	if j.app.ID == "" {
		j.tl.logf("registered as %s", app.ID)
	}
	before := map[model.ExecutorID]model.ExecutorState{}
	for _, e := range j.app.Executors {
		before[e.ID] = e.State
	}
	j.app = app
	for _, e := range app.Executors {
		name := fmt.Sprintf("executor %d on %s", e.ID, j.workerName(e.Worker))
		switch {
		case e.State == before[e.ID]:
		case e.State == model.ExecutorLost, e.State == model.ExecutorFailed:
			j.tl.logf("%s is %s: %s", name, e.State, e.Reason)
		case e.State != model.ExecutorRunning:
		case j.phase < phaseReplace:
			j.tl.logf("%s is ready", name)
		default: // the job was at its core limit when the worker was killed
			j.replaced++
			j.phase = phaseRest
			j.tl.logf("%s replaced a lost executor, %s after the kill", name, millis(time.Since(j.killedAt)))
		}
	}
}

func (j *job) workerName(id model.WorkerID) string {
	at := slices.IndexFunc(j.cluster.workers, func(n *node) bool { return n.endpoints.ID == string(id) })
	if at < 0 {
		return string(id)
	}
	return j.cluster.workers[at].Name
}
