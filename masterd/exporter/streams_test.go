package exporter

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
)

func TestMetrics_Streams(t *testing.T) {
	s := newFake()
	clicks := model.Stream{
		Name: "<clicks>", State: model.StreamStalled, ProgressAt: "2026-11-30T11:48:00.000Z", InputRate: 2.5, Backlog: 900, BacklogUnit: "offsets",
	}
	s.snap.Streams = map[model.JobID][]model.Stream{
		someApp: {clicks, {Name: "quiet", State: model.StreamIdle}, {Name: "<clicks>", State: model.StreamActive}},
	}
	reg, _, _ := masterRegistry(s, follower)
	families := gather(t, reg)
	progress := float64(time.Date(2026, 11, 30, 11, 48, 0, 0, time.UTC).Unix())
	for name, want := range map[string]float64{"stalled": 1, "input_rows_per_second": 2.5, "last_progress_timestamp_seconds": progress} {
		if got := value(t, families, "hearth_stream_"+name, "sorting", "<clicks>", "batch", "ada"); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	if got := value(t, families, "hearth_stream_backlog", "sorting", "<clicks>", "batch", "offsets", "ada"); got != 900 {
		t.Errorf("the backlog is %v, want 900", got)
	}
}
