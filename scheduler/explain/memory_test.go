package explain

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestOutcome_BorrowedMemory(t *testing.T) {
	for name, tc := range map[string]struct {
		kind        model.Kind
		borrowedMiB int64
		want        string
	}{
		"Spark":    {model.KindSpark, 1000, "borrowed 1000 MiB of idle memory beyond its allocation of 1408 MiB"},
		"its fix":  {model.KindSpark, 1000, "spark.executor.memory=2560m would guarantee it"},
		"job":      {model.KindJob, 600, "--memory 2g would guarantee it"},
		"a little": {model.KindSpark, 100, ""},
	} {
		s := newState()
		d := s.driver("driver-1", 1, 512)
		d.State = model.DriverFinished
		rec := &model.HistoryRecord{
			ID: "app-1", Driver: "driver-1", Kind: tc.kind, State: string(model.AppFinished), MemoryMiB: 1408,
			Footprint: model.Footprint{MaxBorrowedMiB: tc.borrowedMiB},
		}
		s.apps = []*model.App{rec.AsApp()}
		x := New(s, Options{})
		for _, why := range []api.Why{x.App(s.apps[0]), x.Driver(d)} {
			got := join(why.Reasons)
			if !strings.Contains(got, tc.want) || (tc.want == "") != (got == "") {
				t.Errorf("%s: %s: got %q, want %q", name, why.ID, got, tc.want)
			}
		}
	}
}

func TestOutcome_DriverBorrowedMemory(t *testing.T) {
	s := newState()
	d := s.driver("driver-1", 1, 1408)
	d.State, d.Spec.Spark, d.Footprint.MaxBorrowedMiB = model.DriverFinished, true, 600
	if got := join(New(s, Options{}).Driver(d).Reasons); !strings.Contains(got, "spark.driver.memory=2g") {
		t.Errorf("got %q, want the driver's setting", got)
	}
}
