package model

import "testing"

func TestCrashing_ThreeFailuresWithoutAStableRun(t *testing.T) {
	const minute = 60_000
	exit := func(cause Cause, fromMinute, toMinute int64) *Executor {
		return &Executor{Cause: cause, PlacedTick: fromMinute * minute, StateTick: toMinute * minute}
	}
	three := []*Executor{exit(CauseApp, 0, 2), exit(CauseStart, 2, 2), exit(CauseApp, 3, 6)}
	for name, tc := range map[string]struct {
		finished  []*Executor
		nowMinute int64
		want      bool
	}{
		"three failures":            {three, 10, true},
		"recovered":                 {three, 11, false},
		"two failures":              {three[1:], 6, false},
		"a stable run in between":   {[]*Executor{three[0], three[1], exit(CauseKill, 2, 9), exit(CauseApp, 9, 10)}, 10, false},
		"a short kill in between":   {[]*Executor{three[0], three[1], exit(CauseKill, 2, 3), three[2]}, 6, true},
		"lost workers":              {[]*Executor{exit(CauseInfra, 0, 1), exit(CauseInfra, 1, 2), exit(CauseInfra, 2, 3)}, 3, false},
		"old copies that fail once": {[]*Executor{exit(CauseApp, 0, 60), exit(CauseApp, 0, 60), exit(CauseApp, 0, 60)}, 60, false},
	} {
		for _, spec := range []JobSpec{{Kind: KindService}, {Kind: KindDriver, Supervise: true}} {
			j := Job{Spec: spec, Finished: tc.finished}
			if got := j.Crashing(tc.nowMinute * minute); got != tc.want {
				t.Errorf("%s, %s: got %t, want %t", name, spec.Kind, got, tc.want)
			}
		}
	}
}

func TestCrashing_ARetryDelayIsNoStableRun(t *testing.T) {
	const pause = ScheduledRetryMaxMs
	d := &Job{Spec: JobSpec{Kind: KindDriver, Supervise: true}}
	d.Spec.ScheduledTime = "2027-03-01T02:00:00Z"
	for try := range int64(CrashingFailures) {
		d.Finished = append(d.Finished, &Executor{Cause: CauseApp, PlacedTick: try * pause, StateTick: try*pause + 1})
	}
	if !d.Crashing(CrashingFailures*pause + 1) {
		t.Error("got false, want a crash loop")
	}
}
