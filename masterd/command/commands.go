package command

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"math/big"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/wire"
)

// InitCluster sets the identity and initial settings of a new cluster.
func InitCluster(c model.ClusterIdentity, s model.Settings) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_InitCluster{InitCluster: &replogv1.InitCluster{
		Cluster: codec.ClusterToProto(c), Settings: codec.SettingsToProto(s), TicketKey: rand.Text(),
	}}}
}

// SetSetting changes one of the cluster's settings.
func SetSetting(name, value string) *replogv1.Command {
	set := &replogv1.SetSettings{Settings: []*replogv1.Setting{{Name: name, Value: value}}}
	return &replogv1.Command{Kind: &replogv1.Command_SetSettings{SetSettings: set}}
}

// RaiseFeatureLevel enables the next feature level. All Raft members must have recorded it.
func RaiseFeatureLevel(level uint32) *replogv1.Command {
	raise := &replogv1.RaiseFeatureLevel{Level: level}
	return &replogv1.Command{Kind: &replogv1.Command_RaiseFeatureLevel{RaiseFeatureLevel: raise}}
}

// RegisterMaster creates or updates a master's record.
func RegisterMaster(m model.Master) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_RegisterMaster{RegisterMaster: &replogv1.RegisterMaster{
		Master: codec.MasterToProto(&m),
	}}}
}

// RemoveMaster marks a master as removed. It does not change the Raft configuration.
func RemoveMaster(id model.MasterID) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_RemoveMaster{RemoveMaster: &replogv1.RemoveMaster{Id: string(id)}}}
}

// RegisterWorker records a worker's offer and reconciles its inventory.
func RegisterWorker(h wire.WorkerHello) *replogv1.Command {
	return &replogv1.Command{
		Principal: string(h.Worker),
		Kind: &replogv1.Command_RegisterWorker{RegisterWorker: &replogv1.RegisterWorker{
			Id: string(h.Worker), Incarnation: h.Incarnation, BootId: h.BootID,
			NewJournal: h.NewJournal, Archiving: h.Archiving,
			Offer: codec.OfferToProto(h.Offer), Inventory: codec.ReportsToProto(h.Inventory),
		}},
	}
}

// LeaveWorker marks a worker LEFT at its own request.
func LeaveWorker(id model.WorkerID, incarnation uint64, reason string) *replogv1.Command {
	return &replogv1.Command{
		Principal: string(id),
		Kind: &replogv1.Command_LeaveWorker{LeaveWorker: &replogv1.LeaveWorker{
			Id: string(id), Incarnation: incarnation, Reason: model.TrimReason(reason),
		}},
	}
}

// RestartWorker marks a worker RESTARTING at its own request.
func RestartWorker(w *model.Worker, windowMs int64) *replogv1.Command {
	mark := &replogv1.MarkWorker{
		Id: string(w.ID), Incarnation: w.Incarnation, ReportSeq: w.ReportSeq,
		State: string(model.WorkerRestarting), Reason: "restarting; executors keep running", RestartWindowMs: windowMs,
	}
	return &replogv1.Command{Principal: string(w.ID), Kind: &replogv1.Command_MarkWorker{MarkWorker: mark}}
}

// ReportExecutors applies the executor states that a worker reported.
func ReportExecutors(id model.WorkerID, r wire.WorkerReport) *replogv1.Command {
	return &replogv1.Command{
		Principal: string(id),
		Kind: &replogv1.Command_ReportExecutors{ReportExecutors: &replogv1.ReportExecutors{
			Worker: string(id), Incarnation: r.Incarnation, Seq: r.Seq,
			Executors: codec.ReportsToProto(r.Executors), Archiving: r.Archiving, Purged: r.Purged,
		}},
	}
}

// PlaceExecutors creates executors and driver attempts from the scheduler's placements.
func PlaceExecutors(plan []model.Placement) *replogv1.Command {
	place := &replogv1.PlaceExecutors{Placements: make([]*replogv1.Placement, 0, len(plan))}
	for _, p := range plan {
		place.Placements = append(place.Placements, codec.PlacementToProto(p))
	}
	return &replogv1.Command{Kind: &replogv1.Command_PlaceExecutors{PlaceExecutors: place}}
}

// KillExecutors requests the termination of an application's executors.
func KillExecutors(app model.JobID, ids []model.ExecutorID, reason string) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_KillExecutors{KillExecutors: &replogv1.KillExecutors{
		Job: string(app), Executors: executorNumbers(ids), Reason: model.TrimReason(reason),
	}}}
}

// FailLaunch kills an executor that did not start in time and counts it as a start failure.
func FailLaunch(ref model.ExecutorRef, reason string) *replogv1.Command {
	cmd := KillExecutors(ref.Job, []model.ExecutorID{ref.Executor}, reason)
	cmd.GetKillExecutors().FailedToStart = true
	return cmd
}

