package endpoint

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/recurring"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/wire"
)

// scheduleState is a replica with schedules, and a wall clock.
type scheduleState struct {
	Views
	tb  testing.TB
	fsm *fsm.FSM
	now int64
}

// stoppedNode has a cluster clock that does not advance.
type stoppedNode struct{ Node }

func (stoppedNode) ClusterTick() int64 { return 1000 }

// newScheduleState returns n daily schedules, each with a full list of runs.
func newScheduleState(tb testing.TB, n int) *scheduleState {
	s := &scheduleState{tb: tb, fsm: fsm.New(), now: 1_800_000_000_000}
	s.Node, s.View = stoppedNode{}, s.fsm.View
	s.Wall = func() time.Time { return time.UnixMilli(s.now) }
	s.apply(command.InitCluster(model.ClusterIdentity{ID: "c", Epoch: 1, EpochID: 7}, model.DefaultSettings()))
	offer := model.Offer{Hostname: "w", GRPCAddr: "w:7073", Cores: 8, MemoryMiB: 8192}
	s.apply(command.RegisterWorker(wire.WorkerHello{Worker: "w", Incarnation: 1, Offer: offer}))
	for i := range n {
		s.set(i, fmt.Sprintf("%d %d * * *", i%60, i%24))
	}
	for j := range s.fsm.View().Schedules {
		for day := range int64(api.MaxListedRuns) {
			at := s.now - (api.MaxListedRuns-day)*fsm.DayMs
			run := model.Run{ID: "app-1", State: model.RunActive, DueCount: 1, SubmittedWall: at, StartedWall: at}
			run.Due.FirstWall, run.Due.LastWall = at, at
			j.Runs = append(j.Runs, run) // safe only because nothing has read the record
		}
	}
	return s
}

func (s *scheduleState) apply(c *replogv1.Command) {
	index := s.fsm.View().Index() + 1
	c.Tick, c.Wall, c.Proposer, c.RequestId = 1000, s.now, "test", fmt.Sprint("request-", index)
	entry, encodeErr := fsm.EncodeBatch([]*replogv1.Command{c})
	out, err := s.fsm.Apply(index, entry)
	if err := errors.Join(encodeErr, err); err != nil {
		s.tb.Fatal(err)
	}
	if err := out.Results[0].Err(); err != nil {
		s.tb.Fatal(err)
	}
}

// set creates or updates the schedule with number i.
func (s *scheduleState) set(i int, expr string) {
	const zone = "Europe/Berlin"
	key := model.JobKey{Owner: fmt.Sprint("user", i%20), Name: fmt.Sprint("job-", i)}
	old, _ := s.fsm.View().NamedJob(key)
	advance, err := recurring.Submit(old, expr, zone, s.now)
	if err != nil {
		s.tb.Fatal(err)
	}
	spec := model.JobSpec{
		Name: key.Name, Kind: model.KindBatch, Executors: 1, Completions: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
	set := &replogv1.SetSchedule{Submission: codec.SpecToProto(spec), Cron: expr, TimeZone: zone, Advance: advance}
	s.apply(&replogv1.Command{Principal: key.Owner, Kind: &replogv1.Command_SetSchedule{SetSchedule: set}})
}

func (s *scheduleState) list(user string) []api.ScheduleView {
	return s.listSchedules(s.fsm.View(), api.Reader{}, user)
}

func TestListSchedules_ReusesOnlyWhatIsUnchanged(t *testing.T) {
	s := newScheduleState(t, 3)
	check := func(when string) {
		t.Helper()
		var want []api.ScheduleView
		for j := range s.fsm.View().Schedules {
			want = append(want, s.scheduleView(api.Reader{}, j, api.MaxListedRuns))
		}
		if diff := cmp.Diff(want, s.list("")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", when, diff)
		}
	}
	first := s.list("")
	s.list("user1")
	s.now += 1000
	check("a second later")
	if again := s.list(""); &again[0].Next[0] != &first[0].Next[0] {
		t.Error("the due times of an unchanged schedule were computed again")
	}
	for _, days := range []int64{3, -3, -3, 3} { // past the due time and back, then before the submission and back
		s.now += days * fsm.DayMs
		check(fmt.Sprintf("after a step of %d days", days))
	}
	s.set(1, "@hourly")
	check("after an update")
}

func TestListSchedules_AlarmOfTheClockComesAndGoes(t *testing.T) {
	s := newScheduleState(t, 1)
	for _, step := range []struct {
		ms    int64
		alarm bool
	}{{0, false}, {-60_000, false}, {-1, true}, {-fsm.DayMs, true}, {fsm.DayMs + 1, false}} {
		s.now += step.ms
		problems := s.list("")[0].Problems
		if alarm := len(problems) > 0 && strings.HasPrefix(problems[0], api.ScheduleAheadOfClock); alarm != step.alarm {
			t.Errorf("after a step of %d ms: got %q, want an alarm: %t", step.ms, problems, step.alarm)
		}
	}
}

// BenchmarkListSchedules measures a refresh of the page with 1,000 schedules, without rendering.
func BenchmarkListSchedules(b *testing.B) {
	s := newScheduleState(b, 1000)
	s.list("")
	b.ReportAllocs()
	for b.Loop() {
		s.list("")
	}
}
