package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	MaxFeatureLevel++ // a level to raise the cluster to
	goleak.VerifyTestMain(m)
}

const (
	startWall = 1796100000000 // 2026-12-01, for ids
	token     = "token-of-the-app"
	secret    = "secret"
)

// world is a test FSM with a manual clock.
type world struct {
	t     testing.TB
	f     *FSM
	index uint64
	tick  int64
	last  Outcome
	// log, if set, collects the commands in the format of the golden log.
	log *[]byte
}

func newWorld(t testing.TB) *world {
	t.Helper()
	return &world{t: t, f: newChecked(), tick: 1000}
}

func (w *world) v() *View { return w.f.View() }

// after moves the cluster clock.
func (w *world) after(ms int64) *world { w.tick += ms; return w }

// do applies the commands as one entry.
func (w *world) do(cmds ...*replogv1.Command) []Result {
	w.t.Helper()
	for _, c := range cmds {
		if c.GetTick() == 0 {
			c.Tick = w.tick
		}
		if c.GetWall() == 0 {
			c.Wall = startWall + w.tick
		}
		if w.log != nil {
			*w.log = appendLine(*w.log, c)
		}
	}
	entry, err := EncodeBatch(cmds)
	if err != nil {
		w.t.Fatalf("encode: %v", err)
	}
	predicted := w.dryRun(cmds[0])
	w.index++
	out, err := w.f.Apply(w.index, entry)
	if err != nil {
		w.t.Fatalf("apply %v: %v", cmds, err)
	}
	if got := out.Results[0]; got.Rejection != predicted.Rejection || got.Job != predicted.Job {
		w.t.Fatalf("apply %v: got %+v, but its dry run gave %+v", cmds[0], got, predicted)
	}
	w.last = out
	return out.Results
}

// must applies a command and asserts that it is accepted.
func (w *world) must(c *replogv1.Command) Result {
	w.t.Helper()
	res := w.do(c)[0]
	if err := res.Err(); err != nil {
		w.t.Fatalf("%T rejected: %v", c.GetKind(), err)
	}
	return res
}

// rejected asserts that a command is rejected and changes only the clock.
func (w *world) rejected(c *replogv1.Command, want model.Rejection) {
	w.t.Helper()
	before := w.v().HashString()
	res := w.do(c)[0]
	if res.Rejection != want {
		w.t.Errorf("%T: rejection %q (%s), want %q", c.GetKind(), res.Rejection, res.Text, want)
	}
	if res.Text == "" {
		w.t.Errorf("%T: rejected without a reason", c.GetKind())
	}
	if after := w.v().HashString(); after != before || len(w.last.Changes) != 0 {
		w.t.Errorf("%T: a rejected command changed the state: %v", c.GetKind(), w.last.Changes)
	}
}

// job finds a job of any kind.
func (w *world) job(id model.JobID) *model.Job {
	w.t.Helper()
	j, ok := w.v().Job(id)
	if !ok {
		w.t.Fatalf("job %s not found", id)
	}
	return j
}

// appIDs lists the applications that have a full record, in submission order.
func appIDs(v *View) (ids []model.JobID) {
	for j := range v.Jobs {
		if !j.IsDriver() {
			ids = append(ids, j.ID)
		}
	}
	return ids
}

// driverIDs is like appIDs for the drivers.
func driverIDs(v *View) (ids []model.JobID) {
	for j := range v.Jobs {
		if j.IsDriver() {
			ids = append(ids, j.ID)
		}
	}
	return ids
}

func (w *world) app(id model.JobID) *model.Job {
	w.t.Helper()
	a, ok := w.v().Job(id)
	if !ok || a.IsDriver() {
		w.t.Fatalf("application %s not found", id)
	}
	return a
}

func (w *world) executor(app model.JobID, id model.ExecutorID) *model.Executor {
	w.t.Helper()
	e, ok := w.v().Executor(model.ExecutorRef{Job: app, Executor: id})
	if !ok {
		w.t.Fatalf("executor %s/%d not found", app, id)
	}
	return e
}

