package recurring

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

// stepTime is one due time of one step.
type stepTime struct {
	step string
	wall int64
}

func (s stepTime) String() string { return s.step + " for " + model.RFC3339(s.wall) }

// month is a chain on a scheduleRig with one worker. Its oracle sees only jobs and users' requests.
type month struct {
	*year
	after map[string]string
	// allowed counts the runs that something has asked for: the clock, a user, or a success of the predecessor.
	allowed   map[stepTime]int
	accounted map[stepTime]bool
	only      map[model.JobID]bool
	ends      map[model.JobID]int64 // when the worker ends each job
	counts    map[string]int
	largest   int64
}

func wallOf(j *model.Job) int64 { return model.Run{ScheduledTime: j.Spec.ScheduledTime}.DueWall() }

func (m *month) observeChain(before, after *fsm.View, cmd *replogv1.Command, res fsm.Result) {
	run := cmd.GetRunSchedule()
	if job, ok := after.Job(res.Job); ok && cmd.GetKillJob() == nil {
		key, byUser := stepTime{job.Spec.Name, wallOf(job)}, cmd.GetPrincipal() == "ann"
		j, _ := before.NamedJob(job.JobKey())
		m.only[job.ID] = run.GetOnly() || cmd.GetRerun().GetOnly()
		if run.GetWaiting().GetBackfill() {
			m.only[job.ID] = j.Schedule.Backfill.Only
		}
		if !byUser {
			m.allowed[key]--
		}
		if m.allowed[key] < 0 || len(before.UnfinishedJobs(job.JobKey())) > 0 {
			m.t.Errorf("%s: %v has started unasked, before its predecessor, or beside another run", model.RFC3339(m.now()), key)
		}
		for other := range before.ActiveJobs {
			adjacent := m.after[key.step] == other.Spec.Name || m.after[other.Spec.Name] == key.step
			if adjacent && wallOf(other) == key.wall {
				m.t.Errorf("%s: %v has started beside the run of %s for that time", model.RFC3339(m.now()), key, other.Spec.Name)
			}
		}
	}
	for old := range before.ActiveJobs {
		if job, _ := after.Job(old.ID); job.State == model.JobFinished && !m.only[job.ID] {
			for step, predecessor := range m.after {
				if predecessor == job.Spec.Name {
					m.allowed[stepTime{step, wallOf(job)}]++
				}
			}
		}
	}
	m.account(after)
}

func (m *month) account(v *fsm.View) {
	for j := range v.Schedules {
		m.largest = max(m.largest, model.SizeOf(j))
		for _, run := range j.Runs {
			for _, due := range m.schedules[0].between(run.Due.FirstWall, run.Due.LastWall) {
				m.accounted[stepTime{j.Key.Name, due}] = true
			}
		}
	}
}

// act applies a command of a user or the worker, and lets the loop react before the test goes on. Otherwise the two
// would race, and a seed would not determine the month.
func (m *month) act(cmd *replogv1.Command) fsm.Result {
	defer synctest.Wait()
	return m.apply(cmd)
}

// halfHour lets the leader and the worker act.
func (m *month) halfHour(faults bool) {
	sleep := func(d time.Duration) {
		time.Sleep(d)
		synctest.Wait() // a timer of the loop may fire at the same instant
	}
	m.skipTo(m.now() + 30*minuteMs)
	sleep(40 * time.Second) // longer than the loop takes to notice
	m.work(faults)
	sleep(time.Duration(m.rand.Intn(300)) * time.Millisecond) // a fault may come before the next step starts
}

func (m *month) report(job model.JobID, id model.ExecutorID, state model.ExecutorState, cause model.Cause, code int32) {
	worker, _ := m.fsm.View().Worker("w1")
	m.act(&replogv1.Command{Kind: &replogv1.Command_ReportExecutors{ReportExecutors: &replogv1.ReportExecutors{
		Worker: "w1", Incarnation: 1, Seq: worker.ReportSeq + 1,
		Executors: []*replogv1.ExecutorReport{{Job: string(job), Executor: int32(id), State: string(state), Cause: string(cause), ExitCode: code}},
	}}})
}

// work places the waiting jobs, and ends those whose time has come. Some take longer than a day.
func (m *month) work(faults bool) {
	v := m.fsm.View()
	for job := range v.ActiveJobs {
		if job.State != model.JobWaiting {
			continue
		}
		m.ends[job.ID] = m.now() + m.rand.Int63n(90*minuteMs)
		if faults && m.rand.Intn(25) == 0 {
			m.ends[job.ID] += dayMs
			m.counts["long runs"]++
		}
		placement := codec.PlacementToProto(model.Placement{Job: job.ID, Worker: "w1", Incarnation: 1, Cores: 1, MemoryMiB: 64, Secret: "secret"})
		place := &replogv1.PlaceExecutors{Placements: []*replogv1.Placement{placement}}
		m.act(&replogv1.Command{Kind: &replogv1.Command_PlaceExecutors{PlaceExecutors: place}})
	}
	for _, e := range slices.Collect(func(yield func(*model.Executor) bool) { v.WorkerExecutors("w1", yield) }) {
		switch job, _ := v.Job(e.Job); {
		case job.State.Terminal():
			m.report(e.Job, e.ID, model.ExecutorKilled, model.CauseKill, -1)
		case m.ends[e.Job] > m.now():
		case faults && m.rand.Intn(8) == 0:
			m.counts["failures"]++
			m.report(e.Job, e.ID, model.ExecutorFailed, model.CauseApp, 3)
		default:
			m.report(e.Job, e.ID, model.ExecutorExited, model.CauseClean, 0)
		}
	}
}

