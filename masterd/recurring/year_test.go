package recurring

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	minuteMs = 60_000
	dayMs    = 24 * 60 * minuteMs
)

// yearSchedule is a schedule with an oracle that shares no code with package cron, and a ledger of its due times.
type yearSchedule struct {
	name, expr, zone string
	// matches takes a clock reading in minutes since 1970.
	matches func(reading int64) bool
	fixed   bool

	due    []int64
	ledger map[int64]model.RunState // RunActive for each time that has had a run
	// highestWall is the latest time that a leader's clock has shown in a command on the present schedule.
	highestWall int64
}

// yearSchedules finds the due times by reading each zone's clock every minute. A fixed time is due when the clock
// first reaches or passes it.
func yearSchedules(t *testing.T, from, to int64) (all []*yearSchedule) {
	t.Helper()
	const day = 24 * 60
	for _, zone := range []string{"Europe/Berlin", "America/Santiago", "Australia/Lord_Howe"} {
		location, err := time.LoadLocation(zone)
		if err != nil {
			t.Fatal(err)
		}
		own := []*yearSchedule{
			{expr: "15 2 * * *", fixed: true, matches: func(m int64) bool { return m%day == 2*60+15 }},
			{expr: "0 0 * * *", fixed: true, matches: func(m int64) bool { return m%day == 0 }},
			// Clocks change at weekends. 1 January 1970 was a Thursday.
			{expr: "*/30 1-2,23 * * sat,sun", matches: func(m int64) bool {
				return m%30 == 0 && slices.Contains([]int64{1, 2, 23}, m%day/60) && (m/day%7 == 2 || m/day%7 == 3)
			}},
		}
		var highest int64
		for wall := from - from%minuteMs; wall <= to; wall += minuteMs {
			_, offset := time.UnixMilli(wall).In(location).Zone()
			reading := (wall/1000 + int64(offset)) / 60
			for _, s := range own {
				due := !s.fixed && s.matches(reading)
				for m := highest + 1; s.fixed && highest > 0 && m <= reading; m++ {
					due = due || s.matches(m)
				}
				if due {
					s.due = append(s.due, wall)
				}
			}
			highest = max(highest, reading)
		}
		for i, s := range own {
			s.name, s.zone, s.ledger = fmt.Sprint("job", len(all)+i), zone, map[int64]model.RunState{}
		}
		all = append(all, own...)
	}
	return all
}

func (s *yearSchedule) between(first, last int64) []int64 {
	i, _ := slices.BinarySearch(s.due, first)
	j, _ := slices.BinarySearch(s.due, last+1)
	return s.due[i:max(i, j)]
}

// book enters the outcome of the due times in a span that have none. It fails unless there are count such times.
func (s *yearSchedule) book(span model.Span, count int, state model.RunState) error {
	found := 0
	for _, due := range s.between(span.FirstWall, span.LastWall) {
		if s.ledger[due] == "" {
			s.ledger[due] = state
			found++
		}
	}
	if found != count {
		return fmt.Errorf("%d due times from %s to %s are %s, but the oracle has %d without an outcome",
			count, model.RFC3339(span.FirstWall), model.RFC3339(span.LastWall), state, found)
	}
	return nil
}

// follow books what a command has changed. Runs come from the job that it has created, and reasons from the entries.
func (s *yearSchedule) follow(before, after *model.NamedJob, started *model.Job) error {
	if before.Schedule != nil && after.Schedule != nil && after.Schedule.LastDueWall < before.Schedule.LastDueWall {
		return errors.New("the mark has decreased")
	}
	if started != nil {
		due, err := time.Parse(time.RFC3339, started.Spec.ScheduledTime)
		if err == nil {
			err = s.book(model.Span{FirstWall: due.UnixMilli(), LastWall: due.UnixMilli()}, 1, model.RunActive)
		}
		if err != nil {
			return err
		}
	}
	for _, entry := range after.Runs {
		span, count := entry.Due, entry.DueCount
		for _, old := range before.Runs {
			alike := old.State == entry.State && old.Cause == entry.Cause
			if alike && old.Due.FirstWall == entry.Due.FirstWall && old.SubmittedWall == entry.SubmittedWall {
				span.FirstWall, count = old.Due.LastWall+1, count-old.DueCount
			}
		}
		if entry.ID == "" {
			if err := s.book(span, count, entry.State); err != nil {
				return err
			}
		}
	}
	return nil
}

