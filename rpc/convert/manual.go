//go:build !goverter

package convert

import (
	"fmt"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/wire"
)

// WorkerUpToProto encodes the first non-nil field of m.
func WorkerUpToProto(m wire.WorkerUp) *pb.WorkerUp {
	out := &pb.WorkerUp{}
	switch {
	case m.Hello != nil:
		out.Kind = &pb.WorkerUp_Hello{Hello: WorkerHelloToProto(*m.Hello)}
	case m.Heartbeat != nil:
		out.Kind = &pb.WorkerUp_Heartbeat{Heartbeat: HeartbeatToProto(*m.Heartbeat)}
	case m.Report != nil:
		out.Kind = &pb.WorkerUp_Report{Report: WorkerReportToProto(*m.Report)}
	case m.Leave != nil:
		out.Kind = &pb.WorkerUp_Leave{Leave: WorkerLeaveToProto(*m.Leave)}
	case m.Restart != nil:
		out.Kind = &pb.WorkerUp_Restart{Restart: WorkerRestartToProto(*m.Restart)}
	case m.Stopping != nil:
		out.Kind = &pb.WorkerUp_Stopping{Stopping: &pb.WorkerStopping{}}
	case m.Drain != nil:
		out.Kind = &pb.WorkerUp_Drain{Drain: DrainTermsToProto(*m.Drain)}
	case m.Stats != nil:
		out.Kind = &pb.WorkerUp_Stats{Stats: WorkerStatsToProto(*m.Stats)}
	}
	return out
}

// WorkerUpFromProto decodes m. It returns false for an empty or unknown variant.
func WorkerUpFromProto(m *pb.WorkerUp) (wire.WorkerUp, bool) {
	var out wire.WorkerUp
	switch k := m.GetKind().(type) {
	case *pb.WorkerUp_Hello:
		out.Hello = new(WorkerHelloFromProto(k.Hello))
	case *pb.WorkerUp_Heartbeat:
		out.Heartbeat = new(HeartbeatFromProto(k.Heartbeat))
	case *pb.WorkerUp_Report:
		out.Report = new(WorkerReportFromProto(k.Report))
	case *pb.WorkerUp_Leave:
		out.Leave = new(WorkerLeaveFromProto(k.Leave))
	case *pb.WorkerUp_Restart:
		out.Restart = new(WorkerRestartFromProto(k.Restart))
	case *pb.WorkerUp_Stopping:
		out.Stopping = &wire.WorkerStopping{}
	case *pb.WorkerUp_Stats:
		out.Stats = new(WorkerStatsFromProto(k.Stats))
	case *pb.WorkerUp_Drain:
		out.Drain = new(DrainTermsFromProto(k.Drain))
	default:
		return out, false
	}
	return out, true
}

// WorkerDownToProto encodes the first non-nil field of m.
func WorkerDownToProto(m wire.WorkerDown) *pb.WorkerDown {
	out := &pb.WorkerDown{}
	switch {
	case m.Welcome != nil:
		out.Kind = &pb.WorkerDown_Welcome{Welcome: WorkerWelcomeToProto(*m.Welcome)}
	case m.HeartbeatAck != nil:
		out.Kind = &pb.WorkerDown_HeartbeatAck{HeartbeatAck: HeartbeatToProto(*m.HeartbeatAck)}
	case m.ReportAck != nil:
		out.Kind = &pb.WorkerDown_ReportAck{ReportAck: ReportAckToProto(*m.ReportAck)}
	case m.Launch != nil:
		out.Kind = &pb.WorkerDown_Launch{Launch: LaunchRequestToProto(*m.Launch)}
	case m.Kill != nil:
		out.Kind = &pb.WorkerDown_Kill{Kill: KillRequestToProto(*m.Kill)}
	case m.Purge != nil:
		out.Kind = &pb.WorkerDown_Purge{Purge: PurgeRequestToProto(*m.Purge)}
	case m.AppEnded != nil:
		out.Kind = &pb.WorkerDown_AppEnded{AppEnded: AppEndedNoticeToProto(*m.AppEnded)}
	case m.Reregister != nil:
		out.Kind = &pb.WorkerDown_Reregister{Reregister: ReregisterToProto(*m.Reregister)}
	case m.LeaveAck != nil:
		out.Kind = &pb.WorkerDown_LeaveAck{LeaveAck: &pb.LeaveAck{}}
	case m.RestartAck != nil:
		out.Kind = &pb.WorkerDown_RestartAck{RestartAck: &pb.RestartAck{}}
	case m.DrainAck != nil:
		out.Kind = &pb.WorkerDown_DrainAck{DrainAck: DrainAckToProto(*m.DrainAck)}
	case m.StatsPause != nil:
		out.Kind = &pb.WorkerDown_StatsPause{StatsPause: &pb.StatsPause{Ms: m.StatsPause.Ms}}
	}
	return out
}

