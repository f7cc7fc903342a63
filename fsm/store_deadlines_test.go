package fsm

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Each placement must see the totals of the earlier placements in its batch.
func TestPlaceDriver_ShareWithinBatch(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 4)
	w.must(setting(model.SettingDriverShare, "0.5"))
	var ids []model.JobID
	for range 5 {
		ids = append(ids, w.must(submitDriver(driverOf(false))).Job)
	}
	var ps []*replogv1.Placement
	for i, id := range ids {
		ps = append(ps, driverPlacement(id, fmt.Sprintf("w%d", i%2+1), 1))
	}
	placed := 0
	for _, v := range w.must(place(ps...)).Placements {
		if v.Rejection == model.RejectNone {
			placed++
		} else if v.Rejection != model.RejectOverCores {
			t.Errorf("rejected: %s", v.Text)
		}
	}
	if placed != 4 {
		t.Errorf("%d of five drivers were placed, want four: half of eight cores", placed)
	}
	if cores, most := w.v().At(w.tick).DriverCores(); cores != 4 || most != 4 {
		t.Errorf("they hold %d of %d cores, want 4 of 4", cores, most)
	}
}

// BenchmarkDue compares the deadline index with a full scan when ten of many applications have a
// runtime limit.
func BenchmarkDue(b *testing.B) {
	for _, n := range []int{100, 10_000} {
		w := benchWorld(b, 1, 4)
		for i := range n {
			spec := batchSpec(1, 1)
			if i < 10 {
				spec.MaxRuntimeMs = 1 << 40
			}
			w.must(regApp(spec))
		}
		v := w.v()
		for name, due := range map[string]func() int{
			"index": func() int { return len(v.Due(w.tick)) },
			"scan": func() int {
				found := 0
				v.ActiveApps(func(a *model.Job) bool {
					if a.Overtime(w.tick) || retryDue(a, w.tick) || failuresDue(a, w.tick, 0) {
						found++
					}
					return true
				})
				return found
			},
		} {
			b.Run(fmt.Sprintf("%s/apps=%d", name, n), func(b *testing.B) {
				for b.Loop() {
					if !v.HasDeadlines() || due() > 0 {
						b.Fatal("want pending deadlines and none due")
					}
				}
			})
		}
	}
}

func TestView_NoDeadlinesByDefault(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 4)
	w.must(regApp(batchSpec(2, 5)))
	if w.v().HasDeadlines() {
		t.Error("HasDeadlines() = true without limits or failures")
	}
}
