package preempt_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/testtier"
)

// The tests in this file count what sharing costs the job that yields.

func shortJob(user string) sparkJob { return sparkJob{user: user, tasks: 1, taskSeconds: 5} }

func tasksOf(user string, seconds int64) sparkJob {
	return sparkJob{user: user, tasks: endless, taskSeconds: seconds}
}

// finish runs until a job has ended, and returns how many seconds that took.
func (tm *team) finish(job *sparkJob) int64 {
	tm.t.Helper()
	began := tm.tick
	for slices.Contains(tm.jobs, job) {
		tm.run(1)
		if tm.tick-began > 3600_000 {
			tm.t.Fatalf("the job of %s does not end: %s on %s", job.user, tm.state(), tm.layout())
		}
	}
	return (tm.tick - began) / 1000
}

func (tm *team) paused() (cores int) {
	for e := range tm.v().AllExecutors {
		if e.Paused() {
			cores += e.Cores
		}
	}
	return cores
}

func TestHarm_ShortJobsDisturbNobody(t *testing.T) {
	t.Parallel()
	for _, cores := range [][]int{{9}, {8, 8}, {8, 8, 8}} {
		for _, visitor := range []string{"ann", "bob"} {
			tm := newTeam(newCluster(t), 4096, cores...)
			idleSeconds := tm.finish(tm.start(shortJob(visitor)))
			long := tm.start(tasksOf("ann", 120))
			tm.run(30)
			before := tm.layout()
			for range 6 {
				if took := tm.finish(tm.start(shortJob(visitor))); took > idleSeconds+2 {
					t.Errorf("%v: the job of %s took %d s, and %d s on the idle cluster", cores, visitor, took, idleSeconds)
				}
				tm.run(30)
			}
			if tm.victims > 0 || long.lostTasks > 0 || tm.layout() != before {
				t.Errorf("%v beside %s: %d victims and %d lost tasks; %s became %s", cores, visitor, tm.victims, long.lostTasks, before, tm.layout())
			}
		}
	}
}

func TestHarm_JobThatAsksForOneExecutorStartsWithOne(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 4096, 8, 8, 8, 8) // each has the spare memory for one core
	tm.start(tasksOf("ann", 120))
	tm.run(30)
	job := tm.start(sparkJob{user: "bob", tasks: 4, taskSeconds: 40})
	tm.run(15)
	if got := tm.job(job.app).NextExecutor; got != 1 {
		t.Errorf("got %d executors in the first seconds, want 1: %s", got, tm.layout())
	}
	tm.run(10)
	if got := tm.cores(job); got != 4 {
		t.Errorf("got %d cores for four slow tasks, want 4: %s", got, tm.layout())
	}
}

func TestHarm_LongCompetitorWaitsForTasksAndThenLeavesFullExecutors(t *testing.T) {
	t.Parallel()
	for _, competitor := range []string{"ann", "bob"} {
		tm := smallTeam(t)
		long := tm.start(tasksOf("ann", 540))
		tm.run(30)
		other := tm.start(tasksOf(competitor, 5))
		tm.run(30)
		if tm.cores(other) != 3 || tm.victims > 0 || tm.paused() > 0 {
			t.Errorf("%s should grow to a core on each worker, and disturb nobody yet: %s", competitor, tm.layout())
		}
		tm.settles(fmt.Sprintf("ann:11 %s:11", competitor))
		tm.stop(other)
		tm.run(4 * 540)
		tm.settles("ann:23")
		if got := strings.Count(tm.layout(), "a4"); got != 5 || long.lostTasks > 0 {
			t.Errorf("beside %s, ann has lost %d tasks, and has %s", competitor, long.lostTasks, tm.layout())
		}
	}
}

func TestHarm_TasksGetTenMinutesAndNoMore(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	long := tm.start(tasksOf("ann", 1800))
	tm.run(30)
	other := tm.start(tasksOf("bob", 5))
	tm.run(600)
	if long.lostTasks > 0 || tm.paused() == 0 {
		t.Errorf("ann has lost %d tasks early, on %s", long.lostTasks, tm.layout())
	}
	tm.failover() // the pauses and their age are replicated
	tm.run(120)
	if tm.cores(other) < 9 || long.lostEarly > 0 {
		t.Errorf("got %s, and %d tasks lost without their grace", tm.state(), long.lostEarly)
	}
	tm.settles("ann:11 bob:11")
}