func (w *world) worker(id model.WorkerID) *model.Worker {
	w.t.Helper()
	x, ok := w.v().Worker(id)
	if !ok {
		w.t.Fatalf("worker %s not found", id)
	}
	return x
}

func (w *world) snapshot() []byte {
	w.t.Helper()
	var buf bytes.Buffer
	n, err := w.f.Snapshot().WriteTo(&buf)
	if err != nil {
		w.t.Fatalf("snapshot: %v", err)
	}
	if n != int64(buf.Len()) {
		w.t.Errorf("WriteTo says %d bytes, wrote %d", n, buf.Len())
	}
	return buf.Bytes()
}

func offer(cores int, mem int64) *replogv1.Offer {
	return &replogv1.Offer{
		Hostname: "host", GrpcAddr: "127.0.0.1:7073", SerfAddr: "127.0.0.1:7074", Cores: int32(cores), MemoryMib: mem,
		Resources: []*replogv1.ResourceAddresses{{Name: "gpu", Addresses: []string{"0", "1"}}},
		Labels:    []*replogv1.Label{{Name: "zone", Value: "a"}}, Version: "v1",
	}
}

func regWorker(id string, inc uint64, cores int, inv ...*replogv1.ExecutorReport) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_RegisterWorker{RegisterWorker: &replogv1.RegisterWorker{
		Id: id, Incarnation: inc, BootId: "boot", Offer: offer(cores, 16384), Inventory: inv,
	}}}
}

func mark(id string, inc, seq uint64, state model.WorkerState) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_MarkWorker{MarkWorker: &replogv1.MarkWorker{
		Id: id, Incarnation: inc, ReportSeq: seq, State: string(state), Reason: "silent", LeaseExpired: state == model.WorkerDead,
	}}}
}

func leave(id string, inc uint64) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_LeaveWorker{LeaveWorker: &replogv1.LeaveWorker{Id: id, Incarnation: inc}}}
}

func taskSpec() model.JobSpec {
	return model.JobSpec{
		Name: "job", User: "ann", Kind: model.KindTasks, Profile: model.Profile{Cores: 1, MemoryMiB: 512},
		Executors: model.TargetUnlimited, DriverAddr: "127.0.0.1:4000",
	}
}

func batchSpec(executors, completions int) model.JobSpec {
	s := serviceSpec(executors)
	s.Kind, s.Completions = model.KindBatch, completions
	return s
}

func serviceSpec(copies int) model.JobSpec {
	return model.JobSpec{
		Name: "copies", User: "ann", Kind: model.KindService, Profile: model.Profile{Cores: 1, MemoryMiB: 512}, Executors: copies,
		ProcessSpec: model.ProcessSpec{
			Command: model.Command{Argv: []string{"/bin/true"}, Env: []string{"A=b"}},
			Files:   []model.File{{Name: "in/data", Mode: 0o600, Data: []byte{0, 1, 2}}},
		},
	}
}

func regApp(spec model.JobSpec) *replogv1.Command {
	return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{
		Spec: codec.SpecToProto(spec), Token: token,
	}}}
}

func finish(app model.JobID, state model.JobState, code int) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_FinishApp{FinishApp: &replogv1.FinishApp{
		App: string(app), Token: token, State: string(state), Reason: "done", ExitCode: int32(code),
	}}}
}

func noteApp(app model.JobID, reason string) *replogv1.Command {
	return &replogv1.Command{Principal: principalMaster, Kind: &replogv1.Command_NoteApp{NoteApp: &replogv1.NoteApp{App: string(app), Reason: reason}}}
}

func killJob(app model.JobID) *replogv1.Command {
	return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(app), Reason: "by ann"}}}
}

func placement(app model.JobID, worker string, inc uint64, cores int) *replogv1.Placement {
	return codec.PlacementToProto(model.Placement{
		Job: app, Worker: model.WorkerID(worker), Incarnation: inc, Cores: cores, MemoryMiB: 512, Secret: secret,
	})
}

func place(ps ...*replogv1.Placement) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_PlaceExecutors{PlaceExecutors: &replogv1.PlaceExecutors{Placements: ps}}}
}

