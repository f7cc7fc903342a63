package preempt_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

// onePreemptionMs is how long a second user waits for a hold if no memory is free: preempt_after, and a step to notice the wait.
const onePreemptionMs = 6000

// randomTeam returns 1 to 10 workers of 4 to 64 cores, which are alike or mixed. Small clusters are the hard ones, and
// the more likely.
func randomTeam(s *cluster) *team {
	largest := pickOf(s, 4, 8, 8, 16, 64)
	cores := slices.Repeat([]int{largest}, 1+s.rnd.IntN(pickOf(s, 3, 10)))
	if s.rnd.IntN(2) == 0 {
		for i := range cores {
			cores[i] = 4 + s.rnd.IntN(largest-3)
		}
	}
	return newTeam(s, pickOf[int64](s, 1536, 2048, 4096, 8192), cores...)
}

func (tm *team) startAtRandom(users int) *sparkJob {
	job := longJob(fmt.Sprint("user", tm.rnd.IntN(users)))
	if few := pickOf(tm.cluster, 1, 8, 0, 0); few > 0 {
		job.tasks, job.taskSeconds = few, 100*endless
	} else {
		job.taskSeconds, job.uneven = pickOf[int64](tm.cluster, 20, 300, 3600), true
	}
	job.mode = pickOf(tm.cluster, clusterMode, clusterMode, clusterMode, clientMode, notebook)
	if slices.ContainsFunc(tm.jobs, func(o *sparkJob) bool { return o.user == job.user && o.mode == notebook && job.mode == notebook }) {
		job.mode = clusterMode
	}
	return tm.start(job)
}

// userTotals is what the jobs of one user hold.
type userTotals struct {
	jobs, drivers, executorCores int
	largest                      int // the cores of the largest job
	smallestHungry               int // the cores of the smallest job that wants more, or math.MaxInt
}

func (tm *team) totals() map[string]*userTotals {
	users := make(map[string]*userTotals)
	for _, job := range tm.jobs {
		if users[job.user] == nil {
			users[job.user] = &userTotals{smallestHungry: math.MaxInt}
		}
		u, cores := users[job.user], tm.cores(job)
		u.jobs++
		u.executorCores += cores
		u.largest = max(u.largest, cores)
		if job.app != "" && job.driver != "" {
			u.drivers++
		}
		if job.app != "" && cores < job.tasks {
			u.smallestHungry = min(u.smallestHungry, cores)
		}
	}
	return users
}

// promised reports whether the cluster has two cores for each job, and an equal part of it for each job of this user.
func (tm *team) promised(user string) bool {
	users, offered := tm.totals(), tm.v().At(tm.tick).Offered().Cores
	return 2*len(tm.jobs) <= offered && 2*users[user].jobs <= offered/len(users)
}

func (tm *team) checkPromises() {
	tm.t.Helper()
	for _, job := range tm.jobs {
		if tm.cores(job) == 0 && tm.promised(job.user) {
			tm.t.Fatalf("a job of %s has no executor: %s", job.user, tm.state())
		}
		if tm.cores(job) >= job.tasks+job.size.Cores {
			tm.t.Fatalf("a job of %s with %d tasks has too many cores: %s", job.user, job.tasks, tm.state())
		}
	}
	v, users := tm.v().At(tm.tick), tm.totals()
	for name, u := range users {
		if u.smallestHungry == math.MaxInt {
			continue
		}
		if u.largest > u.smallestHungry+1 {
			tm.t.Fatalf("the jobs of %s do not share equally: %s", name, tm.state())
		}
		for otherName, other := range users {
			// Only drivers that have started, and the last core of their jobs, can keep a user above another.
			excess := other.drivers + other.executorCores - u.drivers - u.executorCores
			if other.largest <= 1 {
				excess = min(excess, other.executorCores-u.executorCores)
			}
			if excess > 1 && (other.largest > 1 || other.drivers+other.executorCores > v.Offered().Cores/len(users)) {
				tm.t.Fatalf("%s has %+v and %s has %+v, at the levels %+v: %s", otherName, other, name, u, tm.planner.Levels, tm.state())
			}
		}
		if allocated := v.Allocated(model.QueueScope("default")).Cores; 10*allocated < 9*v.Offered().Cores {
			tm.t.Fatalf("tasks wait, and %d of %d cores are allocated: %s", allocated, v.Offered().Cores, tm.state())
		}
	}
}

