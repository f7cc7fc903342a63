package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func streamReport(run model.JobID, stalled string) *replogv1.Command {
	c := checkNamedJob("etl")
	c.GetCheckNamedJob().Streams = &replogv1.StreamReport{Run: string(run), Stalled: stalled}
	return c
}

func TestStall_Events(t *testing.T) {
	t.Parallel()
	kill := func(r *eventRig, id model.JobID) {
		r.must(killJob(id))
		r.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
	}
	submitForOther := func(r *eventRig, supervise bool) model.JobID {
		r.must(setWebhook("other"))
		spec := driverOf(supervise)
		spec.Name, spec.Notify = "etl", "other"
		return r.must(submitDriver(spec)).Job
	}
	bothRecover := func(r *eventRig) {
		if heard := r.hears("recovered recovered"); heard[0].Webhook == heard[1].Webhook {
			r.t.Errorf("got %+v, want one event for each webhook", heard)
		}
	}
	for name, tc := range map[string]struct {
		after func(r *eventRig, stalled model.JobID)
		want  string
	}{
		"it lasts": {func(r *eventRig, id model.JobID) {
			r.pass(3 * rigHour)
			r.must(streamReport(id, "it still hangs"))
		}, ""},
		"it recovers": {func(r *eventRig, id model.JobID) {
			r.must(streamReport(id, ""))
			r.must(streamReport(id, ""))
			r.must(streamReport(id, "it hangs again"))
		}, "recovered stalled"},
		"it finishes":              {func(r *eventRig, id model.JobID) { r.exit(id, 0) }, "recovered"},
		"a namesake is healthy":    {func(r *eventRig, _ model.JobID) { r.must(streamReport(r.submit(false), "")) }, ""},
		"the job is not on record": {func(r *eventRig, _ model.JobID) { r.must(streamReport("nonsense", "")) }, ""},
		"its replacement is healthy": {func(r *eventRig, id model.JobID) {
			kill(r, id)
			r.must(streamReport(r.submit(false), ""))
		}, "recovered"},
		"it is killed, and the next run succeeds between two samples": {func(r *eventRig, id model.JobID) {
			kill(r, id)
			r.runOnce(0)
		}, "recovered"},
		"other trouble ends first": {func(r *eventRig, id model.JobID) {
			r.runOnce(1)
			r.runOnce(0)
			r.hears("failed")
			r.must(streamReport(id, ""))
		}, "recovered"},
		"it fails, and the next run succeeds": {func(r *eventRig, id model.JobID) {
			r.exit(id, 1)
			next := r.submit(false)
			r.launch(next, "w1")
			r.must(streamReport(next, ""))
			r.hears("failed")
			r.exit(next, 0)
		}, "recovered"},
		"it is killed, and another webhook hears of a failure and a success": {func(r *eventRig, id model.JobID) {
			kill(r, id)
			run := func(code int) {
				next := submitForOther(r, false)
				r.launch(next, "w1")
				r.exit(next, code)
			}
			run(1)
			r.hears("failed")
			run(0)
			bothRecover(r)
		}, ""},
		"it is killed, and another webhook hears of a crash loop and its end": {func(r *eventRig, id model.JobID) {
			kill(r, id)
			next := submitForOther(r, true)
			r.crash(next, model.CrashingFailures, 1000)
			r.hears("crashing")
			r.launch(next, "w1")
			r.pass(rigHour)
			bothRecover(r)
		}, ""},
		"it is replaced, and an extra run succeeds": {func(r *eventRig, id model.JobID) {
			kill(r, id)
			next := r.submit(true)
			r.launch(next, "w1")
			r.runOnce(0)
			r.hears("")
			r.must(streamReport(next, ""))
		}, "recovered"},
		"it fails, and the next run stalls and resumes": {func(r *eventRig, id model.JobID) {
			r.exit(id, 1)
			next := r.submit(false)
			r.launch(next, "w1")
			r.must(streamReport(next, "it hangs too"))
			r.must(streamReport(next, ""))
		}, "failed stalled recovered"},
		"it is killed, and its webhook is deleted and created again": {func(r *eventRig, id model.JobID) {
			kill(r, id)
			r.must(deleteSecrets(model.WebhookOwner, "oncall", false))
			r.must(setWebhook("oncall"))
			r.runOnce(0)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newEventRig(t)
			id := r.submit(false)
			r.launch(id, "w1")
			r.rejected(streamReport(id, "it hangs"), model.RejectFeatureLevel)
			for level := r.v().FeatureLevel() + 1; level <= FeatureLevel4; level++ {
				r.must(raiseLevel(level))
			}
			r.must(streamReport(id, "it hangs"))
			r.hears("stalled")
			tc.after(r, id)
			r.hears(tc.want)
		})
	}
}
