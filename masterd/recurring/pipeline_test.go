package recurring

import (
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

// cell is a step and a date.
type cell struct{ step, date string }

// cellHistory is what the oracle knows of a cell.
type cellHistory struct {
	jobs int
	// good is set if the last job that wrote has succeeded, and no earlier step has succeeded since.
	good bool
	// wrote is like good, but ignores the earlier steps.
	wrote bool
	// newInput is set from a predecessor's success until the next start.
	newInput bool
	// requests holds the backfills that may still start the cell once, by log index. The value is that of --missing.
	requests map[uint64]bool
	// owed is set until the cell has run: by a backfill's request, and again if the backfill stops before the date.
	owed bool
	// events lists the requests, starts and ends, for the message of a failure.
	events []string
}

// pipelineMonth is a pipeline with joins. Its oracle sees only jobs and users' requests, and reads no record.
type pipelineMonth struct {
	*month
	steps  []string
	before map[string][]string
	cells  map[cell]*cellHistory
	active map[model.JobID]cell
	// backfills holds the log index of each step's active backfill.
	backfills map[string]uint64
	backup    *fsm.View
	// beforeAtBackup is before at the time of the backup.
	beforeAtBackup map[string][]string
	// If reshapes is set, steps get other predecessors, and a restore may undo that or a move of the hour.
	reshapes bool
}

func newPipelineMonth(r *scheduleRig, seed int64, level uint32) *pipelineMonth {
	m := &pipelineMonth{
		month: &month{
			year: &year{scheduleRig: r, rand: rand.New(rand.NewSource(seed)), network: rand.New(rand.NewSource(seed))},
			only: map[model.JobID]bool{}, ends: map[model.JobID]int64{}, counts: map[string]int{},
		},
		before: map[string][]string{}, cells: map[cell]*cellHistory{}, active: map[model.JobID]cell{},
		backfills: map[string]uint64{},
	}
	for next := uint32(fsm.FeatureLevel2); next <= level; next++ {
		m.must(command.RaiseFeatureLevel(next))
	}
	offer := &replogv1.Offer{Hostname: "host", GrpcAddr: "127.0.0.1:1", SerfAddr: "127.0.0.1:2", Cores: 16, MemoryMib: 4096}
	worker := &replogv1.RegisterWorker{Id: "w1", Incarnation: 1, BootId: "boot", Offer: offer}
	m.must(&replogv1.Command{Kind: &replogv1.Command_RegisterWorker{RegisterWorker: worker}})
	m.observe = m.observeJobs
	return m
}

// set submits a step with "CRON in ZONE" or "after A B".
func (m *pipelineMonth) set(name, when string) error {
	spec := model.JobSpec{
		Name: name, Kind: model.KindBatch, Executors: 1, Completions: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
	set, after := &replogv1.SetSchedule{Submission: codec.SpecToProto(spec)}, []string(nil)
	if names, ok := strings.CutPrefix(when, "after "); ok {
		after = strings.Fields(names)
		set.After, set.AlsoAfter = after[0], after[1:]
	} else {
		set.Cron, set.TimeZone, _ = strings.Cut(when, " in ")
	}
	if err := PlanSubmission(m.fsm.View(), annsJob(name), set, m.now()); err != nil {
		return err
	}
	err := m.act(&replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SetSchedule{SetSchedule: set}}).Err()
	if err == nil {
		for _, due := range set.GetTimes().GetCatchUp() {
			h := m.cell(name, model.DueKey(due.GetPeriod().GetKey()).String())
			h.newInput = h.newInput || h.jobs == 0
		}
		m.before[name] = after
		if !slices.Contains(m.steps, name) {
			m.steps = append(m.steps, name)
		}
	}
	return err
}

// build takes pairs of arguments for set.
func (m *pipelineMonth) build(pairs ...string) {
	m.t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if err := m.set(pair[0], pair[1]); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *pipelineMonth) cell(step, date string) *cellHistory {
	if m.cells[cell{step, date}] == nil {
		m.cells[cell{step, date}] = &cellHistory{requests: map[uint64]bool{}}
	}
	return m.cells[cell{step, date}]
}

func (m *pipelineMonth) note(h *cellHistory, event ...any) {
	h.events = append(h.events, model.RFC3339(m.now())+" "+fmt.Sprintln(event...))
}

func (m *pipelineMonth) follows(step, earlier string) bool {
	return slices.ContainsFunc(m.before[step], func(name string) bool { return name == earlier || m.follows(name, earlier) })
}

// claimedBackfill returns the log index of the backfill for which the FSM says that it starts a run, or 0. The oracle
// checks that claim against the requests. It cannot guess, because several backfills may have asked for one cell.
func claimedBackfill(before *fsm.View, run *replogv1.RunSchedule) uint64 {
	if j, ok := before.NamedJob(codec.JobKeyFromProto(run.GetKey())); ok && run.GetWaiting() != nil {
		next, _ := before.NextWaitingRun(j)
		return max(next.BackfillIndex, run.GetWaiting().GetBackfillIndex()) // the second is for feature level 3
	}
	return 0
}

func (m *pipelineMonth) observeJobs(before, after *fsm.View, cmd *replogv1.Command, res fsm.Result) {
	m.observeEnds(after)
	m.observeStops(after)
	job, ok := after.Job(res.Job)
	if !ok || cmd.GetKillJob() != nil {
		return
	}
	c := cell{job.Spec.Name, job.Spec.ScheduledTime[:10]}
	h, backfill := m.cell(c.step, c.date), claimedBackfill(before, cmd.GetRunSchedule())
	m.note(h, "start of", job.ID, "by", cmd.GetPrincipal(), "for backfill", backfill, "only:", cmd.GetRerun().GetOnly())
	fail := func(what string) { m.t.Errorf("%v has started %s:\n%s", c, what, strings.Join(h.events, "")) }
	m.only[job.ID] = cmd.GetRerun().GetOnly()
	isRegular := h.jobs == 0 && len(m.before[c.step]) == 0
	missing, requested := h.requests[backfill]
	switch {
	case backfill != 0 && !requested:
		fail("for a backfill that has not asked for it, or has run it already")
	case missing && h.good && !h.owed:
		fail("for --missing, although it is complete")
	case backfill == 0 && cmd.GetRerun() == nil && !isRegular && !h.newInput:
		fail("unasked")
	}
	delete(h.requests, backfill)
	h.jobs++
	h.newInput = h.newInput && m.only[job.ID] // the later steps still need a run that they follow
	for _, step := range m.steps {
		adjacent := slices.Contains(m.before[c.step], step) || slices.Contains(m.before[step], c.step)
		earlier := m.follows(c.step, step) && !m.only[job.ID]
		for _, id := range before.UnfinishedJobs(annsJob(step)) {
			other, _ := before.Job(id)
			conflicts := other.Spec.ScheduledTime[:10] == c.date && (adjacent || earlier)
			if step == c.step || conflicts {
				fail("beside " + step)
			}
		}
		// A rerun may repeat a run that had no input either.
		excused := cmd.GetRerun() != nil && m.cell(step, c.date).jobs == 0
		if j, _ := before.NamedJob(annsJob(step)); m.reshapes && h.owed { // a user may ask for a run on unknown input
			excused = excused || j.OutcomeOf(model.KeyOfScheduledTime(job.Spec.ScheduledTime, true)).Status() == model.DueUnknown
		}
		if adjacent && earlier && !m.cell(step, c.date).good && !excused {
			fail("without its input from " + step)
		}
	}
	m.active[job.ID] = c
}

func (m *pipelineMonth) observeEnds(v *fsm.View) {
	for _, id := range slices.Sorted(maps.Keys(m.active)) {
		c := m.active[id]
		job, found := v.Job(id)
		if found && !job.State.Terminal() {
			continue
		}
		delete(m.active, id)
		h := m.cell(c.step, c.date)
		if found {
			m.note(h, id, "is", job.State)
		}
		if found && job.State == model.JobKilled && job.StartedWall == 0 {
			continue
		}
		h.good, h.owed = found && job.State == model.JobFinished, false
		h.wrote = h.good
		for _, step := range m.steps {
			if later := m.cell(step, c.date); h.good && !m.only[id] && m.follows(step, c.step) {
				later.good = false
				if slices.Contains(m.before[step], c.step) {
					later.newInput = true
					m.note(later, "success of", c.step)
				}
			}
		}
	}
}

// observeStops withdraws the requests of the backfills that have ended. What they were to repeat is left to --missing.
func (m *pipelineMonth) observeStops(v *fsm.View) {
	for step, index := range m.backfills {
		j, _ := v.NamedJob(annsJob(step))
		if j.Schedule.Backfill.Active() {
			continue
		}
		stopped := j.Schedule.Backfill == nil || j.Schedule.Backfill.State != model.RunFinished // nil after a restore
		delete(m.backfills, step)
		for c, h := range m.cells {
			missing, requested := h.requests[index]
			delete(h.requests, index)
			for _, other := range m.steps {
				affected := other == step || m.follows(other, step)
				if stopped && requested && !missing && affected {
					m.cell(other, c.date).owed = true
				}
			}
		}
	}
}

// fill asks for a backfill as the endpoint does, and returns its plan, or nil if it is refused.
func (m *pipelineMonth) fill(step, from, to string, missing bool) *api.RunPlan {
	m.stopLeader()
	defer m.elect()
	j := m.job(step)
	table, _ := NewTimetable(j)
	dues, err := table.PastRange(from, to, m.wall())
	if err != nil {
		m.t.Fatal(err)
	}
	plan, _ := table.Plan(m.t.Context(), model.NewBackfillScope(m.fsm.View().Pipeline(j), step, missing, false), dues)
	first, last := dues[0], dues[len(dues)-1]
	run := &replogv1.RunSchedule{Key: codec.JobKeyToProto(j.Key), SubmitIndex: j.Schedule.SubmitIndex, Backfill: &replogv1.BackfillRange{
		FirstWall: first.Wall, LastWall: last.Wall, First: table.ToProto(first.Period), Last: table.ToProto(last.Period),
		Count: int64(plan.DueCount), Missing: missing,
	}}
	if !m.ask(fmt.Sprint("backfills with missing ", missing), &replogv1.Command{Kind: &replogv1.Command_RunSchedule{RunSchedule: run}}) {
		return nil
	}
	index := m.fsm.View().Index()
	m.backfills[step] = index
	for _, due := range dues {
		for _, other := range m.steps {
			h, later := m.cell(other, table.Label(due.Period.Key)[:10]), other == step || m.follows(other, step)
			related := later || m.follows(step, other) || m.reshapes // --missing also covers a step that joins later
			completes := missing && related
			if other == step || completes {
				h.requests[index] = missing
				m.note(h, "backfill", index, "of", step, "from", from, "to", to, "missing:", missing)
			}
			if later && !missing {
				h.owed = true
			}
		}
	}
	return plan
}

// pass lets the leader and the worker act for some hours.
func (m *pipelineMonth) pass(hours int, faults bool) {
	for range 2 * hours {
		m.halfHour(faults)
		if faults && !m.t.Failed() {
			m.pipelineFault()
		}
	}
}

func (m *pipelineMonth) daysAgo(n int) string {
	return m.wall().UTC().AddDate(0, 0, -n).Format(time.DateOnly)
}

func (m *pipelineMonth) pipelineFault() {
	j, ago := m.job(m.steps[m.rand.Intn(len(m.steps))]), 2+m.rand.Intn(8)
	switch n := m.rand.Intn(600); {
	case n < 30:
		m.counts["failovers"]++
		m.elect()
	case n < 31:
		m.counts["outages"]++
		m.stopLeader()
		m.skipTo(m.now() + m.rand.Int63n(2*dayMs))
		m.elect()
	case n < 41:
		m.fill(j.Key.Name, m.daysAgo(ago+m.rand.Intn(4)), m.daysAgo(ago), n%2 == 0)
	case n < 55 && len(j.Runs) > 0:
		id := j.Runs[m.rand.Intn(len(j.Runs))].ID
		if spec, err := m.fsm.View().Submission(id); err == nil {
			table, _ := NewTimetable(j)
			rerun := &replogv1.Rerun{Id: string(id), Submission: codec.SpecToProto(spec), Token: "token", Only: n%4 == 0}
			rerun.Period = table.ToProto(table.DueOfJob(id, spec.ScheduledTime).Period)
			m.ask("reruns", &replogv1.Command{Kind: &replogv1.Command_Rerun{Rerun: rerun}})
		}
	case n < 75:
		for _, id := range m.fsm.View().UnfinishedJobs(j.Key) {
			m.ask("kills", &replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(id)}}})
		}
	case n < 81:
		m.counts["moves"]++
		m.stopLeader()
		m.build([]string{"east", "west"}[n%2], m.randomTime())
		if !m.reshapes {
			m.backup = nil // its restore would make the days since unknown
		}
		m.elect()
	case n < 85 && m.backup != nil:
		m.counts["restores"]++
		m.stopLeader()
		m.install(m.fsm.View().Restored(m.backup, fsm.Rollback{Wall: m.now(), Tick: m.now()}))
		m.before = maps.Clone(m.beforeAtBackup)
		for _, h := range m.cells {
			m.note(h, "restore")
		}
		m.observeEnds(m.fsm.View())
		m.observeStops(m.fsm.View())
		m.elect()
	case n < 95 && m.reshapes:
		m.stopLeader()
		if m.set("join", []string{"after diamond west", "after west diamond", "after diamond", "after west"}[n%4]) == nil {
			m.counts["new predecessors"]++
		}
		m.elect()
	case n >= 570:
		m.backup, m.beforeAtBackup = m.fsm.View(), maps.Clone(m.before)
	}
}