// rest runs until nothing has been preempted, paused, held or registered for longer than a patient job waits.
func (tm *team) rest() {
	tm.t.Helper()
	began, activeAt, stepMs := tm.tick, tm.tick, tm.stepMs
	defer func() { tm.stepMs = stepMs }()
	for last, changedAt := "", tm.tick; tm.tick-changedAt < tm.v().Settings().ShareAfterMs()+45_000; tm.run(1) {
		now := fmt.Sprint(tm.state(), tm.victims)
		isPaused := slices.ContainsFunc(slices.Collect(tm.v().AllExecutors), (*model.Executor).Paused)
		hasHolds := len(tm.v().At(tm.tick).Holders()) > 0
		if now != last || hasHolds {
			activeAt = tm.tick
		}
		if activeAt == tm.tick || isPaused {
			last, changedAt = now, tm.tick
		}
		tm.stepMs = stepMs
		if tm.tick-activeAt > 2*onePreemptionMs { // there is only time to pass
			tm.stepMs = 30_000
		}
		if tm.tick-began > 3*3600_000 {
			tm.t.Fatalf("preemption has not stopped after %d victims: %s\n%s", tm.victims, tm.state(), tm.layout())
		}
	}
}

// Every job gets an executor, a user's jobs share that user's part equally, and no core idles while tasks wait.
func TestSharing_PromisesHoldOnRandomClusters(t *testing.T) {
	t.Parallel()
	forSeeds(t, testtier.Size(1, 100), []uint64{1056, 2032, 2077, 3066, 3081}, func(s *cluster) {
		s.stepMs = 1000
		tm, users := randomTeam(s), 1+s.rnd.IntN(5)
		for left := 1 + s.rnd.IntN(30); left > 0; {
			together := min(pickOf(s, 1, 1, 1, 4, 30), left)
			left -= together
			var job *sparkJob
			for range together {
				job = tm.startAtRandom(users)
			}
			failsOver := s.rnd.IntN(8) == 0
			if failsOver {
				tm.run(1 + s.rnd.Int64N(20))
				tm.failover()
			}
			tm.rest()
			tm.checkPromises()
			if waited := job.served - job.registered; together == 1 && !failsOver && tm.promised(job.user) && waited > onePreemptionMs {
				s.t.Fatalf("the last job waited %d ms for an executor: %s", waited, tm.state())
			}
			if s.rnd.IntN(4) == 0 {
				tm.stop(pickOf(s, tm.jobs...))
				tm.run(11)
				tm.rest()
				tm.checkPromises()
			}
		}
	})
}

// Admission and paused jobs must not deadlock: beside streams and notebooks that never end, every other job finishes.
func TestSharing_EveryFiniteJobEnds(t *testing.T) {
	t.Parallel()
	forSeeds(t, testtier.Size(3, 50), []uint64{16, 49, 2003, 5058}, func(s *cluster) {
		s.stepMs = 1000
		tm := newTeam(s, 4096, slices.Repeat([]int{pickOf(s, 4, 8)}, 2+s.rnd.IntN(2))...)
		forEver := tm.v().At(tm.tick).Offered().Cores/2 - 1 // they leave two cores
		hasNotebook := make(map[string]bool)
		for range 5 + s.rnd.IntN(20) {
			job := sparkJob{user: pickOf(s, randomUsers...), tasks: pickOf(s, 1, 10, 40), taskSeconds: 5}
			switch kind := s.rnd.IntN(8); {
			case kind == 0 && forEver > 0:
				job.tasks, job.taskSeconds, job.conf = 1, endless, "spark.driver.supervise=true"
				forEver--
			case kind == 1 && forEver > 0 && !hasNotebook[job.user]:
				job.mode, hasNotebook[job.user] = notebook, true
				forEver--
			case kind == 2:
				job.mode = clientMode
			case kind == 3:
				job.conf = "spark.hearth.driver.retries=30"
			}
			tm.start(job)
			if other := pickOf(s, tm.jobs...); other.conf != "" && other.app != "" {
				tm.crash(other)
			}
			tm.run(pickOf[int64](s, 0, 0, 5, 30))
		}
		unfinished := func(job *sparkJob) bool { return job.tasks > 0 && job.taskSeconds != endless }
		for began := tm.tick; slices.ContainsFunc(tm.jobs, unfinished); tm.run(30) {
			if tm.tick-began > 6_000_000 { // enough for one core to run all tasks
				s.t.Fatalf("jobs do not finish: %s", tm.state())
			}
		}
	})
}

