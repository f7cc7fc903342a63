package web

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// fakeSource is an in-memory Source.
type fakeSource struct {
	jobSeries     map[model.JobID][]api.Point
	clusterSeries []api.Point

	mergeLists    bool // Snapshot lists drivers as jobs
	account       Account
	schedules     []api.ScheduleView
	grid          *api.ChainView // of all schedules; if nil, each is a pipeline without due times
	plan          api.RunPlan
	submission    *model.JobSpec // of every job and schedule
	waiting       []api.Why
	evicted       []api.JobView // terminated jobs that only the history has
	jobsAsked     api.JobsRequest
	usage         api.UsageView
	usageAsked    api.UsageRequest
	onWorker      []api.ExecutorView // overrides the result of OnWorker
	behind        []api.JobView      // applications that CatchUp adds
	behindDrivers []api.JobView
	mu            sync.Mutex
	snap          Snapshot
	err           error
	log           string
	logErr        error
	oldestAt      map[string]string // by the user of the request
	ready         string
	wake          chan struct{}
	takes         int
}

func newFake() *fakeSource {
	s := &fakeSource{wake: make(chan struct{}, 1), log: "line one\nline two\n"}
	taken := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	at := func(ago time.Duration) string { return model.RFC3339(taken.Add(-ago).UnixMilli()) }
	s.snap = Snapshot{
		Taken: taken,
		Cluster: api.ClusterView{
			Version: api.ViewVersion, Cluster: "cluster-0123456789abcdef", Epoch: 3, StateHash: "00112233445566778899aabbccddeeff", EndedJobs: 1,
			Staleness: api.Staleness{Master: "master-aaaaaaaaaaaa", Leader: "master-bbbbbbbbbbbb", LeaderAddr: "10.0.0.2:7070", AppliedIndex: 4711, Term: 7, LagMs: 12},
			Masters: []api.MasterView{
				{
					ID: "master-aaaaaaaaaaaa", Role: model.MasterStandby, Voter: true, Alive: true, Healthy: true,
					GRPCAddr: "10.0.0.1:7070", RaftAddr: "10.0.0.1:7071",
					SerfAddr: "10.0.0.1:7072", HTTPAddr: "10.0.0.1:8080", LastIndex: 4712, Version: "v1",
				},
				{
					ID: "master-bbbbbbbbbbbb", Role: model.MasterLeader, Voter: true, Alive: true, Healthy: true,
					GRPCAddr: "10.0.0.2:7070", RaftAddr: "10.0.0.2:7071",
					SerfAddr: "10.0.0.2:7072", HTTPAddr: "10.0.0.2:8080", Version: "v1",
				},
				{ID: "master-cccccccccccc", Role: model.MasterStandby, Alive: false, GRPCAddr: "10.0.0.3:7070", RaftAddr: "10.0.0.3:7071", Version: "v1"},
			},
			Workers: []api.WorkerView{
				fakeWorker("worker-1111111111", "alpha", model.WorkerAlive, at(time.Hour)),
				fakeWorker("worker-2222222222", "beta", model.WorkerUnreachable, at(2*time.Hour)),
				fakeWorker("worker-3333333333", "gamma", model.WorkerDead, at(3*time.Hour)),
			},
			Jobs: []api.JobView{
				fakeApp(1, "sorting", model.JobRunning, at(90*time.Second), ""),
				fakeApp(2, "waiting for memory", model.JobWaiting, at(10*time.Second), ""),
			},
			Alarms: []api.AlarmView{{Kind: api.AlarmMasterStuck, Subject: "master-cccccccccccc", Since: at(time.Minute), Text: "its log does not advance"}},
		},
		Drivers: []api.JobView{
			fakeDriver(1, "nightly", driverstate.Running, 2, at(20*time.Minute), ""),
			fakeDriver(2, "patient", driverstate.Submitted, 0, at(75*time.Second), ""),
		},
		EndedDrivers: []api.JobView{fakeDriver(0, "yesterday", driverstate.Error, 1, at(2*time.Hour), at(time.Hour))},
		Ended:        []api.JobView{fakeApp(0, "done", model.JobFailed, at(time.Hour), at(59*time.Minute))},
		Executors:    map[model.ExecutorState]int{model.ExecutorRunning: 2, model.ExecutorLaunching: 1, model.ExecutorKilling: 1},
		Causes:       map[model.Cause]int{model.CauseApp: 3, model.CauseClean: 2},
		Queues:       api.QueuesView{Queues: []api.QueueView{{Name: model.QueueDefault}}},
		Removable:    map[string]bool{"alpha": false, "beta": true},
	}
	load := api.LoadView{
		Share: 0.75, FairShare: 0.5, Entitlement: api.AmountView{Cores: 16, MemoryMiB: 4096},
		Allocated: api.AmountView{Cores: 24, MemoryMiB: 6144}, WantsAll: true,
		Waiting: api.AmountView{Cores: 1, Resources: map[string]int{"gpu": 2}}, RunningJobs: 2, WaitingJobs: 1,
	}
	s.snap.Queues = api.QueuesView{
		Version: api.ViewVersion, Policy: model.PolicyFair, Total: api.AmountView{Cores: 32, MemoryMiB: 65536},
		Queues: []api.QueueView{{Name: "default", Weight: 1, Preemptible: true}, {
			Name: "batch", Weight: 3, Priority: 10, MaxCores: 28, AllowedUsers: []string{"ada", "bob"}, Load: load,
			Users: []api.UserView{{Name: "ada", MaxMemoryMiB: 8192, Load: api.LoadView{Share: 0.001}}},
		}},
		Demand: []api.DemandView{{Size: api.AmountView{Cores: 4, MemoryMiB: 16384}, Require: map[string]string{"zone": "west"}, Count: 5}},
	}
	return s
}