func (m *pipelineMonth) randomTime() string {
	zones := []string{"Pacific/Kiritimati", "Asia/Tokyo", "Europe/Berlin", "America/Los_Angeles", "Pacific/Pago_Pago"}
	return fmt.Sprintf("30 %d * * * in %s", []int{0, 2, 12, 23}[m.rand.Intn(4)], zones[m.rand.Intn(len(zones))])
}

func (m *pipelineMonth) jobs() (n int) {
	for _, h := range m.cells {
		n += h.jobs
	}
	return n
}

// wantJobs compares the number of jobs that a step has had for consecutive dates.
func (m *pipelineMonth) wantJobs(step, from string, want ...int) {
	m.t.Helper()
	first, _ := time.Parse(time.DateOnly, from)
	var got []int
	for i := range want {
		got = append(got, m.cell(step, first.AddDate(0, 0, i).Format(time.DateOnly)).jobs)
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("%s has had %v jobs for the days from %s, want %v", step, got, from, want)
	}
}

// newJoinedMonth returns a diamond and a join, with an unreliable leader. It adds what happens to counts.
func newJoinedMonth(r *scheduleRig, seed int64, counts map[string]int) *pipelineMonth {
	m := newPipelineMonth(r, seed, fsm.FeatureLevel4)
	m.counts, m.propose = counts, m.proposeUnreliably
	m.build("east", "0 2 * * * in Asia/Tokyo", "west", "0 23 * * * in America/Los_Angeles", "left", "after east",
		"right", "after east", "middle", "after left", "diamond", "after right middle", "join", "after diamond west")
	m.elect()
	return m
}