// withSecrets converts the placements of a plan, and gives each a secret as the leader does.
func withSecrets(planned []model.Placement) []*replogv1.Placement {
	out := make([]*replogv1.Placement, 0, len(planned))
	for _, p := range planned {
		p.Secret = secret
		out = append(out, codec.PlacementToProto(p))
	}
	return out
}

// splitPlan separates the drivers, which come first in a plan, from the executors.
func splitPlan(plan []model.Placement) (drivers, executors []model.Placement) {
	n := 0
	for n < len(plan) && model.IsDriver(plan[n].Job) {
		n++
	}
	return plan[:n], plan[n:]
}

// placePlan returns the command that applies the placements of a pass, if there are any.
func placePlan(plan []model.Placement) []*replogv1.Command {
	if len(plan) == 0 {
		return nil
	}
	return []*replogv1.Command{place(withSecrets(plan)...)}
}

// lateExecs builds a KillExecutors command for a start timeout.
func lateExecs(app model.JobID, ids ...int32) *replogv1.Command {
	c := killExecs(app, ids...)
	c.GetKillExecutors().FailedToStart = true
	return c
}

func killExecs(app model.JobID, ids ...int32) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_KillExecutors{KillExecutors: &replogv1.KillExecutors{Job: string(app), Executors: ids, Reason: "by ann"}}}
}

func stateReport(app model.JobID, id int, state model.ExecutorState) *replogv1.ExecutorReport {
	return &replogv1.ExecutorReport{Job: string(app), Executor: int32(id), State: string(state), Pid: int32(100 + id)}
}

func ended(app model.JobID, id int, state model.ExecutorState, cause model.Cause, code, signal int) *replogv1.ExecutorReport {
	r := stateReport(app, id, state)
	r.Cause, r.ExitCode, r.Signal, r.Pid = string(cause), int32(code), int32(signal), 0
	return r
}

func report(worker string, inc, seq uint64, rs ...*replogv1.ExecutorReport) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_ReportExecutors{ReportExecutors: &replogv1.ReportExecutors{
		Worker: worker, Incarnation: inc, Seq: seq, Executors: rs,
	}}}
}

func confirm(app model.JobID, ids ...int32) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_ConfirmExecutors{ConfirmExecutors: &replogv1.ConfirmExecutors{App: string(app), Executors: ids}}}
}

func expire(app model.JobID, id int32, at uint64) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_ExpireExecutors{ExpireExecutors: &replogv1.ExpireExecutors{
		Executors: []*replogv1.Expiry{{Job: string(app), Executor: id, ChangeIndex: at, Reason: "never acknowledged"}},
	}}}
}

func expireJobs(ids ...model.JobID) *replogv1.Command {
	p := &replogv1.ExpireJobs{}
	for _, id := range ids {
		p.Jobs = append(p.Jobs, string(id))
	}
	return &replogv1.Command{Kind: &replogv1.Command_ExpireJobs{ExpireJobs: p}}
}

func claims(list ...model.Claim) *replogv1.Command {
	p := &replogv1.Preempt{}
	for _, c := range list {
		p.Claims = append(p.Claims, codec.ClaimToProto(c))
	}
	return &replogv1.Command{Kind: &replogv1.Command_Preempt{Preempt: p}}
}

func targets(app model.JobID, profile, count int32) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: &replogv1.SetTargets{
		App: string(app), Token: token, Totals: []*replogv1.ProfileCount{{Id: profile, Count: count}},
	}}}
}

func setting(name, value string) *replogv1.Command {
	return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SetSettings{SetSettings: &replogv1.SetSettings{
		Settings: []*replogv1.Setting{{Name: name, Value: value}},
	}}}
}

func initCluster(id string) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_InitCluster{InitCluster: &replogv1.InitCluster{
		Cluster: &replogv1.ClusterIdentity{Id: id, Epoch: 1, EpochId: 7}, Settings: codec.SettingsToProto(model.DefaultSettings()),
	}}}
}

func regMaster(id, addr string) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_RegisterMaster{RegisterMaster: &replogv1.RegisterMaster{
		Master: &replogv1.Master{Id: id, GrpcAddr: addr, RaftAddr: addr, Version: "v1"},
	}}}
}