func fakeWorker(id model.WorkerID, host string, state model.WorkerState, registered string) api.WorkerView {
	w := api.WorkerView{
		ID: id, State: state, Active: !state.Gone(), Hostname: host, GRPCAddr: host + ":7073", SerfAddr: host + ":7074", HTTPAddr: host + ":8081",
		Incarnation: 5, Cores: 16, CoresAllocated: 6, MemoryMiB: 32768, MemoryAllocatedMiB: 6144, Executors: 3, RegisteredWall: registered, Version: "v1",
		Resources: map[string][]string{"gpu": {"0", "1"}}, ResourcesAllocated: map[string][]string{"gpu": {"1"}}, Labels: map[string]string{"zone": "east"},
	}
	if state != model.WorkerAlive {
		w.Reason = "silent since a moment"
	}
	return w
}

func fakeApp(n int, name string, state model.JobState, submitted, ended string) api.JobView {
	return api.JobView{
		Version: api.ViewVersion, ID: model.JobID(fmt.Sprintf("app-20261130120000-%04d", n)), Name: name, User: "ada", Kind: model.KindService,
		State: state, Active: !state.Terminal(), Terminal: state.Terminal(), Cores: 6, CoresMax: 12, MemoryMiB: 2048, ExecutorCores: 2,
		Live: 3, Running: 2, Target: 4, Completed: 1, Completions: 9, Failures: 2, SubmittedAt: submitted, EndedAt: ended,
		JobSpecView: api.JobSpecView{Queue: "batch", ProcessView: api.ProcessView{Disconnect: "keep"}},
	}
}

func fakeDriver(n int, name string, state driverstate.State, attempt int, submitted, ended string) api.JobView {
	shown := cmp.Or(map[driverstate.State]model.JobState{
		driverstate.Submitted: model.JobWaiting, driverstate.Relaunching: model.JobWaiting,
		driverstate.Killing: model.JobRunning, driverstate.Error: model.JobFailed,
	}[state], model.JobState(state))
	d := api.JobView{
		Version: api.ViewVersion, ID: model.JobID(fmt.Sprintf("driver-20261130120000-%04d", n)), Name: name, User: "ada",
		Kind: model.KindSpark, DeployMode: api.DeployCluster, Killing: state == driverstate.Killing, Errored: state == driverstate.Error,
		State: shown, Active: !shown.Terminal(), Terminal: shown.Terminal(), Attempt: attempt, Supervise: n != 2, SubmittedAt: submitted, EndedAt: ended,
		JobSpecView: api.JobSpecView{Queue: "batch", ProcessView: api.ProcessView{Disconnect: "keep"}},
		Driver: &api.DriverProcess{
			Cores: 1, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}, Command: []string{"/opt/nightly", "--day", "7"}, MainClass: "/opt/nightly",
		},
	}
	if attempt > 0 {
		d.Driver.Worker, d.StartedAt = "worker-1111111111", submitted
	}
	return d
}

