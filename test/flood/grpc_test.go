//go:build linux

package flood

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
)

// grpcEntries has an entry for each method in rpc/methods.go, and for health and reflection.
func grpcEntries() []entry {
	empty := func(*user) any { return &pb.Empty{} }
	listServices := func(*user) any {
		return &reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}}
	}
	entries := []entry{
		{name: "Cluster.SubmitJob", variant: "service", kind: submits, request: func(u *user) any {
			return &pb.SubmitJobRequest{Spec: serviceSpec(u)}
		}},
		{name: "Cluster.SubmitJob", variant: "Spark", kind: submits, only: `\.Spark\.`, request: func(u *user) any {
			spec := serviceSpec(u)
			spec.Kind, spec.DriverAddr, spec.Spark = string(model.KindSpark), "driver:1", &pb.SparkSpec{MainClass: "Main", Identity: spec.GetName()}
			spec.ProcessSpec.Command.Argv, spec.ProcessSpec.Artifacts = nil, nil
			return &pb.SubmitJobRequest{Spec: spec}
		}},
		{name: "Cluster.SubmitJob", variant: "running", kind: submits, worker: true, only: "Data", request: func(u *user) any {
			spec := serviceSpec(u)
			spec.ProcessSpec.Artifacts, spec.ProcessSpec.Secrets = nil, nil
			return &pb.SubmitJobRequest{Spec: spec}
		}},
		{name: "Cluster.SubmitJob", variant: "driver", kind: submits, only: `^\.Spec\.(\w+($|\[)|Executor|Profile)|Argv|SparkProperties`, request: func(u *user) any {
			return &pb.SubmitJobRequest{Spec: driverSpec(u)}
		}},
		{name: "Cluster.KillJob", kind: changes, request: func(u *user) any { return &pb.KillJobRequest{Job: u.app()} }},
		{name: "Cluster.KillJob", variant: "driver", kind: changes, request: func(u *user) any { return &pb.KillJobRequest{Job: u.driver()} }},
		{name: "Cluster.KillJobs", kind: changes, request: func(u *user) any { return &pb.KillJobsRequest{Jobs: []string{u.app()}} }},
		{name: "Cluster.KillExecutors", kind: changes, worker: true, request: func(u *user) any {
			app := u.app()
			running := u.c.Running(model.JobID(app), 1, callTimeout)
			return &pb.KillExecutorsRequest{App: app, Executors: []int64{int64(running[0].Executor)}}
		}},
		{name: "Cluster.FinishApp", kind: changes, request: func(u *user) any {
			app, token := u.newApp()
			return &pb.FinishAppRequest{App: app, Token: token, State: string(model.JobFailed)}
		}},
		{name: "Cluster.SetTargets", kind: changes, request: func(u *user) any {
			app, token := u.newApp()
			return &pb.SetTargetsRequest{App: app, Token: token, SetExcluded: true, Profiles: map[int64]*pb.Profile{1: profile()}}
		}},
		{name: "Cluster.Staleness", kind: reads, request: empty},
		{name: "Cluster.AwaitLeader", kind: reads, request: func(*user) any { return &pb.AwaitLeaderRequest{} }},
		{name: "Cluster.Status", kind: lists, request: empty},
		{name: "Cluster.Jobs", kind: lists, request: func(*user) any { return &pb.JobsRequest{All: true} }},
		{name: "Cluster.Jobs", variant: "waiting", kind: lists, request: func(*user) any { return &pb.JobsRequest{State: "WAITING"} }},
		{name: "Cluster.Job", kind: reads, request: func(u *user) any { return &pb.JobRequest{Id: u.app()} }},
		{name: "Cluster.Job", variant: "driver", kind: reads, request: func(u *user) any { return &pb.JobRequest{Id: u.driver(), RecordOnly: true} }},
		{name: "Cluster.WaitJob", kind: reads, request: func(u *user) any { return &pb.WaitJobRequest{Job: u.app()} }},
		{name: "Cluster.WaitJob", variant: "driver", kind: reads, request: func(u *user) any { return &pb.WaitJobRequest{Job: u.driver()} }},
		{name: "Cluster.Workers", kind: reads, request: empty},
		{name: "Cluster.Settings", kind: reads, request: empty},
		{name: "Cluster.ReadLog", kind: findsNothing, request: func(u *user) any {
			return &pb.LogRequest{Ref: &pb.ExecutorRef{Job: u.app()}, Stream: "stdout"}
		}},
		{name: "Cluster.RaftServers", kind: reads, request: empty},
		{name: "Cluster.GossipMembers", kind: reads, request: empty},
		{name: "Cluster.GossipKeys", kind: findsNothing, request: empty},

		{name: "UserServers.StartConnectServer", kind: submits, ends: true, request: func(*user) any {
			return &pb.StartConnectServerRequest{Restart: true, ResetProperties: true, Properties: map[string]string{"spark.a" + serial: "1"}}
		}},
		{name: "UserServers.ConnectServers", kind: reads, request: empty},

		{name: "Schedules.SetSchedule", variant: "batch", kind: submits, only: "Cron|TimeZone|Lock|Argv|Data|Prefer", request: func(u *user) any {
			spec := serviceSpec(u)
			spec.Kind, spec.Completions = string(model.KindBatch), 1
			return &pb.SetScheduleRequest{Submission: spec, Cron: leapDay, TimeZone: timeZone}
		}},
		{name: "Schedules.SetSchedule", variant: "driver", kind: submits, only: "SparkProperties", request: func(u *user) any {
			return &pb.SetScheduleRequest{Submission: driverSpec(u), Cron: "@yearly", TimeZone: timeZone}
		}},
		{name: "Schedules.ChangeSchedule", kind: changes, request: func(u *user) any {
			return &pb.ChangeScheduleRequest{Schedule: &pb.ScheduleRef{User: u.name, Name: u.schedule()}, Action: "pause"}
		}},
		{name: "Schedules.RunScheduleFor", kind: changes, request: func(u *user) any {
			return &pb.RunScheduleRequest{Schedule: &pb.ScheduleRef{User: u.name, Name: u.newSchedule()}, Only: true}
		}},
		{name: "Schedules.PlanScheduleRun", kind: changes, request: func(u *user) any {
			return &pb.RunScheduleRequest{Schedule: &pb.ScheduleRef{User: u.name, Name: u.newSchedule()}, From: "1998-01-01", To: "1999-12-31", Missing: true}
		}},
		{name: "Schedules.RunSchedule", kind: changes, request: func(u *user) any { return &pb.ScheduleRef{User: u.name, Name: u.newSchedule()} }},
		{name: "Schedules.Schedules", kind: lists, request: func(*user) any { return &pb.SchedulesRequest{} }},
		{name: "Schedules.Schedule", kind: reads, request: func(u *user) any { return &pb.ScheduleRef{Name: u.schedule()} }},

		{name: "Submissions.Rerun", kind: changes, request: func(u *user) any { return &pb.RerunRequest{Id: string(u.endedJob())} }},
		{name: "Submissions.ReadSubmission", kind: reads, request: func(u *user) any { return &pb.SubmissionRequest{Job: u.app()} }},
		{name: "Webhooks.Webhooks", kind: reads, request: empty},

		{name: "Access.SparkSecret", kind: reads, logs: "an audit line", request: empty},
		{name: "Access.SetSecret", kind: submits, request: func(u *user) any { return &pb.SetSecretRequest{Name: u.c.unique(), Value: []byte("v")} }},
		{name: "Access.EndSessions", kind: submits, request: empty}, // it names no object, and acts on the caller's token
		{name: "Access.DeleteSecrets", kind: changes, request: func(u *user) any {
			name := u.c.unique()
			u.check(u.client.SetSecret(u.c.t.Context(), name, "value"))
			return &pb.DeleteSecretsRequest{User: u.name, Name: name}
		}},
		{name: "Access.Secrets", kind: reads, request: empty},

		{name: "Explain.Why", kind: reads, request: func(u *user) any { return &pb.WhyRequest{Id: u.app()} }},
		{name: "Explain.Queues", kind: lists, request: empty},
		{name: "Explain.Usage", kind: reads, request: func(*user) any { return &pb.UsageRequest{ByJob: true} }},

		{name: "Uploads.Upload", kind: submits, send: sendUpload, request: func(u *user) any { return &pb.UploadChunk{Data: []byte(u.c.unique())} }},
		{name: "Uploads.CommitUpload", kind: findsNothing, request: func(*user) any { return &pb.CommitUploadRequest{Sha256: digest()} }},

		{name: "DriverSessions.Session", kind: changes, request: func(u *user) any {
			spec := model.JobSpec{Name: u.c.unique(), Kind: model.KindTasks, DriverAddr: "driver:1", Profile: model.Profile{Cores: 1, MemoryMiB: 64}}
			app, token := u.register(spec)
			return &pb.DriverUp{Kind: &pb.DriverUp_Hello{Hello: &pb.DriverHello{App: app, Token: token, Addr: spec.DriverAddr}}}
		}},

		{name: "grpc.health.v1.Health.Check", kind: reads, request: func(*user) any { return &healthpb.HealthCheckRequest{} }},
		{name: "grpc.health.v1.Health.List", kind: reads, request: empty},
		{name: "grpc.health.v1.Health.Watch", kind: reads, request: func(*user) any { return &healthpb.HealthCheckRequest{} }},
		{name: "grpc.reflection.v1.ServerReflection.ServerReflectionInfo", kind: reads, request: listServices},
		{name: "grpc.reflection.v1alpha.ServerReflection.ServerReflectionInfo", kind: reads, request: listServices},
	}
	for _, name := range []string{
		// For operators.
		"Cluster.SetSettings", "Cluster.RemoveMaster", "Cluster.DrainWorkers", "Cluster.UndrainWorkers", "Cluster.TransferLeadership",
		"Cluster.FinalizeUpgrade", "Cluster.ChangeGossipKeys", "Cluster.KillDrivers",
		"Webhooks.SetWebhook", "Webhooks.DeleteWebhook", "Webhooks.TestWebhook",
		"Access.CreateToken", "Access.RevokeToken", "Access.Tokens", "Access.Audit", "Access.RemoveUser", "Access.UnpurgedWorkers",
		"Access.LinkUser", "Access.RekeySecrets", "Snapshots.SaveSnapshot", "Snapshots.RestoreSnapshot",
		// For masters and workers.
		"UserServers.StartHistoryServer", "UserServers.ReadEventLog", "Access.RecordAudit", "Access.SignIn", "Access.ProcessSecrets",
		"Uploads.Download", "Uploads.ReplicateUpload", "Uploads.ReadUpload", "WorkerSessions.Session",
		"Archive.ArchiveLogs", "Archive.PutObjects", "Archive.GetObject", "Archive.ListObjects", "Archive.ListChanges",
		"Peer.Promise", "Peer.PeerStats", "Peer.ReportHash", "Peer.SignHash", "Peer.LeaderGone", "Peer.Authenticate", "Peer.Samples", "Peer.Series",
		"Peer.RequireFeatureLevel",
		// Not served by masters.
		"Worker.CheckDirectory", "Worker.Identify", "Worker.ReadLog", "Executors.Session",
	} {
		entries = append(entries, entry{name: name, kind: forbidden, request: empty})
	}
	return sentBy(sendGRPC, entries)
}

