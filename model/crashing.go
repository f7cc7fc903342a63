package model

import "slices"

// The thresholds of Crashing.
const (
	CrashingFailures = 3
	// CrashingStableMs is far longer than the run that resets a backoff, because a Spark driver can take a
	// minute to reach the statement that fails.
	CrashingStableMs = 5 * 60 * 1000
)

// crashing reports whether a supervised driver or a service keeps failing: three of its processes have failed
// without a stable run in between. A stable run is five minutes without a failure, so that also clears it. Kills,
// drains and lost workers do not count. finished holds the terminated processes, oldest first.
// pauseMs is the longest retry delay, during which nothing can fail.
func crashing(finished []*Executor, tick, pauseMs int64) bool {
	failures, next := 0, tick
	for _, e := range slices.Backward(finished) {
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

// Crashing reports whether the attempts of d keep failing; see crashing.
func (d *Driver) Crashing(tick int64) bool {
	_, pauseMs := d.Spec.retryDelays()
	return crashing(d.Finished, tick, pauseMs)
}

// Crashing reports whether a is a service that keeps failing; see crashing.
func (a *Job) Crashing(tick int64) bool {
	return a.Spec.Kind == KindService && crashing(a.Finished, tick, 0)
}

// Crashed reports whether a terminated process failed by itself, could not start, or ran its host out of memory.
func (e *Executor) Crashed() bool {
	ownFault := e.Cause == CauseApp || e.Cause == CauseStart || e.ReasonCode == ReasonHostOutOfMemory
	return ownFault && !e.Leaving
}
