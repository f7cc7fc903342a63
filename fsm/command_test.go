package fsm

import (
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/testing/protocmp"
)

var update = flag.Bool("update", false, "write golden encodings and fuzz seeds that are missing")

func kinds() protoreflect.FieldDescriptors {
	return (&replogv1.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
}

// Every command needs a handler, a golden encoding and a fuzz seed.
func TestCommands_Complete(t *testing.T) {
	t.Parallel()
	all := samples()
	if got, want := len(all), kinds().Len(); got != want {
		t.Errorf("%d samples for %d kinds", got, want)
	}
	for i := range kinds().Len() {
		fd := kinds().Get(i)
		name := string(fd.Name())
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			empty := &replogv1.Command{}
			empty.ProtoReflect().Set(fd, empty.ProtoReflect().NewField(fd))
			if res := newWorld(t).do(empty)[0]; strings.Contains(res.Text, "no handler") {
				t.Errorf("has no handler in tx.dispatch")
			}
			sample, ok := all[name]
			if !ok {
				t.Fatal("has no sample in command_test.go")
			}
			if set := sample.ProtoReflect().WhichOneof(fd.ContainingOneof()); set == nil || set.Name() != fd.Name() {
				t.Fatal("its sample is of another kind")
			}
			whole := proto.CloneOf(sample)
			if later, ok := level3Samples()[name]; ok { // a golden encoding never changes, so later fields have their own
				proto.Merge(whole, later)
				checkGolden(t, name+"-level3", later)
			}
			if later, ok := level4ScheduleSamples()[name]; ok {
				proto.Merge(whole, later)
				checkGolden(t, name+"-level4", later)
			}
			checkAllSet(t, whole.ProtoReflect().Get(fd).Message())
			checkGolden(t, name, sample)
			checkSeed(t, name, sample)
		})
	}
}

// checkAllSet makes sure that a new field gets into the golden encoding.
func checkAllSet(t *testing.T, m protoreflect.Message) {
	t.Helper()
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if fd := fields.Get(i); !m.Has(fd) {
			t.Errorf("the sample does not set %s", fd.FullName())
		}
	}
}

// checkGolden asserts that the stored encoding still decodes to sample.
func checkGolden(t *testing.T, name string, sample *replogv1.Command) {
	t.Helper()
	path := filepath.Join("testdata", "golden", name+".hex")
	now, err := proto.MarshalOptions{Deterministic: true}.Marshal(sample)
	if err != nil {
		t.Fatal(err)
	}
	writeMissing(t, path, []byte(hex.EncodeToString(now)+"\n"))
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("no golden encoding: %v (run with -update)", err)
	}
	golden, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	var then replogv1.Command
	if err := proto.Unmarshal(golden, &then); err != nil {
		t.Fatalf("golden encoding: %v", err)
	}
	if diff := cmp.Diff(&then, sample, protocmp.Transform()); diff != "" {
		t.Errorf("golden encoding decodes differently (-golden +now):\n%s", diff)
	}
}

func checkSeed(t *testing.T, name string, sample *replogv1.Command) {
	t.Helper()
	entry, err := EncodeBatch([]*replogv1.Command{sample})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join("testdata", "fuzz", "FuzzApply", name)
	writeMissing(t, path, fmt.Appendf(nil, "go test fuzz v1\n[]byte(%s)\n", strconv.Quote(string(entry))))
	if _, err := os.Stat(path); err != nil {
		t.Errorf("no fuzz seed: %v (run with -update)", err)
	}
}