// year injects faults into a scheduleRig.
type year struct {
	*scheduleRig
	schedules []*yearSchedule
	rand      *rand.Rand
	faults    map[string]int
	// skewUntil is the true time at which the leader's clock is corrected, and saneSince that at which it last was.
	skewUntil, saneSince int64

	proposing sync.Mutex
	network   *rand.Rand
	delayed   *replogv1.Command
	lost      int
}

// proposeUnreliably loses some proposals, loses the outcome of others, and applies some only before the next one.
//
// The loop proposes for each schedule in a goroutine of its own. A latency of less than 1 ms, which depends only on the
// schedule and the virtual time, puts these in an order that does not depend on Go's scheduler.
func (y *year) proposeUnreliably(cmd *replogv1.Command) (fsm.Result, error) {
	hash := sha256.Sum256(fmt.Append(nil, cmd.GetRunSchedule().GetKey().GetName(), y.now()))
	time.Sleep(1 + time.Duration(binary.BigEndian.Uint32(hash[:]))%(time.Millisecond-1))
	y.proposing.Lock()
	defer y.proposing.Unlock()
	if y.delayed != nil {
		y.apply(y.delayed)
		y.delayed = nil
	}
	switch y.network.Intn(60) {
	case 0:
	case 1:
		y.apply(cmd)
	case 2:
		y.delayed = cmd
	default:
		return y.apply(cmd), nil
	}
	y.lost++
	return fsm.Result{}, model.ErrOutcomeUnknown
}

func (y *year) observeCommand(before, after *fsm.View, cmd *replogv1.Command, res fsm.Result) {
	for _, s := range y.schedules {
		old, _ := before.NamedJob(annsJob(s.name))
		j, _ := after.NamedJob(annsJob(s.name))
		if old == j || old == nil {
			continue
		}
		s.highestWall = max(s.highestWall, cmd.GetWall())
		var started *model.Job
		if codec.JobKeyFromProto(cmd.GetRunSchedule().GetKey()) == j.Key {
			started, _ = after.Job(res.Job)
		}
		if err := s.follow(old, j, started); err != nil && !y.t.Failed() {
			y.t.Errorf("%q in %s at %s: %v", s.expr, s.zone, model.RFC3339(y.now()), err)
		}
	}
}

func (y *year) skew(ms, forMs int64) {
	y.skewMs.Store(ms)
	y.skewUntil, y.saneSince = y.now()+forMs, model.NeverWall
}

// fault may inject one fault, shortly before a due time.
func (y *year) fault(due int64) {
	s := y.schedules[y.rand.Intn(len(y.schedules))]
	switch n := y.rand.Intn(300); {
	case n < 15:
		y.faults["elections"]++
		time.Sleep(time.Duration(due-y.now()+y.rand.Int63n(3)-1) * time.Millisecond)
		y.elect()
	case n < 17:
		y.faults["lost quorums"]++
		y.stopLeader()
		y.skipTo(y.now() + y.rand.Int63n(dayMs))
		y.elect()
		y.saneSince = max(y.saneSince, y.now())
	case n == 17 && y.skewUntil == 0:
		y.faults["jumps ahead"]++
		y.skew(y.rand.Int63n(2*dayMs), y.rand.Int63n(dayMs))
	case n == 18 && y.skewUntil == 0:
		y.faults["jumps back"]++
		y.skew(-y.rand.Int63n(2*dayMs), y.rand.Int63n(dayMs))
	case n < 25:
		y.faults["updates and pauses"]++
		y.stopLeader() // so that the command is not outdated, which only the RPC retries
		y.submit(s.name, s.expr, s.zone)
		if n < 21 {
			y.change(s.name, model.SchedulePause)
		}
		y.elect()
	case n < 100 && y.job(s.name).Schedule.Paused:
		y.stopLeader()
		y.change(s.name, model.ScheduleResume)
		y.elect()
	}
}

// outcome returns what has become of a due time. A new leader first gives the previous run time to report its exit.
func (y *year) outcome(s *yearSchedule, due int64) model.RunState {
	booked := func() model.RunState {
		y.mu.Lock()
		defer y.mu.Unlock()
		return s.ledger[due]
	}
	pending := len(s.between(due, due)) == 1 && booked() == ""
	if pending && len(y.fsm.View().UnfinishedJobs(annsJob(s.name))) > 0 {
		time.Sleep(time.Until(y.electedAt.Add(rigWorkerTimeout + unconfirmedExitGrace + 40*time.Second)))
	}
	return booked()
}

