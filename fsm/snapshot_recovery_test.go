package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func nightOf(day int) string { return fmt.Sprintf("2026-12-%02dT02:00:00+09:00", day) }

func scheduledETL(due string) *replogv1.JobSpec {
	spec := driverOf(false)
	spec.Name, spec.Notify, spec.ScheduledTime = "etl", "oncall", due
	return codec.SpecToProto(spec)
}

// schedule gives "etl" a schedule whose first due time is that of night 1.
func (r *eventRig) schedule() {
	set := &replogv1.SetSchedule{Submission: scheduledETL(""), Cron: "@daily", Advance: &replogv1.Advance{NextDueWall: dueAt(24)}}
	r.must(&replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SetSchedule{SetSchedule: set}})
}

func (r *eventRig) runSchedule(day int, p *replogv1.RunSchedule) model.JobID {
	p.Key, p.Submission, p.SubmitIndex = codec.JobKeyToProto(annsJob("etl")), scheduledETL(nightOf(day)), r.job().Schedule.SubmitIndex
	return r.must(&replogv1.Command{Principal: "ann", Kind: &replogv1.Command_RunSchedule{RunSchedule: p}}).Job
}

// night lets a day pass, and starts or skips the run of the next due time.
func (r *eventRig) night(day int) model.JobID {
	r.pass(24 * rigHour)
	advance := &replogv1.Advance{FromWall: dueAt(24 * day), NextDueWall: dueAt(24 * (day + 1))}
	return r.runSchedule(day, &replogv1.RunSchedule{DueWall: dueAt(24 * day), Advance: advance})
}

func (r *eventRig) rerun(id model.JobID) model.JobID {
	return r.must(rerunIn(r.v(), id)).Job
}

func (r *eventRig) end(id model.JobID, code int) model.JobID {
	r.launch(id, "w1")
	r.exit(id, code)
	return id
}

func (r *eventRig) troubleIs(want model.EventKind) {
	r.t.Helper()
	if got := r.job().Trouble; got != want {
		r.t.Fatalf("the trouble is %q, want %q", got, want)
	}
}

func TestRecovery_NeedsTheLatestDueTime(t *testing.T) {
	t.Parallel()
	for name, repair := range map[string]func(r *eventRig, third model.JobID) (model.JobID, int){
		"rerun":      func(r *eventRig, third model.JobID) (model.JobID, int) { return r.rerun(third), 3 },
		"next night": func(r *eventRig, _ model.JobID) (model.JobID, int) { return r.night(4), 4 },
		"run now": func(r *eventRig, _ model.JobID) (model.JobID, int) {
			return r.runSchedule(4, &replogv1.RunSchedule{}), 4
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newEventRig(t)
			r.schedule()
			first := r.end(r.night(1), 1)
			r.end(r.night(2), 1)
			third := r.end(r.night(3), 1)
			if got := r.hears("failed failed failed")[2].ScheduledTime; got != nightOf(3) {
				t.Errorf("the event has the due time %q, want %q", got, nightOf(3))
			}
			for range model.MaxRuns { // enough to displace the third night
				r.end(r.rerun(first), 0)
			}
			r.runOnce(0)
			r.hears("")
			r.troubleIs(model.EventFailed)
			if j := r.job(); j.LastSuccessWall != 0 || j.LatestRuns(2)[0].ID != third {
				t.Errorf("got a success at %d and the runs %+v, want none and the third night", j.LastSuccessWall, j.LatestRuns(2))
			}
			id, day := repair(r, third)
			r.end(id, 0)
			if e := r.hears("recovered")[0]; e.Run != id || e.ScheduledTime != nightOf(day) {
				t.Errorf("got %+v, want %s and %s", e, id, nightOf(day))
			}
		})
	}
}

func TestRecovery_EachFailedBackfillIsReportedButIsNoTrouble(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	r.schedule()
	first := r.end(r.night(1), 0)
	r.end(r.night(2), 0)
	r.end(r.rerun(first), 1)
	r.runOnce(1)
	r.troubleIs("")
	r.end(r.night(3), 0)
	if got := r.hears("failed failed")[0].ScheduledTime; got != nightOf(1) {
		t.Errorf("the event has the due time %q, want %q", got, nightOf(1))
	}
}

func TestRecovery_OlderRunThatEndsLaterIsNone(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	older := r.submit(false)
	r.runOnce(1)
	r.end(older, 0)
	r.hears("failed")

	r = newEventRig(t)
	r.schedule()
	slow := r.night(1)
	r.night(2)
	r.end(slow, 0)
	r.end(r.rerun(slow), 0)
	r.hears("skipped")
	r.end(r.night(3), 0)
	r.hears("recovered")
}

func TestRecovery_NeedsTheStreamItself(t *testing.T) {
	t.Parallel()
	r := newEventRig(t)
	stream := r.submit(true)
	r.pass(model.DownMs)
	r.hears("down")
	r.runOnce(0)
	r.runOnce(1)
	r.end(r.submit(true), 0) // a second copy
	r.pass(24 * rigHour)
	r.hears("failed")
	r.troubleIs(model.EventDown)

	r.must(killJob(stream))
	r.runOnce(0)
	r.hears("")

	stream = r.submit(true)
	r.crash(stream, 3, 1000)
	r.end(stream, 0)
	if got := r.hears("crashing recovered")[1].Reason; !strings.Contains(got, "not restarted") {
		t.Errorf("got the reason %q, want that the stream has ended", got)
	}
}

func TestRecovery_BackfillAfterAFailedStreamIsNone(t *testing.T) {
	t.Parallel()
	r, spec := newEventRig(t), driverOf(true)
	spec.Name, spec.Notify, spec.MaxFailures = "etl", "oncall", 1
	submit := submitDriver(spec)
	submit.Principal = "ann"
	r.end(r.must(submit).Job, 1)
	r.runOnce(1)
	r.runOnce(0)
	r.hears("failed")
	r.troubleIs(model.EventFailed)
}