func removeMaster(id string) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_RemoveMaster{RemoveMaster: &replogv1.RemoveMaster{Id: id}}}
}

func hashOf(name string) []byte {
	h := model.HashBearer(model.Secret("secret of " + name))
	return h[:]
}

func tokenID(name string) model.TokenID { return model.TokenHash(hashOf(name)).ID() }

func createToken(name string, role model.Role, life int64) *replogv1.Command {
	return &replogv1.Command{Principal: "root", Kind: &replogv1.Command_CreateToken{CreateToken: &replogv1.CreateToken{
		Name: name, Role: string(role), Hash: hashOf(name), LifetimeMs: life,
	}}}
}

func revokeToken(hash []byte) *replogv1.Command {
	return &replogv1.Command{Principal: "root", Kind: &replogv1.Command_RevokeToken{RevokeToken: &replogv1.RevokeToken{Id: string(model.TokenHash(hash).ID())}}}
}

func endSessions(name string) *replogv1.Command {
	end := &replogv1.Command_EndSessions{EndSessions: &replogv1.EndSessions{}}
	return &replogv1.Command{Principal: name, Credential: string(tokenID(name)), Kind: end}
}

func recordAudit(lines ...*model.AuditLine) *replogv1.Command {
	p := &replogv1.RecordAudit{}
	for _, l := range lines {
		p.Lines = append(p.Lines, codec.AuditToProto(l))
	}
	p.Lines[0].Index = 4
	return &replogv1.Command{Kind: &replogv1.Command_RecordAudit{RecordAudit: p}}
}

func withCertificate(c *replogv1.Command, name string) *replogv1.Command {
	c.GetRegisterWorker().Certificate = name
	return c
}

// ownOnly makes c a command from a user with the submitter role.
func ownOnly(c *replogv1.Command, principal string) *replogv1.Command {
	c.Principal, c.OwnOnly = principal, true
	return c
}

func withID(c *replogv1.Command, id string, base uint64) *replogv1.Command {
	c.RequestId, c.Base = id, base
	return c
}

// withWorkers registers w1 … wn, each with the given cores, in incarnation 1.
func (w *world) withWorkers(n, cores int) *world {
	w.t.Helper()
	for i := range n {
		w.must(regWorker(fmt.Sprintf("w%d", i+1), 1, cores))
	}
	return w
}

// placed places one executor of the application and returns its id.
func (w *world) placed(app model.JobID, worker string, inc uint64) int {
	w.t.Helper()
	v := w.must(place(placement(app, worker, inc, 1))).Placements[0]
	if err := v.Err(); err != nil {
		w.t.Fatalf("placement rejected: %v", err)
	}
	return int(v.Executor)
}

// report1 sends a report with the next sequence number of the worker.
func (w *world) report1(worker string, rs ...*replogv1.ExecutorReport) Result {
	w.t.Helper()
	x := w.worker(model.WorkerID(worker))
	return w.must(report(worker, x.Incarnation, x.ReportSeq+1, rs...))
}

// fails places an executor on the worker and fails it immediately.
func (w *world) fails(app model.JobID, worker string, cause model.Cause) {
	w.t.Helper()
	id := w.placed(app, worker, 1)
	w.report1(worker, stateReport(app, id, model.ExecutorLaunching))
	w.report1(worker, ended(app, id, model.ExecutorFailed, cause, 3, 0))
}

func driverOf(supervise bool) model.JobSpec {
	return model.JobSpec{
		Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 512},
		Name: "driver", User: "ann", Supervise: supervise,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"./driver", "--fast"}}},
	}
}

// fullDriverSpec returns a spec with every field set.
func fullDriverSpec() model.JobSpec {
	s := driverOf(true)
	s.Profile.Resources = map[string]int{"gpu": 1}
	s.Command.Env, s.Command.Dir = []string{"A=b"}, "/srv"
	s.Files = []model.File{{Name: "conf/job.hcl", Mode: 0o600, Data: []byte("x")}}
	s.Artifacts = []model.Artifact{{URL: "https://example.org/driver", SHA256: strings.Repeat("ab", 32), Name: "driver", Executable: true}}
	s.Disconnect, s.MaxRuntimeMs = model.DisconnectSingleton, 3_600_000
	return s
}

