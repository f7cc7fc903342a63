package convert

import (
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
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
	ResourcesToProto(model.Resources) map[string]*pb.Addresses
	// goverter:map Attempt DriverAttempt
	AppSpecToProto(model.AppSpec) *pb.AppSpec
	// goverter:map DriverAttempt Attempt
	AppSpecFromProto(*pb.AppSpec) model.AppSpec
	ClusterIdentityToProto(model.ClusterIdentity) *pb.ClusterIdentity
	ClusterIdentityFromProto(*pb.ClusterIdentity) model.ClusterIdentity
	ExecutorRefToProto(model.ExecutorRef) *pb.ExecutorRef
	ExecutorRefFromProto(*pb.ExecutorRef) model.ExecutorRef
	HeartbeatToProto(model.Heartbeat) *pb.Heartbeat
	HeartbeatFromProto(*pb.Heartbeat) model.Heartbeat
	LogRequestToProto(model.LogRequest) *pb.LogRequest
	LogRequestFromProto(*pb.LogRequest) model.LogRequest
	LogChunkToProto(model.LogChunk) *pb.LogChunk
	LogChunkFromProto(*pb.LogChunk) model.LogChunk
	DrainTermsToProto(model.DrainTerms) *pb.DrainTerms
	DrainTermsFromProto(*pb.DrainTerms) model.DrainTerms

	// Cluster service.

	RegisterAppResponseToProto(model.RegisterAppResponse) *pb.RegisterAppResponse
	RegisterAppResponseFromProto(*pb.RegisterAppResponse) model.RegisterAppResponse
	FinishAppRequestToProto(model.FinishAppRequest) *pb.FinishAppRequest
	FinishAppRequestFromProto(*pb.FinishAppRequest) model.FinishAppRequest
	KillExecutorsRequestToProto(model.KillExecutorsRequest) *pb.KillExecutorsRequest
	KillExecutorsRequestFromProto(*pb.KillExecutorsRequest) model.KillExecutorsRequest
	SetTargetsRequestToProto(model.SetTargetsRequest) *pb.SetTargetsRequest
	SetTargetsRequestFromProto(*pb.SetTargetsRequest) model.SetTargetsRequest
	AppsRequestToProto(model.AppsRequest) *pb.AppsRequest
	AppsRequestFromProto(*pb.AppsRequest) model.AppsRequest
	AppsResponseToProto(model.AppsResponse) *pb.AppsResponse
	AppsResponseFromProto(*pb.AppsResponse) model.AppsResponse
	AppRequestToProto(model.AppRequest) *pb.AppRequest
	AppRequestFromProto(*pb.AppRequest) model.AppRequest
	WaitAppRequestToProto(model.WaitAppRequest) *pb.WaitAppRequest
	WaitAppRequestFromProto(*pb.WaitAppRequest) model.WaitAppRequest
	HistoryRequestToProto(model.HistoryRequest) *pb.HistoryRequest
	HistoryRequestFromProto(*pb.HistoryRequest) model.HistoryRequest
	HistoryViewToProto(model.HistoryView) *pb.HistoryView
	HistoryViewFromProto(*pb.HistoryView) model.HistoryView
	WorkersResponseToProto(model.WorkersResponse) *pb.WorkersResponse
	WorkersResponseFromProto(*pb.WorkersResponse) model.WorkersResponse
	WorkerChoiceToProto(model.WorkerChoice) *pb.WorkerChoice
	WorkerChoiceFromProto(*pb.WorkerChoice) model.WorkerChoice
	DrainRequestToProto(model.DrainRequest) *pb.DrainWorkersRequest
	DrainRequestFromProto(*pb.DrainWorkersRequest) model.DrainRequest
	DrainResponseToProto(model.DrainResponse) *pb.DrainResponse
	DrainResponseFromProto(*pb.DrainResponse) model.DrainResponse
	SettingsToProto(model.Settings) *pb.SettingsView
	SettingsFromProto(*pb.SettingsView) model.Settings
	GossipKeyChangeToProto(model.GossipKeyChange) *pb.ChangeGossipKeysRequest
	GossipKeyChangeFromProto(*pb.ChangeGossipKeysRequest) model.GossipKeyChange
	GossipKeysViewToProto(model.GossipKeysView) *pb.GossipKeysView
	GossipKeysViewFromProto(*pb.GossipKeysView) model.GossipKeysView
	GossipMemberViewToProto(model.GossipMemberView) *pb.GossipMemberView
	GossipMemberViewFromProto(*pb.GossipMemberView) model.GossipMemberView
	ClusterViewToProto(model.ClusterView) *pb.ClusterView
	ClusterViewFromProto(*pb.ClusterView) model.ClusterView
	// goverter:map LeaderlessFor LeaderlessForMs
	StalenessToProto(model.Staleness) *pb.StalenessView
	// goverter:map LeaderlessForMs LeaderlessFor
	StalenessFromProto(*pb.StalenessView) model.Staleness
	// goverter:map Version BuildVersion
	MasterViewToProto(model.MasterView) *pb.MasterView
	// goverter:map BuildVersion Version
	MasterViewFromProto(*pb.MasterView) model.MasterView
	// goverter:map RegisteredWall RegisteredAt
	// goverter:map Version BuildVersion
	// goverter:map RestartLeft RestartLeftMs
	WorkerViewToProto(model.WorkerView) *pb.WorkerView
	// goverter:map RegisteredAt RegisteredWall
	// goverter:map BuildVersion Version
	// goverter:map RestartLeftMs RestartLeft
	// goverter:map Labels | viewLabels
	WorkerViewFromProto(*pb.WorkerView) model.WorkerView
	// goverter:map DeadlineLeft DeadlineLeftMs
	DrainViewToProto(*model.DrainView) *pb.DrainView
	// goverter:map DeadlineLeftMs DeadlineLeft
	DrainViewFromProto(*pb.DrainView) *model.DrainView
	// goverter:map MemoryMiB ExecutorMemoryMib
	// goverter:map Live LiveExecutors
	// goverter:map Running RunningExecutors
	// goverter:map Target TargetExecutors
	// goverter:map AppSpecView Spec
	AppViewToProto(model.AppView) *pb.AppView
	// goverter:map ExecutorMemoryMib MemoryMiB
	// goverter:map LiveExecutors Live
	// goverter:map RunningExecutors Running
	// goverter:map TargetExecutors Target
	// goverter:map Spec AppSpecView
	AppViewFromProto(*pb.AppView) model.AppView
	// goverter:map Require | viewLabels
	// goverter:map Prefer | viewLabels
	AppSpecViewFromProto(*pb.AppSpecView) model.AppSpecView
	// goverter:map ID Executor
	ExecutorViewToProto(model.ExecutorView) *pb.ExecutorView
	// goverter:map Executor ID
	ExecutorViewFromProto(*pb.ExecutorView) model.ExecutorView

	// Drivers service.

	DriverSpecToProto(model.DriverSpec) *pb.DriverSpec
	DriverSpecFromProto(*pb.DriverSpec) model.DriverSpec
	SubmitDriverResponseToProto(model.SubmitDriverResponse) *pb.SubmitDriverResponse
	SubmitDriverResponseFromProto(*pb.SubmitDriverResponse) model.SubmitDriverResponse
	DriversRequestToProto(model.DriversRequest) *pb.DriversRequest
	DriversRequestFromProto(*pb.DriversRequest) model.DriversRequest
	DriversResponseToProto(model.DriversResponse) *pb.DriversResponse
	DriversResponseFromProto(*pb.DriversResponse) model.DriversResponse
	DriverRequestToProto(model.DriverRequest) *pb.DriverRequest
	DriverRequestFromProto(*pb.DriverRequest) model.DriverRequest
	WaitDriverRequestToProto(model.WaitDriverRequest) *pb.WaitDriverRequest
	WaitDriverRequestFromProto(*pb.WaitDriverRequest) model.WaitDriverRequest
	// goverter:map BackoffLeft BackoffLeftMs
	DriverViewToProto(model.DriverView) *pb.DriverView
	// goverter:map BackoffLeftMs BackoffLeft
	// goverter:map Resources | viewCounts
	DriverViewFromProto(*pb.DriverView) model.DriverView

	// Access service.

	RecordAuditRequestToProto(model.RecordAuditRequest) *pb.RecordAuditRequest
	RecordAuditRequestFromProto(*pb.RecordAuditRequest) model.RecordAuditRequest
	AuditResponseToProto(model.AuditResponse) *pb.AuditResponse
	AuditResponseFromProto(*pb.AuditResponse) model.AuditResponse
	// goverter:map SinceMs SinceUnixMs
	AuditRequestToProto(model.AuditRequest) *pb.AuditRequest
	// goverter:map SinceUnixMs SinceMs
	AuditRequestFromProto(*pb.AuditRequest) model.AuditRequest
	// goverter:map Wall WallUnixMs
	AuditLineToProto(model.AuditLine) *pb.AuditLine
	// goverter:map WallUnixMs Wall
	AuditLineFromProto(*pb.AuditLine) model.AuditLine
	// goverter:map ExpiresIn ExpiresInMs
	TokenViewToProto(model.TokenView) *pb.TokenView
	// goverter:map ExpiresInMs ExpiresIn
	TokenViewFromProto(*pb.TokenView) model.TokenView

	// Explain service.

	WhyToProto(model.Why) *pb.WhyView
	// goverter:useEmptyOnNil
	WhyFromProto(*pb.WhyView) model.Why
	WhyReasonToProto(model.WhyReason) *pb.WhyReason
	// goverter:useEmptyOnNil
	WhyReasonFromProto(*pb.WhyReason) model.WhyReason
	WaitingViewToProto(model.WaitingView) *pb.WaitingResponse
	// goverter:useEmptyOnNil
	WaitingViewFromProto(*pb.WaitingResponse) model.WaitingView

	// Peer service.

	PromiseRequestToProto(model.PromiseRequest) *pb.PromiseRequest
	PromiseRequestFromProto(*pb.PromiseRequest) model.PromiseRequest
	PromiseResponseToProto(model.PromiseResponse) *pb.PromiseResponse
	PromiseResponseFromProto(*pb.PromiseResponse) model.PromiseResponse
	PeerStatsResponseToProto(model.PeerStatsResponse) *pb.PeerStatsResponse
	PeerStatsResponseFromProto(*pb.PeerStatsResponse) model.PeerStatsResponse
	HashComparisonToProto(model.HashComparison) *pb.HashComparison
	HashComparisonFromProto(*pb.HashComparison) model.HashComparison
	LeaderGoneRequestToProto(model.LeaderGoneRequest) *pb.LeaderGoneRequest
	LeaderGoneRequestFromProto(*pb.LeaderGoneRequest) model.LeaderGoneRequest
	LeaderGoneResponseToProto(model.LeaderGoneResponse) *pb.LeaderGoneResponse
	LeaderGoneResponseFromProto(*pb.LeaderGoneResponse) model.LeaderGoneResponse
	AuthenticateRequestToProto(model.AuthenticateRequest) *pb.AuthenticateRequest
	AuthenticateRequestFromProto(*pb.AuthenticateRequest) model.AuthenticateRequest

	// Worker service and sessions.

	WorkerIdentityToProto(model.WorkerIdentity) *pb.WorkerIdentity
	WorkerIdentityFromProto(*pb.WorkerIdentity) model.WorkerIdentity
	FenceToProto(model.Fence) *pb.Fence
	FenceFromProto(*pb.Fence) model.Fence
	WorkerHelloToProto(model.WorkerHello) *pb.WorkerHello
	WorkerHelloFromProto(*pb.WorkerHello) model.WorkerHello
	WorkerReportToProto(model.WorkerReport) *pb.WorkerReport
	WorkerReportFromProto(*pb.WorkerReport) model.WorkerReport
	WorkerLeaveToProto(model.WorkerLeave) *pb.WorkerLeave
	WorkerLeaveFromProto(*pb.WorkerLeave) model.WorkerLeave
	WorkerRestartToProto(model.WorkerRestart) *pb.WorkerRestart
	WorkerRestartFromProto(*pb.WorkerRestart) model.WorkerRestart
	WorkerWelcomeToProto(model.WorkerWelcome) *pb.WorkerWelcome
	WorkerWelcomeFromProto(*pb.WorkerWelcome) model.WorkerWelcome
	ReportAckToProto(model.ReportAck) *pb.ReportAck
	ReportAckFromProto(*pb.ReportAck) model.ReportAck
	KillRequestToProto(model.KillRequest) *pb.KillRequest
	KillRequestFromProto(*pb.KillRequest) model.KillRequest
	AppEndedNoticeToProto(model.AppEndedNotice) *pb.AppEndedNotice
	AppEndedNoticeFromProto(*pb.AppEndedNotice) model.AppEndedNotice
	ReregisterToProto(model.Reregister) *pb.Reregister
	ReregisterFromProto(*pb.Reregister) model.Reregister
	DrainAckToProto(model.DrainAck) *pb.DrainAck
	DrainAckFromProto(*pb.DrainAck) model.DrainAck
	// goverter:map MasterAddr MasterAddrs
	LaunchRequestToProto(model.LaunchRequest) *pb.LaunchRequest
	// goverter:map MasterAddrs MasterAddr
	LaunchRequestFromProto(*pb.LaunchRequest) model.LaunchRequest

	// Driver sessions.

	DriverHelloToProto(model.DriverHello) *pb.DriverHello
	DriverHelloFromProto(*pb.DriverHello) model.DriverHello
	DriverExecutorsToProto(model.DriverExecutors) *pb.DriverExecutors
	DriverExecutorsFromProto(*pb.DriverExecutors) model.DriverExecutors
	DriverEndedToProto(model.DriverEnded) *pb.DriverEnded
	DriverEndedFromProto(*pb.DriverEnded) model.DriverEnded
	DriverWorkerLostToProto(model.DriverWorkerLost) *pb.DriverWorkerLost
	DriverWorkerLostFromProto(*pb.DriverWorkerLost) model.DriverWorkerLost
	// goverter:map Ended Terminal
	DriverExecutorToProto(model.DriverExecutor) *pb.DriverExecutor
	DriverExecutorFromProto(*pb.DriverExecutor) model.DriverExecutor

	// Executor sessions.

	ExecutorUpToProto(model.ExecutorUp) *pb.ExecutorUp
	ExecutorUpFromProto(*pb.ExecutorUp) model.ExecutorUp
	ExecutorDownToProto(model.ExecutorDown) *pb.ExecutorDown
	ExecutorDownFromProto(*pb.ExecutorDown) model.ExecutorDown
	ExecTaskToProto(model.ExecTask) *pb.ExecTask
	ExecTaskFromProto(*pb.ExecTask) model.ExecTask
	// goverter:map RuntimeMicro RuntimeUs
	TaskResultToProto(model.TaskResult) *pb.TaskResult
	// goverter:map RuntimeUs RuntimeMicro
	TaskResultFromProto(*pb.TaskResult) model.TaskResult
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

func viewCounts(in map[string]int64) map[string]int {
	out := make(map[string]int, len(in))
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