// smallTeam returns the cluster of the install guide: three workers of 8 cores and 32 GiB.
func smallTeam(t *testing.T) *team {
	t.Helper()
	s := newCluster(t)
	s.quick = true
	return newTeam(s, 4096, 8, 8, 8)
}

func TestSharing_FourthUserGetsAnExecutor(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for _, user := range []string{"ann", "bob", "cy"} {
		tm.start(longJob(user))
	}
	tm.settles("ann:7 bob:7 cy:7")
	small := tm.start(sparkJob{user: "dee", tasks: 1, taskSeconds: endless})
	tm.settles("ann:6 bob:5 cy:5 dee:4")
	tm.stop(small)
	tm.settles("ann:7 bob:7 cy:7")
}

func TestSharing_OneUsersLargeJobs(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 4096, slices.Repeat([]int{32}, 10)...)
	tm.start(longJob("ann"))
	tm.settles("ann:319")
	for range 4 {
		tm.start(longJob("ann"))
	}
	tm.settles("ann:63 ann:63 ann:63 ann:63 ann:63")
	tm.victimCores = 0
	tm.start(longJob("ann"))
	tm.run(120)
	lostTasks := func(job *sparkJob) bool { return job.lostTasks > 0 }
	if tm.victimCores > 2*53 || slices.ContainsFunc(tm.jobs, lostTasks) { // its share, and the splits and merges
		t.Errorf("a sixth job has preempted %d cores: %s", tm.victimCores, tm.state())
	}
}

func TestSharing_JobsOfDifferentSizes(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ first, second, want string }{
		{"spark.executor.cores=4", "", "ann:12 ann:10"},
		{"", "spark.executor.cores=4", "ann:14 ann:8"},
		{"spark.executor.cores=4", "spark.executor.cores=2", "ann:12 ann:10"},
		{"spark.executor.memory=4g", "", "ann:11 ann:11"},
		{"", "spark.task.cpus=2", "ann:10 ann:12"},
	} {
		t.Run(tc.first+","+tc.second, func(t *testing.T) {
			t.Parallel()
			tm := smallTeam(t)
			tm.start(sparkJob{user: "ann", tasks: endless, taskSeconds: endless, conf: tc.first})
			tm.run(60)
			tm.start(sparkJob{user: "ann", tasks: endless, taskSeconds: endless, conf: tc.second})
			tm.settles(tc.want)
		})
	}
}

func TestSharing_WithinALimit(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"user_cores", "queue.default.max_cores"} {
		tm := smallTeam(t)
		tm.must(setting(limit, "6"))
		tm.start(longJob("ann"))
		tm.settles("ann:5")
		tm.start(longJob("ann"))
		tm.settles("ann:2 ann:2")
		tm.start(longJob("ann"))
		tm.start(longJob("ann"))
		tm.settles("ann:1 ann:1 ann:1 ann:waits")
	}
}

// Between two cells, a notebook asks for no executor. Neither does a stream between two batches.
func TestSharing_NotebookKeepsAnExecutorBetweenCells(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 4096, 8)
	tm.start(sparkJob{user: "ann", mode: notebook, tasks: 1, taskSeconds: 1})
	tm.settles("ann:4")
	for range 3 {
		tm.start(longJob("ann"))
	}
	tm.settles("ann:1 ann:1 ann:1 ann:1")
}

func TestSharing_BackfillBesideAnotherUser(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	tm.start(longJob("bob"))
	tm.settles("bob:23")
	for range 30 {
		tm.start(longJob("ann"))
	}
	tm.settles("bob:11" + strings.Repeat(" ann:1", 6) + strings.Repeat(" ann:waits", 24))
	tm.start(sparkJob{user: "ann", mode: notebook, tasks: 1, taskSeconds: 1})
	tm.settles("bob:11" + strings.Repeat(" ann:1", 6) + strings.Repeat(" ann:waits", 24) + " ann:1")
	tm.stop(tm.jobs[1])
	tm.settles("bob:11" + strings.Repeat(" ann:1", 5) + strings.Repeat(" ann:waits", 24) + " ann:1")
}

