package convert

import (
	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/wire"
)

// Converters declares the functions in generated.go. Fields are matched by name, ignoring case, and
// generation fails if a field has no counterpart. Nested types need an entry only to map fields.
//
// goverter:converter
// goverter:output:format function
// goverter:output:file ./generated.go
// goverter:matchIgnoreCase
// goverter:ignoreUnexported
// goverter:skipCopySameType
// goverter:useZeroValueOnPointerInconsistency
// goverter:enum no
// goverter:extend encode.* decode.*
type Converters interface {
	// Shared types.

	ExecutorIDsToProto([]model.ExecutorID) []int64
	ExecutorIDsFromProto([]int64) []model.ExecutorID
	// goverter:map Attempt DriverAttempt
	JobSpecToProto(model.JobSpec) *pb.JobSpec
	// goverter:map DriverAttempt Attempt
	JobSpecFromProto(*pb.JobSpec) model.JobSpec
	ClusterIdentityToProto(model.ClusterIdentity) *pb.ClusterIdentity
	ClusterIdentityFromProto(*pb.ClusterIdentity) model.ClusterIdentity
	ExecutorRefToProto(model.ExecutorRef) *pb.ExecutorRef
	ExecutorRefFromProto(*pb.ExecutorRef) model.ExecutorRef
	PageToProto(api.Page) *pb.PageRequest
	PageFromProto(*pb.PageRequest) api.Page
	HeartbeatToProto(wire.Heartbeat) *pb.Heartbeat
	HeartbeatFromProto(*pb.Heartbeat) wire.Heartbeat
	LogRequestToProto(api.LogRequest) *pb.LogRequest
	LogRequestFromProto(*pb.LogRequest) api.LogRequest
	LogChunkToProto(api.LogChunk) *pb.LogChunk
	LogChunkFromProto(*pb.LogChunk) api.LogChunk
	LogBatchToProto(wire.LogBatch) *pb.LogBatch
	LogBatchFromProto(*pb.LogBatch) wire.LogBatch
	ArchiveLimitsToProto(wire.ArchiveLimits) *pb.ArchiveLimits
	ArchiveLimitsFromProto(*pb.ArchiveLimits) wire.ArchiveLimits
	ArchiveObjectsToProto([]wire.ArchiveObject) []*pb.ArchiveObject
	ArchiveObjectsFromProto([]*pb.ArchiveObject) []wire.ArchiveObject
	DrainTermsToProto(model.DrainTerms) *pb.DrainTerms
	DrainTermsFromProto(*pb.DrainTerms) model.DrainTerms

	// Cluster service.

	SubmitJobResponseToProto(api.SubmitJobResponse) *pb.SubmitJobResponse
	SubmitJobResponseFromProto(*pb.SubmitJobResponse) api.SubmitJobResponse
	FinishAppRequestToProto(api.FinishAppRequest) *pb.FinishAppRequest
	FinishAppRequestFromProto(*pb.FinishAppRequest) api.FinishAppRequest
	KillJobsRequestToProto(api.KillJobsRequest) *pb.KillJobsRequest
	KillJobsRequestFromProto(*pb.KillJobsRequest) api.KillJobsRequest
	KillJobsResponseToProto(api.KillJobsResponse) *pb.KillJobsResponse
	KillJobsResponseFromProto(*pb.KillJobsResponse) api.KillJobsResponse
	KillExecutorsRequestToProto(api.KillExecutorsRequest) *pb.KillExecutorsRequest
	KillExecutorsRequestFromProto(*pb.KillExecutorsRequest) api.KillExecutorsRequest
	SetTargetsRequestToProto(api.SetTargetsRequest) *pb.SetTargetsRequest
	SetTargetsRequestFromProto(*pb.SetTargetsRequest) api.SetTargetsRequest
	// goverter:autoMap Page
	JobsRequestToProto(api.JobsRequest) *pb.JobsRequest
	// goverter:map . Page
	JobsRequestFromProto(*pb.JobsRequest) api.JobsRequest
	JobsResponseToProto(api.JobsResponse) *pb.JobsResponse
	// goverter:useEmptyOnNil
	JobsResponseFromProto(*pb.JobsResponse) api.JobsResponse
	JobRequestToProto(api.JobRequest) *pb.JobRequest
	JobRequestFromProto(*pb.JobRequest) api.JobRequest
	WaitJobRequestToProto(api.WaitJobRequest) *pb.WaitJobRequest
	WaitJobRequestFromProto(*pb.WaitJobRequest) api.WaitJobRequest
	WorkersResponseToProto(api.WorkersResponse) *pb.WorkersResponse
	WorkersResponseFromProto(*pb.WorkersResponse) api.WorkersResponse
	WorkerChoiceToProto(api.WorkerChoice) *pb.WorkerChoice
	WorkerChoiceFromProto(*pb.WorkerChoice) api.WorkerChoice
	DrainRequestToProto(api.DrainRequest) *pb.DrainWorkersRequest
	DrainRequestFromProto(*pb.DrainWorkersRequest) api.DrainRequest
	DrainResponseToProto(api.DrainResponse) *pb.DrainResponse
	DrainResponseFromProto(*pb.DrainResponse) api.DrainResponse
	SettingsToProto(model.Settings) *pb.SettingsView
	SettingsFromProto(*pb.SettingsView) model.Settings
	GossipKeyChangeToProto(api.GossipKeyChange) *pb.ChangeGossipKeysRequest
	GossipKeyChangeFromProto(*pb.ChangeGossipKeysRequest) api.GossipKeyChange
	GossipKeysViewToProto(api.GossipKeysView) *pb.GossipKeysView
	GossipKeysViewFromProto(*pb.GossipKeysView) api.GossipKeysView
	GossipMemberViewToProto(api.GossipMemberView) *pb.GossipMemberView
	GossipMemberViewFromProto(*pb.GossipMemberView) api.GossipMemberView
	ClusterViewToProto(api.ClusterView) *pb.ClusterView
	ClusterViewFromProto(*pb.ClusterView) api.ClusterView
	// goverter:map LeaderlessFor LeaderlessForMs
	StalenessToProto(api.Staleness) *pb.StalenessView
	// goverter:map LeaderlessForMs LeaderlessFor
	StalenessFromProto(*pb.StalenessView) api.Staleness
	// goverter:map Version BuildVersion
	MasterViewToProto(api.MasterView) *pb.MasterView
	// goverter:map BuildVersion Version
	MasterViewFromProto(*pb.MasterView) api.MasterView
	// goverter:map RegisteredWall RegisteredAt
	// goverter:map Version BuildVersion
	// goverter:map RestartLeft RestartLeftMs
	WorkerViewToProto(api.WorkerView) *pb.WorkerView
	// goverter:map RegisteredAt RegisteredWall
	// goverter:map BuildVersion Version
	// goverter:map RestartLeftMs RestartLeft
	// goverter:map Labels | viewLabels
	WorkerViewFromProto(*pb.WorkerView) api.WorkerView
	// goverter:map DeadlineLeft DeadlineLeftMs
	DrainViewToProto(*api.DrainView) *pb.DrainView
	// goverter:map DeadlineLeftMs DeadlineLeft
	DrainViewFromProto(*pb.DrainView) *api.DrainView
	// goverter:map MemoryMiB ExecutorMemoryMib
	// goverter:map Live LiveExecutors
	// goverter:map Running RunningExecutors
	// goverter:map Target TargetExecutors
	// goverter:map JobSpecView Spec
	JobViewToProto(api.JobView) *pb.JobView
	// goverter:map ExecutorMemoryMib MemoryMiB
	// goverter:map LiveExecutors Live
	// goverter:map RunningExecutors Running
	// goverter:map TargetExecutors Target
	// goverter:map Spec JobSpecView
	JobViewFromProto(*pb.JobView) api.JobView
	// goverter:map Require | viewLabels
	ProcessViewFromProto(*pb.ProcessView) api.ProcessView
	// goverter:map Prefer | viewLabels
	JobSpecViewFromProto(*pb.JobSpecView) api.JobSpecView
	// goverter:map ID Executor
	ExecutorViewToProto(api.ExecutorView) *pb.ExecutorView
	// goverter:map Executor ID
	ExecutorViewFromProto(*pb.ExecutorView) api.ExecutorView

	// Schedules, Submissions and Webhooks services.

	SetScheduleRequestToProto(api.SetScheduleRequest) *pb.SetScheduleRequest
	SetScheduleRequestFromProto(*pb.SetScheduleRequest) api.SetScheduleRequest
	SetScheduleResponseToProto(api.SetScheduleResponse) *pb.SetScheduleResponse
	SetScheduleResponseFromProto(*pb.SetScheduleResponse) api.SetScheduleResponse
	// goverter:autoMap Page
	SchedulesRequestToProto(api.SchedulesRequest) *pb.SchedulesRequest
	// goverter:map . Page
	SchedulesRequestFromProto(*pb.SchedulesRequest) api.SchedulesRequest
	RunScheduleRequestToProto(api.RunScheduleRequest) *pb.RunScheduleRequest
	RunScheduleRequestFromProto(*pb.RunScheduleRequest) api.RunScheduleRequest
	ScheduleRefToProto(api.ScheduleRef) *pb.ScheduleRef
	ScheduleRefFromProto(*pb.ScheduleRef) api.ScheduleRef
	SchedulesViewToProto(api.SchedulesView) *pb.SchedulesView
	SchedulesViewFromProto(*pb.SchedulesView) api.SchedulesView
	ScheduleViewToProto(api.ScheduleView) *pb.ScheduleView
	ScheduleViewFromProto(*pb.ScheduleView) api.ScheduleView
	RunResponseToProto(api.RunResponse) *pb.RunResponse
	RunResponseFromProto(*pb.RunResponse) api.RunResponse
	SubmissionRequestToProto(api.SubmissionRequest) *pb.SubmissionRequest
	SubmissionRequestFromProto(*pb.SubmissionRequest) api.SubmissionRequest
	WebhooksViewToProto(api.WebhooksView) *pb.WebhooksView
	WebhooksViewFromProto(*pb.WebhooksView) api.WebhooksView

	// UserServers service.

	StartConnectServerRequestToProto(api.StartConnectServerRequest) *pb.StartConnectServerRequest
	StartConnectServerRequestFromProto(*pb.StartConnectServerRequest) api.StartConnectServerRequest
	ConnectServersViewToProto(api.ConnectServersView) *pb.ConnectServersView
	ConnectServersViewFromProto(*pb.ConnectServersView) api.ConnectServersView

	// Access service.

	SignInRequestToProto(wire.SignInRequest) *pb.SignInRequest
	SignInRequestFromProto(*pb.SignInRequest) wire.SignInRequest
	RecordAuditRequestToProto(wire.RecordAuditRequest) *pb.RecordAuditRequest
	RecordAuditRequestFromProto(*pb.RecordAuditRequest) wire.RecordAuditRequest
	AuditResponseToProto(api.AuditResponse) *pb.AuditResponse
	AuditResponseFromProto(*pb.AuditResponse) api.AuditResponse
	// goverter:map SinceMs SinceUnixMs
	AuditRequestToProto(api.AuditRequest) *pb.AuditRequest
	// goverter:map SinceUnixMs SinceMs
	AuditRequestFromProto(*pb.AuditRequest) api.AuditRequest
	// goverter:map Wall WallUnixMs
	AuditLineToProto(model.AuditLine) *pb.AuditLine
	// goverter:map WallUnixMs Wall
	AuditLineFromProto(*pb.AuditLine) model.AuditLine
	// goverter:map ExpiresIn ExpiresInMs
	TokenViewToProto(api.TokenView) *pb.TokenView
	// goverter:map ExpiresInMs ExpiresIn
	TokenViewFromProto(*pb.TokenView) api.TokenView
	SecretsResponseToProto(api.SecretsResponse) *pb.SecretsResponse
	SecretsResponseFromProto(*pb.SecretsResponse) api.SecretsResponse

	// Explain service.

	WhyToProto(api.Why) *pb.WhyView
	// goverter:useEmptyOnNil
	WhyFromProto(*pb.WhyView) api.Why
	WhyReasonToProto(api.WhyReason) *pb.WhyReason
	// goverter:useEmptyOnNil
	WhyReasonFromProto(*pb.WhyReason) api.WhyReason
	QueuesViewToProto(api.QueuesView) *pb.QueuesView
	// goverter:useEmptyOnNil
	QueuesViewFromProto(*pb.QueuesView) api.QueuesView
	QueueViewToProto(api.QueueView) *pb.QueueView
	// goverter:useEmptyOnNil
	QueueViewFromProto(*pb.QueueView) api.QueueView
	// goverter:autoMap Page
	UsageRequestToProto(api.UsageRequest) *pb.UsageRequest
	// goverter:map . Page
	UsageRequestFromProto(*pb.UsageRequest) api.UsageRequest
	UsageViewToProto(api.UsageView) *pb.UsageView
	// goverter:useEmptyOnNil
	UsageViewFromProto(*pb.UsageView) api.UsageView

	// Peer service.

	PromiseRequestToProto(wire.PromiseRequest) *pb.PromiseRequest
	PromiseRequestFromProto(*pb.PromiseRequest) wire.PromiseRequest
	PromiseResponseToProto(wire.PromiseResponse) *pb.PromiseResponse
	PromiseResponseFromProto(*pb.PromiseResponse) wire.PromiseResponse
	PeerStatsResponseToProto(wire.PeerStatsResponse) *pb.PeerStatsResponse
	PeerStatsResponseFromProto(*pb.PeerStatsResponse) wire.PeerStatsResponse
	HashComparisonToProto(wire.HashComparison) *pb.HashComparison
	HashComparisonFromProto(*pb.HashComparison) wire.HashComparison
	LeaderGoneRequestToProto(wire.LeaderGoneRequest) *pb.LeaderGoneRequest
	LeaderGoneRequestFromProto(*pb.LeaderGoneRequest) wire.LeaderGoneRequest
	LeaderGoneResponseToProto(wire.LeaderGoneResponse) *pb.LeaderGoneResponse
	LeaderGoneResponseFromProto(*pb.LeaderGoneResponse) wire.LeaderGoneResponse
	AuthenticateRequestToProto(wire.AuthenticateRequest) *pb.AuthenticateRequest
	AuthenticateRequestFromProto(*pb.AuthenticateRequest) wire.AuthenticateRequest

	// Worker service and sessions.

	WorkerIdentityToProto(wire.WorkerIdentity) *pb.WorkerIdentity
	WorkerIdentityFromProto(*pb.WorkerIdentity) wire.WorkerIdentity
	FenceToProto(wire.Fence) *pb.Fence
	FenceFromProto(*pb.Fence) wire.Fence
	WorkerHelloToProto(wire.WorkerHello) *pb.WorkerHello
	WorkerHelloFromProto(*pb.WorkerHello) wire.WorkerHello
	WorkerStatsToProto(wire.WorkerStats) *pb.WorkerStats
	WorkerStatsFromProto(*pb.WorkerStats) wire.WorkerStats
	WorkerReportToProto(wire.WorkerReport) *pb.WorkerReport
	WorkerReportFromProto(*pb.WorkerReport) wire.WorkerReport
	WorkerLeaveToProto(wire.WorkerLeave) *pb.WorkerLeave
	WorkerLeaveFromProto(*pb.WorkerLeave) wire.WorkerLeave
	WorkerRestartToProto(wire.WorkerRestart) *pb.WorkerRestart
	WorkerRestartFromProto(*pb.WorkerRestart) wire.WorkerRestart
	WorkerWelcomeToProto(wire.WorkerWelcome) *pb.WorkerWelcome
	WorkerWelcomeFromProto(*pb.WorkerWelcome) wire.WorkerWelcome
	ReportAckToProto(wire.ReportAck) *pb.ReportAck
	ReportAckFromProto(*pb.ReportAck) wire.ReportAck
	KillRequestToProto(wire.KillRequest) *pb.KillRequest
	KillRequestFromProto(*pb.KillRequest) wire.KillRequest
	PurgeRequestToProto(wire.PurgeRequest) *pb.PurgeRequest
	PurgeRequestFromProto(*pb.PurgeRequest) wire.PurgeRequest
	AppEndedNoticeToProto(wire.AppEndedNotice) *pb.AppEndedNotice
	AppEndedNoticeFromProto(*pb.AppEndedNotice) wire.AppEndedNotice
	ReregisterToProto(wire.Reregister) *pb.Reregister
	ReregisterFromProto(*pb.Reregister) wire.Reregister
	DrainAckToProto(wire.DrainAck) *pb.DrainAck
	DrainAckFromProto(*pb.DrainAck) wire.DrainAck
	// goverter:map MasterAddr MasterAddrs
	LaunchRequestToProto(wire.LaunchRequest) *pb.LaunchRequest
	// goverter:map MasterAddrs MasterAddr
	LaunchRequestFromProto(*pb.LaunchRequest) wire.LaunchRequest

	// Driver sessions.

	DriverHelloToProto(wire.DriverHello) *pb.DriverHello
	DriverHelloFromProto(*pb.DriverHello) wire.DriverHello
	DriverExecutorsToProto(wire.DriverExecutors) *pb.DriverExecutors
	DriverExecutorsFromProto(*pb.DriverExecutors) wire.DriverExecutors
	DriverEndedToProto(wire.DriverEnded) *pb.DriverEnded
	DriverEndedFromProto(*pb.DriverEnded) wire.DriverEnded
	DriverWorkerLostToProto(wire.DriverWorkerLost) *pb.DriverWorkerLost
	DriverWorkerLostFromProto(*pb.DriverWorkerLost) wire.DriverWorkerLost
	// goverter:map Ended Terminal
	DriverExecutorToProto(wire.DriverExecutor) *pb.DriverExecutor
	DriverExecutorFromProto(*pb.DriverExecutor) wire.DriverExecutor

	// Executor sessions.

	ExecutorUpToProto(wire.ExecutorUp) *pb.ExecutorUp
	ExecutorUpFromProto(*pb.ExecutorUp) wire.ExecutorUp
	ExecutorDownToProto(wire.ExecutorDown) *pb.ExecutorDown
	ExecutorDownFromProto(*pb.ExecutorDown) wire.ExecutorDown
	ExecTaskToProto(wire.ExecTask) *pb.ExecTask
	ExecTaskFromProto(*pb.ExecTask) wire.ExecTask
	// goverter:map RuntimeMicro RuntimeUs
	TaskResultToProto(wire.TaskResult) *pb.TaskResult
	// goverter:map RuntimeUs RuntimeMicro
	TaskResultFromProto(*pb.TaskResult) wire.TaskResult
}