func TestSimPipeline_SeedDeterminesEveryCommand(t *testing.T) {
	var logs [2][]string
	for i := range logs {
		withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
			m := newJoinedMonth(r, testtier.FirstSeed(t), map[string]int{})
			m.stopLeader()
			m.observe = func(before, after *fsm.View, cmd *replogv1.Command, res fsm.Result) {
				m.observeJobs(before, after, cmd, res)
				logs[i] = append(logs[i], fmt.Sprintln(cmd.GetWall(), cmd.GetRunSchedule().GetKey().GetName(), res.Job, res.Rejection))
			}
			m.elect()
			m.pass(5*24, true)
		})
	}
	if diff := cmp.Diff(logs[0], logs[1]); diff != "" || len(logs[0]) < 50 {
		t.Errorf("two runs of %d commands differ (-first +second):\n%s", len(logs[0]), diff)
	}
}

// The clocks change on 14 March in Los Angeles, and on 28 March in Berlin.
func TestSimPipeline_OneMissingMakesAMonthOfFaultsWhole(t *testing.T) {
	total := map[string]int{}
	for seed := range int64(testtier.Size(2, 40)) {
		seed += testtier.FirstSeed(t)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
				m := newJoinedMonth(r, seed, total)
				m.pass(31*24, true)
				last := m.daysAgo(0)
				m.pass(6*24, false)
				plan := m.fill("join", "2027-02-25", last, true)
				if plan == nil || !plan.Whole() {
					t.Fatalf("got the plan %+v, want one that completes every day", plan)
				}
				total["missing runs"] += plan.RunCount
				m.finishBackfill("join")
				for day := time.Date(2027, 2, 25, 0, 0, 0, 0, time.UTC); day.Format(time.DateOnly) <= last; day = day.AddDate(0, 0, 1) {
					for _, step := range m.steps {
						if h := m.cell(step, day.Format(time.DateOnly)); !h.good {
							t.Errorf("%s is not complete for %s: %+v", step, day.Format(time.DateOnly), h)
						}
					}
				}
				if again := m.fill("east", "2027-02-25", last, true); again == nil || again.RunCount > 0 || !again.Whole() {
					t.Errorf("a second --missing has the plan %+v", again)
				}
				for _, step := range m.steps {
					if s := m.job(step).Schedule; len(s.Stopped) > 0 || len(s.Record.Ranges) > 20 {
						t.Errorf("%s still has the backfills %+v and the ranges %+v", step, s.Stopped, s.Record.Ranges)
					}
				}
				total["runs"] += m.jobs()
			})
		})
	}
	t.Log(total)
	const kinds = "runs,long runs,failures,failovers,outages,backfills with missing true,backfills with missing false,reruns,kills,moves,restores"
	for kind := range strings.SplitSeq(kinds, ",") {
		if total[kind] == 0 {
			t.Errorf("there were no %s", kind)
		}
	}
}