func writeMissing(t *testing.T, path string, data []byte) {
	t.Helper()
	if _, err := os.Stat(path); err == nil || !*update {
		return
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestCommands_StableFieldNumbers(t *testing.T) {
	t.Parallel()
	got := map[string]int{}
	for i := range kinds().Len() {
		got[string(kinds().Get(i).Name())] = int(kinds().Get(i).Number())
	}
	want := map[string]int{
		"init_cluster": 20, "register_master": 21, "remove_master": 22, "set_settings": 23, "raise_feature_level": 24,
		"checkpoint":      25,
		"register_worker": 30, "leave_worker": 31, "mark_worker": 32, "exclude_worker": 33,
		"submit_job": 40, "finish_app": 41, "kill_job": 42, "set_targets": 43, "note_app": 44,
		"create_token": 45, "revoke_token": 46, "record_audit": 47, "remove_user": 48, "end_sessions": 49,
		"set_secret": 80, "delete_secrets": 81, "sign_in": 85, "link_user": 86,
		"place_executors": 50, "kill_executors": 51, "report_executors": 52,
		"confirm_executors": 53, "expire_executors": 54, "expire_jobs": 55, "preempt": 56,
		"kill_drivers": 63, "kill_jobs": 96, "start_user_server": 65,
		"drain_workers": 70, "undrain_workers": 71, "stop_drained": 72,
		"set_schedule": 90, "change_schedule": 91, "run_schedule": 92, "rerun": 93, "check_named_job": 94,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("numbers (-want +got):\n%s", diff)
	}
}

const sampleDriver = model.JobID("driver-20261201044001-0001")

const sampleApp = model.JobID("app-20261201044001-0001")

// samples returns a fully populated command of each kind, by name. They are the source of the
// golden encodings and the FuzzApply seeds.
func samples() map[string]*replogv1.Command {
	env := func(c *replogv1.Command) *replogv1.Command {
		c.Proposer, c.Wall, c.Tick, c.Principal = "master-1", startWall+90_000, 91_000, "ann"
		return c
	}
	spec := batchSpec(3, 9)
	spec.CoresMax, spec.MaxRuntimeMs = 12, 60_000
	spec.Profile.Resources = map[string]int{"gpu": 1}
	spec.Command.Dir, spec.Disconnect = "/srv", model.DisconnectSingleton
	t := targets(sampleApp, 1, 4)
	t.GetSetTargets().Profiles = []*replogv1.NumberedProfile{{Id: 1, Profile: codec.ProfileToProto(spec.Profile)}}
	t.GetSetTargets().Kill = []int32{0}
	t.GetSetTargets().SetExcluded, t.GetSetTargets().Excluded = true, []string{"w3"}
	t.GetSetTargets().SetInBarrier, t.GetSetTargets().InBarrier = true, true
	t.GetSetTargets().AwaitsBarrier = true
	t.GetSetTargets().Activities = []*replogv1.Activity{{Executor: 1, Idle: true, Keeps: "data"}}
	p := placement(sampleApp, "w1", 1, 1)
	p.Resources = []*replogv1.ResourceAddresses{{Name: "gpu", Addresses: []string{"1"}}}
	l := leave("w1", 1)
	l.GetLeaveWorker().Reason = "it was stopped"
	rep := ended(sampleApp, 1, model.ExecutorFailed, model.CauseApp, 3, 0)
	rep.Pid, rep.Signal, rep.Reason = 41, 9, "out of memory"
	rep.ReasonCode, rep.Progress = string(model.ReasonSupervisorCrashed), 2
	dead := mark("w1", 1, 2, model.WorkerDead)
	m := dead.GetMarkWorker()
	m.RestartWindowMs, m.ProcessGone, m.Heartbeat, m.LastContactTick = 60_000, true, 17, 90_000
	m.LeaseExpired = true
	out := map[string]*replogv1.Command{
		"init_cluster": initCluster("c2"),
		"register_master": {Kind: &replogv1.Command_RegisterMaster{RegisterMaster: &replogv1.RegisterMaster{Master: codec.MasterToProto(&model.Master{
			ID:       "m2",
			GRPCAddr: "h:7070", RaftAddr: "h:7071", SerfAddr: "h:7072", HTTPAddr: "h:8080", Version: "v1",
		})}}},
		"remove_master":   removeMaster("m1"),
		"set_settings":    setting(model.SettingDefaultCores, "8"),
		"register_worker": withCertificate(regWorker("w1", 2, 4, stateReport(sampleApp, 1, model.ExecutorRunning), rep), "node-1"),
		"leave_worker":    l,
		"mark_worker":     dead,
		"drain_workers":   drain(model.Drain{Reason: "new memory", DeadlineTick: 60_000, IdleOnly: true}, "w1", "w2"),
		"undrain_workers": undrain("w1", "w2"),
		"stop_drained":    stopDrained("w1", 9, "replaced", model.ExecutorRef{Job: sampleApp, Executor: 2}),
		"submit_job":      regApp(spec),
		"finish_app":      finish(sampleApp, model.JobFailed, 3),
		"kill_job":        killJob(sampleApp),
		"set_targets":     t,
		"exclude_worker":  excludeWorker("w1", "ann", true),
		"note_app":        noteApp(sampleApp, "it is left alone"),
		"create_token": {Kind: &replogv1.Command_CreateToken{CreateToken: &replogv1.CreateToken{
			Name: "bob",
			Role: "viewer", Hash: hashOf("bob"), LifetimeMs: 60_000, First: true, SamePerson: true,
		}}},
		"sign_in":      signIn("1", "eve", "eve", "a"),
		"link_user":    linkUser("eve", "1"),
		"revoke_token": revokeToken(hashOf("ann")),
		"record_audit": recordAudit(&model.AuditLine{
			Wall: startWall, Principal: "eve",
			Credential: "token-0123456789ab", From: "192.0.2.7", Action: "KillJob",
			Object: string(sampleApp), Outcome: model.AuditRefused, Reason: "needs role submitter", Count: 7,
		}),
		"place_executors":   place(p, placement(sampleApp, "w2", 1, 1)),
		"kill_executors":    lateExecs(sampleApp, 0, 1),
		"report_executors":  report("w1", 1, 3, stateReport(sampleApp, 0, model.ExecutorRunning), rep),
		"confirm_executors": confirm(sampleApp, 0, 1, 2),
		"expire_executors":  expire(sampleApp, 1, 7),
		"expire_jobs":       expireJobs(sampleApp),
		"kill_drivers":      killDrivers(),
		"kill_jobs":         killJobs("app-20261130061500-0001"),
	}
	out["register_worker"].GetRegisterWorker().NewJournal = true
	out["register_worker"].GetRegisterWorker().Archiving = true
	out["report_executors"].GetReportExecutors().Archiving = true
	out["report_executors"].GetReportExecutors().Purged = startWall
	out["remove_user"] = removeUser("ann")
	out["preempt"] = claims(model.Claim{
		Claimant: sampleApp, Victims: []model.Victim{{Ref: model.ExecutorRef{Job: sampleApp, Executor: 2}, ReturnedCores: 1}},
		Holds: []model.Hold{{Profile: 1, Worker: "w1", Incarnation: 1, Cores: 2, UntilTick: 9}},
	})
	out["start_user_server"] = startConnect("ann", true, "1")
	out["start_user_server"].GetStartUserServer().HistoryOf = string(sampleApp)
	out["start_user_server"].GetStartUserServer().IgnoreSaved = true
	out["start_user_server"].GetStartUserServer().Evict = string(sampleApp)
	out["rerun"] = rerunWith(sampleApp, fullDriverSpec())
	out["rerun"].GetRerun().GetSubmission().PythonLock = lockHead
	out["submit_job"].GetSubmitJob().Key = "0123456789"
	out["check_named_job"] = checkNamedJob("copies", 1, 2)
	out["check_named_job"].GetCheckNamedJob().Blocked = "no worker is large enough"
	out["raise_feature_level"] = raiseLevel(2)
	out["end_sessions"] = endSessions("ann")
	out["checkpoint"] = checkpoint(3)
	out["init_cluster"].GetInitCluster().TicketKey = "key"
	out["set_secret"], out["delete_secrets"] = setSecret("ann", "db", "new", "old"), deleteSecrets("ann", "db", true)
	scheduleSamples(out)
	for name, c := range out {
		env(withID(c, "req-"+name, 3))
	}
	return out
}

// populatedWorld returns a world with records in every table.
func populatedWorld(t testing.TB) *world {
	w := newWorld(t)
	w.must(initCluster("c1"))
	w.must(regMaster("m1", "a:1"))
	w.withWorkers(3, 8)
	app := w.must(withID(regApp(taskSpec()), "register-1", 0)).Job
	if app != sampleApp {
		t.Fatalf("the sample application is %s, the samples say %s", app, sampleApp)
	}
	for i := range 6 {
		w.placed(app, fmt.Sprintf("w%d", i%2+1), 1)
	}
	w.report1("w1", stateReport(app, 0, model.ExecutorLaunching), stateReport(app, 2, model.ExecutorLaunching))
	w.must(confirm(app, 2))
	w.report1("w1", ended(app, 4, model.ExecutorFailed, model.CauseStart, 127, 0))
	copies := w.must(withID(regApp(batchSpec(2, 2)), "register-2", 0)).Job
	id := w.placed(copies, "w1", 1)
	w.report1("w1", ended(copies, id, model.ExecutorExited, model.CauseClean, 0, 0))
	over := w.must(regApp(taskSpec())).Job
	w.placed(over, "w2", 1)
	w.must(killJob(over))
	w.must(leave("w3", 1))
	d := w.must(submitDriver(driverOf(true))).Job
	if d != sampleDriver {
		t.Fatalf("the sample driver is %s, the samples say %s", d, sampleDriver)
	}
	w.must(place(driverPlacement(d, "w1", 1)))
	w.must(submitDriver(fullDriverSpec()))
	w.must(killJob(w.must(submitDriver(driverOf(false))).Job))
	w.must(createToken("ann", model.RoleSubmitter, 0))
	w.must(createToken("op", model.RoleOperator, 60_000))
	w.must(recordAudit(&model.AuditLine{Action: "KillJob", Outcome: model.AuditRefused, Count: 3}))
	w.must(startConnect("bob", true, "1"))
	w.must(setSecret("ann", "db", "1", ""))
	return w
}