// goverter applies the encode and decode functions wherever their types occur.

func encodeInt(n int) int64 { return int64(n) }
func decodeInt(n int64) int { return int(n) }

func encodeExecutorID(id model.ExecutorID) int64 { return int64(id) }
func decodeExecutorID(id int64) model.ExecutorID { return model.ExecutorID(id) }

func encodeBytes(s string) []byte { return []byte(s) }
func decodeBytes(b []byte) string { return string(b) }

func encodeSecret(s model.Secret) string { return s.Reveal() }

func encodeAddresses(addrs []string) *pb.Addresses { return &pb.Addresses{Values: addrs} }
func decodeAddresses(addrs *pb.Addresses) []string { return addrs.GetValues() }

// Maps in views are never nil, so that JSON shows {} instead of null.

func decodeViewResources(in map[string]*pb.Addresses) map[string][]string {
	out := make(map[string][]string, len(in))
	for name, addrs := range in {
		out[name] = addrs.GetValues()
	}
	return out
}

func decodeCounts(in map[string]int64) api.Counts {
	out := make(api.Counts, len(in))
	for name, n := range in {
		out[name] = int(n)
	}
	return out
}

func viewLabels(in map[string]string) map[string]string {
	if in == nil {
		return map[string]string{}
	}
	return in
}