// Such a restore makes days unknown. It must neither repeat a day unasked, nor hide one that is incomplete.
func TestSimPipeline_RestoreAcrossOtherTimesAndJoinsRepeatsNothing(t *testing.T) {
	total := map[string]int{}
	for seed := range int64(testtier.Size(1, 12)) {
		seed += testtier.FirstSeed(t)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
				m := newJoinedMonth(r, seed, total)
				m.reshapes = true
				m.pass(20*24, true)
				last := m.daysAgo(0)
				m.pass(6*24, false)
				for _, step := range []string{"west", "diamond", "join"} {
					m.fill(step, "2027-03-01", last, true)
					m.finishBackfill(step)
				}
				for c, h := range m.cells {
					key := model.KeyOfScheduledTime(c.date+"T00:00:00Z", true)
					if o := m.job(c.step).OutcomeOf(key); o.Status() == model.DueSucceeded && !h.wrote {
						t.Errorf("%v counts as succeeded:\n%s", c, strings.Join(h.events, ""))
					}
				}
			})
		})
	}
	if total["restores"] == 0 || total["moves"] == 0 || total["new predecessors"] == 0 {
		t.Errorf("got the faults %v, want restores, moves and new predecessors", total)
	}
}

func (m *pipelineMonth) finishBackfill(step string) {
	for hours := 0; m.job(step).Schedule.Backfill.Active() && hours < 40*24; hours++ {
		m.pass(1, false)
	}
}