// WorkerDownFromProto decodes m. It returns false for an empty or unknown variant.
func WorkerDownFromProto(m *pb.WorkerDown) (wire.WorkerDown, bool) {
	var out wire.WorkerDown
	switch k := m.GetKind().(type) {
	case *pb.WorkerDown_Welcome:
		out.Welcome = new(WorkerWelcomeFromProto(k.Welcome))
	case *pb.WorkerDown_HeartbeatAck:
		out.HeartbeatAck = new(HeartbeatFromProto(k.HeartbeatAck))
	case *pb.WorkerDown_ReportAck:
		out.ReportAck = new(ReportAckFromProto(k.ReportAck))
	case *pb.WorkerDown_Launch:
		out.Launch = new(LaunchRequestFromProto(k.Launch))
	case *pb.WorkerDown_Kill:
		out.Kill = new(KillRequestFromProto(k.Kill))
	case *pb.WorkerDown_Purge:
		out.Purge = new(PurgeRequestFromProto(k.Purge))
	case *pb.WorkerDown_AppEnded:
		out.AppEnded = new(AppEndedNoticeFromProto(k.AppEnded))
	case *pb.WorkerDown_Reregister:
		out.Reregister = new(ReregisterFromProto(k.Reregister))
	case *pb.WorkerDown_LeaveAck:
		out.LeaveAck = &wire.LeaveAck{}
	case *pb.WorkerDown_RestartAck:
		out.RestartAck = &wire.RestartAck{}
	case *pb.WorkerDown_DrainAck:
		out.DrainAck = new(DrainAckFromProto(k.DrainAck))
	case *pb.WorkerDown_StatsPause:
		out.StatsPause = &wire.StatsPause{Ms: k.StatsPause.GetMs()}
	default:
		return out, false
	}
	return out, true
}

// DriverUpToProto encodes the first non-nil field of m.
func DriverUpToProto(m wire.DriverUp) *pb.DriverUp {
	out := &pb.DriverUp{}
	switch {
	case m.Hello != nil:
		out.Kind = &pb.DriverUp_Hello{Hello: DriverHelloToProto(*m.Hello)}
	case m.Heartbeat != nil:
		out.Kind = &pb.DriverUp_Heartbeat{Heartbeat: HeartbeatToProto(*m.Heartbeat)}
	case m.Confirm != nil:
		out.Kind = &pb.DriverUp_Confirm{Confirm: &pb.DriverConfirm{Executors: ExecutorIDsToProto(m.Confirm)}}
	}
	return out
}

// DriverUpFromProto decodes m. It returns false for an empty or unknown variant.
func DriverUpFromProto(m *pb.DriverUp) (wire.DriverUp, bool) {
	var out wire.DriverUp
	switch k := m.GetKind().(type) {
	case *pb.DriverUp_Hello:
		out.Hello = new(DriverHelloFromProto(k.Hello))
	case *pb.DriverUp_Heartbeat:
		out.Heartbeat = new(HeartbeatFromProto(k.Heartbeat))
	case *pb.DriverUp_Confirm:
		out.Confirm = ExecutorIDsFromProto(k.Confirm.GetExecutors())
		return out, len(out.Confirm) > 0
	default:
		return out, false
	}
	return out, true
}

