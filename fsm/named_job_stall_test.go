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
			r.must(killJob(id))
			r.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
			r.must(streamReport(r.submit(false), ""))
		}, "recovered"},
		"it is killed, and the next run succeeds between two samples": {func(r *eventRig, id model.JobID) {
			r.must(killJob(id))
			r.report1("w1", ended(id, 1, model.ExecutorKilled, model.CauseKill, -1, 15))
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