func TestSimPipeline_RestoreAcrossAMoveKeepsALongBackfillFromRunningAgain(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * * in UTC")
		m.fill("a", "2027-01-01", "2027-01-03", false)
		m.finishBackfill("a")
		m.fill("a", "2027-01-01", "2027-01-03", false) // the backup owes a repeat of these days
		m.change("a", model.ScheduleStopBackfill)
		backup := m.fsm.View()
		m.fill("a", "2027-01-01", "2027-02-09", false)
		m.finishBackfill("a")
		m.stopLeader()
		m.build("a", "0 3 * * * in UTC")
		m.install(m.fsm.View().Restored(backup, fsm.Rollback{Wall: m.now(), Tick: m.now()}))
		if plan := m.fill("a", "2027-01-01", "2027-02-09", true); plan.RunCount > 0 || len(plan.Unknown) != 1 {
			t.Errorf("got %+v, want no runs, and the days before the latest entries unknown", plan)
		}
	})
}

func TestSimPipeline_RestoreOfMoreDueDaysRunsTheComingOnes(t *testing.T) {
	withScheduleRig(t, "2027-02-28T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * * in UTC")
		backup := m.fsm.View()
		m.build("a", "0 2 1 * * in UTC")
		m.elect()
		m.pass(24, false)
		m.stopLeader()
		m.install(m.fsm.View().Restored(backup, fsm.Rollback{Wall: m.now(), Tick: m.now()}))
		m.elect()
		m.pass(48, false)
		m.wantJobs("a", "2027-03-01", 1, 1, 1)
	})
}