func TestSharing_NotebookStartsBesideItsOwnersBackfill(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for range 13 {
		tm.start(longJob("ann"))
	}
	tm.run(120)
	book := tm.start(sparkJob{user: "ann", mode: notebook, tasks: 1, taskSeconds: 1})
	tm.settles(strings.Repeat("ann:1 ", 12) + "ann:waits ann:1")
	tm.stop(book)
	tm.settles(strings.Repeat("ann:1 ", 12) + "ann:waits")
}

func TestSharing_FurtherNotebooksStayWithinTheLevel(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 4096, 8)
	tm.start(longJob("bob"))
	tm.settles("bob:7")
	for range model.MaxConnectServers {
		tm.start(sparkJob{user: "ann", mode: notebook, tasks: endless, taskSeconds: endless})
		tm.run(120)
	}
	tm.settles("bob:3 ann:1 ann:1 ann:waits")
	job := tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: 5})
	tm.run(180)
	if job.tasks > 0 {
		t.Errorf("the notebooks keep their owner's job waiting: %s", tm.state())
	}
}

func TestSharing_NotebookAndOneJobRunAtAnyLevel(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for i := range 7 {
		tm.start(longJob(fmt.Sprint("user", i)))
	}
	tm.run(120)
	tm.start(sparkJob{user: "user0", mode: notebook, tasks: 1, taskSeconds: 1})
	tm.run(120)
	if slices.ContainsFunc(tm.jobs, func(job *sparkJob) bool { return tm.cores(job) == 0 }) {
		t.Errorf("a job has no executor: %s", tm.state())
	}
}

func TestSharing_StreamRestartsAfterItsLevelHasFallen(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for range 5 {
		tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: endless, conf: "spark.driver.supervise=true"})
	}
	tm.run(60)
	tm.start(longJob("bob"))
	tm.start(longJob("cy"))
	tm.settles("ann:1 ann:1 ann:1 ann:1 ann:1 bob:6 cy:6")
	tm.crash(tm.jobs[0])
	// The others have grown to their level of 8 meanwhile. They keep it, so the stream's two cores stay overbooked.
	tm.settles("ann:1 ann:1 ann:1 ann:1 ann:1 bob:7 cy:7")
}

func TestSharing_StreamRestartsBesideItsOwnersBackfill(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	stream := tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: endless, conf: "spark.driver.supervise=true"})
	for range 13 {
		tm.start(longJob("ann"))
	}
	tm.run(120)
	tm.crash(stream)
	tm.settles(strings.Repeat("ann:1 ", 12) + "ann:waits ann:waits")
}

func TestSharing_RetriesStartNoFurtherDrivers(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for range 24 {
		tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: endless, conf: "spark.hearth.driver.retries=2"})
	}
	tm.run(90)
	for _, job := range tm.jobs[:12] {
		tm.crash(job)
	}
	tm.rest()
	withoutExecutor := func(job *sparkJob) bool { return job.app != "" && tm.cores(job) == 0 }
	if ann := tm.totals()["ann"]; ann.drivers != 12 || slices.ContainsFunc(tm.jobs, withoutExecutor) {
		t.Errorf("ann has %+v, want 12 drivers with an executor each", ann)
	}
}

func TestSharing_SuccessiveBackfillsLeaveCoresForTasks(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for user, jobs := range []int{12, 6, 4, 1} {
		for range jobs {
			tm.start(longJob(fmt.Sprint("user", user)))
		}
		tm.run(120)
	}
	for name, user := range tm.totals() {
		if user.executorCores < 2 {
			t.Errorf("%s has %+v, want at least 2 cores for tasks", name, user)
		}
	}
}