// ask applies a request of the owner, and counts it if it is accepted.
func (m *month) ask(kind string, cmd *replogv1.Command) bool {
	cmd.Principal = "ann"
	accepted := m.act(cmd).Rejection == model.RejectNone
	if accepted {
		m.counts[kind]++
	}
	return accepted
}

func (m *month) backfill(j *model.NamedJob, past []int64) {
	first := m.rand.Intn(len(past))
	dues := past[first:min(len(past), first+1+m.rand.Intn(5))]
	run := &replogv1.RunSchedule{
		Key: codec.JobKeyToProto(j.Key), SubmitIndex: j.Schedule.SubmitIndex, Only: m.rand.Intn(4) == 0,
		Backfill: &replogv1.BackfillRange{FirstWall: dues[0], LastWall: dues[len(dues)-1], Count: int64(len(dues))},
	}
	m.stopLeader() // the oracle is not safe for concurrent use
	if m.ask("backfills", &replogv1.Command{Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}) {
		for _, due := range dues {
			m.allowed[stepTime{j.Key.Name, due}]++
		}
	}
	m.elect()
}

func (m *month) rerun(j *model.NamedJob) {
	id := j.Runs[m.rand.Intn(len(j.Runs))].ID
	if spec, err := m.fsm.View().Submission(id); err == nil {
		rerun := &replogv1.Rerun{Id: string(id), Submission: codec.SpecToProto(spec), Token: "token", Only: m.rand.Intn(4) == 0}
		m.ask("reruns", &replogv1.Command{Kind: &replogv1.Command_Rerun{Rerun: rerun}})
	}
}

func (m *month) chainFault(backup *fsm.View) {
	j := m.job([]string{"ingest", "ingest", "transform", "check"}[m.rand.Intn(4)])
	past := m.schedules[0].between(0, m.now())
	switch n := m.rand.Intn(600); {
	case len(j.Runs) == 0:
	case n < 30:
		m.counts["failovers"]++
		m.elect()
	case n < 32:
		m.counts["outages"]++
		m.stopLeader()
		m.skipTo(m.now() + m.rand.Int63n(2*dayMs))
		m.elect()
	case n < 40:
		m.backfill(j, past)
	case n < 55:
		m.rerun(j)
	case n < 60:
		for _, id := range m.fsm.View().UnfinishedJobs(j.Key) {
			m.ask("kills", &replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(id)}}})
		}
	case n < 66:
		m.counts["restores"]++
		m.stopLeader()
		m.install(m.fsm.View().Restored(backup, fsm.Rollback{Wall: m.now(), Tick: m.now()}))
		m.account(m.fsm.View())
		m.elect()
	}
}

func (r *scheduleRig) submitStep(name, after string) {
	r.t.Helper()
	spec := model.JobSpec{
		Name: name, Kind: model.KindBatch, Executors: 1, Completions: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
	set := &replogv1.SetSchedule{Submission: codec.SpecToProto(spec), After: after, Advance: SubmitStep(nil, r.now())}
	r.must(&replogv1.Command{Kind: &replogv1.Command_SetSchedule{SetSchedule: set}})
}

// The clocks skip the chain's time on 28 March.
func TestSimChain_MonthOfFaultsRunsEachStepOnceAndInOrder(t *testing.T) {
	total := map[string]int{}
	for seed := range int64(testtier.Size(3, 40)) {
		withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
			seed, start := seed+testtier.FirstSeed(t), r.now()
			end := start + 31*dayMs
			m := &month{
				year: &year{
					scheduleRig: r, schedules: yearSchedules(t, start, end+10*dayMs)[:1],
					rand: rand.New(rand.NewSource(seed)), network: rand.New(rand.NewSource(seed)),
				},
				after:   map[string]string{"transform": "ingest", "check": "transform", "export": "ingest"},
				allowed: map[stepTime]int{}, accounted: map[stepTime]bool{}, only: map[model.JobID]bool{}, ends: map[model.JobID]int64{}, counts: total,
			}
			m.run(end)
			total["runs"] += len(m.only)
			for _, due := range m.schedules[0].between(start, end) {
				for j := range r.fsm.View().Schedules {
					if key := (stepTime{j.Key.Name, due}); !m.accounted[key] {
						t.Errorf("seed %d: %v has neither a run nor a reason", seed, key)
					}
				}
			}
			if m.largest > 24<<10 {
				t.Errorf("seed %d: a step's record grew to %d bytes", seed, m.largest)
			}
		})
	}
	t.Log(total)
	for kind := range strings.SplitSeq("runs,long runs,failures,failovers,outages,backfills,reruns,kills,restores", ",") {
		if total[kind] == 0 {
			t.Errorf("there were no %s", kind)
		}
	}
}

