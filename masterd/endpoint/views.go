package endpoint

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/masterd/health"
	"github.com/hearthd/hearth/masterd/membership"
	"github.com/hearthd/hearth/masterd/stats"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/scheduler/explain"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/web"
)

// Views combines the replicated state with local Raft and gossip status for display. It is safe
// for concurrent use.
type Views struct {
	ID             model.MasterID
	Node           Node
	View           func() *fsm.View
	Leader         Leader
	Gossip         membership.MemberLister
	GRPCAddr       func(model.MasterID) string
	Alarms         *health.Alarms
	Unready        func() string // why this master is not ready, or ""
	TLS            bool          // clients connect over TLS
	TokensRequired bool
	ProxyURL       string                // of the web UI, if it proxies the UIs of Spark drivers
	Audit          func(model.AuditLine) // queues an audit event
	Connected      func(voter model.MasterID) bool
	Yield          func(*fsm.View) *preempt.Yield // see explain.Options; may be nil
	Stats          *stats.Store
	Wall           func() time.Time
	HasUpload      func(model.Upload) bool // on this master
	CheckCutOff    func(api.Reader) error  // see acl.Policy.CheckCutOff

	listedSchedules atomic.Value // a scheduleCache, which is never modified
	obstacles       atomic.Pointer[obstacleCache]
	directories     directoryResults

	quorumMu sync.Mutex
	quorum   api.Quorum
	quorumAt time.Time

	readsMu sync.Mutex
	reads   map[model.AuditLine]bool // what auditRead has recorded since readsAt
	readsAt time.Time

	// HistoryProxyURL is the address of the web UI, if this master starts History Servers.
	HistoryProxyURL string
}

// quorumFresh is how long Quorum reuses its result. Thousands of calls can fail together, and
// each would otherwise query Raft and gossip.
const quorumFresh = 100 * time.Millisecond

// Quorum counts the voters that this master can reach while there is no leader.
func (vs *Views) Quorum() api.Quorum {
	vs.quorumMu.Lock()
	defer vs.quorumMu.Unlock()
	if time.Since(vs.quorumAt) >= quorumFresh {
		if masters, err := vs.masterViews(vs.View()); err == nil { // it fails only during shutdown
			vs.quorum = api.ClusterView{Masters: masters}.Quorum()
			vs.quorumAt = time.Now()
		}
	}
	return vs.quorum
}

// tick reads the cluster clock. That of v stands still between log entries.
func (vs *Views) tick(v *fsm.View) int64 { return max(v.Tick(), vs.Node.ClusterTick()) }

// staleness describes which replica v comes from and how far it lags.
func (vs *Views) staleness(v *fsm.View) api.Staleness {
	id, _ := vs.Node.Leader()
	s := api.Staleness{
		Master:       vs.ID,
		Leader:       id,
		AppliedIndex: v.Index(),
		Term:         vs.Node.Term(),
	}
	if id == "" {
		s.LeaderlessFor = max(1, vs.Leader.SinceLeaderSeen().Milliseconds())
		return s
	}
	s.LeaderAddr = vs.GRPCAddr(id)
	if id != vs.ID {
		s.LagMs, s.CatchingUp = time.Since(vs.Node.LastContact()).Milliseconds(), vs.Node.CatchingUp()
	}
	return s
}

// Cluster returns the view shown by `hearth status`.
func (vs *Views) Cluster(who api.Reader) (api.ClusterView, error) {
	v := vs.View()
	status, err := vs.clusterViewAt(v)
	if err != nil {
		return api.ClusterView{}, err
	}
	vs.addJobs(v, who, &status)
	return status, nil
}

// clusterViewAt leaves the jobs to the caller.
func (vs *Views) clusterViewAt(v *fsm.View) (api.ClusterView, error) {
	masters, err := vs.masterViews(v)
	if err != nil {
		return api.ClusterView{}, err
	}
	cluster := v.Cluster()
	cv := api.ClusterView{
		Version:   api.ViewVersion,
		Cluster:   cluster.ID,
		Epoch:     cluster.Epoch,
		Staleness: vs.staleness(v),
		StateHash: v.HashString(),
		Masters:   masters,
		Workers:   vs.workerViews(v),
		Alarms:    vs.Alarms.List(),
		Access:    api.AccessOf(vs.TLS, vs.TokensRequired),

		FeatureLevel:    v.FeatureLevel(),
		MaxFeatureLevel: fsm.MaxFeatureLevel,
	}
	return cv, nil
}