// ConfirmExecutors records that executors have registered with their driver.
func ConfirmExecutors(app model.JobID, ids []model.ExecutorID) *replogv1.Command {
	return &replogv1.Command{
		Principal: string(app),
		Kind: &replogv1.Command_ConfirmExecutors{ConfirmExecutors: &replogv1.ConfirmExecutors{
			App: string(app), Executors: executorNumbers(ids),
		}},
	}
}

// NoteApp records why an application is quarantined. An empty reason clears the note.
func NoteApp(app model.JobID, reason string) *replogv1.Command {
	return &replogv1.Command{
		Principal: "master",
		Kind:      &replogv1.Command_NoteApp{NoteApp: &replogv1.NoteApp{App: string(app), Reason: reason}},
	}
}

// Preempt stops executors and holds their capacity for the claimants.
func Preempt(claims []model.Claim) *replogv1.Command {
	p := &replogv1.Preempt{}
	for _, c := range claims {
		p.Claims = append(p.Claims, codec.ClaimToProto(c))
	}
	return &replogv1.Command{Principal: "master", Kind: &replogv1.Command_Preempt{Preempt: p}}
}

// ExpireJobs makes the FSM reevaluate jobs whose deadlines have passed.
func ExpireJobs(jobs []model.JobID) *replogv1.Command {
	expire := &replogv1.ExpireJobs{}
	for _, id := range jobs {
		expire.Jobs = append(expire.Jobs, string(id))
	}
	return &replogv1.Command{Kind: &replogv1.Command_ExpireJobs{ExpireJobs: expire}}
}

// FinishApp terminates an application on behalf of the leader, without a session token.
func FinishApp(app model.JobID, state model.JobState, reason string, exitCode int) *replogv1.Command {
	return &replogv1.Command{
		Principal: "master",
		Kind: &replogv1.Command_FinishApp{FinishApp: &replogv1.FinishApp{
			App: string(app), State: string(state), Reason: model.TrimReason(reason), ExitCode: int32(exitCode),
		}},
	}
}

func executorNumbers(ids []model.ExecutorID) []int32 {
	out := make([]int32, 0, len(ids))
	for _, id := range ids {
		out = append(out, int32(id))
	}
	return out
}

// DrainWorkers takes workers out of service.
func DrainWorkers(ids []model.WorkerID, t model.DrainTerms) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_DrainWorkers{DrainWorkers: &replogv1.DrainWorkers{
		Workers: workerNames(ids), Reason: model.TrimReason(t.Reason), DeadlineMs: t.DeadlineMs, IdleOnly: t.IdleOnly,
	}}}
}

// UndrainWorkers returns workers to service.
func UndrainWorkers(ids []model.WorkerID) *replogv1.Command {
	undrain := &replogv1.UndrainWorkers{Workers: workerNames(ids)}
	return &replogv1.Command{Kind: &replogv1.Command_UndrainWorkers{UndrainWorkers: undrain}}
}

func workerNames(ids []model.WorkerID) []string {
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = string(id)
	}
	return out
}

// CreateToken stores a token's hash and role.
func CreateToken(req api.CreateTokenRequest) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_CreateToken{CreateToken: &replogv1.CreateToken{
		Name: req.Name, Role: string(req.Role), Hash: req.Hash[:], LifetimeMs: req.LifetimeMs,
		SamePerson: req.SamePerson,
	}}}
}

// RecordAudit appends events to the audit log.
func RecordAudit(lines []model.AuditLine) *replogv1.Command {
	cmd := &replogv1.RecordAudit{}
	for _, l := range lines {
		cmd.Lines = append(cmd.Lines, codec.AuditToProto(&l))
	}
	return &replogv1.Command{Principal: "master", Kind: &replogv1.Command_RecordAudit{RecordAudit: cmd}}
}

// NewSecret returns 128 random bits in hex. Secrets travel in commands because the FSM must be
// deterministic.
func NewSecret() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails
	return hex.EncodeToString(b[:])
}

// NewSubmissionKey returns 128 random bits as 39 decimal digits; see model.SubmissionID.
func NewSubmissionKey() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails
	return fmt.Sprintf("%039d", new(big.Int).SetBytes(b[:]))
}

// ExcludeWorker sets or lifts a worker's exclusion.
func ExcludeWorker(id model.WorkerID, x model.WorkerExclusion, lift bool) *replogv1.Command {
	exclude := &replogv1.ExcludeWorker{Id: string(id), Exclusion: codec.WorkerExclusionToProto(x), Lift: lift}
	return &replogv1.Command{Principal: "master", Kind: &replogv1.Command_ExcludeWorker{ExcludeWorker: exclude}}
}
