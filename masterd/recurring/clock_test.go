package recurring

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

// These tests give the leader a wrong clock. The rig fails each of them if a due time runs twice.

func (r *scheduleRig) skew(d time.Duration) { r.skewMs.Store(d.Milliseconds()) }

// wantAlarms compares the schedules that are ahead of the clock, by name. It also checks that the leader has logged
// each of them that many times since the last call, and no other.
func (r *scheduleRig) wantAlarms(warnings int, want ...string) {
	r.t.Helper()
	var got []string
	for j := range r.fsm.View().Schedules {
		if AheadOfClock(j.Schedule, r.wall().UnixMilli()) {
			got = append(got, j.Key.Name)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Fatalf("alarms (-want +got):\n%s", diff)
	}
	if logged := r.warnings.takeAlarms(); len(logged) != warnings*len(want) {
		r.t.Fatalf("the leader has logged %q, want %d warnings for each of %q", logged, warnings, want)
	}
}

// passHours ends the runs of a schedule, so that none of the next due times is skipped for them.
func (r *scheduleRig) passHours(name string, hours int) {
	for range hours {
		r.endRun(name)
		time.Sleep(time.Hour)
	}
}

func TestClock_FarAheadNeedsTheRemedy(t *testing.T) {
	withScheduleRig(t, "2027-01-01T12:00:00Z", func(t *testing.T, r *scheduleRig) {
		r.submit("etl", "@daily", "UTC")
		r.elect()
		time.Sleep(time.Minute)
		r.skew(365 * 24 * time.Hour)
		time.Sleep(31 * time.Second)
		early := []string{"MISSED 2027-01-02 00:00 x364", "KILLED 2028-01-01 00:00 x1"}
		r.endRun("etl")
		r.wantRuns("etl", early...)
		r.wantAlarms(0)

		r.skew(0)
		time.Sleep(31 * time.Second)
		r.wantAlarms(1, "etl")
		r.clockReads.Store(0)
		time.Sleep(24 * time.Hour)
		r.wantAlarms(0, "etl")
		if got, want := r.clockReads.Load(), int64(24*time.Hour/(30*time.Second)); got < want*9/10 || got > want*11/10 {
			t.Errorf("the loop has read the clock %d times in a day, want about %d", got, want)
		}

		for _, expr := range []string{"@daily", "@hourly"} { // an update is no remedy
			r.submit("etl", expr, "UTC")
			time.Sleep(2 * time.Hour)
			r.wantAlarms(1, "etl")
		}
		r.wantRuns("etl", early...)

		r.change("etl", model.ScheduleDelete)
		r.submit("etl", "@daily", "UTC")
		time.Sleep(12 * time.Hour)
		r.wantAlarms(0)
		r.wantRuns("etl", append(early, "ACTIVE 2027-01-03 00:00 x1")...)
	})
}

func TestClock_TimeThatRanEarlyDoesNotRunAgain(t *testing.T) {
	for _, remedy := range []bool{false, true} {
		withScheduleRig(t, "2027-01-01T00:30:00Z", func(_ *testing.T, r *scheduleRig) {
			r.submit("etl", "@hourly", "UTC")
			r.skew(2 * time.Hour)
			r.elect()
			time.Sleep(time.Minute)
			r.skew(0)
			time.Sleep(time.Minute)
			r.wantAlarms(1, "etl")
			want := []string{"MISSED 2027-01-01 01:00 x1", "KILLED 2027-01-01 02:00 x1"}
			if remedy {
				r.change("etl", model.ScheduleDelete)
				r.submit("etl", "@hourly", "UTC")
				want = append(want, "KILLED 2027-01-01 01:00 x1", "SKIPPED 2027-01-01 02:00 x1")
			}
			r.passHours("etl", 3)
			r.wantAlarms(0)
			r.wantRuns("etl", append(want, "ACTIVE 2027-01-01 03:00 x1")...)
		})
	}
}

func TestClock_BehindRaisesAnAlarmUntilItIsCorrected(t *testing.T) {
	for _, behind := range []time.Duration{2 * time.Hour, 57 * 365 * 24 * time.Hour} {
		withScheduleRig(t, "2027-01-01T00:30:00Z", func(_ *testing.T, r *scheduleRig) {
			for _, name := range []string{"ran", "resumed", "resumed behind"} {
				r.submit(name, "@hourly", "UTC")
			}
			r.change("resumed", model.SchedulePause)
			r.submit("changed", "@yearly", "UTC")
			time.Sleep(3 * time.Hour)
			r.change("resumed", model.ScheduleResume)
			r.submit("changed", "@hourly", "UTC")
			r.submit("created", "@hourly", "UTC")
			r.submit("changed behind", "@yearly", "UTC")
			r.elect()
			time.Sleep(time.Second)
			r.stopLeader()
			r.endRun("ran")
			r.endRun("resumed behind")

			r.skew(-behind)
			r.submit("changed behind", "@hourly", "UTC")
			r.change("resumed behind", model.SchedulePause)
			r.change("resumed behind", model.ScheduleResume)
			r.elect()
			all := []string{"changed", "changed behind", "created", "ran", "resumed", "resumed behind"}
			for range 2 { // each time that it goes back
				r.skew(-behind)
				time.Sleep(time.Minute)
				r.wantAlarms(1, all...)
				r.skew(0)
				time.Sleep(time.Minute)
				r.wantAlarms(0)
			}
			time.Sleep(30 * time.Minute)
			const first = "ACTIVE 2027-01-01 04:00 x1"
			r.wantRuns("resumed", "PAUSED 2027-01-01 01:00 x3", first)
			for _, name := range []string{"ran", "resumed behind"} {
				r.wantRuns(name, "MISSED 2027-01-01 01:00 x2", "KILLED 2027-01-01 03:00 x1", first)
			}
			for _, name := range all[:3] {
				r.wantRuns(name, first)
			}
		})
	}
}

func TestClock_ChangesUnderAClockThatIsAheadWaitForThatTime(t *testing.T) {
	withScheduleRig(t, "2027-01-01T00:30:00Z", func(_ *testing.T, r *scheduleRig) {
		for _, name := range []string{"paused", "resumed", "same times"} {
			r.submit(name, "@hourly", "UTC")
		}
		r.change("resumed", model.SchedulePause)
		r.submit("changed", "@yearly", "UTC")
		r.skew(3 * time.Hour)
		r.change("paused", model.SchedulePause)
		r.change("resumed", model.ScheduleResume)
		r.submit("same times", "@hourly", "UTC")
		r.submit("changed", "@hourly", "UTC")
		r.submit("created", "@hourly", "UTC")
		r.skew(0)
		r.change("paused", model.ScheduleResume)
		r.elect()
		time.Sleep(31 * time.Minute)
		r.wantAlarms(1, "changed", "created", "resumed")
		r.wantRuns("paused", "ACTIVE 2027-01-01 01:00 x1")
		r.wantRuns("same times", "ACTIVE 2027-01-01 01:00 x1")

		time.Sleep(3 * time.Hour)
		r.wantAlarms(0)
		const first = "ACTIVE 2027-01-01 04:00 x1"
		r.wantRuns("resumed", "PAUSED 2027-01-01 01:00 x3", first)
		r.wantRuns("changed", first)
		r.wantRuns("created", first)
	})
}

func TestClock_FailoverBetweenSkewedMasters(t *testing.T) {
	for skew, want := range map[time.Duration][]string{50 * time.Second: nil, 10 * time.Minute: {"etl"}} {
		withScheduleRig(t, "2027-01-01T00:30:00Z", func(_ *testing.T, r *scheduleRig) {
			r.submit("etl", "@hourly", "UTC")
			r.skew(skew)
			r.elect()
			time.Sleep(30*time.Minute - skew + time.Second)
			r.stopLeader()
			r.endRun("etl")
			r.skew(0)
			for range 2 { // each leader warns
				r.elect()
				time.Sleep(time.Second)
				r.wantAlarms(1, want...)
			}
			time.Sleep(skew + time.Hour)
			r.wantAlarms(0)
			r.wantRuns("etl", "KILLED 2027-01-01 01:00 x1", "ACTIVE 2027-01-01 02:00 x1")
		})
	}
}

func TestClock_RestoreKeepsTheAlarm(t *testing.T) {
	for _, laterTimes := range []string{"@hourly", "0 */2 * * *"} {
		withScheduleRig(t, "2027-01-01T00:30:00Z", func(t *testing.T, r *scheduleRig) {
			r.submit("etl", "@hourly", "UTC")
			backup := r.fsm.View()
			r.submit("etl", laterTimes, "UTC")
			r.skew(2 * time.Hour)
			r.elect()
			time.Sleep(time.Second)
			r.stopLeader()
			r.endRun("etl") // of 02:00
			r.skew(0)
			r.install(r.fsm.View().Restored(backup, fsm.Rollback{Wall: r.now()}))
			r.submit("etl", "@hourly", "UTC") // neither command may fail while the leader has yet to pass the mark
			r.change("etl", model.SchedulePause)
			r.change("etl", model.ScheduleResume)
			r.elect()
			time.Sleep(time.Second)
			r.wantAlarms(1, "etl")
			time.Sleep(3 * time.Hour)
			r.warnings.takeAlarms()
			r.wantAlarms(0)
			if laterTimes == "@hourly" {
				r.wantRuns("etl", "MISSED 2027-01-01 01:00 x1", "KILLED 2027-01-01 02:00 x1", "ACTIVE 2027-01-01 03:00 x1")
				return
			}
			r.wantRuns("etl", "MISSED 2027-01-01 01:00 x2", "ACTIVE 2027-01-01 03:00 x1")
			if got := r.job("etl").Runs[0].Reason; !strings.Contains(got, "may have run") {
				t.Errorf("the reason is %q, want the restore", got)
			}
		})
	}
}

func TestClock_AheadDuringARecoveryRaisesTheAlarmBeforeARunIsLost(t *testing.T) {
	withScheduleRig(t, "2027-01-01T12:00:00Z", func(_ *testing.T, r *scheduleRig) {
		r.submit("etl", "@daily", "UTC")
		r.skew(48 * time.Hour)
		r.recoverQuorum()
		r.skew(0)
		r.elect()
		time.Sleep(time.Second)
		r.wantAlarms(1, "etl")
	})
}

// The survivor lacks the runs of 01:00 and 02:00, and the first leader afterwards has not reached 02:00 by its clock.
func TestClock_BehindAfterARecoveryRepeatsNoLostRun(t *testing.T) {
	withScheduleRig(t, "2027-01-01T00:30:00Z", func(_ *testing.T, r *scheduleRig) {
		r.submit("etl", "@hourly", "UTC")
		survivor := r.fsm.Snapshot()
		r.elect()
		r.passHours("etl", 2)
		r.stopLeader()
		r.install(survivor, nil)
		r.recoverQuorum()
		r.skew(-time.Hour)
		r.elect()
		time.Sleep(time.Second)
		r.wantAlarms(1, "etl")
		time.Sleep(2 * time.Hour)
		r.wantAlarms(0)
		r.wantRuns("etl", "MISSED 2027-01-01 01:00 x2", "ACTIVE 2027-01-01 03:00 x1")
	})
}