// grpcMethods returns the methods of all services. rpc.NewServer refuses to serve one that is not in rpc/methods.go.
func grpcMethods() (names []string) {
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		if file.Package() == "hearth.api.v1" { // describes HTTP routes
			return true
		}
		if file.Package() == "spark.connect" { // a client's stubs; connectEntry covers the masters' proxy
			return true
		}
		for s := range file.Services().Len() {
			methods := file.Services().Get(s).Methods()
			for m := range methods.Len() {
				names = append(names, strings.TrimPrefix(string(methods.Get(m).FullName()), hearthPackage))
			}
		}
		return true
	})
	return names
}

const hearthPackage = "hearth.cluster.v1."

func digest() string { return strings.Repeat("a", 2*sha256.Size) }

func profile() *pb.Profile { return &pb.Profile{Cores: 1, MemoryMib: 64} }

// processSpec has a sample of each list and map whose elements must follow a format.
func processSpec() *pb.ProcessSpec {
	return &pb.ProcessSpec{
		Command:   &pb.Command{Argv: [][]byte{[]byte("sleep"), []byte("forever")}, Env: [][]byte{[]byte("E" + serial + "=")}, Dir: []byte("/")},
		Files:     []*pb.File{{Name: []byte("f" + serial), Mode: 0o600}},
		Artifacts: []*pb.Artifact{{Name: []byte("a" + serial), Url: "http://host/", Sha256: digest()}},
		Secrets:   map[string]string{"S" + serial: secretName},
	}
}

