package recurring

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/leaktest"
)

// scheduleRig is the real FSM and the real loop, without Raft and without workers.
type scheduleRig struct {
	t   *testing.T
	fsm *fsm.FSM
	hub *watch.Hub
	// skippedMs is added to the virtual clock to give the true time, and skewMs to that to give the leader's clock.
	skippedMs, skewMs atomic.Int64
	// These hooks must be set while there is no leader. propose decides when to apply a command of the loop.
	prepare Preparer
	propose func(cmd *replogv1.Command) (fsm.Result, error)
	observe func(before, after *fsm.View, cmd *replogv1.Command, res fsm.Result)

	// clockReads counts the loop's readings of the wall clock, and warnings holds what it has logged.
	clockReads atomic.Int64
	warnings   warningLog

	mu         sync.Mutex
	ran        map[string]bool // by name and due time
	stopLeader func()
	electedAt  time.Time
}

// warningLog collects the lines of a logger.
type warningLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *warningLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

// takeAlarms returns the alarms about the clock since the last call.
func (l *warningLog) takeAlarms() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	alarms := slices.DeleteFunc(l.lines, func(line string) bool { return !strings.Contains(line, api.ScheduleAheadOfClock) })
	l.lines = nil
	return alarms
}

const rigWorkerTimeout = time.Minute

func withScheduleRig(t *testing.T, start string, test func(t *testing.T, r *scheduleRig)) {
	t.Helper()
	leaktest.Bubble(t, func(t *testing.T) {
		r := &scheduleRig{t: t, fsm: fsm.New(), hub: watch.NewHub(), stopLeader: func() {}, ran: map[string]bool{}}
		r.prepare = func(context.Context, model.JobKey, *model.JobSpec) (string, error) { return "", nil }
		r.propose = func(cmd *replogv1.Command) (fsm.Result, error) { return r.apply(cmd), nil }
		r.observe = func(_, _ *fsm.View, _ *replogv1.Command, _ fsm.Result) {}
		at, err := time.Parse(time.RFC3339, start)
		if err != nil {
			t.Fatal(err)
		}
		r.skipTo(at.UnixMilli())
		r.must(command.InitCluster(model.ClusterIdentity{ID: "test", Epoch: 1, EpochID: 7}, model.DefaultSettings()))
		defer func() { r.stopLeader() }()
		test(t, r)
	})
}

func (r *scheduleRig) now() int64         { return time.Now().UnixMilli() + r.skippedMs.Load() }
func (r *scheduleRig) wall() time.Time    { return time.UnixMilli(r.now() + r.skewMs.Load()) }
func (r *scheduleRig) ClusterTick() int64 { return r.now() }

// skipTo lets true time pass without waiting for it.
func (r *scheduleRig) skipTo(wall int64) { r.skippedMs.Add(max(0, wall-r.now())) }

func (r *scheduleRig) Propose(_ context.Context, cmd *replogv1.Command) (fsm.Result, error) {
	return r.propose(cmd)
}

func (r *scheduleRig) ProposeAll(_ context.Context, cmds []*replogv1.Command) (results []fsm.Result, _ error) {
	for _, cmd := range cmds {
		results = append(results, r.apply(cmd))
	}
	return results, nil
}

func (r *scheduleRig) apply(cmd *replogv1.Command) fsm.Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	cmd.Wall, cmd.Tick = r.wall().UnixMilli(), r.ClusterTick()
	before := r.fsm.View()
	entry, err := fsm.EncodeBatch([]*replogv1.Command{cmd})
	if err != nil {
		panic(err)
	}
	out, err := r.fsm.Apply(before.Index()+1, entry)
	if err != nil {
		panic(err)
	}
	r.checkRunsOnce(cmd.GetRunSchedule(), out.Results[0])
	r.observe(before, r.fsm.View(), cmd, out.Results[0])
	r.hub.Publish(0, append([]fsm.Change{}, out.Changes...))
	return out.Results[0]
}

// checkRunsOnce fails every test in which a due time starts a second job.
func (r *scheduleRig) checkRunsOnce(run *replogv1.RunSchedule, res fsm.Result) {
	if run.GetDueWall() == 0 || res.Job == "" { // TestSimChain_MonthOfFaults counts the other runs
		return
	}
	key := run.GetKey().GetName() + " at " + model.RFC3339(run.GetDueWall())
	if r.ran[key] {
		r.t.Errorf("%s has run twice", key)
	}
	r.ran[key] = true
}

func (r *scheduleRig) must(cmd *replogv1.Command) {
	r.t.Helper()
	cmd.Principal = "ann"
	if err := r.apply(cmd).Err(); err != nil {
		r.t.Fatal(err)
	}
}