func TestSimPipeline_DismissedRepeatDoesNotRunWithAnEarlierBackfill(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * * in UTC", "b", "after a")
		m.fill("a", "2027-03-02", "2027-03-03", false)
		m.finishBackfill("a")
		m.fill("b", "2027-03-01", "2027-03-03", true)
		m.change("b", model.ScheduleStopBackfill)
		m.fill("a", "2027-03-02", "2027-03-03", false)
		m.change("a", model.ScheduleStopBackfill)
		m.change("a", model.ScheduleDismissBackfill)
		m.fill("b", "2027-03-01", "2027-03-03", true)
		m.finishBackfill("b")
		m.wantJobs("a", "2027-03-01", 1, 1, 1)
	})
}

// wantStopped compares the first date that each stopped backfill of a step has left, and the step that has stopped it.
func (m *pipelineMonth) wantStopped(step string, want ...string) {
	m.t.Helper()
	var got []string
	for _, b := range m.job(step).Schedule.StoppedBackfills() {
		got = append(got, fmt.Sprint(b.Remainder().Key, " ", b.StoppedBy))
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("%s has the stopped backfills %q, want %q", step, got, want)
	}
}

// killOnceRunning places the job of a step for a date, and kills it.
func (m *pipelineMonth) killOnceRunning(step, date string) {
	m.t.Helper()
	m.passUntilRunning(step, date)
	m.work(false)
	m.endRun(step)
}

func TestSimPipeline_BackfillStaysFlaggedAtAFailureOfItsLastStep(t *testing.T) {
	for _, to := range []string{"2027-03-02", "2027-03-04"} {
		withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
			m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
			m.build("a", "0 2 * * * in UTC", "b", "after a")
			m.fill("a", "2027-03-01", to, false)
			m.killOnceRunning("b", "2027-03-02")
			m.wantStopped("a", "2027-03-02 b")
			m.fill("a", "2027-03-02", to, true)
			m.wantStopped("a")
			m.finishBackfill("a")
			m.wantStopped("a")
		})
	}
}

func TestSimPipeline_BlockedContinuationLeavesTheBackfillFlagged(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * * in UTC", "b", "after a", "c", "after b")
		m.fill("a", "2027-03-01", "2027-03-03", false)
		m.killOnceRunning("a", "2027-03-02")
		m.change("b", model.SchedulePause)
		m.fill("a", "2027-03-02", "2027-03-03", true)
		m.finishBackfill("a")
		m.wantStopped("a", "2027-03-02 a")

		m.change("b", model.ScheduleResume)
		m.fill("a", "2027-03-02", "2027-03-03", true)
		m.killOnceRunning("b", "2027-03-03")
		m.wantStopped("a", "2027-03-03 b") // the continuation has taken the place of the first
		m.fill("a", "2027-03-03", "2027-03-03", true)
		m.finishBackfill("a")
		m.wantStopped("a")
		m.wantJobs("c", "2027-03-01", 1, 1, 1)
	})
}

func TestSimPipeline_ContinuationWithoutItsInputLeavesTheBackfillFlagged(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * * in UTC", "other", "0 2 * * * in UTC", "join", "after a other")
		m.fill("a", "2027-03-01", "2027-03-02", false)
		m.killOnceRunning("a", "2027-03-01")
		m.fill("a", "2027-03-01", "2027-03-02", true)
		m.finishBackfill("a")
		m.wantJobs("a", "2027-03-01", 2, 1)
		m.wantStopped("a", "2027-03-01 a")
		m.fill("join", "2027-03-01", "2027-03-02", true)
		m.finishBackfill("join")
		m.wantStopped("a")
	})
}