// merged returns the job of a driver, with its attempts and the executors of the applications that name it.
func (s *fakeSource) merged(d api.JobView) api.JobView {
	job := d
	if d.Terminal && d.StartedAt != "" {
		job.ElapsedMs = milli(d.EndedAt) - milli(d.StartedAt)
	}
	if d.Attempts == nil && d.Attempt > 0 {
		job.Attempts = s.executors(d.ID)[:d.Attempt]
		job.Allocated = api.AmountView{Cores: d.Driver.Cores, MemoryMiB: d.Driver.MemoryMiB}
	}
	job.Apps = nil
	for _, a := range slices.Concat(s.snap.Ended, s.snap.Cluster.Jobs) {
		if a.Parent == d.ID && a.Driver == nil {
			job.Apps, job.AppName, job.UIURL = append(job.Apps, a.ID), a.Name, a.UIURL
			job.Executors = append(job.Executors, s.executors(a.ID)...)
		}
	}
	return job
}

func (s *fakeSource) Resolve(who api.Reader, id string) (model.JobID, error) {
	if a, err := s.AppRecord(who, model.JobID(id)); err == nil {
		return a.ID, nil
	}
	job, err := s.App(who, id)
	return job.ID, err
}

func (s *fakeSource) Snapshot() (Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.takes++
	snap := s.snap
	records := func(jobs []api.JobView) []api.JobView {
		return slices.DeleteFunc(slices.Clone(jobs), func(a api.JobView) bool { return a.Driver != nil })
	}
	snap.AppRecords, snap.EndedAppRecords = records(snap.Cluster.Jobs), records(snap.Ended)
	if s.mergeLists {
		snap.Cluster.Jobs, snap.Ended = s.jobs(snap.Cluster.Jobs, snap.Drivers), s.jobs(snap.Ended, snap.EndedDrivers)
	}
	return snap, s.err
}

func (s *fakeSource) jobs(apps []api.JobView, drivers []api.JobView) []api.JobView {
	jobs := slices.DeleteFunc(slices.Clone(apps), func(a api.JobView) bool { return a.Parent != "" })
	for _, d := range drivers {
		jobs = append(jobs, s.merged(d))
	}
	return jobs
}

// change modifies the state and notifies watchers.
func (s *fakeSource) change(f func(*Snapshot)) {
	s.mu.Lock()
	f(&s.snap)
	s.snap.Cluster.Staleness.AppliedIndex++
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *fakeSource) App(who api.Reader, id string) (api.JobView, error) {
	a, err := s.AppRecord(who, model.JobID(id))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range slices.Concat(s.snap.Drivers, s.snap.EndedDrivers) {
		if d.ID == a.Parent && a.Driver == nil {
			return s.withWait(who, who.Job(s.merged(d))), nil
		}
	}
	return s.withWait(who, a), err
}

func (s *fakeSource) AppRecord(who api.Reader, id model.JobID) (api.JobView, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range append(append([]api.JobView{}, s.snap.Cluster.Jobs...), s.snap.Ended...) {
		if a.ID == id {
			if a.Executors == nil {
				a.Executors = s.executors(a.ID)
			}
			return who.Job(a), nil
		}
	}
	for _, d := range slices.Concat(s.snap.Drivers, s.snap.EndedDrivers) {
		if d.ID == id {
			return who.Job(s.merged(d)), nil
		}
	}
	return api.JobView{}, fmt.Errorf("%w: application %q", model.ErrNotFound, id)
}

func (s *fakeSource) JobToKill(who api.Reader, id string) (model.JobID, error) {
	job, err := s.App(who, id)
	return job.ID, err
}

func (s *fakeSource) executors(app model.JobID) []api.ExecutorView {
	return []api.ExecutorView{
		{
			Job: app, ID: 0, Worker: "worker-1111111111", State: model.ExecutorFailed, Terminal: true, Cause: model.CauseApp,
			Reason: "exit 3", ExitCode: 3, PlacedAt: "2026-11-30T11:59:00.000Z", EndedAt: "2026-11-30T11:59:10.000Z",
			StdoutPath: LogPath(app, 0, "stdout"), StderrPath: LogPath(app, 0, "stderr"),
		},
		{
			Job: app, ID: 1, Worker: "worker-1111111111", State: model.ExecutorRunning, Active: true, Cores: 2,
			MemoryMiB: 2048, PID: 77, PlacedAt: "2026-11-30T11:59:30.000Z", Resources: map[string][]string{"gpu": {"1"}},
			StdoutPath: LogPath(app, 1, "stdout"), StderrPath: LogPath(app, 1, "stderr"),
		},
	}
}

func (s *fakeSource) OnWorker(api.Reader, model.WorkerID) []api.ExecutorView {
	if s.onWorker != nil {
		return s.onWorker
	}
	return s.executors("app-20261130120000-0001")[1:]
}

func (s *fakeSource) JobSeries(id model.JobID) []api.Point { return s.jobSeries[id] }

func (s *fakeSource) ClusterSeries(time.Duration) []api.Point { return s.clusterSeries }

