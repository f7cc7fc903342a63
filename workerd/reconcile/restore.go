//go:build linux

package reconcile

import (
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/state"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// Restore rebuilds the table from journal records, and queues again the final reports that the leader has not
// acknowledged. Unfinished executors are assumed to be running until Attach is called.
func (t *Table) Restore(records []state.Record) {
	for _, r := range records {
		e := t.execs[r.Ref]
		switch r.Kind {
		case state.RecordLaunch:
			if _, tombstoned := t.tombstones[r.Ref]; e == nil && !tombstoned {
				e = &executor{
					ref: r.Ref, kind: r.JobKind, spark: r.Spark,
					cores: r.Cores, memoryMiB: r.MemoryMiB, resources: r.Resources,
					graceMs: r.GraceMS, stopIfIsolated: r.StopIfIsolated, owner: r.Owner, generation: r.Generation,
					report: model.ExecutorReport{Ref: r.Ref, State: model.ExecutorLaunching, ExitCode: -1},
				}
				t.execs[r.Ref] = e
			}
			if e != nil && r.Request != nil { // a planned restart has interrupted its downloads
				r.Request.Secret, r.Request.SparkSecret = model.Secret(r.Secret), model.Secret(r.SparkSecret)
				e.fetch = &pendingFetch{request: r.Request, handedOver: true}
			}
		case state.RecordResumed:
			if e != nil {
				e.fetch = nil
			}
		case state.RecordStart:
			if e != nil {
				e.proc, e.report.PID, e.fetch = r.Proc, r.Proc.PID, nil
			}
		case state.RecordKill:
			if e != nil {
				e.kill = &killIntent{
					reason: r.Reason, byWorker: r.ByWorker, failureCode: r.FailureCode, grace: graceFromMs(r.GraceMS),
				}
			}
		case state.RecordEnd:
			if e == nil {
				e = &executor{ref: r.Ref}
				t.execs[r.Ref] = e
			}
			e.report, e.fetch = *r.Report, nil
		case state.RecordAck:
			if e != nil && e.report.State.Terminal() {
				t.addTombstone(e)
			}
		case state.RecordAppEnded:
			t.endedApps[r.App] = true
		case state.RecordAppCleaned:
			delete(t.endedApps, r.App)
		}
	}
	for _, e := range t.sorted() {
		if e.report.State.Terminal() {
			t.reports.put(e.report)
		}
	}
}

// Records returns the shortest journal from which Restore rebuilds the table, for compaction.
func (t *Table) Records() []state.Record {
	var out []state.Record
	for _, ref := range t.tombstoneOrder {
		report := t.tombstones[ref]
		out = append(out,
			state.Record{Kind: state.RecordEnd, Ref: ref, Report: &report},
			state.Record{Kind: state.RecordAck, Ref: ref})
	}
	for _, e := range t.sorted() {
		if e.report.State.Terminal() {
			report := e.report
			out = append(out, state.Record{Kind: state.RecordEnd, Ref: e.ref, Report: &report})
			continue
		}
		launch := e.launchRecord()
		if e.fetch != nil && e.fetch.handedOver {
			launch.SetRequest(e.fetch.request)
		}
		out = append(out, launch)
		if e.proc != nil {
			out = append(out, state.Record{Kind: state.RecordStart, Ref: e.ref, Proc: e.proc})
		}
		if e.kill != nil {
			out = append(out, e.killRecord())
		}
	}
	var apps []model.JobID
	for app := range t.endedApps {
		apps = append(apps, app)
	}
	slices.Sort(apps)
	for _, app := range apps {
		out = append(out, state.Record{Kind: state.RecordAppEnded, App: app})
	}
	return out
}

// RecordEstimate approximates len(t.Records()) in constant time.
func (t *Table) RecordEstimate() int { return 2*len(t.tombstones) + 2*len(t.execs) + len(t.endedApps) }

// Attach reconciles the table with the supervisor's process list after the worker has restarted.
// It adopts running processes, records exits, and marks executors that the supervisor does not know
// as LOST.
func (t *Table) Attach(entries []supervisor.Entry, now time.Time) []Effect {
	return t.attach(entries, now, "", "process lost when the worker or its supervisor restarted")
}

// Reattach is like Attach, for a supervisor that replaces a crashed one.
func (t *Table) Reattach(entries []supervisor.Entry, now time.Time) []Effect {
	return t.attach(entries, now, model.ReasonSupervisorCrashed, "the worker's supervisor crashed or was killed")
}

// attach brings the table in line with entries, the processes that the supervisor has. An unfinished executor that is
// not among them becomes LOST with lostCode and lostReason, unless it was still downloading and so had no process.
func (t *Table) attach(
	entries []supervisor.Entry, now time.Time, lostCode model.ReasonCode, lostReason string,
) []Effect {
	var out []Effect
	seen := make(map[model.ExecutorRef]bool, len(entries))
	for _, entry := range entries {
		ref, err := model.ParseExecutorRef(entry.Key)
		if err != nil {
			t.log.Warn("ignoring supervised process with an invalid executor ID", "key", entry.Key)
			continue
		}
		seen[ref] = true
		out = append(out, t.attachOne(ref, entry, now)...)
	}
	for _, e := range t.sorted() {
		switch {
		case seen[e.ref] || e.report.State.Terminal():
		case e.fetch != nil && e.starting: // only the supervisor restarted; the download continues
		case e.fetch != nil: // handed over by a planned restart
			out = append(out, t.resume(e)...)
		default:
			r := lost(e.ref, lostReason)
			r.ReasonCode = lostCode
			out = append(out, t.finish(e, r)...)
		}
	}
	return append(out, t.PendingCleanups()...)
}

// attachOne handles one process that the supervisor has. It records an exit, adopts a running executor, and kills a
// process that belongs to no unfinished executor.
func (t *Table) attachOne(ref model.ExecutorRef, entry supervisor.Entry, now time.Time) []Effect {
	if entry.State == supervisor.StateExited && entry.Exit != nil {
		return t.Exited(ref, entry.Proc.PID, *entry.Exit)
	}
	e := t.execs[ref]
	if e == nil || e.report.State.Terminal() {
		// The leader does not count this process as running.
		return []Effect{{Kind: EffectKill, Ref: ref}}
	}
	out := t.Started(ref, supervisor.Started{Proc: entry.Proc}, now)
	if entry.Stuck {
		t.Stuck(ref)
	}
	return out
}
