package endpoint

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/acl"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/web"
)

// WebSource supplies the web UI, JSON API and metrics. It reads immutable views and never blocks
// the FSM.
type WebSource struct {
	View    func() *fsm.View
	Views   *Views
	Hub     *watch.Hub
	Cluster *ClusterService
	Policy  *acl.Policy
	Wall    func() time.Time
}

var _ web.Source = (*WebSource)(nil)

// Snapshot describes the cluster at one index, as an operator sees it.
func (s *WebSource) Snapshot() (web.Snapshot, error) {
	v := s.View()
	who := api.Reader{Role: model.RoleOperator}
	cluster, err := s.Views.clusterViewAt(v)
	if err != nil {
		return web.Snapshot{}, err
	}
	cluster.Jobs = []api.JobView{}
	for _, j := range activeJobs(v, "") {
		cluster.Jobs = append(cluster.Jobs, s.Views.jobRow(v, j, who))
	}
	var ended []api.JobView
	for _, j := range recentJobs(v) {
		ended = append(ended, s.Views.jobRow(v, j, who))
	}
	cluster.EndedJobs = len(ended)
	snap := web.Snapshot{
		Cluster: cluster, Ended: ended, Taken: s.Wall(),
		Executors: make(map[model.ExecutorState]int), Causes: make(map[model.Cause]int),
		ExecutorResources: make(map[model.JobID]map[string]int), SparkDefaults: v.Settings().SparkDefaults,
		KillGraceMs: v.Settings().KillGraceMs, Streams: s.Views.Stats.Sums().Streams(),
		Queues: s.Views.queues(v), Removable: explain.Removable(v.At(s.Views.Node.ClusterTick()), v.Workers),
	}
	snap.NamedJobs, snap.DroppedEvents = slices.Collect(v.NamedJobs), v.DroppedEvents()
	add := func(a *model.Job) bool {
		for _, e := range a.Finished {
			snap.Causes[causeOf(a, e)]++
		}
		if r := a.Spec.Profile.Resources; len(r) > 0 {
			snap.ExecutorResources[a.ID] = r
		}
		return true
	}
	snap.SparkStates = make(map[model.JobID]model.JobState)
	v.EndedApps(func(a *model.Job) bool {
		if a.State != a.Outcome() {
			snap.SparkStates[a.ID] = a.State
		}
		snap.EndedAppRecords = append(snap.EndedAppRecords, s.Views.appView(v, a, who))
		return add(a)
	})
	for d := range v.ActiveDrivers {
		snap.Drivers = append(snap.Drivers, s.Views.driverView(v, d, who).Row())
	}
	for d := range v.EndedDrivers {
		if d.HistoryOf == "" {
			snap.EndedDrivers = append(snap.EndedDrivers, s.Views.driverView(v, d, who).Row())
		}
	}
	snap.OtherQueues = otherQueues(v, &snap)
	v.ActiveApps(func(a *model.Job) bool {
		snap.AppRecords = append(snap.AppRecords, s.Views.appView(v, a, who))
		return add(a)
	})
	v.AllExecutors(func(e *model.Executor) bool {
		if !model.IsDriver(e.Job) {
			snap.Executors[e.State]++
		}
		return true
	})
	return snap, nil
}

// otherQueues returns web.Snapshot.OtherQueues.
func otherQueues(v *fsm.View, snap *web.Snapshot) map[model.JobID][]string {
	queues := map[model.JobID][]string{}
	add := func(d *api.JobView) {
		apps := slices.Clone(d.Apps)
		for _, a := range activeApps(v, d.ID) { // a row also draws on those that are too old for d.Apps
			apps = append(apps, a.ID)
		}
		for _, app := range apps {
			if q := ownershipOf(v, app).Queue; q != d.Queue && !slices.Contains(queues[d.ID], q) {
				queues[d.ID] = append(queues[d.ID], q)
			}
		}
	}
	for _, drivers := range [][]api.JobView{snap.Drivers, snap.EndedDrivers} {
		for i := range drivers {
			add(&drivers[i])
		}
	}
	for i := range snap.Ended {
		if d := &snap.Ended[i]; d.Driver != nil && d.Evicted {
			add(d)
		}
	}
	return queues
}

// App describes one job with its attempts and executors.
func (s *WebSource) App(who api.Reader, id string) (api.JobView, error) {
	return s.Views.describeJob(s.View(), who, id)
}