// elect replaces the leader, if there is one.
func (r *scheduleRig) elect() {
	r.stopLeader()
	r.electedAt = time.Now()
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		deps := Deps{Node: r, View: r.fsm.View, Hub: r.hub, Prepare: r.prepare, WorkerTimeout: rigWorkerTimeout}
		deps.Log = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: &r.warnings})
		deps.Wall = func() time.Time {
			r.clockReads.Add(1)
			return r.wall()
		}
		if err := Run(ctx, deps); err != nil {
			r.t.Error(err)
		}
	})
	r.stopLeader = func() {
		cancel()
		running.Wait()
	}
	synctest.Wait()
}

func annsJob(name string) model.JobKey { return model.JobKey{Owner: "ann", Name: name} }

func (r *scheduleRig) job(name string) *model.NamedJob {
	j, _ := r.fsm.View().NamedJob(annsJob(name))
	return j
}

func (r *scheduleRig) submit(name, expr, zone string) {
	r.t.Helper()
	var old *model.NamedJob
	if r.fsm.View().Scheduled(annsJob(name)) {
		old = r.job(name)
	}
	advance, err := Submit(old, expr, zone, r.wall().UnixMilli())
	if err != nil {
		r.t.Fatal(err)
	}
	spec := model.JobSpec{
		Name: name, Kind: model.KindBatch, Executors: 1, Completions: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
	set := &replogv1.SetSchedule{Submission: codec.SpecToProto(spec), Cron: expr, TimeZone: zone, Advance: advance}
	r.must(&replogv1.Command{Kind: &replogv1.Command_SetSchedule{SetSchedule: set}})
}

func (r *scheduleRig) change(name string, action model.ScheduleAction) {
	r.t.Helper()
	table, err := NewTimetable(r.job(name))
	if err != nil {
		r.t.Fatal(err)
	}
	change := &replogv1.ChangeSchedule{Key: codec.JobKeyToProto(annsJob(name)), Action: string(action), Advance: table.Resume(r.wall().UnixMilli())}
	r.must(&replogv1.Command{Kind: &replogv1.Command_ChangeSchedule{ChangeSchedule: change}})
}

// endRun kills the active run, if any.
func (r *scheduleRig) endRun(name string) {
	for _, id := range r.fsm.View().UnfinishedJobs(annsJob(name)) {
		r.must(&replogv1.Command{Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(id)}}})
	}
}