// lagGrace is how long a live master may lag before it is shown as unhealthy. Autopilot finds every master unhealthy
// for a moment after it has joined, and after an election.
const lagGrace = 10 * time.Second

// masterViews combines the Raft configuration, the master records and gossip.
func (vs *Views) masterViews(v *fsm.View) ([]api.MasterView, error) {
	servers, _, err := vs.Node.Servers()
	if err != nil {
		return nil, err
	}
	alive := make(map[string]bool)
	for _, mb := range vs.Gossip.Masters() {
		alive[mb.ID] = mb.Status == gossip.StatusAlive
	}
	health := make(map[model.MasterID]raftnode.ServerHealth)
	for _, h := range vs.Node.Health() {
		health[h.ID] = h
	}
	leader, _ := vs.Node.Leader()
	out := make([]api.MasterView, 0, len(servers))
	for _, s := range servers {
		mv := api.MasterView{
			ID: s.ID, Role: model.MasterStandby, Voter: s.Voter, RaftAddr: s.Addr,
			Alive: alive[string(s.ID)] || s.ID == vs.ID,
		}
		if s.ID == leader {
			mv.Role = model.MasterLeader
		}
		if rec, ok := v.Master(s.ID); ok {
			mv.GRPCAddr = rec.GRPCAddr
			mv.SerfAddr = rec.SerfAddr
			mv.HTTPAddr = rec.HTTPAddr
			mv.Version = rec.Version
			mv.SparkAddr = rec.SparkAddr
			mv.Name = rec.Name
		}
		if h, ok := health[s.ID]; ok {
			catchingUp := mv.Alive && time.Since(h.Since) < lagGrace
			mv.Healthy, mv.LastIndex = h.Healthy || catchingUp, h.LastIndex
		} else {
			mv.Healthy = mv.Alive
		}
		if leader == "" && s.Voter {
			mv.Healthy = mv.Alive
			if mv.Alive && s.ID != vs.ID {
				mv.Healthy = vs.Connected(s.ID)
			}
		}
		if s.ID == vs.ID {
			mv.LastIndex = vs.Node.LastIndex()
		}
		out = append(out, mv)
	}
	return out, nil
}

// workerViews lists the workers with what they use. A worker is shown as DRAINING until its logs are archived.
func (vs *Views) workerViews(v *fsm.View) []api.WorkerView {
	out, sums := workerViews(v, vs.tick(v)), vs.Stats.Sums()
	for i := range out {
		w, ok := v.Worker(out[i].ID)
		if ok && w.State == model.WorkerDrained && explain.AwaitsArchive(w, vs.Node.ClusterTick()) {
			out[i].State = model.WorkerDraining
		}
		sums.FillWorker(&out[i])
	}
	return out
}

func workerViews(v *fsm.View, tick int64) []api.WorkerView {
	out := []api.WorkerView{}
	v.Workers(func(w *model.Worker) bool {
		u := v.Usage(w.ID)
		out = append(out, withFree(w, api.WorkerView{
			ID: w.ID, Name: w.Offer.DisplayName(), State: w.State, Active: !w.State.Gone(), Reason: workerReason(v, w),
			Hostname: w.Offer.Hostname,
			GRPCAddr: w.Offer.GRPCAddr, SerfAddr: w.Offer.SerfAddr, HTTPAddr: w.Offer.HTTPAddr,
			Incarnation: w.Incarnation,
			Cores:       w.Offer.Cores, CoresAllocated: u.Cores,
			MemoryMiB: w.Offer.MemoryMiB, MemoryAllocatedMiB: u.MemoryMiB,
			Resources: emptyIfNil(w.Offer.Resources), ResourcesAllocated: emptyIfNil(u.Resources),
			Labels: labels(w.Offer.Labels), Executors: u.Executors,
			RegisteredWall: model.RFC3339(w.RegisteredWall), Version: w.Offer.Version,
			RestartLeft: restartLeft(w, tick), Drain: drainView(w, tick),
			CoresTotal: w.Offer.CoresTotal, MemoryTotalMiB: w.Offer.MemoryTotalMiB,
			MemorySystemMiB: max(0, w.Offer.MemoryTotalMiB-w.Offer.MemoryMiB),
		}))
		return true
	})
	return out
}