// Resolve implements web.Source.
func (s *WebSource) Resolve(who api.Reader, id string) (model.JobID, error) {
	v := s.View()
	j, err := findJob(v, who, id)
	if err != nil {
		return "", err
	}
	if !j.IsDriver() {
		return j.ID, nil
	}
	prefix := model.WithoutSubmissionKeys(id)
	if named, ok := v.JobOrEvicted(model.JobID(prefix)); ok {
		return named.ID, nil
	}
	apps := slices.DeleteFunc(v.AppsOfDriver(j.ID), func(app model.JobID) bool {
		return !strings.HasPrefix(string(app), prefix)
	})
	switch {
	case len(apps) == 0 || !idPrefix.MatchString(prefix):
		return j.ID, nil
	case len(apps) > 1:
		return "", fmt.Errorf("%w: prefix %q matches %d applications of %s, including %s and %s: use a longer prefix",
			model.ErrInvalid, prefix, len(apps), j.ID, apps[0], apps[1])
	}
	return apps[0], nil
}

// AppRecord describes one application without its driver, or one driver without its applications.
func (s *WebSource) AppRecord(who api.Reader, id model.JobID) (api.JobView, error) {
	v := s.View()
	j, err := findRecord(v, id)
	if err != nil {
		return api.JobView{}, err
	}
	return s.Views.recordDetail(v, j, who), nil
}

// SparkDriver implements web.ProxyConfig.Driver. The caller must not modify the spec.
func (s *WebSource) SparkDriver(who api.Reader, id model.JobID) (model.JobSpec, model.Secret, error) {
	v := s.View()
	a, ok := v.Job(id)
	if !ok || a.State.Terminal() || a.Spec.Kind != model.KindSpark {
		return model.JobSpec{}, "", fmt.Errorf("%w: no active Spark application %.64q", model.ErrNotFound, id)
	}
	if err := s.Views.authorizeRead(v, who, "Spark UI", id); err != nil {
		return model.JobSpec{}, "", err
	}
	return a.Spec, s.Policy.LaunchSparkSecret(model.ExecutorRef{Job: id}), nil
}

// JobToKill implements web.Source.
func (s *WebSource) JobToKill(who api.Reader, id string) (model.JobID, error) {
	j, err := findUniqueJob(s.View(), who, id)
	if err != nil {
		return "", err
	}
	return j.ID, nil
}

// Jobs lists one page of jobs.
func (s *WebSource) Jobs(who api.Reader, req api.JobsRequest) (api.JobsResponse, error) {
	return s.Views.jobs(s.View(), who, req)
}

// CountJobs implements web.Source.
func (s *WebSource) CountJobs(req api.JobsRequest) map[model.Tenant]int {
	return s.Views.countJobs(s.View(), req)
}

// Schedules lists one page of schedules.
func (s *WebSource) Schedules(who api.Reader, req api.SchedulesRequest) (api.SchedulesView, error) {
	return s.Views.Schedules(who, req)
}

// AllSchedules lists the schedules of one user, or of all.
func (s *WebSource) AllSchedules(who api.Reader, user string) []api.ScheduleView {
	return s.Views.listSchedules(s.View(), who, user)
}

// Schedule describes one schedule.
func (s *WebSource) Schedule(who api.Reader, ref api.ScheduleRef) (api.ScheduleView, error) {
	return s.Views.Schedule(who, withWebUser(who, ref))
}

// Pipeline returns the grid of a schedule's pipeline.
func (s *WebSource) Pipeline(who api.Reader, req api.PipelineRequest) (api.ChainView, error) {
	req.Schedule = withWebUser(who, req.Schedule)
	return s.Views.Pipeline(who, req)
}

// PlanRun says what a request would run.
func (s *WebSource) PlanRun(ctx context.Context, who api.Reader, req api.RunScheduleRequest) (api.RunPlan, error) {
	req.Schedule = withWebUser(who, req.Schedule)
	return s.Views.PlanRun(ctx, who, req)
}

// withWebUser makes a reference to the caller's schedule select the one that WebActions would change.
func withWebUser(who api.Reader, ref api.ScheduleRef) api.ScheduleRef {
	ref.User = cmp.Or(ref.User, who.Principal, auth.WebPrincipal)
	return ref
}

// ScheduleOwner implements web.Source.
func (s *WebSource) ScheduleOwner(id model.JobID) string {
	j, err := jobOf(s.View(), id)
	if err != nil {
		return ""
	}
	return j.Principal
}

// Submission describes what was submitted for a job or a schedule.
func (s *WebSource) Submission(who api.Reader, req api.SubmissionRequest) (api.SubmissionView, error) {
	req.Schedule = withWebUser(who, req.Schedule)
	submission, err := s.Views.Submission(who, req)
	if err != nil {
		return api.SubmissionView{}, err
	}
	return api.SubmissionViewOf(submission), nil
}