// DriverDownToProto encodes the first non-nil field of m.
func DriverDownToProto(m wire.DriverDown) *pb.DriverDown {
	out := &pb.DriverDown{}
	switch {
	case m.Executors != nil:
		out.Kind = &pb.DriverDown_Executors{Executors: DriverExecutorsToProto(*m.Executors)}
	case m.Change != nil:
		out.Kind = &pb.DriverDown_Change{Change: DriverExecutorToProto(*m.Change)}
	case m.HeartbeatAck != nil:
		out.Kind = &pb.DriverDown_HeartbeatAck{HeartbeatAck: HeartbeatToProto(*m.HeartbeatAck)}
	case m.Ended != nil:
		out.Kind = &pb.DriverDown_Ended{Ended: DriverEndedToProto(*m.Ended)}
	case m.WorkerLost != nil:
		out.Kind = &pb.DriverDown_WorkerLost{WorkerLost: DriverWorkerLostToProto(*m.WorkerLost)}
	}
	return out
}

// DriverDownFromProto decodes m. It returns false for an empty or unknown variant.
func DriverDownFromProto(m *pb.DriverDown) (wire.DriverDown, bool) {
	var out wire.DriverDown
	switch k := m.GetKind().(type) {
	case *pb.DriverDown_Executors:
		out.Executors = new(DriverExecutorsFromProto(k.Executors))
	case *pb.DriverDown_Change:
		out.Change = new(DriverExecutorFromProto(k.Change))
	case *pb.DriverDown_HeartbeatAck:
		out.HeartbeatAck = new(HeartbeatFromProto(k.HeartbeatAck))
	case *pb.DriverDown_Ended:
		out.Ended = new(DriverEndedFromProto(k.Ended))
	case *pb.DriverDown_WorkerLost:
		out.WorkerLost = new(DriverWorkerLostFromProto(k.WorkerLost))
	default:
		return out, false
	}
	return out, true
}

// HashReportToProto encodes r.
func HashReportToProto(r wire.HashReport) *pb.HashReport {
	return &pb.HashReport{From: string(r.From), Index: r.Index, Hash: r.Hash[:]}
}

// HashReportFromProto decodes r. A hash of the wrong length yields model.ErrInvalid.
func HashReportFromProto(r *pb.HashReport) (wire.HashReport, error) {
	out := wire.HashReport{From: model.MasterID(r.GetFrom()), Index: r.GetIndex()}
	if len(r.GetHash()) != len(out.Hash) {
		return wire.HashReport{}, fmt.Errorf("hash report of %s: %w: %d bytes, want %d",
			out.From, model.ErrInvalid, len(r.GetHash()), len(out.Hash))
	}
	copy(out.Hash[:], r.GetHash())
	return out, nil
}

// AuthenticateResponseToProto encodes only the signed fields of r.Master.
func AuthenticateResponseToProto(r wire.AuthenticateResponse) *pb.AuthenticateResponse {
	return &pb.AuthenticateResponse{
		Id: string(r.Master.ID), GrpcAddr: r.Master.GRPCAddr, RaftAddr: r.Master.RaftAddr, HttpAddr: r.Master.HTTPAddr,
		SparkAddr: r.Master.SparkAddr, Version: r.Master.Version, Name: r.Master.Name,
		Cluster: ClusterIdentityToProto(r.Cluster), Key: []byte(r.Master.Key), Signature: r.Signature,
	}
}

// AuthenticateResponseFromProto decodes r without verifying the signature.
func AuthenticateResponseFromProto(r *pb.AuthenticateResponse) wire.AuthenticateResponse {
	return wire.AuthenticateResponse{
		Master: model.Master{
			ID: model.MasterID(r.GetId()), GRPCAddr: r.GetGrpcAddr(), RaftAddr: r.GetRaftAddr(),
			HTTPAddr:  r.GetHttpAddr(),
			SparkAddr: r.GetSparkAddr(), Version: r.GetVersion(), Name: r.GetName(), Key: string(r.GetKey()),
		},
		Cluster: ClusterIdentityFromProto(r.GetCluster()), Signature: r.GetSignature(),
	}
}
