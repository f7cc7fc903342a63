package codec

import (
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Converter declares the functions that goverter generates in converter.gen.go.
//
// goverter:converter
// goverter:output:format function
// goverter:output:file ./converter.gen.go
// goverter:output:package github.com/hearthd/hearth/fsm/codec
// goverter:matchIgnoreCase
// goverter:ignoreUnexported
// goverter:skipCopySameType
// goverter:useUnderlyingTypeMethods
// goverter:useZeroValueOnPointerInconsistency
// goverter:enum no
// goverter:extend encode.* decode.* ProfileToProto ProfileFromProto
type Converter interface {
	ClusterToProto(model.ClusterIdentity) *replogv1.ClusterIdentity
	ClusterFromProto(*replogv1.ClusterIdentity) model.ClusterIdentity

	// goverter:map SpreadOutDrivers PackDrivers | not
	SettingsToProto(model.Settings) *replogv1.Settings
	// goverter:map PackDrivers SpreadOutDrivers | not
	SettingsFromProto(*replogv1.Settings) model.Settings

	MasterToProto(*model.Master) *replogv1.Master
	// goverter:default emptyMaster
	MasterFromProto(*replogv1.Master) *model.Master

	OfferToProto(model.Offer) *replogv1.Offer
	OfferFromProto(*replogv1.Offer) model.Offer

	// WorkerStatusToProto omits the offer, which is hashed separately.
	// goverter:ignore Offer
	WorkerStatusToProto(*model.Worker) *replogv1.Worker
	WorkerFromProto(*replogv1.Worker) *model.Worker

	WorkerExclusionToProto(model.WorkerExclusion) *replogv1.WorkerExclusion
	WorkerExclusionFromProto(*replogv1.WorkerExclusion) model.WorkerExclusion

	// goverter:map Attempt DriverAttempt
	SpecToProto(model.JobSpec) *replogv1.JobSpec
	// goverter:map DriverAttempt Attempt
	SpecFromProto(*replogv1.JobSpec) model.JobSpec

	// JobStatusToProto omits the spec and terminated executors, which are hashed separately.
	// goverter:ignore Spec Finished
	JobStatusToProto(*model.Job) *replogv1.Job
	// goverter:ignore Finished
	JobFromProto(*replogv1.Job) *model.Job

	ExecutorToProto(*model.Executor) *replogv1.Executor
	ExecutorFromProto(*replogv1.Executor) *model.Executor

	PlacementToProto(model.Placement) *replogv1.Placement
	PlacementFromProto(*replogv1.Placement) model.Placement

	// goverter:autoMap Ref
	// goverter:map Reason | ValidUTF8
	ReportToProto(model.ExecutorReport) *replogv1.ExecutorReport
	// goverter:map . Ref | reportRef
	ReportFromProto(*replogv1.ExecutorReport) model.ExecutorReport
	ReportsToProto([]model.ExecutorReport) []*replogv1.ExecutorReport

	HistoryRecordToProto(*model.HistoryRecord) *replogv1.HistoryRecord
	HistoryRecordFromProto(*replogv1.HistoryRecord) *model.HistoryRecord

	// goverter:autoMap UsageSums
	UsageRecordToProto(*model.UsageRecord) *replogv1.UsageRecord
	// goverter:map . UsageSums
	UsageRecordFromProto(*replogv1.UsageRecord) *model.UsageRecord

	// goverter:map Kind Reserve | isReserve
	// goverter:map Kind Release | isRelease
	// goverter:map Kind Pause | isPause
	// goverter:map Kind Resume | isResume
	// goverter:map Kind Overbook | isOverbook
	// goverter:map Kind Resize | isResize
	ClaimToProto(model.Claim) *replogv1.Claim
	// goverter:map . Kind | claimKind
	ClaimFromProto(*replogv1.Claim) model.Claim

	// goverter:map Principal | ValidUTF8
	// goverter:map Credential | ValidUTF8
	// goverter:map From | ValidUTF8
	// goverter:map Action | ValidUTF8
	// goverter:map Object | ValidUTF8
	// goverter:map Outcome | ValidUTF8
	// goverter:map Reason | ValidUTF8
	AuditToProto(*model.AuditLine) *replogv1.AuditLine
	AuditFromProto(*replogv1.AuditLine) *model.AuditLine

	UserServerToProto(*model.UserServer) *replogv1.UserServer
	UserServerFromProto(*replogv1.UserServer) *model.UserServer

	TokenToProto(*model.Token) *replogv1.Token
	TokenFromProto(*replogv1.Token) *model.Token

	RemovalToProto(*model.Removal) *replogv1.Removal
	RemovalFromProto(*replogv1.Removal) *model.Removal

	NamedJobToProto(*model.NamedJob) *replogv1.NamedJob
	NamedJobFromProto(*replogv1.NamedJob) *model.NamedJob
	JobKeyToProto(model.JobKey) *replogv1.JobKey
	JobKeyFromProto(*replogv1.JobKey) model.JobKey
	RunToProto(model.Run) *replogv1.Run
	RunFromProto(*replogv1.Run) model.Run

	StoredSecretToProto(*model.StoredSecret) *replogv1.StoredSecret
	StoredSecretFromProto(*replogv1.StoredSecret) *model.StoredSecret
}
