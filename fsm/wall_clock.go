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
	offset   int64 // the usual value of wall - tick
	jumpTick int64 // since when the commands have had another offset, or 0
}

func newWallClock(wall, tick int64) wallClock { return wallClock{offset: wall - tick} }

// after returns c updated with a reading of both clocks.
func (c wallClock) after(wall, tick int64) wallClock {
	jump := wall - tick - c.offset
	switch {
	case -wallToleranceMs <= jump && jump <= wallToleranceMs:
		c.jumpTick = 0
	case c.jumpTick == 0:
		c.jumpTick = tick
	case tick-c.jumpTick > wallJumpMs:
		return newWallClock(wall, tick)
	}
	return c
}

// ClockIsBehind reports whether a wall clock shows an earlier time than it should at a tick of the cluster clock.
func (v *View) ClockIsBehind(wall, tick int64) bool {
	expected := tick + v.s.meta.wallClock.after(wall, tick).offset
	return wall < expected-wallToleranceMs
}