// workerReason explains a worker's state. A DRAINED worker runs no executors, but its shuffle service
// still serves their output until their applications end.
func workerReason(v *fsm.View, w *model.Worker) string {
	if w.State == model.WorkerDrained && w.Archiving {
		return "its logs are not archived yet; if this lasts, see the alarms in hearth status"
	}
	if w.State != model.WorkerDrained || w.Offer.Labels[model.SparkLabelShuffle] == "" {
		return w.StateReason
	}
	var apps []string
	v.ActiveApps(func(a *model.Job) bool {
		if needsShuffleService(a, w.Offer.Hostname, v.Worker) {
			apps = append(apps, string(fsm.ListedID(a)))
		}
		return true
	})
	if len(apps) == 0 {
		return w.StateReason
	}
	return model.TrimReason("Spark may have to recompute shuffle data if this worker stops; " +
		"its shuffle service serves " + strings.Join(apps, ", "))
}

// needsShuffleService reports whether an application may have shuffle output on a host. All workers of
// a host share its service.
func needsShuffleService(a *model.Job, host string, worker func(model.WorkerID) (*model.Worker, bool)) bool {
	if a.Spec.Kind != model.KindSpark || a.ContextStopped {
		return false
	}
	// If records were evicted, any of them may have been on this host.
	return len(a.FinishedCount) > 0 || slices.ContainsFunc(a.Finished, func(e *model.Executor) bool {
		w, ok := worker(e.Worker)
		return ok && w.Offer.Hostname == host
	})
}

// withFree fills in the worker's schedulable capacity.
func withFree(w *model.Worker, view api.WorkerView) api.WorkerView {
	if view.Reason == "" {
		view.Reason = w.Health()
	}
	if w.Overcommitted && view.Reason == "" {
		view.Reason = "overcommitted: executors use more than the worker now offers; no placements until they exit"
	}
	if w.Schedulable() {
		view.CoresFree = max(0, view.Cores-view.CoresAllocated)
		view.MemoryFreeMiB = max(0, view.MemoryMiB-view.MemoryAllocatedMiB)
	}
	return view
}

// restartLeft returns the rest of a RESTARTING worker's restart window, in ms.
func restartLeft(w *model.Worker, tick int64) int64 {
	if w.State != model.WorkerRestarting {
		return 0
	}
	return max(1, w.RestartUntil-tick)
}

func emptyIfNil(r model.Resources) map[string][]string {
	if r == nil {
		return map[string][]string{}
	}
	return r
}

func labels(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}

// jobView has the fields that applications and drivers take from their own record in the same way. It hides nothing.
func (vs *Views) jobView(v *fsm.View, j *model.Job) api.JobView {
	view := api.JobView{
		Version: api.ViewVersion, ID: j.ID, Name: j.Spec.Name, User: j.Spec.User,
		State: j.Outcome(), Active: !j.State.Terminal(), Terminal: j.State.Terminal(),
		Reason: currentReason(v, j), ExitCode: exitCode(j), Failures: len(j.Failures),
		SubmittedAt: model.RFC3339(j.SubmittedWall),
		StartedAt:   model.RFC3339(j.StartedWall), EndedAt: model.RFC3339(j.EndedWall),
		JobSpecView: api.SpecViewOf(&j.Spec), Footprint: api.FootprintView(j.Footprint), ChangeIndex: j.ChangeIndex,
		Replaces: j.Replaces, Replacing: j.Replacing, Stopping: v.StoppingProcesses(j.ID), Restarts: j.Restarts,
	}
	view.Kind, view.DeployMode = kindOf(v, j)
	view.Scheduled = j.Spec.Driver == "" && v.Scheduled(j.JobKey())
	view.Crashing = view.Active && vs.crashing(v, j)
	if view.Terminal {
		view.Rerunnable = v.HasSubmission(j.ID)
		view.CoreMs, view.MemoryMiBMs = v.AllocatedTime(j.ID)
	}
	if view.Terminal && j.StartedWall > 0 {
		view.ElapsedMs = max(0, j.EndedWall-j.StartedWall)
	}
	if isEvicted(v, j) {
		view.Evicted, view.Disconnect = true, ""
	}
	return view
}