// At noon, early has run for today, late is still to come, and new has been created too late for today.
func TestSimPipeline_OtherPredecessorsKeepToday(t *testing.T) {
	for _, tc := range []struct {
		from, to string
		today    int
	}{
		{"after late", "after early", 1},
		{"0 23 * * * in UTC", "after early", 1},
		{"after early late", "after early", 1},
		{"after early late", "0 3 * * * in UTC", 1},
		{"after late", "after early late", 1},
		{"after early", "after late early", 2}, // its new input runs it again
		{"after late", "after new", 0},
	} {
		withScheduleRig(t, "2027-03-10T00:00:30Z", func(t *testing.T, r *scheduleRig) {
			m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
			m.build("early", "0 2 * * * in UTC", "late", "0 23 * * * in UTC", "step", tc.from)
			m.elect()
			m.pass(12, false)
			m.stopLeader()
			m.build("new", "0 2 * * * in UTC", "step", tc.to)
			m.elect()
			m.pass(1, false)
			if _, trouble := m.job("step").Standing(); trouble.Troubled() != (tc.today == 0) {
				t.Errorf("%+v: got the trouble %+v", tc, trouble)
			}
			m.pass(40, false)
			m.wantJobs("step", "2027-03-09", 0, tc.today, 1)
		})
	}
}

// passUntilRunning stops as soon as a step has a job for a date.
func (m *pipelineMonth) passUntilRunning(step, date string) {
	m.t.Helper()
	for range 100 {
		if m.cell(step, date).jobs > 0 {
			return
		}
		m.halfHour(false)
	}
	m.t.Fatalf("%s has not started for %s", step, date)
}

func TestSimPipeline_EachOfTwoBackfillsTriesAMissingDayOnce(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * * in UTC", "b", "after a")
		m.fill("b", "2027-03-01", "2027-03-04", true)
		m.fill("a", "2027-03-03", "2027-03-04", true)
		m.passUntilRunning("a", "2027-03-04")
		m.endRun("a") // which stops only the backfill that has got there
		m.pass(24, false)
		m.wantJobs("a", "2027-03-01", 1, 1, 1, 2)
		m.wantJobs("b", "2027-03-01", 1, 1, 1, 1)
	})
}

// The run that was active at the time of the request may have had older code.
func TestSimPipeline_ContinuationRepeatsADayThatWasRunningAtTheRequest(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 13 * * * in UTC")
		m.elect()
		m.passUntilRunning("a", "2027-03-10")
		m.fill("a", "2027-03-09", "2027-03-10", false)
		m.passUntilRunning("a", "2027-03-09")
		m.change("a", model.ScheduleStopBackfill)
		for range 2 {
			m.fill("a", "2027-03-09", "2027-03-10", true)
			m.pass(6, false)
			m.wantJobs("a", "2027-03-09", 1, 2)
		}
	})
}

func TestSimPipeline_MovedHoursAndZonesRunEachDayOnce(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * * in UTC", "b", "after a")
		m.elect()
		m.pass(24, false)
		m.fill("a", "2027-02-01", "2027-02-20", false)
		for range 60 {
			m.stopLeader()
			m.build("a", m.randomTime())
			m.elect()
			m.pass(1+m.rand.Intn(16), false)
		}
		m.pass(48, false)
		for _, step := range m.steps {
			m.wantJobs(step, "2027-02-01", append(slices.Repeat([]int{1}, 20), 0)...)
			m.wantJobs(step, "2027-03-11", slices.Repeat([]int{1}, 20)...)
		}
	})
}

func TestSimPipeline_RefusesTimesThatDiffer(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * 1-5 in UTC", "b", "30 9 * * mon-fri in Asia/Tokyo", "join", "after a b",
			"daily", "@daily in UTC", "hourly", "@hourly in UTC", "tokyo", "0 * * * * in Asia/Tokyo", "utc", "0 0-23 * * * in UTC")
		m.fill("hourly", "2027-03-01", "2027-03-02", false)
		m.fill("daily", "2027-03-01", "2027-03-02", false)
		m.stopLeader()
		for _, tc := range [][3]string{
			{"x", "after a daily", "same dates"},
			{"x", "after daily hourly", "same dates"},
			{"x", "after hourly tokyo", "same dates"},
			{"x", "after hourly utc", "<nil>"},
			{"b", "30 9 * * * in Asia/Tokyo", "the predecessors of join"},
			{"a", "after join", "no cycles"},
			{"hourly", "30 * * * * in UTC", "has a backfill"},
			{"daily", "0 0 * * 1 in UTC", "has a backfill"},
			{"daily", "0 5 * * * in Asia/Tokyo", "<nil>"},
		} {
			if got := fmt.Sprint(m.set(tc[0], tc[1])); !strings.Contains(got, tc[2]) {
				t.Errorf("%s %s: got %s, want %q", tc[0], tc[1], got, tc[2])
			}
		}
	})
}