func (s *fakeSource) ReadLog(_ context.Context, _ api.Reader, req api.LogRequest, send func(api.LogChunk) error) error {
	s.mu.Lock()
	text := s.log
	s.mu.Unlock()
	if s.logErr != nil {
		return s.logErr
	}
	from := req.Offset
	if from < 0 {
		from = max(0, int64(len(text))+from)
	}
	for from < int64(len(text)) {
		end := min(from+100_000, int64(len(text)))
		if err := send(api.LogChunk{Offset: from, Data: []byte(text[from:end])}); err != nil {
			return err
		}
		from = end
	}
	return nil
}

func (s *fakeSource) Schedules(who api.Reader, req api.SchedulesRequest) (api.SchedulesView, error) {
	return api.SchedulesView{Version: api.ViewVersion, Schedules: s.AllSchedules(who, req.User)}, nil
}

func (s *fakeSource) AllSchedules(who api.Reader, user string) []api.ScheduleView {
	list := []api.ScheduleView{}
	for _, v := range s.schedules {
		if user != "" && user != v.User {
			continue
		}
		v.Runs = v.Runs[:min(len(v.Runs), api.MaxListedRuns)]
		list = append(list, visibleSchedule(who, v))
	}
	return list
}

// Jobs applies only All, State, User and PageSize. The tests of package endpoint cover filters and pages.
func (s *fakeSource) Jobs(who api.Reader, req api.JobsRequest) (api.JobsResponse, error) {
	snap, err := s.Snapshot()
	s.mu.Lock()
	s.jobsAsked = req
	s.mu.Unlock()
	list := snap.Cluster.Jobs
	if req.IncludesTerminated() {
		list = slices.Concat(list, snap.Ended, s.evicted)
	}
	out := api.JobsResponse{Version: api.ViewVersion, Staleness: snap.Cluster.Staleness, Jobs: []api.JobView{}, OldestAt: s.oldestAt[req.User]}
	for _, job := range list {
		inState, ofUser := cmp.Or(req.State, job.State) == job.State, cmp.Or(req.User, job.User) == job.User
		if !inState || !ofUser {
			continue
		}
		if len(out.Jobs) == cmp.Or(req.PageSize, api.MaxPageSize) {
			out.NextPageToken = "next"
			break
		}
		out.Jobs = append(out.Jobs, s.withWait(who, who.Job(job)))
	}
	return out, err
}

// CountJobs applies the filters that Jobs does.
func (s *fakeSource) CountJobs(req api.JobsRequest) map[model.Tenant]int {
	snap, _ := s.Snapshot()
	counts := map[model.Tenant]int{}
	for _, job := range slices.Concat(snap.Cluster.Jobs, snap.Ended, s.evicted) {
		t, listed := model.Tenant{Queue: job.Queue, User: job.User}, !job.Terminal || req.IncludesTerminated()
		n := counts[t]
		if listed && cmp.Or(req.State, job.State) == job.State {
			n++
		}
		counts[t] = n
	}
	return counts
}

func (s *fakeSource) withWait(who api.Reader, job api.JobView) api.JobView {
	job.Wait = s.Explainer(who)(job.ID).Wait()
	return job
}

func (s *fakeSource) Schedule(who api.Reader, ref api.ScheduleRef) (api.ScheduleView, error) {
	for _, v := range s.schedules {
		if v.User == cmp.Or(ref.User, who.Principal) && v.Name == ref.Name {
			return visibleSchedule(who, v), nil
		}
	}
	return api.ScheduleView{}, fmt.Errorf("%w: schedule %q", model.ErrNotFound, ref.Name)
}

func (s *fakeSource) Pipeline(who api.Reader, req api.PipelineRequest) (api.ChainView, error) {
	v, err := s.Schedule(who, req.Schedule)
	if err != nil || s.grid == nil {
		return api.ChainView{User: v.User, Steps: []api.ChainStep{{Name: v.Name, Queue: v.Queue}}}, err
	}
	c := *s.grid
	c.Rows = slices.DeleteFunc(slices.Clone(c.Rows), func(row api.ChainRow) bool { return req.Until != "" && row.Due > req.Until })
	return c, nil
}

func (s *fakeSource) PlanRun(context.Context, api.Reader, api.RunScheduleRequest) (api.RunPlan, error) {
	return s.plan, nil
}

func visibleSchedule(who api.Reader, v api.ScheduleView) api.ScheduleView {
	v.Problems = mapped(v.Problems, func(text string) string { return who.Reason(v.Ownership(), text) })
	if v.Trouble != nil {
		v.Trouble = new(*v.Trouble)
		v.Trouble.Reason = who.Reason(v.Ownership(), v.Trouble.Reason)
	}
	v.Runs = mapped(v.Runs, func(run api.RunView) api.RunView {
		run.Reason = who.Reason(v.Ownership(), run.Reason)
		return run
	})
	return v
}