func TestSharing_NotebookStartsBesideNamedSizes(t *testing.T) {
	t.Parallel()
	for bobs, notebooks := range map[string]string{"": "spark.driver.memory=4g", "spark.executor.cores=2": ""} {
		tm := smallTeam(t)
		tm.start(sparkJob{user: "bob", tasks: endless, taskSeconds: endless, conf: bobs})
		tm.run(30)
		for range 10 {
			tm.start(longJob("ann"))
		}
		tm.run(120)
		book := tm.start(sparkJob{user: "ann", mode: notebook, tasks: 1, taskSeconds: 1, conf: notebooks})
		tm.run(90)
		if book.tasks > 0 {
			t.Errorf("with %s%s, the notebook has not run its cell: %s", bobs, notebooks, tm.state())
		}
	}
}

func TestSharing_DriverThatCannotStartBlocksNoLaterJob(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for _, user := range []string{"ann", "bob", "cy"} {
		tm.start(longJob(user))
	}
	tm.run(60)
	tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: 5, conf: "spark.driver.cores=8"})
	tm.run(60)
	tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: 5})
	tm.settles("ann:7 bob:7 cy:7 ann:waits")
}

func TestSharing_DriversDoNotFillAQueuesLimit(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	tm.must(setting("queue.default.max_cores", "4"))
	for _, user := range []string{"ann", "bob", "cy"} {
		tm.start(longJob(user))
	}
	tm.settles("ann:1 bob:1 cy:waits")
}

func TestSharing_BarrierStageIsTheLastChoice(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	anns := tm.startClient("ann", "")
	tm.run(30)
	tm.startClient("bob", "")
	tm.rest()
	tm.setInBarrier(anns, true)
	annHad, bobHad := tm.cores(anns), tm.cores(tm.jobs[1])
	tm.start(sparkJob{user: "cy", tasks: 1, taskSeconds: 5, conf: "spark.driver.memory=9g"}) // more than is free
	tm.run(8)
	if tm.cores(anns) != annHad || tm.cores(tm.jobs[1]) >= bobHad {
		t.Errorf("cy's driver should have taken a core from bob: %s", tm.state())
	}
}

func TestSharing_LaterJobsDoNotStarveALargeDriver(t *testing.T) {
	t.Parallel()
	for _, conf := range []string{"spark.driver.cores=4", "spark.driver.memory=16g"} {
		tm := smallTeam(t)
		tm.start(longJob("bob"))
		keepBusy := func(seconds int) {
			for range seconds / 10 {
				if len(tm.jobs) < 12 {
					tm.start(sparkJob{user: "ann", tasks: 10 + tm.rnd.IntN(20), taskSeconds: 10})
				}
				tm.run(10)
			}
		}
		keepBusy(200)
		large := tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: 5, conf: conf})
		keepBusy(900)
		if large.served == 0 {
			t.Errorf("the job with %s has not run: %s", conf, tm.state())
		}
	}
}

func TestSharing_JobWithMuchMemoryRegainsItsCores(t *testing.T) {
	t.Parallel()
	for _, conf := range []string{"spark.executor.memory=16g", "spark.executor.memory=24g", "spark.executor.memoryOverhead=6g"} {
		tm := smallTeam(t)
		tm.start(sparkJob{user: "ann", tasks: endless, taskSeconds: 120, conf: conf})
		tm.run(60)
		alone := tm.state()
		for i := range 6 {
			tm.start(sparkJob{user: fmt.Sprint("user", i%3), tasks: 100, taskSeconds: 5})
			tm.run(40)
		}
		tm.run(200)
		tm.settles(alone)
	}
}

func TestSharing_AnotherUserArrivesDuringABackfill(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	for range 30 {
		tm.start(sparkJob{user: "ann", tasks: 60, taskSeconds: 5})
	}
	tm.run(120)
	if drivers := tm.v().At(tm.tick).PlacedDrivers(); drivers != 12 {
		t.Errorf("got %d drivers, want 12: %s", drivers, tm.state())
	}
	bob := tm.start(longJob("bob"))
	for _, want := range []struct {
		afterSeconds int64
		cores        int
	}{{30, 6}, {360, 11}, {1800, 23}} {
		tm.run(want.afterSeconds)
		if tm.cores(bob) < want.cores {
			t.Errorf("after %d s more, bob should have %d cores: %s on %s", want.afterSeconds, want.cores, tm.state(), tm.layout())
		}
	}
}