// kindOf is api.KindOf for a job that may be evicted. The history's record of a driver does not say what it has run,
// so its submission decides, or else its applications.
func kindOf(v *fsm.View, j *model.Job) (model.Kind, api.DeployMode) {
	if !j.IsDriver() || !isEvicted(v, j) {
		return api.KindOf(&j.Spec)
	}
	if submission := v.RecordedSubmission(j.ID); submission != nil {
		return submittedKind(j.Spec.Kind, submission)
	}
	app := latestApp(v, nil, v.LatestAppsOfDriver(j.ID, 1))
	hasSparkApp := app != nil && app.IsSparkApp()
	return api.KindOf(&model.JobSpec{Kind: j.Spec.Kind, SparkSubmit: hasSparkApp || j.LatestEventLog != ""})
}

// submittedKind is api.KindOf for an encoded submission.
func submittedKind(kind model.Kind, submission model.EncodedSubmission) (model.Kind, api.DeployMode) {
	spec := model.JobSpec{Kind: kind}
	spec.SparkSubmit, spec.Supervise = codec.PeekSubmission(submission)
	return api.KindOf(&spec)
}

// exitCode returns model.ExitUnknown for an active job, whose record has a 0 that a script would take for success.
func exitCode(j *model.Job) int {
	if !j.State.Terminal() {
		return model.ExitUnknown
	}
	return j.ExitCode
}

// currentReason returns a job's reason. While the job waits for those that it replaces, the reason names them.
func currentReason(v *fsm.View, j *model.Job) string {
	if j.Replacing && !j.Quarantined {
		return model.ReplacingReason(v.StoppingJobs(j.JobKey()))
	}
	return explain.NameWorkers(v, j.Reason)
}

// crashing is Job.Crashing at the current cluster time, which a standby estimates.
func (vs *Views) crashing(v *fsm.View, j *model.Job) bool {
	// The state's own tick is never later, so the first test spares most calls the second.
	return j.Crashing(v.Tick()) && j.Crashing(vs.tick(v))
}

// isEvicted reports whether j was rebuilt from the history.
func isEvicted(v *fsm.View, j *model.Job) bool {
	if !j.State.Terminal() {
		return false
	}
	_, full := v.Job(j.ID)
	return !full
}

// appView describes an application without its executors.
func (vs *Views) appView(v *fsm.View, a *model.Job, who api.Reader) api.JobView {
	av := vs.jobView(v, a)
	av.Cores, av.CoresMax, av.Used = a.CoresGranted, a.Spec.CoresMax, vs.Stats.Sums().App(a)
	av.ExecutorCores, av.MemoryMiB = a.Spec.Profile.Cores, a.Spec.Profile.MemoryMiB
	av.ElasticExecutors = a.Spec.Profile.Elastic()
	av.Overhead = api.OverheadView(a.Spec.Profile.Overhead)
	av.Completed, av.Completions = a.Completed, a.Spec.Completions
	switch {
	case av.UIURL != "" && vs.ProxyURL != "":
		av.UIURL = vs.ProxyURL + web.ProxyPath(a.ID) + "/"
	case vs.TLS || vs.TokensRequired:
		av.UIURL = "" // the owner has chosen it, and could lure viewers to a server of their own
	}
	if av.Terminal {
		av.HistoryURL = vs.appHistoryURL(v, a)
	}
	if j := a.Batch; j != nil {
		av.Batch = &api.BatchView{
			Gang: j.Gang != nil, Failed: j.Failed, FailedIndexes: j.FailedIndexes,
		}
	}
	for _, n := range a.Live {
		av.Live += n
	}
	for profile, t := range a.Targets {
		if t == model.TargetUnlimited {
			av.Target = model.TargetUnlimited
			break
		}
		if t > 0 && a.Profiles[profile].Elastic() {
			t = max(t, model.Wanted(a, profile))
		}
		av.Target += t
	}
	av.Allocated = api.AmountView{Cores: a.CoresGranted, MemoryMiB: a.MemoryGrantedMiB}
	v.Executors(a.ID, func(e *model.Executor) bool {
		for name, addresses := range e.Resources {
			if av.Allocated.Resources == nil {
				av.Allocated.Resources = map[string]int{}
			}
			av.Allocated.Resources[name] += len(addresses)
		}
		if e.State == model.ExecutorRunning {
			av.Running++
		}
		return true
	})
	return who.Job(av)
}

