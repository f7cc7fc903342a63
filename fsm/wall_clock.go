package fsm

// This file tells a wall clock that is behind from one that was ahead and has been corrected. Both go back, and only
// the cluster clock shows which reading was wrong: it never jumps, so the offset between the two is normally constant.

const (
	// wallToleranceMs is how much the masters' clocks may differ without counting as a jump.
	wallToleranceMs = 30_000
	// wallJumpMs is how long a jump must last before the new offset is taken to be right. A wrong clock may go
	// unnoticed for a weekend. An outage of all masters is a jump too, because the cluster clock stops.
	wallJumpMs = 3 * 24 * 60 * 60 * 1000
)

// wallClock is what the commands have shown of the leaders' wall clocks.
type wallClock struct {
	offset     int64 // the usual value of wall - tick
	jumpOffset int64 // the other value that the latest commands have had
	jumpTick   int64 // since when they have had it, or 0
}

func newWallClock(wall, tick int64) wallClock { return wallClock{offset: wall - tick} }

// after returns c updated with a reading of both clocks.
func (c wallClock) after(wall, tick int64) wallClock {
	offset := wall - tick
	switch {
	case sameOffset(offset, c.offset):
		return wallClock{offset: c.offset}
	case c.jumpTick == 0 || !sameOffset(offset, c.jumpOffset):
		return wallClock{offset: c.offset, jumpOffset: offset, jumpTick: tick}
	case tick-c.jumpTick > wallJumpMs:
		return wallClock{offset: offset}
	}
	return c
}

func sameOffset(a, b int64) bool { return max(a-b, b-a) <= wallToleranceMs }

// ClockIsBehind reports whether a wall clock shows an earlier time than it should at a tick of the cluster clock.
func (v *View) ClockIsBehind(wall, tick int64) bool {
	expected := tick + v.s.meta.wallClock.after(wall, tick).offset
	return wall < expected-wallToleranceMs
}