func TestSharing_LongTasksSurviveASmallJobEveryMinute(t *testing.T) {
	t.Parallel()
	testtier.Long(t)
	for _, users := range [][]string{{"ann"}, {"ann", "ann"}, {"ann", "bob", "cy"}} {
		for _, visitor := range []string{"ann", "dee"} {
			tm := smallTeam(t)
			for _, user := range users {
				tm.start(sparkJob{user: user, tasks: endless, taskSeconds: 600})
			}
			tm.rest()
			for _, job := range tm.jobs {
				job.tasks = endless
			}
			for range 32 {
				tm.run(60)
				tm.start(sparkJob{user: visitor, tasks: 1, taskSeconds: 5})
			}
			finished := 0
			for _, job := range tm.jobs[:len(users)] {
				finished += endless - job.tasks
			}
			if possible := 3 * (24 - len(users)); finished < possible { // each core has time for three tasks
				t.Errorf("%v beside %s: %d tasks have finished, of %d", users, visitor, finished, possible)
			}
		}
	}
}

// Splitting must not grind a cluster that is never idle into executors of one core.
func TestSharing_ExecutorsStayLarge(t *testing.T) {
	t.Parallel()
	testtier.Long(t)
	s := newCluster(t)
	s.quick = true
	cores, executors := 0, 0
	tm := newTeam(s, 4096, 16, 16, 16, 16)
	tm.start(longJob("ann"))
	for range 100 {
		tm.start(sparkJob{user: pickOf(s, randomUsers...), tasks: pickOf(s, 1, 10, 100, 1000), taskSeconds: 5})
		tm.run(20 + s.rnd.Int64N(60))
		for app := range tm.v().ActiveApps {
			cores += app.LiveCores
			executors += app.Live[0]
		}
	}
	if cores < 2*executors {
		t.Errorf("the mean executor has %.1f cores, want at least 2", float64(cores)/float64(executors))
	}
}

func TestSharing_StreamsDoNotPauseEveryJobThatCanEnd(t *testing.T) {
	t.Parallel()
	tm := newTeam(newCluster(t), 4096, 8)
	for range 2 {
		tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: endless, conf: "spark.driver.supervise=true"})
	}
	for range 4 {
		tm.start(sparkJob{user: "ann", tasks: 30, taskSeconds: 5})
	}
	tm.run(40)
	tm.crash(tm.jobs[0])
	tm.crash(tm.jobs[1])
	tm.run(600)
	tm.settles("ann:3 ann:3")
}

func TestSharing_DriversDoNotCountOnAQueueThatIsNotPreemptible(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	tm.must(setting("queue.safe.preemptible", "false", "queue.safe.priority", "-1"))
	tm.must(fromUser("bob", submitJob(inQueue(serviceSpec(18), "safe"))))
	tm.run(5)
	for range 6 {
		tm.start(longJob("ann"))
	}
	tm.settles("ann:1 ann:1 ann:1 ann:waits ann:waits ann:waits")
}

// Jobs pause only if the memory is full too, and a stream never does.
func TestSharing_NewestJobPausesForANotebook(t *testing.T) {
	t.Parallel()
	for perCoreMiB, want := range map[int64]string{4096: "ann:1 ann:1 ann:1 ann:1", 1792: "ann:1 ann:0 ann:1 ann:1"} {
		tm := newTeam(newCluster(t), perCoreMiB, 6)
		tm.start(longJob("ann"))
		tm.start(longJob("ann"))
		tm.rest()
		tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: endless, conf: "spark.driver.supervise=true"})
		tm.settles("ann:1 ann:1 ann:1")
		tm.start(sparkJob{user: "ann", mode: notebook, tasks: 1, taskSeconds: endless})
		tm.settles(want)
	}
}

func TestSharing_JobWaitsBesideAStreamThatFillsALimit(t *testing.T) {
	t.Parallel()
	tm := smallTeam(t)
	tm.must(setting("user_cores", "3"))
	tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: endless, conf: "spark.driver.supervise=true"})
	tm.settles("ann:2")
	tm.start(sparkJob{user: "ann", tasks: 1, taskSeconds: 5})
	tm.settles("ann:2 ann:waits")
	tm.must(setting("user_cores", "4"))
	tm.settles("ann:2") // the job has run, and the stream needs no more
}