// Account returns an authenticated user's limit, groups and Spark Connect server.
func (s *WebSource) Account(user string) web.Account {
	v := s.View()
	account := web.Account{Limit: v.Settings().UserLimit(user), Groups: v.Settings().GroupsOf(user)}
	for _, server := range v.ConnectServers(model.QualifiedName(user, true)) {
		if server.Driver != "" {
			account.ConnectServers = append(account.ConnectServers, server.Driver)
		}
	}
	return account
}

// OnWorker lists a worker's unfinished executors, newest first.
func (s *WebSource) OnWorker(who api.Reader, id model.WorkerID) []api.ExecutorView {
	v := s.View()
	out := []api.ExecutorView{}
	v.WorkerExecutors(id, func(e *model.Executor) bool {
		j, _ := v.Job(e.Job) // a job outlives its processes
		out = append(out, who.Executor(api.OwnershipOf(j), s.Views.executorView(v, j, e)))
		return true
	})
	slices.Reverse(out)
	return out
}

// WorkerHTTPAddr returns the HTTP address of the worker with exactly this ID.
func (s *WebSource) WorkerHTTPAddr(id model.WorkerID) (string, error) {
	w, ok := s.View().Worker(id)
	if !ok {
		return "", fmt.Errorf("%w: worker %q: use a full id from `hearth worker list`", model.ErrNotFound, id)
	}
	return w.Offer.HTTPAddr, nil
}

// ReadLog streams the output of an executor from its worker.
func (s *WebSource) ReadLog(
	ctx context.Context, who api.Reader, req api.LogRequest, send func(api.LogChunk) error,
) error {
	return s.Cluster.readLogAs(ctx, who, req, send)
}

// CatchUp waits briefly until this master has applied everything that the leader has.
func (s *WebSource) CatchUp(ctx context.Context) error { return s.Policy.CatchUp(ctx) }

// Unready returns why this master is not ready, or "".
func (s *WebSource) Unready() string { return s.Views.Unready() }

// Watch notifies after every entry that changes the state.
func (s *WebSource) Watch() (wake <-chan struct{}, stop func()) { return s.Hub.WatchAny() }

// Why explains why a job is waiting or has failed.
func (s *WebSource) Why(who api.Reader, id string) (api.Why, error) {
	return s.Views.Why(s.View(), who, id)
}

// Explainer explains jobs at one index.
func (s *WebSource) Explainer(who api.Reader) func(model.JobID) api.Why {
	v := s.View()
	x := s.Views.explainer(v, who, true)
	return func(id model.JobID) api.Why {
		j, err := jobOf(v, id)
		if err != nil {
			return api.Why{}
		}
		return explainJob(x, j)
	}
}

// JobSeries returns what a job was allocated and used over its life.
func (s *WebSource) JobSeries(id model.JobID) []api.Point { return s.Views.Stats.JobSeries(id) }

// ClusterSeries returns what the cluster offered, allocated and used in the last window.
func (s *WebSource) ClusterSeries(window time.Duration) []api.Point {
	return s.Views.Stats.ClusterSeries(window)
}

// WebGate applies the gRPC access rules to the web UI.
type WebGate struct{ Policy *acl.Policy }

// Admit requires the viewer role. The token of a browser session is treated as a bearer token.
func (g WebGate) Admit(r *http.Request, token string) (api.Reader, error) {
	c, err := auth.AuthorizeHTTP(g.Policy, withToken(r, token), model.RoleViewer)
	return c.Reader(), err
}

// AdmitOperator is like Admit, but requires the operator role.
func (g WebGate) AdmitOperator(r *http.Request, token string) error {
	_, err := auth.AuthorizeHTTP(g.Policy, withToken(r, token), model.RoleOperator)
	return err
}

// withToken returns r with token, if there is one, as its bearer token.
func withToken(r *http.Request, token string) *http.Request {
	if token != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return r
}

// Login reports whether the web UI should offer a login form.
func (g WebGate) Login() bool { return g.Policy.Required }

// SessionKey derives a key from the token's hash, which only masters have. Each logout changes the key.
func (g WebGate) SessionKey(id model.TokenID) ([]byte, error) {
	t, ok := g.Policy.View().TokenByID(id)
	if !ok {
		return nil, fmt.Errorf("%w: unknown token", model.ErrUnauthenticated)
	}
	purpose := "hearth web session"
	if t.Logouts > 0 { // masters below feature level 4 must derive the same key
		purpose = fmt.Sprintf("%s %d", purpose, t.Logouts)
	}
	return hkdf.Key(sha256.New, t.Hash[:], []byte(g.Policy.SparkKey), purpose, sha256.Size)
}
