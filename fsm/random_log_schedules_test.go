package fsm_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
)

// Every schedule is due once a minute. The FSM does not evaluate cron expressions.
const periodMs = 60_000

var scheduleNames = []string{"load", "clean", "report", "export"}

// chainState has the fields of model.Schedule that commits before feature level 3 lack.
type chainState struct {
	After    string
	Queued   []struct{ Wall int64 }
	Backfill struct {
		Index              uint64
		State              model.RunState
		NextWall, LastWall int64
		Next, Last         int64
	}
	Record *struct{ Daily bool }
}

// period returns the key and the end of some due times, from feature level 4. For a daily schedule, each minute stands
// for a date.
func (c chainState) period(field string, first, last int64) string {
	switch {
	case c.Record == nil:
		return ""
	case c.Record.Daily:
		const someDate = 20261202
		return fmt.Sprintf(" %s {key: %d end: %d} ", field, someDate+first/periodMs%1e6, someDate+last/periodMs%1e6+1)
	}
	return fmt.Sprintf(" %s {key: %d end: %d} ", field, first, last+periodMs)
}

// nextOfBackfill returns the leader's command with which a backfill goes on, from feature level 4.
func (g *generator) nextOfBackfill(c chainState) string {
	b, step := c.Backfill, int64(periodMs)
	if c.Record.Daily {
		step = 1
	}
	fields := fmt.Sprintf("waiting {wall: %d backfill: true backfill_index: %d} ", b.Next, near(g, b.Index))
	if key := b.Next + pick(g, 0, 0, 0, step); b.Next != 0 && key <= b.Last {
		fields += fmt.Sprintf("due_wall: %d period {key: %d end: %d}", g.lastDue(), key, key+step)
	}
	return fields
}

func chainOf(j *model.NamedJob) (c chainState) {
	if j.Schedule != nil {
		s := *j.Schedule
		s.Submission = nil
		text, _ := json.Marshal(s)
		json.Unmarshal(text, &c)
	}
	return c
}

func (c chainState) waits() bool { return len(c.Queued) > 0 || c.Backfill.State == model.RunActive }

func (g *generator) schedule(match func(*model.NamedJob) bool) *model.NamedJob {
	j := pickFrom(g, g.v.Schedules, match)
	if j.Schedule == nil {
		j.Schedule = &model.Schedule{}
	}
	return j
}

func keyOf(j *model.NamedJob) string {
	return fmt.Sprintf("key {owner: %q verified: %t name: %q}", j.Key.Owner, j.Key.Verified, j.Key.Name)
}

func (g *generator) lastDue() int64 { return g.wall() / periodMs * periodMs }

// advance moves a schedule to the first due time after now. The times before last get no run.
func (g *generator) advance(s *model.Schedule, last int64, more string) string {
	if from := s.NextDueWall; from > 0 && from <= last {
		state := map[bool]string{false: "MISSED", true: "PAUSED"}[s.Paused]
		more += fmt.Sprintf(" passed {state: %q due {first_wall: %d last_wall: %d} due_count: %d %s}", state, from, last, (last-from)/periodMs+1,
			chainOf(&model.NamedJob{Schedule: s}).period("period", from, last))
	}
	return fmt.Sprintf("advance {from_wall: %d next_due_wall: %d %s}", near(g, s.NextDueWall), g.lastDue()+periodMs, more)
}