func TestHarm_PauseEndsWithItsReason(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*team, *sparkJob){
		"the claimant leaves":   (*team).stop,
		"policy=fifo":           func(tm *team, _ *sparkJob) { tm.must(setting(model.SettingPolicy, "fifo")) },
		"a new leader finds it": func(tm *team, job *sparkJob) { tm.stop(job); tm.failover() },
	} {
		tm := smallTeam(t)
		long := tm.start(tasksOf("ann", 540))
		tm.run(30)
		before := tm.layout()
		other := tm.start(tasksOf("bob", 5))
		tm.run(90)
		if tm.paused() == 0 {
			t.Fatalf("nothing is paused: %s", tm.layout())
		}
		end(tm, other)
		tm.run(15)
		if tm.paused() > 0 || tm.job(long.app).NextExecutor != 6 || tm.cores(long) != 23 {
			t.Errorf("%s: %s became %s", name, before, tm.layout())
		}
	}
}

// Spark withdraws its request at the end of each stage.
func TestHarm_JobWithShortStagesGetsItsShare(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	long := tm.start(sparkJob{user: "ann", tasks: endless, taskSeconds: 240, uneven: true})
	tm.run(30)
	other := tm.start(sparkJob{user: "bob", mode: notebook, taskSeconds: 5})
	for range 20 {
		other.tasks = 50
		for other.tasks > 0 {
			tm.run(1)
		}
		tm.run(2)
	}
	if tm.cores(other) < 10 || long.lostTasks > 0 {
		t.Errorf("got %s, and %d lost tasks", tm.state(), long.lostTasks)
	}
}

func TestHarm_WhatCannotProgressKeepsTheShortGrace(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*team) (started func() bool){
		"no free memory": func(tm *team) func() bool {
			job := tm.start(sparkJob{user: "bob", tasks: 1, taskSeconds: endless, conf: "spark.executor.memory=14g"})
			return func() bool { return tm.cores(job) > 0 }
		},
		"a barrier stage": func(tm *team) func() bool {
			job := tm.start(tasksOf("bob", endless))
			tm.run(10)
			report := targets(job.app, 0, int32(tm.job(job.app).Targets[0]))
			report.GetSetTargets().SetInBarrier, report.GetSetTargets().AwaitsBarrier = true, true
			tm.must(report)
			return func() bool { return tm.cores(job) >= 10 }
		},
		"a batch job": func(tm *team) func() bool {
			id := tm.must(fromUser("bob", submitJob(batchSpec(1, 1)))).Job
			return func() bool { return tm.job(id).LiveCores > 0 }
		},
		"a higher priority": func(tm *team) func() bool {
			tm.must(setting("queue.urgent.priority", "1"))
			spec := inQueue(withCores(sparkSpec(), 4), "urgent")
			spec.Executors = 3
			id := tm.must(fromUser("bob", submitJob(spec))).Job
			return func() bool { return tm.job(id).LiveCores == 12 }
		},
	} {
		for _, competitors := range []int{0, 1} { // with one, executors are already paused
			tm := smallTeam(t)
			tm.start(tasksOf("ann", 540))
			tm.run(30)
			for range competitors {
				tm.start(tasksOf("cy", 540))
				tm.run(90)
			}
			started := start(tm)
			tm.run(45)
			if name == "no free memory" && competitors > 0 { // it first waits for the paused executors
				tm.run(tm.v().Settings().StartWaitMs() / 1000)
			}
			isLarge := name == "a barrier stage" && competitors > 0 // it wants more than a third
			if !started() && !isLarge {
				t.Errorf("%s beside %d more jobs has not started: %s on %s", name, competitors, tm.state(), tm.layout())
			}
		}
	}
}