func serviceSpec(u *user) *pb.JobSpec {
	return &pb.JobSpec{Name: u.c.unique(), Kind: string(model.KindService), Executors: 1, Profile: profile(), ProcessSpec: processSpec()}
}

func driverSpec(u *user) *pb.JobSpec {
	spec := &pb.JobSpec{
		Name: u.c.unique(), Kind: string(model.KindDriver), Profile: &pb.Profile{Cores: 1, MemoryMib: 1024},
		SparkSubmit: true, ExecutorProfile: profile(), ProcessSpec: processSpec(),
	}
	spec.ProcessSpec.SparkProperties = map[string]string{"spark.a" + serial: "1"}
	return spec
}

func sendGRPC(c *cluster, name string, request any) (int, error) {
	if !strings.HasPrefix(name, "grpc.") {
		name = hearthPackage + name
	}
	method := protoreflect.FullName(name)
	return c.call(c.grpc, fmt.Sprintf("/%s/%s", method.Parent(), method.Name()), request)
}

// call sends one message and returns the size of the first response. It works for streams too.
func (c *cluster) call(conn *grpc.ClientConn, path string, request any) (int, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), callTimeout)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+c.bob.token.Reveal(),
		"hearth-request-id", fmt.Sprintf("%0*s", model.MaxRequestIDBytes, c.unique()), "hearth-base", fmt.Sprint(c.master.View().Index()))
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, path)
	if err != nil {
		return 0, err
	}
	// RecvMsg returns the reason for a failure to send.
	_ = stream.SendMsg(request)
	if !strings.HasSuffix(path, "/Session") {
		_ = stream.CloseSend()
	}
	var response emptypb.Empty // keeps unknown fields
	err = stream.RecvMsg(&response)
	if err == nil || errors.Is(err, io.EOF) {
		return proto.Size(&response), nil
	}
	refusal := status.Convert(err)
	switch {
	case refusal.Code() == codes.Unavailable && strings.Contains(refusal.Message(), "overloaded"):
		err = fmt.Errorf("%w: %w", errOverloaded, err)
	case refusal.Code() == codes.PermissionDenied, refusal.Code() == codes.Unimplemented:
		err = fmt.Errorf("%w: %w", errDenied, err)
	}
	return proto.Size(refusal.Proto()), err
}