func (g *generator) setSchedule() string {
	i := g.IntN(len(scheduleNames))
	key := model.JobKey{Owner: pick(g, "ann", "ann", "ann", "ann", "ann", g.user()), Verified: !g.anonymous, Name: scheduleNames[i]}
	old := &model.Schedule{}
	if j, ok := g.v.NamedJob(key); ok && j.Schedule != nil {
		old = j.Schedule
	}
	times := fmt.Sprintf(`cron: %q time_zone: "UTC"`, pick(g, "* * * * *", "*/1 * * * *", cmp.Or(old.Cron, "0 2 * * *"), cmp.Or(old.Cron, "0 3 * * *")))
	if i > 0 {
		times += g.maybe(85, "after: %q", pick(g, scheduleNames[i-1], scheduleNames[i-1], scheduleNames[i-1], pick(g, scheduleNames...)))
	}
	if g.v.FeatureLevel() >= 4 {
		daily := chainState{Record: &struct{ Daily bool }{true}}
		times += g.maybe(40, " also_after: %q", pick(g, scheduleNames[:max(1, i-1)]...))
		times += g.maybe(70, ` times {daily: %t covering {cron: "* * * * *" time_zone: "UTC" same: %t} covering {cron: "0 2 * * *" time_zone: "UTC" same: true} %s}`,
			!strings.HasPrefix(times, `cron: "*`), g.percent(80), g.maybe(30, "catch_up {wall: %d %s}", g.lastDue(), daily.period("period", g.lastDue(), g.lastDue())))
	}
	return g.caller(key.Owner) + fmt.Sprintf("set_schedule {submission {%s} %s %s}", g.spec(pick(g, g.theme.kinds...), key.Name, g.maybe(2, "replace: true")),
		times, g.advance(old, g.lastDue(), g.maybe(70, "changed_wall: %d", g.wall())))
}

func (g *generator) buildChain() {
	for range 16 {
		g.do(g.setSchedule())
	}
}

func (g *generator) changeSchedule() string {
	j, action := g.schedule(nil), pick(g, "pause", "pause", "delete", "resume")
	if g.v.FeatureLevel() >= 4 && g.percent(30) {
		action = pick(g, "stop-backfill", "dismiss-backfill")
	}
	if paused := g.schedule(func(j *model.NamedJob) bool { return j.Schedule.Paused }); paused.Schedule.Paused && g.percent(85) {
		j, action = paused, "resume"
	}
	return g.caller(pick(g, j.Key.Owner, j.Key.Owner, "bob")) +
		fmt.Sprintf("change_schedule {%s action: %q %s}", keyOf(j), action, g.advance(j.Schedule, g.lastDue(), fmt.Sprint("changed_wall: ", g.wall())))
}

// submission returns the job that the leader would prepare for a due time.
func (g *generator) submission(j *model.NamedJob, wall int64) string {
	spec, err := codec.DecodeSubmission(j.Schedule.Submission)
	if err != nil || g.percent(4) {
		return pick(g, "", ` refusal: "no such release" `)
	}
	spec.ScheduledTime, spec.TimeZone = time.UnixMilli(wall).UTC().Format(time.RFC3339), "UTC"
	return " submission {" + prototext.Format(codec.SpecToProto(spec)) + "} "
}

// knownDueTime mostly returns the time of a recent run of an adjacent step, so that the steps of a chain meet.
func (g *generator) knownDueTime(j *model.NamedJob) int64 {
	predecessor, anyStep := chainOf(j).After, g.percent(25)
	step := g.schedule(func(other *model.NamedJob) bool {
		return anyStep || other.Key.Name == predecessor || chainOf(other).After == j.Key.Name
	})
	if runs := step.Runs; len(runs) > 0 && g.percent(90) {
		run := runs[max(0, len(runs)-1-g.IntN(2))]
		if at, err := time.Parse(time.RFC3339, run.ScheduledTime); err == nil {
			return at.UnixMilli()
		}
	}
	return g.lastDue() - int64(g.IntN(4))*periodMs
}