// startFragmented starts a job on one worker of 8 cores, half of which become free one after the other.
func startFragmented(t *testing.T, job sparkJob) (*team, *sparkJob) {
	t.Helper()
	tm := newTeam(newCluster(t), 4096, 8)
	var others []model.JobID
	for range 4 {
		others = append(others, tm.must(submitJob(serviceSpec(1))).Job)
	}
	tm.run(2)
	job.user, job.mode, job.tasks = "ann", clientMode, endless
	started := tm.start(job)
	for _, id := range others {
		tm.run(15)
		tm.must(killJob(id))
	}
	return tm, started
}

func TestHarm_ExecutorWithDataIsNotMerged(t *testing.T) {
	t.Parallel()
	for keeps, wantMerged := range map[model.Keeps]bool{model.KeepsNothing: true, model.KeepsData: false, model.KeepsStream: false} {
		tm, _ := startFragmented(t, sparkJob{taskSeconds: 20, keeps: keeps})
		tm.settles("ann:8")
		if merged := tm.layout() == "w1: a4 a4; "; merged != wantMerged {
			t.Errorf("with %q: got %s", keeps, tm.layout())
		}
	}
}

func TestHarm_MergeKillsNoTaskAndRarelyPausesInVain(t *testing.T) {
	t.Parallel()
	tm, job := startFragmented(t, sparkJob{taskSeconds: endless})
	tm.stepMs = 10_000
	pausedMinutes := 0
	for range 120 {
		tm.run(60)
		pausedMinutes += min(tm.paused(), 1)
	}
	if job.lostTasks > 0 || pausedMinutes < 15 || pausedMinutes > 22 {
		t.Errorf("got %d lost tasks, and pauses for %d minutes; want none, and two of ten minutes", job.lostTasks, pausedMinutes)
	}
}

// The job keeps no data for long enough that its executors are paused, but never until their tasks end.
func TestHarm_AbandonedMergeIsRetriedAfterAnHour(t *testing.T) {
	t.Parallel()
	tm, job := startFragmented(t, sparkJob{taskSeconds: 240, keeps: model.KeepsData})
	tm.quick, tm.stepMs = true, 5000
	tm.keepDataMostly(job, 180)
	first := job.pauses
	tm.keepDataMostly(job, 3240)
	if first == 0 || job.pauses != first {
		t.Errorf("got %d pauses in the first three minutes and %d later in the hour, want some and none", first, job.pauses-first)
	}
	tm.run(900) // without data
	if got, want := tm.layout(), "w1: a4 a4; "; got != want || job.lostTasks > 0 {
		t.Errorf("got %q and %d lost tasks, want %q and none", got, job.lostTasks, want)
	}
}

func TestHarm_ShortJobKillsNoTaskThatIsPausedForAMerge(t *testing.T) {
	t.Parallel()
	tm, job := startFragmented(t, sparkJob{taskSeconds: endless})
	for tm.paused() == 0 {
		tm.run(1)
	}
	tm.run(580)
	tm.finish(tm.start(sparkJob{user: "bob", mode: clientMode, tasks: 12, taskSeconds: 10}))
	if job.lostTasks > 0 {
		t.Errorf("ann has lost %d tasks, on %s", job.lostTasks, tm.layout())
	}
}

func TestHarm_GangsThatClaimToBeStreamsYield(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for i := range 6 {
		spec := withCores(sparkSpec(), 2)
		spec.Executors, spec.MinExecutors = 2, 2
		spec.Spark.Identity, spec.Spark.JavaOpts = fmt.Sprint(i), []string{model.PausesOption}
		report := targets(tm.must(submitJob(spec)).Job, 0, 2)
		tm.run(3)
		report.GetSetTargets().Activities = []*replogv1.Activity{
			{Executor: 0, Keeps: string(model.KeepsStream)}, {Executor: 1, Keeps: string(model.KeepsStream)},
		}
		tm.must(report)
	}
	bobs := tm.must(fromUser("bob", submitJob(batchSpec(12, 12)))).Job
	tm.run(120)
	if got := tm.job(bobs).LiveCores; got != 12 {
		t.Errorf("bob has %d cores, want 12", got)
	}
}

