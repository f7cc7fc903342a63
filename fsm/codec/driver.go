//go:build !goverter

package codec

import (
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/driverstate"
)

// The stored format has a message of its own for a driver, with Standalone's states and without counts.

// DriverToProto converts the record of a driver, with its spec and its terminated attempts.
func DriverToProto(d *model.Job) *replogv1.Driver {
	p := driverToProto(d)
	p.State = string(driverstate.Of(d))
	for _, f := range d.Failures {
		p.Failures = append(p.Failures, f.Tick)
	}
	if int(d.NextExecutor) > d.Attempt+1 {
		p.MinAttempt = int32(d.NextExecutor)
	}
	return p
}

// DriverFromProto is the inverse of DriverToProto. It counts the process of a placed driver as live.
func DriverFromProto(p *replogv1.Driver) *model.Job {
	d := driverFromProto(p)
	d.State, d.Killing, d.Errored = jobState(p.GetState())
	for _, tick := range p.GetFailures() {
		d.Failures = append(d.Failures, model.Failure{Tick: tick})
	}
	d.NextExecutor = model.ExecutorID(max(p.GetAttempt()+1, p.GetMinAttempt()))
	d.Profiles = map[int]model.Profile{model.ProfileDefault: d.Spec.Profile}
	d.Targets = map[int]int{model.ProfileDefault: 1}
	d.Live, d.FinishedCount = map[int]int{}, map[model.Cause]int{}
	if d.State == model.JobRunning {
		d.Live[model.ProfileDefault] = 1
		d.CoresGranted, d.MemoryGrantedMiB = d.Spec.Profile.Cores, d.Spec.Profile.MemoryMiB
	}
	return d
}

func jobState(stored string) (state model.JobState, killing, errored bool) {
	switch s := driverstate.State(stored); {
	case s.Queued():
		return model.JobWaiting, false, false
	case s == driverstate.Killing:
		return model.JobRunning, true, false
	case s == driverstate.Error:
		return model.JobFailed, false, true
	}
	return model.JobState(stored), false, false
}

// HistoryRecordToProto converts a record of the history.
func HistoryRecordToProto(rec *model.HistoryRecord) *replogv1.HistoryRecord {
	p := historyRecordToProto(rec)
	if rec.Errored {
		p.State = string(driverstate.Error)
	}
	return p
}

// HistoryRecordFromProto is the inverse of HistoryRecordToProto.
func HistoryRecordFromProto(p *replogv1.HistoryRecord) *model.HistoryRecord {
	rec := historyRecordFromProto(p)
	rec.State, _, rec.Errored = jobState(p.GetState())
	return rec
}
