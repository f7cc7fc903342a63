package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

const oneDayMs = 24 * 60 * 60 * 1000

// An idle cluster commits nothing that would confirm the offset after an outage.
func TestWallClock_OldJumpDoesNotConfirmAnother(t *testing.T) {
	t.Parallel()
	const outageMs, later = 120_000, 4 * oneDayMs
	c := newWallClock(startWall, 1).after(startWall+outageMs, 1)
	if got := c.after(startWall+later-30*oneDayMs, 1+later); got.offset != c.offset {
		t.Errorf("one reading of a clock that is a month behind moved the offset by %d ms", got.offset-c.offset)
	}
	if got := c.after(startWall+later+outageMs, 1+later); got.offset != c.offset+outageMs {
		t.Errorf("a lasting jump moved the offset by %d ms, want %d", got.offset-c.offset, outageMs)
	}
}

func TestRecovered_DoesNotTrustAClockThatIsBehind(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "prod")
	w.must(regMaster("m1", "10.0.0.1:7070"))
	right := w.v().Tick() + w.v().s.meta.wallClock.offset
	next := model.ClusterIdentity{ID: "prod", Epoch: 2, EpochID: 7}
	w.install(w.v().Recovered("m1", next, Rollback{Wall: right - oneDayMs}))
	if v := w.v(); !v.ClockIsBehind(right-oneDayMs, v.Tick()) || v.ClockIsBehind(right, v.Tick()) {
		t.Error("the recovery took its host's clock to be right")
	}
}