// The free memory holds three such jobs. More cost Ann running tasks, but must not wait for them.
func TestHarm_UsersArriveTogether(t *testing.T) {
	t.Parallel()
	for _, users := range []int{3, 10} {
		tm := smallTeam(t)
		long := tm.start(tasksOf("ann", 120))
		tm.run(30)
		var jobs []*sparkJob
		for i := range users {
			jobs = append(jobs, tm.start(shortJob(fmt.Sprint("user", i))))
		}
		var seconds int64
		for _, job := range jobs {
			seconds += tm.finish(job)
		}
		t.Logf("%d users have finished after %d s, and ann has lost %d tasks", users, seconds, long.lostTasks)
		if seconds > 30 {
			t.Errorf("%d users took %d s, want at most 30 s", users, seconds)
		}
		if users == 3 && long.lostTasks > 0 {
			t.Errorf("three users cost ann %d tasks", long.lostTasks)
		}
		tm.settles("ann:23")
	}
}

func TestHarm_GrowingJobLeavesMemoryForTheNextStart(t *testing.T) {
	t.Parallel()
	for _, cores := range [][]int{{16}, {8, 8, 8}, {32, 32}} {
		tm := newTeam(newCluster(t), 4096, cores...)
		long := tm.start(tasksOf("ann", 540))
		tm.run(30)
		growing := tm.start(tasksOf("bob", 540))
		tm.run(50)
		tm.finish(tm.start(shortJob("cy")))
		if tm.cores(growing) < 2 || long.lostTasks+growing.lostTasks > 0 {
			t.Errorf("%v: ann has lost %d tasks and bob %d, on %s", cores, long.lostTasks, growing.lostTasks, tm.layout())
		}
	}
}

// Ann's executors fill the memory, so Bob's first core costs her a task. His further cores must wait for her tasks.
func TestHarm_StartKillsNoTaskForMoreCores(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 4096, 8)
	long := tm.start(sparkJob{
		user: "ann", mode: clientMode, tasks: endless, taskSeconds: 120,
		conf: "spark.executor.cores=1 spark.executor.memory=3700m",
	})
	tm.run(30)
	other := tm.start(sparkJob{user: "bob", mode: clientMode, tasks: endless, taskSeconds: 5})
	tm.settles("ann:4 bob:4")
	if long.lostTasks != 1 || other.lostTasks > 0 {
		t.Errorf("ann has lost %d tasks and bob %d, want 1 and 0", long.lostTasks, other.lostTasks)
	}
}

// Cy's job has had some of Ann's executors paused, whose tasks end about 30 s after a new job has asked for more memory
// than is free.
func TestHarm_StartWaitsBrieflyForPausedExecutors(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, user, queue string
		taskSeconds       int64
		wantLoss          bool
		mostSeconds       int32
	}{
		{"tasks that end in time", "bob", "default", 145, false, 45},
		{"their owner's job, whose turn is last", "ann", "default", 145, false, 45},
		{"longer tasks", "bob", "default", 540, true, 55},
		{"a higher priority", "bob", "urgent", 145, true, 20},
	} {
		tm := smallTeam(t)
		tm.must(setting("queue.urgent.priority", "1"))
		long := tm.start(tasksOf("ann", tc.taskSeconds))
		tm.run(30)
		competitor := tm.start(tasksOf("cy", 540))
		tm.run(90)
		spec := inQueue(sparkSpec(), tc.queue)
		spec.Executors, spec.Profile = 1, model.Profile{Cores: 1, MemoryMiB: 10 << 10}
		spec.CoresMax = 1
		app := tm.must(fromUser(tc.user, submitJob(spec))).Job
		for second := int32(1); second <= tc.mostSeconds && tm.job(app).LiveCores == 0; second++ {
			tm.run(1)
			if second == 10 && tc.queue == "default" {
				tm.wantWhy(app, "paused executors may make room when their tasks end; otherwise preemption starts in 30s")
			}
			if second > 10 { // as dynamic allocation does, which must not prolong the wait
				tm.must(targets(app, 0, second))
			}
		}
		lost := long.lostTasks + competitor.lostTasks
		if started := tm.job(app).LiveCores > 0; !started || (lost > 0) != tc.wantLoss {
			t.Errorf("%s: started is %t, and %d tasks were lost, on %s", tc.name, started, lost, tm.layout())
		}
	}
}

