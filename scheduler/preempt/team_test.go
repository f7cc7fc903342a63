package preempt_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/endpoint"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/submit"
)

// team runs simulated Spark jobs on a cluster. Their sizes come from the code that sizes real submissions.
type team struct {
	*cluster
	jobs    []*sparkJob // the unfinished ones
	started []*sparkJob // all, in the order of submission
}

type deployMode int

const (
	clusterMode deployMode = iota
	clientMode
	notebook
)

// endless is a number of tasks, or of seconds, that no test reaches.
const endless = 100_000

// sparkJob behaves like a driver with dynamic allocation. It asks for one executor, and once that runs, for a core for
// each of its tasks. It gives a paused executor no tasks, and loses those of an executor as soon as that is preempted.
type sparkJob struct {
	user        string
	mode        deployMode
	tasks       int // unfinished. A notebook stays when it has none
	taskSeconds int64
	conf        string // NAME=VALUE
	uneven      bool   // each task takes between a second and taskSeconds
	keeps       model.Keeps

	size        model.Profile
	driver, app model.JobID
	running     map[model.ExecutorID][]task
	// The ticks of its registration, and of its first executor or hold.
	registered, served int64
	lostTasks          int
	// lostEarly counts the lost tasks whose executor was not paused for TaskGraceMs.
	lostEarly int
	pausedAt  map[model.ExecutorID]int64

	// The ticks of its submission, of its first running executor, and of its end. They are 0 until then.
	submitted, firstRan, ended int64
	executors, pauses          int   // how many it has had
	pausedIdleMs               int64 // the core time that its paused executors have spent without a task
}

type task struct{ startTick, endTick int64 }

// newTeam registers a worker for each number of cores.
func newTeam(s *cluster, perCoreMiB int64, cores ...int) *team {
	for i, n := range cores {
		register := regWorker(fmt.Sprint("w", i+1), 1, n)
		offer := register.GetRegisterWorker().GetOffer()
		offer.MemoryMib = int64(n) * perCoreMiB
		offer.Labels = []*replogv1.Label{{Name: model.SparkLabelAny, Value: model.SparkLabelValue}}
		s.must(register)
	}
	s.must(setting(model.SettingPolicy, "fair"))
	return &team{cluster: s}
}

func longJob(user string) sparkJob { return sparkJob{user: user, tasks: 10 * endless, taskSeconds: 20} }

func (tm *team) start(job sparkJob) *sparkJob {
	request := submit.Request{Resource: "job.py", Properties: map[string]string{}}
	for property := range strings.FieldsSeq(job.conf) {
		name, value, _ := strings.Cut(property, "=")
		request.Properties[name] = value
	}
	spec, err := request.Spec([]string{"master:7077"})
	if err != nil {
		tm.t.Fatal(err)
	}
	spec.User = job.user
	if _, err := submit.SizeExecutors(&spec, endpoint.SizingSite(tm.v(), model.Tenant{Queue: "default", User: job.user})); err != nil {
		tm.t.Fatal(err)
	}
	job.size = spec.ExecutorProfile
	switch job.mode {
	case clientMode:
		tm.register(&job)
	case clusterMode:
		job.driver = tm.must(fromUser(job.user, submitJob(spec))).Job
	case notebook:
		start := &replogv1.Command_StartUserServer{StartUserServer: &replogv1.StartUserServer{Spec: codec.SpecToProto(spec)}}
		own := &model.UserServer{Properties: map[string]string{"spark.app.name": fmt.Sprint(tm.entries)}}
		start.StartUserServer.Properties = codec.UserServerToProto(own).GetProperties()
		job.driver = tm.must(&replogv1.Command{Principal: job.user, Kind: start}).Job
	}
	job.submitted = tm.tick
	tm.jobs, tm.started = append(tm.jobs, &job), append(tm.started, &job)
	return &job
}

func (tm *team) register(job *sparkJob) {
	spec := sparkSpec()
	spec.Profile, spec.Executors, spec.Spark.Identity = job.size, 1, fmt.Sprint(tm.entries)
	spec.Spark.JavaOpts = []string{model.PausesOption}
	if job.mode != clientMode {
		spec.Driver, spec.Attempt = job.driver, tm.job(job.driver).Attempt
	}
	if job.mode == notebook {
		spec.Spark.ConnectPort = 15002
	}
	job.app, job.registered = tm.must(fromUser(job.user, submitJob(spec))).Job, tm.tick
}

func (tm *team) run(seconds int64) {
	for until := tm.tick + 1000*seconds; tm.tick < until; {
		tm.step()
		for _, job := range slices.Clone(tm.jobs) {
			tm.drive(job)
		}
	}
}

func (tm *team) drive(job *sparkJob) {
	if job.app == "" {
		const startUpMs = 3000
		if attempt, placed := tm.v().Attempt(tm.job(job.driver)); placed && tm.tick-attempt.PlacedTick >= startUpMs {
			tm.register(job)
		}
		return
	}
	app := tm.job(job.app)
	if job.served == 0 && model.CoresWithHolds(app) > 0 {
		job.served = tm.tick
	}
	if app.State == model.JobWaiting {
		return
	}
	tm.runTasks(job)
	target := min((job.tasks+job.size.Cores-1)/job.size.Cores, 1000)
	if job.tasks == 0 && job.mode != notebook {
		tm.stop(job)
	} else if target != app.Targets[0] {
		tm.must(targets(job.app, 0, int32(target)))
	}
}

