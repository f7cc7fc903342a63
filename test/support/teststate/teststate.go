package teststate

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/url"
	"testing"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/wire"
)

const (
	// Owner is the user who submits all work.
	Owner = "ann"
	// Worker runs all processes. Its certificate has the same name.
	Worker model.WorkerID = "worker-a"
	// OtherWorker is registered with a certificate of its own, and runs nothing.
	OtherWorker model.WorkerID = "worker-b"
	// ProcessSecret is the credential of every process.
	ProcessSecret model.Secret = "process-secret"

	// commandIntervalMs is the cluster time between two commands. It outlasts a driver's first backoff.
	commandIntervalMs = 60_000
)

// State is the FSM of a cluster with two workers. Its methods fail the test if a command is rejected.
type State struct {
	*fsm.FSM
	// Unverified makes Owner send the following commands without a credential.
	Unverified bool
	// Sender, if set, sends the following commands instead of Owner.
	Sender string
	// SkewMs is how far the leader's wall clock is ahead in the following commands.
	SkewMs int64

	t testing.TB
}

// New returns a State with Worker and OtherWorker.
func New(t testing.TB) *State {
	t.Helper()
	s := &State{FSM: fsm.New(), t: t}
	s.Commit(command.InitCluster(model.ClusterIdentity{ID: "test", Epoch: 1, EpochID: 7}, model.DefaultSettings()))
	for _, id := range []model.WorkerID{Worker, OtherWorker} {
		offer := model.Offer{Hostname: string(id), GRPCAddr: string(id) + ":7073", Cores: 8, MemoryMiB: 8192}
		cmd := command.RegisterWorker(wire.WorkerHello{Worker: id, Incarnation: 1, Offer: offer})
		cmd.GetRegisterWorker().Certificate = string(id)
		s.Commit(cmd)
	}
	return s
}

// Commit applies a command on behalf of Owner.
func (s *State) Commit(cmd *replogv1.Command) fsm.Result {
	s.t.Helper()
	index := s.View().Index() + 1
	cmd.Tick = s.View().Tick() + commandIntervalMs
	cmd.Wall = 1_800_000_000_000 + cmd.GetTick() + s.SkewMs
	cmd.Proposer = "test"
	cmd.RequestId = fmt.Sprintf("request-%d", index)
	cmd.Principal = cmp.Or(s.Sender, Owner)
	if !s.Unverified {
		cmd.Credential = model.CredentialCertificate
	}
	entry, err := fsm.EncodeBatch([]*replogv1.Command{cmd})
	if err != nil {
		s.t.Fatal(err)
	}
	out, err := s.Apply(index, entry)
	if err != nil {
		s.t.Fatal(err)
	}
	if err := out.Results[0].Err(); err != nil {
		s.t.Fatal(err)
	}
	return out.Results[0]
}

// DriverSpec returns a minimal valid spec.
func DriverSpec() model.JobSpec {
	return model.JobSpec{
		Name: "driver", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 512},
		User:        Owner,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
}

// Submit queues a cluster-mode driver.
func (s *State) Submit(spec model.JobSpec) model.JobID {
	s.t.Helper()
	submit := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec)}
	return s.Commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: submit}}).Job
}

// Place places the next attempt of a queued driver on Worker.
func (s *State) Place(id model.JobID) model.ExecutorRef {
	s.t.Helper()
	j, _ := s.View().Job(id)
	p := model.Placement{Job: id, Worker: Worker, Incarnation: 1, Secret: ProcessSecret}
	p.Cores, p.MemoryMiB = j.Spec.Profile.Cores, j.Spec.Profile.MemoryMiB
	place := &replogv1.PlaceExecutors{Placements: []*replogv1.Placement{codec.PlacementToProto(p)}}
	res := s.Commit(&replogv1.Command{Kind: &replogv1.Command_PlaceExecutors{PlaceExecutors: place}}).Placements[0]
	if err := res.Err(); err != nil {
		s.t.Fatal(err)
	}
	return model.ExecutorRef{Job: id, Executor: res.Executor}
}

// Fail reports that a process has exited with an error.
func (s *State) Fail(ref model.ExecutorRef) {
	s.t.Helper()
	w, _ := s.View().Worker(Worker)
	exit := model.ExecutorReport{Ref: ref, State: model.ExecutorFailed, Cause: model.CauseApp, ExitCode: 1}
	report := wire.WorkerReport{Incarnation: 1, Seq: w.ReportSeq + 1, Executors: []model.ExecutorReport{exit}}
	s.Commit(command.ReportExecutors(Worker, report))
}

// FinishedSparkApp adds a terminated Spark application whose event log is in the archive.
func (s *State) FinishedSparkApp() model.JobID {
	s.t.Helper()
	driver := s.Place(s.Submit(DriverSpec()))
	eventLogDir := fmt.Sprintf("/work/%s/%s", driver, model.EventLogDir)
	spec := model.JobSpec{
		Name: "job", User: Owner, Kind: model.KindSpark,
		Executors: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 512},
		Driver: driver.Job, Attempt: int(driver.Executor), DriverAddr: "driver:1",
		Spark: &model.SparkSpec{MainClass: "Backend", Identity: "one", EventLogDir: eventLogDir},
	}
	register := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec), Token: command.NewSecret()}
	app := s.Commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: register}}).Job
	s.Fail(driver)
	return app
}

// PlaceHistoryServer places the History Server of a terminated application on Worker.
func (s *State) PlaceHistoryServer(app model.JobID) model.ExecutorRef {
	s.t.Helper()
	start := &replogv1.StartUserServer{Spec: codec.SpecToProto(DriverSpec()), HistoryOf: string(app)}
	res := s.Commit(&replogv1.Command{Kind: &replogv1.Command_StartUserServer{StartUserServer: start}})
	return s.Place(res.Job)
}

// AsWorker returns the context of a gRPC call over TLS with the certificate of a worker.
func AsWorker(t testing.TB, id model.WorkerID) context.Context {
	t.Helper()
	identity := tlsconf.Identity{Cluster: "test", Role: tlsconf.RoleWorker, Name: string(id)}
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{{URIs: []*url.URL{identity.URI()}}}}
	ctx := peer.NewContext(t.Context(), &peer.Peer{AuthInfo: credentials.TLSInfo{State: state}})
	ctx, err := auth.Authorizer{}.Authorize(ctx, "test", auth.Rule{Certs: []tlsconf.Role{tlsconf.RoleWorker}})
	if err != nil {
		t.Fatal(err)
	}
	return ctx
}
