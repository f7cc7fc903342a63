package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/taskapp"
	"github.com/hearthd/hearth/internal/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
)

const (
	executorMemoryMiB = 512
	jobTimeout        = 5 * time.Minute
	// finishTimeout limits the request that marks the application finished.
	finishTimeout = 20 * time.Second
	// maxEvents is the size of the driver event buffer.
	maxEvents = 1 << 14
)

// Progress thresholds, in percent of all tasks. Tasks are submitted in stages so that work remains
// for both kills and the recovery, however fast the machine is.
const (
	killLeaderAt   = 25 // completed when the leader is killed
	beforeLeader   = 60 // submitted before a new leader is elected
	beforeWorker   = 74 // submitted before the worker is killed
	beforeReplaced = 95 // submitted before a lost executor is replaced
)

type phase int

const (
	phaseWork     phase = iota // waiting for enough results
	phaseElection              // the leader was killed
	phaseVictim                // waiting for a worker with running tasks
	phaseReplace               // the worker was killed
	phaseRest                  // an executor was replaced
)

// job is one run of the word count. It is not safe for concurrent use.
type job struct {
	cfg     Config
	tl      *timeline
	cluster *cluster
	in      *input
	drv     *taskapp.Driver

	phase    phase
	limits   chan int // increasing limits on submitted tasks
	events   chan tasksched.Event
	elected  chan election
	killedAt time.Time

	done     int
	counts   [][]Counts                // by task
	leader   *node                     // killed leader
	victim   *node                     // killed worker
	added    map[model.ExecutorID]bool // executors added after the worker was killed
	replaced int
	reruns   int
	shown    int // progress printed so far, in quarters
}

type election struct {
	leader *node
	at     time.Time
	err    error
}

type outcome struct {
	counts   [][]Counts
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
		cfg: cfg, tl: tl, cluster: c, in: in,
		limits: make(chan int, phaseRest+1), events: make(chan tasksched.Event, maxEvents), elected: make(chan election, 1),
		counts: make([][]Counts, len(in.tasks)),
		added:  map[model.ExecutorID]bool{},
	}
	j.drv, err = taskapp.New(taskapp.Config{
		Client: cl,
		Spec: model.AppSpec{
			Name: "demo", User: "demo", CoresMax: cfg.cores(machine), Executors: model.TargetUnlimited,
			Profile: model.Profile{Cores: 1, MemoryMiB: executorMemoryMiB},
		},
		Observer: j.observe,
	})
	if err != nil {
		return nil, err
	}
	tl.logf("submitting %d tasks through the standby %s (%s)", len(in.tasks), standby.Name, standby.endpoints.GRPC)
	ended := make(chan error, 1)
	go func() { ended <- j.drv.Run(ctx) }()
	submitted := make(chan error, 1)
	go func() { submitted <- j.submitTasks(ctx) }()
	j.allow(beforeLeader)
	err = j.collect(ctx, submitted)
	if err == nil {
		fctx, fcancel := context.WithTimeout(ctx, finishTimeout)
		err = j.drv.Finish(fctx, model.AppFinished, "", 0)
		fcancel()
	}
	cancel()
	runErr := <-ended
	if err != nil {
		if runErr != nil && !errors.Is(runErr, context.Canceled) {
			err = errors.Join(err, runErr)
		}
		return nil, err
	}
	return &outcome{counts: j.counts, replaced: j.replaced, reruns: j.reruns}, nil
}

// observe is called by the driver's loop and must not block it.
func (j *job) observe(e tasksched.Event) {
	select {
	case j.events <- e:
	default: // dropped; checkRecovery fails if the event mattered
	}
}

// allow raises the submission limit to percent of all tasks.
func (j *job) allow(percent int) { j.limits <- max(1, len(j.in.tasks)*percent/100) }