func (tm *team) runTasks(job *sparkJob) {
	var executors []*model.Executor
	running, tasks, pausedAt := 0, map[model.ExecutorID][]task{}, map[model.ExecutorID]int64{}
	tm.v().Executors(job.app, func(e *model.Executor) bool {
		if e.State == model.ExecutorRunning || tm.handsOver(e) {
			executors = append(executors, e)
			tasks[e.ID] = slices.DeleteFunc(job.running[e.ID], func(t task) bool { return t.endTick <= tm.tick })
			job.tasks -= len(job.running[e.ID]) - len(tasks[e.ID])
			running += len(tasks[e.ID])
			pausedAt[e.ID] = e.PausedTick
			delete(job.running, e.ID)
		}
		return true
	})
	for id, lost := range job.running {
		job.lostTasks += len(lost)
		if since := job.pausedAt[id]; since == 0 || tm.tick < since+tm.v().Settings().TaskGraceMs() {
			job.lostEarly += len(lost)
		}
	}
	report := targets(job.app, 0, int32(tm.job(job.app).Targets[0]))
	for _, e := range executors {
		for ; !e.Paused() && len(tasks[e.ID]) < e.Cores && running < job.tasks; running++ {
			seconds := job.taskSeconds
			if job.uneven {
				seconds = 1 + tm.rnd.Int64N(seconds)
			}
			tasks[e.ID] = append(tasks[e.ID], task{tm.tick, tm.tick + 1000*seconds})
		}
		if idle := e.Paused() && len(tasks[e.ID]) == 0; idle != e.Idle || job.keeps != e.Keeps {
			activity := &replogv1.Activity{Executor: int32(e.ID), Idle: idle, Keeps: string(job.keeps)}
			report.GetSetTargets().Activities = append(report.GetSetTargets().Activities, activity)
		}
	}
	if len(report.GetSetTargets().GetActivities()) > 0 {
		tm.must(report)
	}
	tm.measure(job, executors, tasks)
	job.running, job.pausedAt = tasks, pausedAt
}

// measure adds one step to a job's figures. It must precede the update of job.pausedAt.
func (tm *team) measure(job *sparkJob, executors []*model.Executor, tasks map[model.ExecutorID][]task) {
	for _, e := range executors {
		job.firstRan = cmp.Or(job.firstRan, tm.tick)
		pausedAt, known := job.pausedAt[e.ID]
		if !known {
			job.executors++
		}
		if !e.Paused() {
			continue
		}
		job.pausedIdleMs += int64(e.Cores-len(tasks[e.ID])) * tm.stepMs
		if e.PausedTick != pausedAt {
			job.pauses++
		}
	}
}

func (tm *team) stop(job *sparkJob) {
	job.ended = tm.tick
	tm.jobs = slices.DeleteFunc(tm.jobs, func(other *sparkJob) bool { return other == job })
	if job.app == "" {
		tm.must(fromUser(job.user, killJob(job.driver)))
	} else {
		tm.must(fromUser(job.user, killJob(job.app))) // with its driver
	}
}

// crash fails a job's driver. As on a leader, a pass follows before the driver's backoff has ended.
func (tm *team) crash(job *sparkJob) {
	attempt, _ := tm.v().Attempt(tm.job(job.driver))
	tm.report(string(attempt.Worker), ended(job.driver, int(attempt.ID), model.ExecutorFailed, model.CauseApp, 1, 0))
	job.app, job.running = "", nil
	tm.pass()
}

// cores returns the cores of a job's executors.
func (tm *team) cores(job *sparkJob) int {
	if job.app == "" {
		return 0
	}
	return tm.job(job.app).LiveCores
}

// state lists the unfinished jobs with their executors' cores, or with "waits" if they have no driver.
func (tm *team) state() string {
	var parts []string
	for _, job := range tm.jobs {
		if job.app == "" {
			parts = append(parts, job.user+":waits")
		} else {
			parts = append(parts, fmt.Sprint(job.user, ":", tm.cores(job)))
		}
	}
	return strings.Join(parts, " ")
}

// settles runs until the state has stayed the same for a while, and compares it.
func (tm *team) settles(want string) {
	tm.t.Helper()
	tm.rest()
	if got := tm.state(); got != want {
		tm.t.Errorf("got %q, want %q, on %s", got, want, tm.layout())
	}
}

// layout lists the cores of each worker's executors, each after its job's position. A paused one has a "p".
func (tm *team) layout() string {
	var text strings.Builder
	for w := range tm.v().Workers {
		fmt.Fprintf(&text, "%s:", w.ID)
		tm.v().WorkerExecutors(w.ID, func(e *model.Executor) bool {
			i := slices.IndexFunc(tm.jobs, func(job *sparkJob) bool { return job.app == e.Job })
			if i >= 0 && e.State.Live() {
				fmt.Fprintf(&text, " %c%d", 'a'+i, e.Cores)
			}
			if e.Paused() {
				text.WriteString("p")
			}
			return true
		})
		text.WriteString("; ")
	}
	return text.String()
}