// sendUpload completes the header of a file, and commits the file too.
func sendUpload(c *cluster, name string, request any) (int, error) {
	chunk := request.(*pb.UploadChunk)
	chunk.Sha256 += fmt.Sprintf("%x", sha256.Sum256(chunk.GetData()))
	chunk.Size += int64(len(chunk.GetData()))
	if size, err := sendGRPC(c, name, chunk); err != nil {
		return size, err
	}
	return sendGRPC(c, "Uploads.CommitUpload", &pb.CommitUploadRequest{Sha256: chunk.GetSha256()})
}

// connectEntry stands for all of Spark Connect, whose methods a master forwards alike without decoding them.
// The first call submits the user's server.
func connectEntry() entry {
	return entry{name: "Spark Connect", kind: submits, send: sendConnect, request: func(*user) any { return &wrapperspb.BytesValue{} }}
}

func sendConnect(c *cluster, _ string, request any) (int, error) {
	creds := credentials.NewTLS(&tls.Config{InsecureSkipVerify: true}) //nolint:gosec // a simulated network
	conn, err := grpc.NewClient("passthrough:///"+c.master.SparkConnectAddr(), grpc.WithContextDialer(c.dial), grpc.WithTransportCredentials(creds))
	c.must(err)
	defer conn.Close()
	size, err := c.call(conn, "/spark.connect.SparkConnectService/Config", request)
	if strings.Contains(fmt.Sprint(err), "is not ready after") { // it was submitted, but there is no worker
		return size, nil
	}
	return size, err
}