// Two jobs find no free memory, and one paused executor has finished its tasks. The job that does not get that executor
// must wait or kill tasks, and only the lower priority would wait.
func TestHarm_HigherPriorityStartsFirstOnAPausedExecutor(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	tm.must(setting("queue.urgent.priority", "1"))
	long := tm.start(tasksOf("ann", 540))
	tm.run(30)
	tm.start(tasksOf("cy", 540))
	tm.run(90)
	submit := func(user, queue string) model.JobID {
		spec := inQueue(sparkSpec(), queue)
		spec.Executors, spec.CoresMax, spec.Profile = 1, 1, model.Profile{Cores: 1, MemoryMiB: 10 << 10}
		spec.Spark.Identity = user
		return tm.must(fromUser(user, submitJob(spec))).Job
	}
	submit("bob", "default")
	urgent := submit("dee", "urgent")
	tm.run(tm.v().Settings().PreemptAfterMs / 1000) // both are due in the next step

	executors := slices.Collect(tm.v().AllExecutors)
	i := slices.IndexFunc(executors, func(e *model.Executor) bool { return e.Job == long.app && e.Paused() && e.Cores == 4 })
	if i < 0 {
		t.Fatalf("no large executor of ann is paused: %s", tm.layout())
	}
	delete(long.running, executors[i].ID)
	tm.drive(long) // reports it idle
	tm.run(20)
	if got := tm.job(urgent).LiveCores; got != 1 || long.lostTasks > 0 {
		t.Errorf("the urgent job has %d cores and ann has lost %d tasks, want 1 and 0, on %s", got, long.lostTasks, tm.layout())
	}
}

// Ann's scheduled runs must not stop her second stream.
func TestHarm_StreamAlwaysHasAnExecutor(t *testing.T) {
	t.Parallel()
	for _, cores := range [][]int{{5}, {6}, {8}, {8, 8}} {
		for _, stream := range []sparkJob{
			{user: "ann", tasks: 4, taskSeconds: endless, conf: "spark.driver.supervise=true"},
			{user: "ann", tasks: 4, taskSeconds: endless, keeps: model.KeepsStream},
		} {
			tm := newTeam(newCluster(t), 4096, cores...)
			streams := []*sparkJob{tm.start(stream), tm.start(stream)}
			tm.rest()
			for _, user := range []string{"ann", "ann", "ann", "bob"} {
				tm.start(longJob(user))
				for range 150 {
					tm.run(1)
					if slices.ContainsFunc(streams, func(job *sparkJob) bool { return len(job.running) == 0 }) {
						t.Fatalf("%v: a stream has no executor: %s on %s", cores, tm.state(), tm.layout())
					}
				}
			}
		}
	}
}

// A task is lost only after its grace, or for a job that has no executor and finds no free memory.
func TestHarm_RandomTeamsLoseTasksOnlyAsPromised(t *testing.T) {
	t.Parallel()
	var finished, lost, lostForStarts int
	forSeeds(t, testtier.Size(6, 60), nil, func(s *cluster) {
		s.stepMs = 5000
		tm := newTeam(s, 4096, slices.Repeat([]int{pickOf(s, 8, 16)}, 1+s.rnd.IntN(3))...)
		var all []*sparkJob
		lostEarly := func() (n int) {
			for _, job := range all {
				n += job.lostEarly
			}
			return n
		}
		for range 8 {
			seconds := pickOf[int64](s, 1, 5, 60, 240, 540, 1800, 3600)
			job := sparkJob{user: pickOf(s, randomUsers...), tasks: pickOf(s, 1, 20, 200), taskSeconds: seconds, uneven: true}
			finished += job.tasks
			all = append(all, tm.start(job))
			for range 1 + s.rnd.IntN(60) {
				before, urgentVictims := lostEarly(), tm.urgentVictims
				tm.run(5)
				if tm.urgentVictims > urgentVictims {
					lostForStarts += lostEarly() - before
				} else if lostEarly() > before {
					s.t.Fatalf("a task was lost without its grace: %s on %s", tm.state(), tm.layout())
				}
			}
		}
		for _, job := range all {
			finished -= job.tasks
			lost += job.lostTasks
			if job.taskSeconds <= 540 && job.lostTasks > job.lostEarly {
				s.t.Fatalf("tasks of at most %d s were lost after a pause", job.taskSeconds)
			}
		}
	})
	t.Logf("%d tasks have finished, and %d were lost, of which %d for a job without an executor", finished, lost, lostForStarts)
}