func (s *fakeSource) ScheduleOwner(model.JobID) string { return s.schedules[0].User }

// Submission checks no access, so that tests see whether a page asks for more than it may show.
func (s *fakeSource) Submission(api.Reader, api.SubmissionRequest) (api.SubmissionView, error) {
	if s.submission == nil {
		return api.SubmissionView{}, fmt.Errorf("%w: submission", model.ErrNotFound)
	}
	return api.SubmissionViewOf(*s.submission), nil
}

func (s *fakeSource) Account(string) Account { return s.account }

func (s *fakeSource) Unready() string { return s.ready }

func (s *fakeSource) Watch() (<-chan struct{}, func()) { return s.wake, func() {} }

func handlerOf(s *fakeSource, change ...func(*Config)) *Handler {
	h := rateLimitedHandlerOf(s, change...)
	h.turns = nil
	return h
}

// rateLimitedHandlerOf needs virtual time, because users pay for elapsed time, which grows on a busy machine.
func rateLimitedHandlerOf(s *fakeSource, change ...func(*Config)) *Handler {
	cfg := Config{
		Source: s, Cache: NewSnapshotCache(s.Snapshot), Actions: &fakeActions{},
		Logger: hclog.NewNullLogger(),
	}
	for _, f := range change {
		f(&cfg)
	}
	h := New(cfg)
	// Parsing the templates for every handler would take most of the time of this package's tests.
	pages, _ := parsedPages.LoadOrStore([2]bool{cfg.Secure, cfg.Proxy != nil}, h.pages)
	h.pages = pages.(func() map[string]*template.Template)
	return h
}

// parsedPages holds a Handler.pages for each combination of the arguments of loadPages.
var parsedPages sync.Map

// request serves one request with a browser's Accept header.
func request(h http.Handler, method, target string, change ...func(*http.Request)) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, http.NoBody)
	r.Header.Set("Accept", "text/html,application/xhtml+xml")
	for _, f := range change {
		f(r)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func get(t *testing.T, h http.Handler, target string) string {
	t.Helper()
	w := request(h, http.MethodGet, target)
	if w.Code != http.StatusOK {
		t.Fatalf("GET %s: status %d: %s", target, w.Code, w.Body)
	}
	return w.Body.String()
}

// wants checks that page contains all texts.
func wants(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("the page lacks %q", text)
		}
	}
}

// lacks checks that page contains none of texts.
func lacks(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(page, text) {
			t.Errorf("the page contains %q", text)
		}
	}
}

func fakeWhy(id, name string, never bool) api.Why {
	return api.Why{
		Version: api.ViewVersion, ID: id, Kind: model.KindService, Name: name, User: "ada", Queue: "batch",
		State: string(model.JobWaiting), Waiting: true, Never: never,
		Text: "needs 16 GiB per executor; the largest worker offers 8 GiB", Wanted: 4, AgeMs: 75_000,
		Reasons: []api.WhyReason{{
			Code: api.WhyNeverFits, Text: "needs 16 GiB per executor; the largest worker offers 8 GiB", Never: never, Resource: api.ResourceMemory,
			Need: 16384, Have: 8192, Missing: 8192, WorkerIDs: []model.WorkerID{}, Holders: []api.WhyHolder{},
		}},
	}
}

func (s *fakeSource) Why(_ api.Reader, id string) (api.Why, error) {
	for _, w := range s.waiting {
		if w.ID == id {
			return w, nil
		}
	}
	return api.Why{}, fmt.Errorf("%w: application %q", model.ErrNotFound, id)
}

func (s *fakeSource) UsageReport(_ context.Context, req api.UsageRequest) (api.UsageView, error) {
	s.usageAsked = req
	if s.usage.Rows != nil {
		return s.usage, nil
	}
	return api.UsageView{Version: api.ViewVersion, Rows: []api.UsageRow{}, Ranking: &api.UsageRanking{}}, nil
}

func (s *fakeSource) Explainer(who api.Reader) func(model.JobID) api.Why {
	return func(id model.JobID) api.Why {
		why, _ := s.Why(who, string(id))
		return why
	}
}

func (s *fakeSource) CatchUp(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snap.Cluster.Jobs, s.behind = append(s.snap.Cluster.Jobs, s.behind...), nil
	s.snap.Drivers, s.behindDrivers = append(s.snap.Drivers, s.behindDrivers...), nil
	return nil
}
