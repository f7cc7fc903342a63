package model

import "slices"

// The thresholds of Crashing.
const (
	CrashingFailures = 3
	// CrashingStableMs is far longer than the run that resets a backoff, because a Spark driver can take a
	// minute to reach the statement that fails.
	CrashingStableMs = 5 * 60 * 1000
)

// Crashing reports whether a supervised driver or a service keeps failing: three of its processes have failed
// without a stable run in between. A stable run is five minutes without a failure, so that also clears it. Kills,
// drains and lost workers do not count.
func (j *Job) Crashing(tick int64) bool {
	if !j.Spec.LongRunning() {
		return false
	}
	pauseMs := j.Spec.Policy().Failure.DelayMaxMs // nothing can fail during a retry delay
	failures, next := 0, tick
	for _, e := range slices.Backward(j.Finished) {
		if next-e.StateTick >= CrashingStableMs+pauseMs {
			return false
		}
		if !e.Crashed() || e.StateTick-e.PlacedTick >= CrashingStableMs {
			continue
		}
		failures++
		if failures == CrashingFailures {
			return true
		}
		next = e.StateTick
	}
	return false
}

// Crashed reports whether a terminated process failed by itself, could not start, or ran its host out of memory.
func (e *Executor) Crashed() bool {
	ownFault := e.Cause == CauseApp || e.Cause == CauseStart || e.ReasonCode == ReasonHostOutOfMemory
	return ownFault && !e.Leaving
}