func partsOf(list []api.PlanPart) (got []string) {
	for _, p := range list {
		got = append(got, p.Times()+": "+strings.Join(p.Steps, " "))
	}
	return got
}

// A range from Friday to Monday must not vouch for a Saturday that was not due then.
func TestSimPipeline_NewDueDaysAreUnknown(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 2 * * 1-5 in UTC", "b", "after a")
		m.fill("a", "2027-03-04", "2027-03-09", false)
		m.pass(24, false)
		m.change("b", model.SchedulePause)
		m.fill("a", "2027-03-09", "2027-03-09", false)
		m.pass(4, false)
		m.build("a", "0 2 * * * in UTC")
		plan := m.fill("b", "2027-03-04", "2027-03-09", true)
		if diff := cmp.Diff([]string{"2027-03-06 to 2027-03-07: a b"}, partsOf(plan.Unknown)); diff != "" {
			t.Errorf("got %+v (-want +got):\n%s", plan, diff)
		}
		if diff := cmp.Diff([]string{"2027-03-09: b"}, partsOf(plan.Runs)); diff != "" { // its input has changed
			t.Errorf("runs (-want +got):\n%s", diff)
		}
	})
}

// The zone is ahead of UTC, and the time is midnight, so that a wrong offset gives a wrong date.
func TestSimPipeline_RaiseKeepsWhatIsInFlight(t *testing.T) {
	for hours := range testtier.Size(4, 12) {
		withScheduleRig(t, "2027-03-26T12:00:30Z", func(t *testing.T, r *scheduleRig) {
			m := newPipelineMonth(r, 1, fsm.FeatureLevel3)
			m.build("a", "0 0 * * * in Europe/Berlin", "b", "after a", "c", "after b")
			m.elect()
			m.pass(3*24+9, false)
			m.fill("a", "2027-01-01", "2027-01-04", false)
			m.pass(1+2*hours, false)
			m.must(command.RaiseFeatureLevel(fsm.FeatureLevel4))
			m.pass(48, false)
			for _, step := range m.steps {
				m.wantJobs(step, "2027-01-01", 1, 1, 1, 1, 0)
				m.wantJobs(step, "2027-03-26", 0, 1, 1, 1, 1, 1)
			}
			plan := m.fill("a", "2027-03-25", "2027-03-31", true)
			if diff := cmp.Diff([]string{"2027-03-25 to 2027-03-26: a b c"}, partsOf(plan.Unknown)); diff != "" || plan.RunCount > 0 {
				t.Errorf("got %+v (-want +got):\n%s", plan, diff)
			}
		})
	}
}

func TestSimPipeline_MissingContinuesOnlyABackfillThatWasAskedToRunOnUnknownInput(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel3)
		m.build("load", "0 2 1-5 * * in UTC")
		m.must(command.RaiseFeatureLevel(fsm.FeatureLevel4))
		m.build("report", "after load")
		for day := range 5 {
			m.cell("load", fmt.Sprint("2027-03-0", day+1)).good = true // before the record began
		}
		m.fill("report", "2027-03-03", "2027-03-05", false)
		m.pass(1, false)
		m.change("report", model.ScheduleStopBackfill)
		m.fill("report", "2027-03-01", "2027-03-05", true)
		m.pass(12, false)
		m.wantJobs("report", "2027-03-01", 0, 0, 1, 1, 1)
	})
}

func TestSimPipeline_StepThatGetsItsOwnEarlierHourKeepsToday(t *testing.T) {
	withScheduleRig(t, "2027-03-10T12:00:30Z", func(t *testing.T, r *scheduleRig) {
		m := newPipelineMonth(r, 1, fsm.FeatureLevel4)
		m.build("a", "0 23 * * * in UTC", "b", "after a", "b", "0 2 * * * in UTC")
		m.elect()
		m.pass(24, false)
		m.wantJobs("b", "2027-03-10", 1, 1)
	})
}