func (g *generator) runSchedule() string {
	run := func(j *model.NamedJob, fields string) string {
		return fmt.Sprintf(`run_schedule {%s submit_index: %d token: "t" %s}`, keyOf(j), near(g, j.Schedule.SubmitIndex), fields)
	}
	waiting := g.schedule(func(j *model.NamedJob) bool { return chainOf(j).waits() && len(g.v.UnfinishedJobs(j.Key)) == 0 })
	if c := chainOf(waiting); c.waits() && g.percent(65) {
		wall, fields := c.Backfill.NextWall, fmt.Sprint("backfill: true backfill_index: ", near(g, c.Backfill.Index))
		if len(c.Queued) > 0 && !waiting.Schedule.Paused {
			wall, fields = c.Queued[0].Wall, fmt.Sprint("interval_ms: ", pick(g, 0, 5000, periodMs))
		} else if c.Record != nil {
			return run(waiting, g.nextOfBackfill(c))
		} else if wall != 0 && wall < c.Backfill.LastWall {
			fields += fmt.Sprint(" next_wall: ", wall+periodMs)
		}
		return run(waiting, fmt.Sprintf("waiting {wall: %d %s}", wall, fields)+g.submission(waiting, wall))
	}
	isDue := func(j *model.NamedJob) bool { return j.Schedule.NextDueWall <= g.wall() && chainOf(j).After == "" }
	if j := g.schedule(isDue); isDue(j) && g.percent(70) {
		if g.percent(5) {
			return run(j, g.advance(j.Schedule, g.lastDue(), ""))
		}
		return run(j, g.advance(j.Schedule, g.lastDue()-periodMs, "")+fmt.Sprint(" due_wall: ", g.lastDue())+
			chainOf(j).period("period", g.lastDue(), g.lastDue())+g.submission(j, g.lastDue()))
	}
	if g.percent(55) { // leave time for the runs
		return pick(g, g.placeExecutors, g.reportExecutors)()
	}
	j := g.schedule(nil)
	wall := g.knownDueTime(j)
	caller, only := g.caller(pick(g, j.Key.Owner, j.Key.Owner, "bob")), g.maybe(30, "only: true")
	if count := pick[int64](g, 0, 1, 1, 2, 2, 3, 10_001); g.percent(35) {
		c, last := chainOf(j), wall+(count-1)*periodMs
		periods := c.period("first", wall, wall) + c.period("last", last, last)
		if c.Record != nil {
			periods += g.maybe(50, "missing: true")
		}
		return caller + run(j, fmt.Sprintf("backfill {first_wall: %d last_wall: %d count: %d %s}", wall, last, count, periods)+only)
	}
	return caller + run(j, only+g.maybe(70, "past: true %s", chainOf(j).period("period", wall, wall))+g.submission(j, wall))
}

func (g *generator) rerun() string {
	j := g.job(func(j *model.Job) bool { return !isActive(j) && g.v.HasSubmission(j.ID) })
	if runs := g.schedule(nil).Runs; len(runs) > 0 && g.percent(70) {
		id := runs[max(0, len(runs)-1-g.IntN(3))].ID
		j = g.job(func(j *model.Job) bool { return j.ID == id })
	}
	if evicted := pickFrom(g, g.v.History, nil); g.percent(20) {
		j = &model.Job{ID: evicted.ID, Principal: evicted.Principal}
	}
	spec, _ := g.v.Submission(j.ID)
	if g.percent(3) {
		spec.Name = "another"
	}
	return g.caller(j.Principal) + fmt.Sprintf(`rerun {id: %q token: "t" submission {%s} %s}`,
		j.ID, prototext.Format(codec.SpecToProto(spec)), g.maybe(25, "only: true"))
}

func (g *generator) checkNamedJob() string {
	j := pickFrom(g, g.v.NamedJobs, func(j *model.NamedJob) bool { return len(j.Events) > 0 || j.Trouble != "" })
	if g.v.FeatureLevel() >= 4 && g.percent(30) { // its streams may stall
		j = pickFrom(g, g.v.NamedJobs, func(j *model.NamedJob) bool { return j.Notify != "" && j.ActiveRuns() > 0 })
	}
	if due := g.v.NamedJobsToCheck(g.tick, 1); len(due) > 0 && g.percent(80) {
		j, _ = g.v.NamedJob(due[0])
	}
	fields := g.maybe(10, `blocked: "no worker is large enough"`)
	if g.v.FeatureLevel() >= 4 && len(j.Runs) > 0 {
		run := j.Runs[g.IntN(len(j.Runs))].ID
		fields += g.maybe(40, "streams {run: %q %s}", run, g.maybe(50, `stalled: "it hangs"`))
	}
	for _, event := range j.Events {
		fields += g.maybe(70, "delivered: %d", event.Number)
	}
	return fmt.Sprintf("check_named_job {%s %s}", keyOf(j), fields)
}
