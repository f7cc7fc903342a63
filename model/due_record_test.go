package model

import (
	"math/rand"
	"testing"
	"time"
)

func dayPeriod(n int) Period {
	day := time.Date(1990, 1, 1+n, 0, 0, 0, 0, time.UTC)
	return Period{DateKey(day), DateKey(day.AddDate(0, 0, 1))}
}

func TestDueRecord_TenThousandSuccessesAreOneRange(t *testing.T) {
	t.Parallel()
	r := NewDueRecord(true, 0)
	for n := range MaxBackfillRuns {
		r.Update(dayPeriod(n), func(o Outcome) Outcome { return o.After(&Run{ID: "job", State: RunFinished}) })
	}
	if len(r.Ranges) != 1 || r.At(dayPeriod(9999).Key).Status() != DueSucceeded || r.At(dayPeriod(10_000).Key).Status() != DueNotRun {
		t.Errorf("got %+v, want one range of successes", r.Ranges)
	}
}

// The record may forget, but only the earliest times, and it never says anything wrong.
func TestDueRecord_AgreesWithAMapOrHasForgotten(t *testing.T) {
	t.Parallel()
	const days = 600
	r, want, random := NewDueRecord(true, 0), map[int]RunState{}, rand.New(rand.NewSource(1))
	for range 1500 {
		first, state := random.Intn(days-3), []RunState{"", RunFinished, RunMissed, RunPaused}[random.Intn(4)]
		last := first + random.Intn(3)
		r.Update(Period{dayPeriod(first).Key, dayPeriod(last).End}, func(Outcome) Outcome { return Outcome{State: state} })
		for n := first; n <= last; n++ {
			want[n] = state
		}
	}
	forgotten := 0
	for n := range days {
		got := r.At(dayPeriod(n).Key).State
		if got == RunForgotten && n < days-MaxDueRanges {
			forgotten++
		} else if got != want[n] {
			t.Errorf("day %d: got %q, want %q", n, got, want[n])
		}
	}
	if forgotten == 0 || len(r.Ranges) > MaxDueRanges {
		t.Errorf("got %d ranges and %d forgotten days", len(r.Ranges), forgotten)
	}
}

func TestOutcome_FailureLastsUntilASuccess(t *testing.T) {
	t.Parallel()
	failed, succeeded := Run{ID: "1", State: RunState(JobFailed)}, Run{ID: "2", State: RunFinished}
	cancelled, paused := Run{ID: "3", State: RunState(JobKilled)}, Run{State: RunPaused, DueCount: 9}
	lost := Run{State: RunMissed, Cause: CauseRestore, DueCount: 1}
	for i, tc := range []struct {
		start RunState
		runs  []Run
		want  DueStatus
	}{
		{"", []Run{failed, paused, cancelled}, DueFailed},
		{"", []Run{failed, succeeded, paused, cancelled, lost}, DueSucceeded},
		{"", []Run{succeeded, failed}, DueFailed},
		{"", []Run{lost, paused}, DueUnknown},
		{"", []Run{paused}, DueNotRun},
		{RunForgotten, []Run{paused}, DueUnknown},
	} {
		o := Outcome{State: tc.start}
		for _, run := range tc.runs {
			o = o.After(&run)
		}
		if o.Status() != tc.want {
			t.Errorf("row %d: got %+v, want %s", i, o, tc.want)
		}
	}
}