// submitDriver is like regApp, but has no token.
func submitDriver(s model.JobSpec) *replogv1.Command {
	return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{Spec: codec.SpecToProto(s)}}}
}

// startUserServer returns the command of an unverified user.
func startUserServer(user string, s model.JobSpec) *replogv1.Command {
	p := &replogv1.StartUserServer{Spec: codec.SpecToProto(s)}
	return &replogv1.Command{Principal: user, Kind: &replogv1.Command_StartUserServer{StartUserServer: p}}
}

// driverPlacement has the size of driverOf.
func driverPlacement(d model.JobID, worker string, inc uint64) *replogv1.Placement {
	return placement(d, worker, inc, 1)
}

func killDrivers() *replogv1.Command {
	return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_KillDrivers{KillDrivers: &replogv1.KillDrivers{Reason: "by ann"}}}
}

func (w *world) driver(id model.JobID) *model.Job {
	w.t.Helper()
	d, ok := w.v().Job(id)
	if !ok || !d.IsDriver() {
		w.t.Fatalf("driver %s not found", id)
	}
	return d
}

// driverIs asserts the driver's state and attempt number.
func (w *world) driverIs(id model.JobID, state driverstate.State, attempt int) *model.Job {
	w.t.Helper()
	d := w.driver(id)
	if driverstate.Of(d) != state || d.Attempt != attempt {
		w.t.Fatalf("driver %s is %s after %d attempts (%s), want %s after %d", id, driverstate.Of(d), d.Attempt, d.Reason, state, attempt)
	}
	return d
}

// launch places a driver and reports it RUNNING.
func (w *world) launch(id model.JobID, worker string) {
	w.t.Helper()
	w.offerDriver(id, worker)
	w.report1(worker, stateReport(id, w.driver(id).Attempt, model.ExecutorRunning))
}

// offerDriver places a driver.
func (w *world) offerDriver(id model.JobID, worker string) {
	w.t.Helper()
	p := driverPlacement(id, worker, w.worker(model.WorkerID(worker)).Incarnation)
	p.MemoryMib = w.driver(id).Spec.Profile.MemoryMiB
	if v := w.must(place(p)).Placements[0]; v.Err() != nil {
		w.t.Fatalf("place %s on %s: %v", id, worker, v.Err())
	}
}

// driverRejected asserts that placing the driver is rejected.
func (w *world) driverRejected(id model.JobID, worker string, want model.Rejection) {
	w.t.Helper()
	inc := w.worker(model.WorkerID(worker)).Incarnation
	if v := w.must(place(driverPlacement(id, worker, inc))).Placements[0]; v.Rejection != want {
		w.t.Fatalf("place %s on %s: %q (%s), want %q", id, worker, v.Rejection, v.Text, want)
	}
}

func withDriver(cores ...int) func(t *testing.T, supervise bool) (*world, model.JobID) {
	return func(t *testing.T, supervise bool) (*world, model.JobID) {
		t.Helper()
		w := newWorld(t)
		w.withWorkers(2, append(cores, 4)[0])
		return w, w.must(submitDriver(driverOf(supervise))).Job
	}
}

// mayPlace fails unless these drivers may be placed now, in this order.
func (w *world) mayPlace(want ...model.JobID) {
	w.t.Helper()
	var got []model.JobID
	w.v().At(w.tick).WaitingDrivers(func(d *model.Job) bool {
		got = append(got, d.ID)
		return true
	})
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.t.Fatalf("may be placed: %v, want %v", got, want)
	}
}

// ofDriver returns the spec of an application owned by a driver attempt.
func ofDriver(id model.JobID, attempt int) model.JobSpec {
	s := taskSpec()
	s.Driver, s.Attempt = id, attempt
	return s
}

// newChecked returns an FSM that checks every invariant after each entry.
func newChecked() *FSM {
	f := New()
	f.check = true
	return f
}