// submitTasks submits tasks up to each limit it receives.
func (j *job) submitTasks(ctx context.Context) error {
	for next := 0; next < len(j.in.tasks); {
		select {
		case limit := <-j.limits:
			for ; next < limit; next++ {
				argv := append([]string{j.cfg.Exe, "demo", "count", "--"}, j.in.paths(next)...)
				if _, err := j.drv.Submit(ctx, tasksched.Task{Argv: argv, Tag: next}); err != nil {
					return err
				}
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// collect processes results and events until all tasks have completed.
func (j *job) collect(ctx context.Context, submitted <-chan error) error {
	for j.done < len(j.in.tasks) {
		select {
		case r, ok := <-j.drv.Results():
			if !ok {
				return errors.New("driver stopped before the job finished")
			}
			if err := j.result(ctx, r); err != nil {
				return err
			}
		case e := <-j.events:
			j.event(e)
		case e := <-j.elected:
			if e.err != nil {
				return fmt.Errorf("no new leader: %w", e.err)
			}
			j.tl.at(e.at, "new leader %s (%s), %s after the kill", e.leader.Name, e.leader.endpoints.ID, millis(e.at.Sub(j.killedAt)))
			j.phase = phaseVictim
			j.allow(beforeWorker)
		case err := <-submitted:
			if err != nil {
				return err
			}
			submitted = nil
		case <-ctx.Done():
			return fmt.Errorf("%w (%d of %d results)", context.Cause(ctx), j.done, len(j.in.tasks))
		}
	}
	for len(j.events) > 0 {
		j.event(<-j.events)
	}
	return nil
}

// result records a task result and kills the leader or a worker when it is due.
func (j *job) result(ctx context.Context, r tasksched.Result) error {
	task, ok := r.Tag.(int)
	if !ok || j.counts[task] != nil {
		return fmt.Errorf("duplicate result for task %v", r.Tag)
	}
	if r.Outcome != model.TaskDone || r.ExitCode != 0 {
		return fmt.Errorf("task %d on %s: %s, exit code %d: %s%s", task, r.Host, r.Outcome, r.ExitCode, r.Error, clip(string(r.Stderr)))
	}
	counts, err := parseCounts(r.Stdout, j.in.paths(task))
	if err != nil {
		return fmt.Errorf("task %d: %w", task, err)
	}
	j.counts[task] = counts
	j.done++
	if quarter := 4 * j.done / len(j.in.tasks); quarter > j.shown {
		j.shown = quarter
		j.tl.logf("%d%% complete", 25*quarter)
	}
	switch {
	case j.phase == phaseWork && 100*j.done > killLeaderAt*len(j.in.tasks):
		return j.killLeader(ctx)
	case j.phase == phaseVictim:
		return j.killWorker(ctx)
	}
	return nil
}

func (j *job) percent() int { return 100 * j.done / len(j.in.tasks) }

func (j *job) killLeader(ctx context.Context) error {
	leader, err := j.cluster.awaitLeader(ctx)
	if err != nil {
		return fmt.Errorf("find the leader to kill: %w", err)
	}
	j.killedAt = time.Now()
	if err := leader.kill(); err != nil {
		return err
	}
	j.leader = leader
	j.tl.at(j.killedAt, "kill -9 of the leader %s (%s, process %d) at %d%%", leader.Name, leader.endpoints.ID, leader.ID.PID, j.percent())
	j.phase = phaseElection
	go func() {
		next, err := j.cluster.awaitLeader(ctx)
		j.elected <- election{leader: next, at: time.Now(), err: err}
	}()
	return nil
}

// killWorker kills the worker with the most running tasks, if any are running.
func (j *job) killWorker(ctx context.Context) error {
	running := map[model.WorkerID]int{}
	for _, e := range j.drv.Executors(ctx) {
		running[e.Worker] += e.Running
	}
	var victim *node
	most := 0
	for _, w := range j.cluster.workers {
		if n := running[model.WorkerID(w.endpoints.ID)]; n > most {
			victim, most = w, n
		}
	}
	if victim == nil {
		return nil
	}
	at := time.Now()
	if err := victim.kill(); err != nil {
		return err
	}
	j.victim = victim
	j.tl.at(at, "kill -9 of %s (%s, process %d) with %d tasks running at %d%%", victim.Name, victim.endpoints.ID, victim.ID.PID, most, j.percent())
	j.killedAt = at
	j.phase = phaseReplace
	j.allow(beforeReplaced)
	return nil
}

// event adds a driver event to the timeline.
func (j *job) event(e tasksched.Event) {
	switch e.Kind {
	case tasksched.EventRegistered:
		j.tl.at(e.At, "registered as %s", e.App)
	case tasksched.EventExecutorAdded:
		if j.victim != nil {
			j.added[e.Executor] = true
		}
	case tasksched.EventExecutorReady:
		// The job was at its core limit, so any executor added after the kill is a replacement,
		// even if the loss has not been reported yet.
		if j.added[e.Executor] {
			j.replaced++
			j.tl.at(e.At, "executor %d on %s replaced a lost executor, %s after the kill", e.Executor, j.workerName(e.Worker), millis(e.At.Sub(j.killedAt)))
			if j.phase == phaseReplace {
				j.phase = phaseRest
				j.allow(100)
			}
			return
		}
		j.tl.at(e.At, "executor %d on %s is ready", e.Executor, j.workerName(e.Worker))
	case tasksched.EventExecutorEnded:
		j.tl.at(e.At, "executor %d on %s lost with %d tasks: %s", e.Executor, j.workerName(e.Worker), e.Tasks, e.Reason)
	case tasksched.EventExecutorSuspect, tasksched.EventExecutorRecovered:
		j.tl.at(e.At, "executor %d on %s: %s", e.Executor, j.workerName(e.Worker), e.Kind)
	case tasksched.EventTaskRerun:
		j.reruns++
		j.tl.at(e.At, "rerunning task %d", e.Task)
	case tasksched.EventStartFailed, tasksched.EventWorkerExcluded, tasksched.EventTaskBlocked:
		j.tl.at(e.At, "%s on %s: %s", e.Kind, j.workerName(e.Worker), e.Reason)
	}
}

func (j *job) workerName(id model.WorkerID) string {
	at := slices.IndexFunc(j.cluster.workers, func(n *node) bool { return n.endpoints.ID == string(id) })
	if at < 0 {
		return string(id)
	}
	return j.cluster.workers[at].Name
}