// A driver chooses its profiles and reports Keeps, so neither may protect all of its executors.
func TestHarm_StreamKeepsOnlyOneExecutorWhateverItsProfiles(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 4096, 8)
	spec := sparkSpec()
	spec.Executors, spec.Spark.JavaOpts = 1, []string{model.PausesOption}
	anns := tm.must(submitJob(spec)).Job
	request, report := targets(anns, 0, 1), targets(anns, 0, 1)
	for id := range int32(8) {
		activity := &replogv1.Activity{Executor: id, Keeps: string(model.KeepsStream)}
		report.GetSetTargets().Activities = append(report.GetSetTargets().Activities, activity)
		if id != model.ProfileDefault {
			set := request.GetSetTargets()
			set.Profiles = append(set.Profiles, &replogv1.NumberedProfile{Id: id, Profile: &replogv1.Profile{Cores: 1, MemoryMib: 512}})
			set.Totals = append(set.Totals, &replogv1.ProfileCount{Id: id, Count: 1})
		}
	}
	tm.must(request)
	tm.run(10)
	tm.must(report)
	bens := tm.must(fromUser("ben", submitJob(batchSpec(4, 4)))).Job
	tm.run(60)
	if got := tm.job(bens).LiveCores; got != 4 {
		t.Errorf("ben has %d cores and ann has %d, want 4 each", got, tm.job(anns).LiveCores)
	}
}

// Anybody can call a job a stream, so streams beyond their owner's level must yield like other jobs.
func TestHarm_StreamsDoNotKeepTheWholeCluster(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name     string
		stream   sparkJob
		count    int
		wantBobs int
	}{
		{"large", sparkJob{mode: clientMode, keeps: model.KeepsStream, conf: "spark.executor.cores=8"}, 3, 8},
		{"many", sparkJob{mode: clientMode, keeps: model.KeepsStream}, 24, 12},
		{"supervised", sparkJob{conf: "spark.driver.supervise=true spark.executor.cores=7"}, 3, 7},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			tm := smallTeam(t)
			tc.stream.user, tc.stream.tasks, tc.stream.taskSeconds = "ann", 8, endless
			for range tc.count {
				tm.start(tc.stream)
			}
			tm.run(60)
			bobs := tm.must(fromUser("bob", submitJob(batchSpec(12, 12)))).Job
			tm.run(120)
			if got := tm.job(bobs).LiveCores; got < tc.wantBobs {
				t.Errorf("bob has %d cores, want at least %d, on %s", got, tc.wantBobs, tm.layout())
			}
		})
	}
}

// A gang cannot shrink, so an overbooking beside it would never end.
func TestHarm_NoJobGrowsOnTheCoresOfAGang(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 8192, 8)
	gang := batchSpec(8, 8)
	gang.MinExecutors = 8
	tm.must(submitJob(gang))
	tm.run(30)
	tm.start(sparkJob{user: "bob", mode: clientMode, tasks: 1, taskSeconds: endless, conf: "spark.executor.cores=1"})
	tm.start(sparkJob{user: "cy", mode: clientMode, tasks: endless, taskSeconds: endless, conf: "spark.executor.cores=1"})
	tm.run(120)
	if got, want := tm.state(), "bob:1 cy:1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// On a worker this small, no second executor fits beside the stream's. The next job must not wait for ever.
func TestHarm_StreamShrinksWithoutHandoverForAJobWithoutExecutor(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 8192, 2)
	tm.start(sparkJob{user: "ann", mode: clientMode, tasks: 4, taskSeconds: endless, keeps: model.KeepsStream})
	tm.settles("ann:2")
	tm.start(sparkJob{user: "ann", mode: clientMode, tasks: endless, taskSeconds: endless})
	tm.settles("ann:1 ann:1")
}