// remedy deletes the schedules that have an alarm, and submits them again. Their due times to come are pending again.
func (y *year) remedy() {
	y.stopLeader()
	for _, s := range y.schedules {
		if AheadOfClock(y.job(s.name).Schedule, y.now()) {
			y.faults["remedies"]++
			y.change(s.name, model.ScheduleDelete)
			maps.DeleteFunc(s.ledger, func(due int64, _ model.RunState) bool { return due > y.now() })
			s.highestWall = 0
			y.submit(s.name, s.expr, s.zone)
		}
	}
	y.elect()
}

// checkAlarms checks that a schedule has an alarm if it has handled a future due time, and none unless a clock has gone
// back. It returns the schedules that a clock which was ahead may have taken past due.
func (y *year) checkAlarms(due int64) (early map[*yearSchedule]bool) {
	y.mu.Lock()
	defer y.mu.Unlock()
	early, wall := map[*yearSchedule]bool{}, y.wall().UnixMilli()
	for _, s := range y.schedules {
		early[s] = s.highestWall >= due
		needed := slices.ContainsFunc(s.between(wall+maxSkewMs+1, s.highestWall), func(due int64) bool { return s.ledger[due] != "" })
		allowed := s.highestWall > wall+maxSkewMs
		if alarm := AheadOfClock(y.job(s.name).Schedule, wall); alarm != needed && alarm != allowed {
			y.t.Errorf("%q in %s at %s: the alarm is %t", s.expr, s.zone, model.RFC3339(wall), alarm)
		}
	}
	return early
}

// pass lets one due time of any schedule pass.
func (y *year) pass(due int64, faults bool) {
	if !testtier.Full() {
		y.skipTo(due - 45_000) // longer than the loop takes to notice
	}
	time.Sleep(time.Duration(due-45_000-y.now()) * time.Millisecond)
	if y.skewUntil != 0 && y.skewUntil <= y.now() {
		y.skewMs.Store(0)
		y.skewUntil, y.saneSince = 0, y.now()
		if !faults || y.rand.Intn(2) == 0 { // or else the clock catches up
			y.remedy()
		}
	}
	early := y.checkAlarms(due)
	if faults {
		y.fault(due)
	}
	time.Sleep(time.Duration(max(0, due-y.now())+40_000) * time.Millisecond)
	for _, s := range y.schedules {
		outcome := y.outcome(s, due)
		// Recording a reason for everything would not do: a healthy leader must try each due time.
		healthy := due-y.saneSince > 5*minuteMs && !early[s] && !y.job(s.name).Schedule.Paused
		tried := outcome == model.RunActive || outcome == model.RunSkipped
		if healthy && len(s.between(due, due)) == 1 && !tried {
			y.t.Fatalf("%q in %s: %s is %q under a healthy leader", s.expr, s.zone, model.RFC3339(due), outcome)
		}
		if y.rand.Intn(10) > 0 {
			y.endRun(s.name)
		}
	}
}

// The short version skips the idle time between due times. The full one waits through it.
func TestSchedules_YearOfFaultsHasNoDueTimeMissingOrDoubled(t *testing.T) {
	withScheduleRig(t, "2027-06-01T00:00:30Z", func(t *testing.T, r *scheduleRig) {
		seed, start := testtier.FirstSeed(t), r.now()
		end := start + 380*dayMs // includes 29 February, and the times that have run a year early
		y := &year{
			scheduleRig: r, schedules: yearSchedules(t, start, end+5*dayMs), faults: map[string]int{},
			rand: rand.New(rand.NewSource(seed)), network: rand.New(rand.NewSource(seed)),
		}
		r.propose, r.observe = y.proposeUnreliably, y.observeCommand
		var times []int64
		for _, s := range y.schedules {
			r.submit(s.name, s.expr, s.zone)
			times = append(times, s.between(start, end)...)
		}
		slices.Sort(times)
		y.skew(365*dayMs, 2*dayMs)
		r.elect()
		for _, due := range slices.Compact(times) {
			if due-r.now() >= 45_000 && !t.Failed() {
				y.pass(due, due > start+4*dayMs && due < end-4*dayMs)
			}
		}
		r.stopLeader()
		outcomes := map[model.RunState]int{}
		for _, s := range y.schedules {
			r.change(s.name, model.ScheduleResume)
			for _, due := range s.between(start, end) {
				outcomes[s.ledger[due]]++
			}
		}
		alarms := len(r.warnings.takeAlarms())
		t.Logf("seed %d: %v, with %d alarms, %d lost proposals and %v", seed, outcomes, alarms, y.lost, y.faults)
		if outcomes[""] > 0 || len(outcomes) != 4 || len(y.faults) != 6 || alarms == 0 {
			t.Errorf("got the outcomes %v and the faults %v, want every kind of both, and no due time without an outcome", outcomes, y.faults)
		}
	})
}