// appDetail describes an application with its executors.
func (vs *Views) appDetail(v *fsm.View, a *model.Job, who api.Reader) api.JobView {
	av := vs.appView(v, a, who)
	av.Executors = vs.processViews(v, a)
	av.EndedExecutors = make(map[model.Cause]int)
	countExits(av.EndedExecutors, a)
	return who.Job(av)
}

// processViews describes the executors or attempts that a job has on record, sorted by ID.
func (vs *Views) processViews(v *fsm.View, j *model.Job) []api.ExecutorView {
	views := []api.ExecutorView{}
	add := func(e *model.Executor) bool {
		view := vs.executorView(v, j, e)
		view.WorkerName = workerName(v, e.Worker)
		views = append(views, view)
		return true
	}
	for _, e := range j.Finished {
		add(e)
	}
	v.Executors(j.ID, add)
	slices.SortFunc(views, func(a, b api.ExecutorView) int { return cmp.Compare(a.ID, b.ID) })
	return views
}

// workerName returns a worker's display name, or "" if it is no longer known.
func workerName(v *fsm.View, id model.WorkerID) string {
	if w, ok := v.Worker(id); ok {
		return w.Offer.DisplayName()
	}
	return ""
}

// pauseReason says why an executor is paused. Like the reason of a preempted executor, it names the other job only by
// its ID and user, which every reader may list.
func pauseReason(v *fsm.View, e *model.Executor) string {
	const effect = ": it finishes its tasks and gets no new ones"
	if e.PausedFor == e.Job {
		return "paused to be resized" + effect
	}
	claimant, ok := v.Job(e.PausedFor)
	if !ok {
		return "paused for a job that has ended" + effect
	}
	return "paused for " + string(fsm.ListedID(claimant)) + " of user " + claimant.Tenant().User + effect
}

func (vs *Views) executorView(v *fsm.View, j *model.Job, e *model.Executor) api.ExecutorView {
	view := api.ExecutorView{
		Job: e.Job, ID: e.ID, Profile: e.Profile, Worker: e.Worker, State: e.State,
		Active: !e.State.Terminal(), Terminal: e.State.Terminal(),
		Cause: causeOf(j, e), Reason: e.Reason, ExitCode: e.ExitCode, Signal: e.Signal, PID: e.PID,
		Cores: e.Cores, MemoryMiB: e.MemoryMiB, Resources: emptyIfNil(e.Resources),
		PlacedAt: model.RFC3339(e.PlacedWall), EndedAt: model.RFC3339(e.EndedWall),
		CPUMs: e.CPUMs, MaxRSSMiB: e.MaxRSSMiB, Used: vs.Stats.Sums().Executor(e),
	}
	if view.Cause == api.CauseReleased && view.Terminal { // the signal was Hearth's, so its effect says nothing
		view.State, view.ExitCode, view.Signal = model.ExecutorExited, model.ExitUnknown, 0
	}
	if e.Paused() {
		view.Reason = pauseReason(v, e)
	}
	if e.Batch != nil {
		view.JobIndex = e.Batch.Index
	}
	// Only launched executors have output. The exit of a short one can be its first report.
	if e.LaunchTick > 0 || e.PID > 0 || e.State == model.ExecutorExited || e.State == model.ExecutorFailed {
		view.StdoutPath = web.LogPath(e.Job, e.ID, "stdout")
		view.StderrPath = web.LogPath(e.Job, e.ID, "stderr")
	}
	return view
}

// causeOf returns the cause that views show for a process of j.
func causeOf(j *model.Job, e *model.Executor) model.Cause {
	if fsm.Released(j, e) {
		return api.CauseReleased
	}
	return e.Cause
}

