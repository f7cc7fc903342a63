package web

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestStreams_OnPages(t *testing.T) {
	t.Parallel()
	s := healthy()
	clicks := model.Stream{
		Name: "<clicks>", State: model.StreamStalled, Batch: 7, ProgressAt: "2026-11-30T11:48:00.000Z", InputRate: 2.5,
		Backlog: 900, BacklogUnit: "offsets", BusyMs: 720_000, UsualMs: 2000,
	}
	streams := []model.Stream{clicks, {Name: "quiet", State: model.StreamIdle}, {Name: "<clicks>", State: model.StreamActive}}
	s.snap.Cluster.Jobs[0].Streams, s.snap.Streams = streams, map[model.JobID][]model.Stream{someApp: streams}
	const stall = "the streaming query &lt;clicks&gt; has not finished a batch for 12m; a batch usually takes 2s"
	for _, role := range []model.Role{model.RoleSubmitter, model.RoleOperator} {
		inOrder(t, pageAs(s, "ada", role, "/"), "Needs attention <small>1<", stall, "stream stalled")
	}
	inOrder(t, get(t, handlerOf(s), "/jobs/"+someApp), "stream stalled", "batch 7", "12 min ago", "2.5 rows/s", "900 offsets", stall, `pill good">idle`)
}