// run injects faults until end, and then lets the chain catch up.
func (m *month) run(end int64) {
	first := m.schedules[0]
	m.propose, m.observe = m.proposeUnreliably, m.observeChain
	m.must(command.RaiseFeatureLevel(fsm.FeatureLevel2))
	m.must(command.RaiseFeatureLevel(fsm.FeatureLevel3))
	offer := &replogv1.Offer{Hostname: "host", GrpcAddr: "127.0.0.1:1", SerfAddr: "127.0.0.1:2", Cores: 8, MemoryMib: 4096}
	worker := &replogv1.RegisterWorker{Id: "w1", Incarnation: 1, BootId: "boot", Offer: offer}
	m.must(&replogv1.Command{Kind: &replogv1.Command_RegisterWorker{RegisterWorker: worker}})
	m.submit("ingest", first.expr, first.zone)
	for _, step := range []string{"transform", "check", "export"} {
		m.submitStep(step, m.after[step])
	}
	for _, due := range first.due {
		m.allowed[stepTime{"ingest", due}] = 1
	}
	m.elect()
	for backup := m.fsm.View(); m.now() < end+6*dayMs && !m.t.Failed(); {
		m.halfHour(m.now() < end)
		if m.rand.Intn(40) == 0 {
			backup = m.fsm.View()
		}
		if m.now() < end {
			m.chainFault(backup)
		}
	}
	m.stopLeader()
	for j := range m.fsm.View().Schedules {
		if j.Schedule.Backfill.Active() {
			m.t.Errorf("the backfill of %s has not ended: %+v", j.Key.Name, j.Schedule.Backfill)
		}
	}
}

func TestPastRange(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 9, 10, 0, 30, 0, 0, time.UTC)
	for _, tc := range []struct{ expr, zone, from, to, want string }{
		{"0 2 * * *", "Europe/Berlin", "2026-12-21", "2026-12-27", "7 from 2026-12-21T02:00:00+01:00"},
		{"30 2 * * *", "Europe/Berlin", "2027-03-28", "2027/3/28", "1 from 2027-03-28T03:00:00+02:00"},
		{"30 2 * * *", "Europe/Berlin", "2026-10-25 02:30", "2026-10-26 02:30", "2 from 2026-10-25T02:30:00+02:00"},
		{"30 2 * * *", "Europe/Berlin", "2026-03-29 02:30", "2026-03-29 02:30", "1 from 2026-03-29T03:00:00+02:00"},
		{"@hourly", "Europe/Berlin", "2026-10-25 02:00 +01:00", "2026-10-25 03:00", "2 from 2026-10-25T02:00:00+01:00"},
		{"@hourly", "Europe/Berlin", "2026-10-25", "2026-10-25", "25 from 2026-10-25T00:00:00+02:00"},
		{"@hourly", "America/Santiago", "2027-09-05", "2027-09-05", "23 from 2027-09-05T01:00:00-03:00"},
		{"0 2 * * *", "Europe/Berlin", "yesterday", "Today", "2 from 2027-09-09T02:00:00+02:00"},
		{"0 2 * * *", "Asia/Tokyo", "2026-12-24T17:00:00Z", "2026-12-25 02:00", "1 from 2026-12-25T02:00:00+09:00"},
		{"0 3 * * *", "Europe/Berlin", "yesterday", "today", "2027-09-10T03:00:00+02:00 is in the future"},
		{"0 2 * * *", "UTC", "2026-12-27", "2026-12-21", "swap the two"},
		{"0 2 * * *", "UTC", "2026-12-21 03:00", "2026-12-21 03:00", "next due at 2026-12-22T02:00:00Z"},
		{"0 2 * * *", "UTC", "21.12.2026", "today", `"21.12.2026" must be a date`},
		{"* * * * *", "UTC", "0001-01-01", "today", "more than 10000 due times"},
	} {
		paused := model.Run{State: model.RunPaused, Due: model.Span{FirstWall: 1, LastWall: now.UnixMilli()}, DueCount: 1000}
		table, err := NewTimetable(&model.NamedJob{Runs: []model.Run{paused}, Schedule: &model.Schedule{Cron: tc.expr, TimeZone: tc.zone}})
		if err != nil {
			t.Fatal(err)
		}
		dues, err := table.PastRange(tc.from, tc.to, now)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(len(dues), " from ", table.Format(dues[0].Wall))
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s in %s from %s to %s: got %q, want %q", tc.expr, tc.zone, tc.from, tc.to, got, tc.want)
		}
	}
}
