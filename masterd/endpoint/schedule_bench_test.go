package endpoint

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/recurring"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func stepKey(n int) model.JobKey { return model.JobKey{Owner: "ann", Name: fmt.Sprint("step", n)} }

func (s *scheduleState) stepCommand(n int) *replogv1.Command {
	set := &replogv1.SetSchedule{Submission: codec.SpecToProto(batchJob(stepKey(n).Name, 1, 64)), After: stepKey(n - 1).Name}
	if n == 0 {
		set.After, set.Cron, set.TimeZone = "", "0 2 * * *", "Europe/Berlin"
	}
	if err := recurring.PlanSubmission(s.View(), stepKey(n), set, s.now); err != nil {
		s.tb.Fatal(err)
	}
	return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SetSchedule{SetSchedule: set}}
}

// newPipelineState returns a chain with a past, in which each step has failed on every tenth day.
func newPipelineState(tb testing.TB, steps, days int) (s *scheduleState, dues []recurring.Due) {
	s = newScheduleState(tb, 0)
	for level := uint32(fsm.FeatureLevel2); level <= fsm.FeatureLevel4; level++ {
		s.apply(command.RaiseFeatureLevel(level))
	}
	for n := range steps {
		s.apply(s.stepCommand(n))
	}
	for j := range s.View().Schedules {
		table, _ := recurring.NewTimetable(j)
		dues, _ = table.PastRange(s.Wall().AddDate(0, 0, -days).Format(time.DateOnly), "yesterday", s.Wall())
		for i, due := range dues { // safe only because nothing has read the record
			run := model.Run{ID: "app-1", State: model.RunFinished, Period: due.Period, DueCount: 1, ScheduledTime: table.Format(due.Wall)}
			run.Due.FirstWall, run.Due.LastWall, run.StartedWall = due.Wall, due.Wall, due.Wall
			if i%10 == 0 {
				run.ID, run.State = model.JobID(fmt.Sprint("app-", i)), model.RunState(model.JobFailed)
			}
			j.Runs = append(j.Runs[max(0, len(j.Runs)-model.MaxRuns+1):], run)
			j.Schedule.Record.Update(due.Period, func(o model.Outcome) model.Outcome { return o.After(&run) })
		}
	}
	return s, dues
}

// BenchmarkPipeline reports the leader's CPU time for each command on a pipeline, without gRPC and Raft. Commands that
// change the state are applied as a dry run.
func BenchmarkPipeline(b *testing.B) {
	for _, size := range [][2]int{{10, 40}, {100, 40}, {10, 400}, {100, 400}} {
		s, dues := newPipelineState(b, size[0], size[1])
		who, last := api.Reader{Principal: "ann", Unverified: true}, stepKey(size[0]-1)
		ref, from := api.ScheduleRef{Name: last.Name}, dues[0].Period.Key.String()
		request := func(key model.JobKey, req api.RunScheduleRequest) *replogv1.Command {
			j, _ := s.View().NamedJob(key)
			r, err := s.resolveRun(b.Context(), s.View(), j, req)
			if err != nil {
				b.Fatal(err)
			}
			run := &replogv1.RunSchedule{Key: codec.JobKeyToProto(key), SubmitIndex: j.Schedule.SubmitIndex, Past: true, Token: "token"}
			if req.IsBackfill() {
				run.Backfill = r.backfill(req)
			} else {
				spec := batchJob(key.Name, 1, 64)
				spec.ScheduledTime = r.table.Format(r.dues[0].Wall)
				run.Period, run.Submission = r.table.ToProto(r.dues[0].Period), codec.SpecToProto(spec)
			}
			return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}
		}
		try := func(c *replogv1.Command) error {
			c.Tick, c.Wall = 1000, s.now
			return s.View().DryRun(c).Err()
		}
		day := dues[len(dues)-2].Period.Key.String()
		for _, tc := range []struct {
			name string
			do   func() error
		}{
			{"submit", func() error { return try(s.stepCommand(size[0] / 2)) }},
			{"show", func() error { return second(s.Schedule(who, ref)) }},
			{"page", func() error { return second(s.Pipeline(who, api.PipelineRequest{Schedule: ref})) }},
			{"status", func() error { s.listedSchedules.Store(scheduleCache{}); s.list(""); return nil }},
			{"for", func() error { return try(request(last, api.RunScheduleRequest{For: day})) }},
			{"backfill", func() error { return try(request(stepKey(0), api.RunScheduleRequest{From: from, To: "yesterday"})) }},
			{"missing", func() error {
				return try(request(last, api.RunScheduleRequest{From: from, To: "yesterday", Missing: true}))
			}},
		} {
			b.Run(fmt.Sprintf("%s/steps=%d/days=%d", tc.name, size[0], size[1]), func(b *testing.B) {
				began := cpuTime()
				for b.Loop() {
					if err := tc.do(); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric((cpuTime()-began).Seconds()*1000/float64(b.N), "cpu-ms/op")
			})
		}
	}
}

func second[T any](_ T, err error) error { return err }

func cpuTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