// drainView describes the worker's drain, or returns nil if it is in service.
func drainView(w *model.Worker, tick int64) *api.DrainView {
	d := w.Drain
	if d == nil {
		return nil
	}
	out := &api.DrainView{
		Reason: d.Reason, By: d.Principal, Since: model.RFC3339(d.SinceWall), DeadlineLeft: -1, IdleOnly: d.IdleOnly,
	}
	if d.DeadlineTick > 0 {
		out.DeadlineLeft = max(0, d.DeadlineTick-tick)
	}
	return out
}

// driverView describes a job in cluster mode by its driver's record. It leaves out the command, the attempts, the
// older applications and all executors.
func (vs *Views) driverView(v *fsm.View, d *model.Job, who api.Reader) api.JobView {
	view, size := vs.jobView(v, d), d.Spec.Profile
	view.Supervise, view.Attempt, view.Killing, view.Errored = d.Spec.Supervise, d.Attempt, d.Killing, d.Errored
	view.Apps = v.LatestAppsOfDriver(d.ID, api.MaxListedApps)
	view.Driver = &api.DriverProcess{
		Worker: d.Worker, WorkerName: workerName(v, d.Worker), CoreMs: view.CoreMs,
		Cores: size.Cores, MemoryMiB: size.MemoryMiB, Overhead: api.OverheadView(size.Overhead),
		Resources: size.Resources,
		MainClass: model.RedactText(model.TrimText(api.MainClass(d.Spec.Command.Argv), model.MaxNameBytes)),
	}
	if size.Resources == nil {
		view.Driver.Resources = api.Counts{}
	}
	if view.Terminal && seesApp(v, who, d.LatestEventLog) {
		view.HistoryURL = vs.historyURL(v, d.LatestEventLog)
	}
	if d.Queued() && d.BackoffUntil > v.Tick() {
		view.BackoffLeftMs = max(0, d.BackoffUntil-vs.tick(v))
	}
	if e, ok := v.Attempt(d); ok {
		view.Used = vs.Stats.Sums().Executor(e)
	}
	return who.Job(view)
}

// driverDetail is driverView with the command, the attempts and all applications.
func (vs *Views) driverDetail(v *fsm.View, d *model.Job, who api.Reader) api.JobView {
	view := vs.driverView(v, d, who)
	view.Driver.Command = model.Redact(d.Spec.Command.Argv)
	view.Apps, view.Attempts = v.AppsOfDriver(d.ID), vs.processViews(v, d)
	for _, n := range d.FinishedCount {
		view.EvictedAttempts += n
	}
	return who.Job(view)
}

// recordDetail describes a job with its own processes, and merges no applications into a driver.
func (vs *Views) recordDetail(v *fsm.View, j *model.Job, who api.Reader) api.JobView {
	if j.IsDriver() {
		return vs.driverDetail(v, j, who)
	}
	return vs.appDetail(v, j, who)
}

// NodeStats returns the metrics of this master process.
func (vs *Views) NodeStats() web.Node {
	s := vs.Node.Stats()
	n := web.Node{
		Ready: vs.Unready() == "", Term: s.Term, LastIndex: s.LastIndex, CommitIndex: s.CommitIndex,
		AppliedIndex: s.AppliedIndex, SnapshotIndex: s.SnapshotIndex, LastContact: s.LastContact.Seconds(),
		Gossip: make(map[web.GossipKey]int),
	}
	switch s.State {
	case "Leader":
		n.RaftState, n.LastContact = "leader", 0
	case "Candidate":
		n.RaftState = "candidate"
	case "Follower":
		n.RaftState = "follower"
	default:
		n.RaftState = "shutdown"
	}
	if vs.Leader.Leading() {
		n.Leading = true
		n.QueuedCommands, n.QueuedBytes = vs.Node.Queued()
		n.WorkerSessions, n.DriverSessions = vs.Leader.Sessions()
	}
	for _, mb := range vs.Gossip.Members() {
		n.Gossip[web.GossipKey{Role: string(mb.Role), Status: string(mb.Status)}]++
	}
	return n
}