// install replaces the state with the result of a restore or a recovery.
func (r *scheduleRig) install(snapshot *fsm.Snapshot, err error) {
	r.t.Helper()
	var encoded bytes.Buffer
	if err == nil {
		_, err = snapshot.WriteTo(&encoded)
	}
	if err == nil {
		err = r.fsm.Restore(&encoded)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// recoverQuorum runs a quorum recovery on a host that has the leader's clock.
func (r *scheduleRig) recoverQuorum() {
	r.t.Helper()
	cluster := model.ClusterIdentity{ID: "test", Epoch: 2, EpochID: 8}
	r.install(r.fsm.View().Recovered("m1", cluster, fsm.Rollback{Wall: r.wall().UnixMilli()}))
}

// wantRuns compares the entries in the form "STATE FIRST xCOUNT".
func (r *scheduleRig) wantRuns(name string, want ...string) {
	r.t.Helper()
	var got []string
	for _, run := range r.job(name).Runs {
		got = append(got, fmt.Sprintf("%s %s x%d", run.State, time.UnixMilli(run.Due.FirstWall).UTC().Format("2006-01-02 15:04"), run.DueCount))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Fatalf("runs of %s (-want +got):\n%s", name, diff)
	}
}

func TestSchedules_OutageOfYearsRunsTheLatestTimeOnce(t *testing.T) {
	withScheduleRig(t, "2027-01-01T00:00:30Z", func(_ *testing.T, r *scheduleRig) {
		r.submit("etl", "* * * * *", "Europe/Berlin")
		r.skipTo(r.wall().UTC().AddDate(3, 0, 0).UnixMilli())
		r.elect()
		time.Sleep(10 * time.Second)
		r.wantRuns("etl", fmt.Sprint("MISSED 2027-01-01 00:01 x", 1096*24*60-1), "ACTIVE 2030-01-01 00:00 x1")
	})
}

func TestSchedules_PauseIsOneEntryAndResumingStartsNothing(t *testing.T) {
	withScheduleRig(t, "2027-01-01T00:30:00Z", func(_ *testing.T, r *scheduleRig) {
		r.elect()
		r.submit("etl", "@hourly", "UTC")
		r.change("etl", model.SchedulePause)
		time.Sleep(2 * time.Hour)
		r.submit("etl", "10 * * * *", "UTC") // it stays paused
		time.Sleep(time.Hour)
		r.change("etl", model.ScheduleResume)
		time.Sleep(time.Minute)
		r.wantRuns("etl", "PAUSED 2027-01-01 01:00 x3")
		time.Sleep(2 * time.Hour)
		r.wantRuns("etl", "PAUSED 2027-01-01 01:00 x3", "ACTIVE 2027-01-01 04:10 x1", "SKIPPED 2027-01-01 05:10 x1")
	})
}

func TestSchedules_UpdateAccountsForThePendingDueTime(t *testing.T) {
	withScheduleRig(t, "2027-01-01T00:30:00Z", func(_ *testing.T, r *scheduleRig) {
		r.submit("same", "@hourly", "UTC")
		r.submit("other", "@hourly", "UTC")
		time.Sleep(31 * time.Minute)
		r.submit("same", "@hourly", "UTC")
		r.submit("other", "@daily", "UTC")
		r.elect()
		time.Sleep(time.Second)
		r.wantRuns("same", "ACTIVE 2027-01-01 01:00 x1")
		r.wantRuns("other", "MISSED 2027-01-01 01:00 x1")
	})
}

func TestSchedules_RetriesOnlyTransientProblemsAndDelaysNoOther(t *testing.T) {
	withScheduleRig(t, "2027-01-01T00:30:00Z", func(t *testing.T, r *scheduleRig) {
		recovers := time.Now().Add(32 * time.Minute)
		r.prepare = func(ctx context.Context, key model.JobKey, _ *model.JobSpec) (string, error) {
			switch {
			case key.Name == "gone":
				return "", fmt.Errorf("%w: app.jar", model.ErrNotFound)
			case key.Name == "copying" && time.Now().Before(recovers), strings.HasPrefix(key.Name, "hung"):
				<-ctx.Done()
				return "", ctx.Err()
			}
			return "", nil
		}
		for i := range 3 * maxStartsPerScan {
			r.submit(fmt.Sprint("hung", i), "@hourly", "UTC")
		}
		for _, name := range []string{"copying", "gone", "well"} {
			r.submit(name, "@hourly", "UTC")
		}
		r.elect()
		time.Sleep(30*time.Minute + time.Second)
		r.wantRuns("well", "ACTIVE 2027-01-01 01:00 x1")
		r.wantRuns("gone", "SKIPPED 2027-01-01 01:00 x1")
		r.wantRuns("copying")
		if got := r.job("gone").Runs[0].Reason; !strings.Contains(got, "app.jar") {
			t.Errorf("the reason is %q, want the file's name", got)
		}
		time.Sleep(3 * time.Minute)
		r.wantRuns("copying", "ACTIVE 2027-01-01 01:00 x1")
		r.wantRuns("hung0")
		time.Sleep(3 * time.Minute)
		r.wantRuns("hung0", "SKIPPED 2027-01-01 01:00 x1")
	})
}

func TestSchedules_RecoveryStartsNothingThatMayHaveRun(t *testing.T) {
	withScheduleRig(t, "2027-01-01T00:30:00Z", func(t *testing.T, r *scheduleRig) {
		r.submit("etl", "@hourly", "UTC")
		time.Sleep(2 * time.Hour)
		r.recoverQuorum()
		time.Sleep(time.Hour) // a time after the recovery cannot have run
		r.elect()
		time.Sleep(time.Second)
		want := []string{"MISSED 2027-01-01 01:00 x2", "ACTIVE 2027-01-01 03:00 x1"}
		r.wantRuns("etl", want...)
		r.skewMs.Store(-2 * time.Hour.Milliseconds())
		time.Sleep(2 * time.Hour)
		r.wantRuns("etl", want...)
		if got := r.job("etl").Runs[0].Reason; !strings.Contains(got, "may have run before the restore") {
			t.Errorf("the reason is %q, want the restore", got)
		}
	})
}

func TestSchedules_NewLeaderLetsWorkersReportThePreviousRun(t *testing.T) {
	withScheduleRig(t, "2027-01-01T00:59:30Z", func(_ *testing.T, r *scheduleRig) {
		r.submit("exited", "@hourly", "UTC")
		r.submit("active", "@hourly", "UTC")
		r.submit("often", "* * * * *", "UTC")
		r.elect()
		time.Sleep(time.Minute)
		r.stopLeader()
		time.Sleep(time.Hour)
		r.elect()
		time.Sleep(time.Minute)
		r.endRun("exited")
		time.Sleep(20 * time.Second)
		r.wantRuns("exited", "KILLED 2027-01-01 01:00 x1", "ACTIVE 2027-01-01 02:00 x1")
		r.wantRuns("active", "ACTIVE 2027-01-01 01:00 x1", "SKIPPED 2027-01-01 02:00 x1")
		r.wantRuns("often", "ACTIVE 2027-01-01 01:00 x1", "MISSED 2027-01-01 01:01 x59", "SKIPPED 2027-01-01 02:00 x2")
	})
}
