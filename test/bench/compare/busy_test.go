//go:build e2e && spark

package compare

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	busyWorkers, busyCores, busyGiB = 3, 8, 16

	// nearlyFull is the number of working cores from which no further executor of four cores fits beside a driver.
	nearlyFull = 20

	// The numbers of tasks, which take five seconds each.
	longJobTasks, stageTasks = 4000, 300

	// starvedAfter is how long a small job waits for an executor. A longer wait is reported as this long.
	starvedAfter = 2 * time.Minute
)

// The measurements of TestBusy_Benchmark.
const (
	besideOthers = "first executor beside three other users"
	besideOwner  = "first executor beside its owner's job"
	workingCores = "cores that run three users' tasks"
	starvedJobs  = "of those users, without an executor"
	shuffleJob   = "job with a shuffle"
)

// Measures how Spark jobs of default size share a cluster, and what that costs. It reports missed targets without
// failing, but fails if a job does.
func TestBusy_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("busy")
	t.Setenv(e2e.SecureVariable, "1") // tokens tell the users apart
	t.Run("small", func(t *testing.T) {
		samples := inPairs(t, "hearth", "yarn", func(t *testing.T, side string) map[string]float64 {
			if side == "yarn" {
				return measureSmallJobs(t, startBusyYARN(t, s))
			}
			return measureSmallJobs(t, startBusyHearth(t, s))
		})
		samples.compare(r, besideOthers, "hearth", "yarn", 0.5)
		samples.compare(r, besideOwner, "hearth", "yarn", 0.5)
		r.Figure(workingCores+", yarn", "cores", samples[workingCores+", yarn"])
		r.Figure(starvedJobs+", yarn", "users", samples[starvedJobs+", yarn"])
		r.Figure(starvedJobs+", hearth", "users", samples[starvedJobs+", hearth"])
		if cores := samples[workingCores+", hearth"]; len(cores) > 0 {
			r.AtLeast(workingCores+", hearth", bench.MedianInterval(cores), 21)
		}
		r.Note("A wait of %.0f s means that the job got no executor in that time.", starvedAfter.Seconds())
		r.Note("YARN's Fair Scheduler preempts for a job that is below its share for 5 s, and kills 15 s later.")
	})
	t.Run("shuffle", func(t *testing.T) {
		inPairs(t, "disturbed", "alone", func(t *testing.T, side string) map[string]float64 {
			return map[string]float64{shuffleJob: startBusyHearth(t, s).measureShuffle(t, side == "disturbed")}
		}).compare(r, shuffleJob, "disturbed", "alone", 1.3)
	})
	r.Note("Spark %s without class sharing; %d workers that offer %d cores; %s.", s.Version, busyWorkers, busyCores, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// pairedSamples has the samples for each "METRIC, SIDE".
type pairedSamples map[string][]float64

// inPairs measures two sides alternately, each time in a subtest of its own.
func inPairs(t *testing.T, a, b string, measure func(t *testing.T, side string) map[string]float64) pairedSamples {
	samples, order := pairedSamples{}, []string{a, b}
	for round := range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		for _, side := range order {
			t.Run(inRound(side, round), func(t *testing.T) {
				for metric, value := range measure(t, side) {
					t.Logf("%s: %.1f", metric, value)
					samples[metric+", "+side] = append(samples[metric+", "+side], value)
				}
			})
		}
		slices.Reverse(order) // slow drift affects both equally
	}
	return samples
}

// compare reports the seconds of both sides, and their ratio.
func (s pairedSamples) compare(r *bench.Report, metric, a, b string, target float64) {
	pairs := bench.Pairs{A: s[metric+", "+a], B: s[metric+", "+b]}
	r.Figure(metric+", "+a, "s", pairs.A)
	r.Figure(metric+", "+b, "s", pairs.B)
	if len(pairs.A) > 0 && len(pairs.B) > 0 {
		r.RatioAtMost(fmt.Sprintf("%s, %s / %s", metric, a, b), pairs, target)
	}
}

// sleepingJob is a run of sleeping_job.py.
type sleepingJob struct {
	args     []string
	progress string // the file to which its tasks append
}

func newSleepingJob(t *testing.T, kind string, tasks int) sleepingJob {
	progress := filepath.Join(t.TempDir(), "progress")
	if err := os.WriteFile(progress, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return sleepingJob{[]string{e2e.SparkTestdata(t, "sleeping_job.py"), kind, fmt.Sprint(tasks), progress}, progress}
}

// sleptSeconds returns how long the tasks of the jobs have run in total.
func sleptSeconds(t *testing.T, jobs ...sleepingJob) (total int) {
	for _, job := range jobs {
		total += len(e2e.ReadText(t, job.progress))
	}
	return total
}

// awaitFirstTasks returns the number of jobs that have still run no task, starvedAfter after the first of them did.
func awaitFirstTasks(t *testing.T, jobs ...sleepingJob) (starved int) {
	e2e.Eventually(t, e2e.SparkWithin, "a job runs tasks", func() string {
		if sleptSeconds(t, jobs...) == 0 {
			return "none has run a task"
		}
		return ""
	})
	for began := time.Now(); len(jobs) > 0 && time.Since(began) < starvedAfter; <-time.After(time.Second) {
		jobs = slices.DeleteFunc(jobs, func(job sleepingJob) bool { return sleptSeconds(t, job) > 0 })
	}
	return len(jobs)
}

// awaitSteadyCores waits until the number of cores that run the jobs' tasks has stayed the same for 30 seconds, or for
// a minute if executors may still be starting on other cores. It returns that number.
func awaitSteadyCores(t *testing.T, jobs ...sleepingJob) float64 {
	const interval = 10
	var counts []int
	e2e.Eventually(t, e2e.SparkWithin, "the jobs run on a steady number of cores", func() string {
		before := sleptSeconds(t, jobs...)
		<-time.After(interval * time.Second)
		// Rounding up makes up for the moments between two tasks.
		counts = append(counts, (sleptSeconds(t, jobs...)-before+interval-1)/interval)
		first := len(counts) - 3
		if counts[len(counts)-1] < nearlyFull {
			first -= 3
		}
		if first < 0 || slices.Max(counts[first:]) > slices.Min(counts[first:])+1 {
			return fmt.Sprint(counts)
		}
		return ""
	})
	t.Logf("cores that ran tasks: %v", counts)
	return float64(slices.Sorted(slices.Values(counts[len(counts)-3:]))[1])
}

// busyCluster is Hearth or YARN.
type busyCluster interface {
	// startLong starts a job whose driver or ApplicationMaster takes one core of a worker.
	startLong(t *testing.T, user string, job sleepingJob) (stop func())
	// startSmall starts a job in client mode. It returns once the cluster has registered the application.
	startSmall(t *testing.T, user string, job sleepingJob) (driver *e2e.LoggedProcess, registeredMs float64)
}

// measureSmallJobs runs a small job beside the long jobs of three other users, and another beside its owner's.
func measureSmallJobs(t *testing.T, c busyCluster) map[string]float64 {
	secondsToExecutor := func(user string) float64 {
		driver, registeredMs := c.startSmall(t, user, newSleepingJob(t, "map", 1))
		defer driver.Kill()
		const line = "Registered executor"
		for began := time.Now(); !strings.Contains(driver.Log(t), line); <-time.After(time.Second) {
			if !driver.Running() {
				t.Fatal("the small job has exited without an executor")
			}
			if time.Since(began) > starvedAfter {
				return starvedAfter.Seconds()
			}
		}
		driver.Succeed(t)
		return (loggedMs(t, driver, 0, line) - registeredMs) / 1000
	}
	long := func() sleepingJob { return newSleepingJob(t, "map", longJobTasks) }
	anns, bobs, cys := long(), long(), long()
	c.startLong(t, "ann", anns)
	stopBobs, stopCys := c.startLong(t, "bob", bobs), c.startLong(t, "cy", cys)
	result := map[string]float64{starvedJobs: float64(awaitFirstTasks(t, anns, bobs, cys))}
	result[workingCores] = awaitSteadyCores(t, anns, bobs, cys)
	result[besideOthers] = secondsToExecutor("dee")
	t.Log(result)
	stopBobs()
	stopCys()
	e2e.Eventually(t, e2e.SparkWithin, "Ann's job leaves no room for an executor of four cores", func() string {
		if cores := awaitSteadyCores(t, anns); cores < nearlyFull {
			return fmt.Sprint(cores, " cores run tasks")
		}
		return ""
	})
	result[besideOwner] = secondsToExecutor("ann")
	return result
}

type busyHearth struct {
	*e2e.Cluster
	install e2e.SparkInstall
	tokens  map[string]string // files, by user
}

func startBusyHearth(t *testing.T, s e2e.SparkInstall) busyHearth {
	size := e2e.Size{Masters: 1, Workers: busyWorkers, Cores: busyCores, Memory: fmt.Sprint(busyGiB, "g")}
	return startHearthOfSize(t, s, size)
}

func startHearthOfSize(t *testing.T, s e2e.SparkInstall, size e2e.Size) busyHearth {
	h := busyHearth{e2e.NewSparkCluster(t, size, s), s, map[string]string{}}
	for _, user := range []string{"ann", "bob", "cy", "dee"} {
		h.tokens[user] = h.CreateToken(t, model.RoleSubmitter, user)
	}
	t.Cleanup(func() {
		h.logTimeline(t)
		h.KillAll(t)
	})
	return h
}

// logTimeline lists every executor that has run, to explain a missed target.
func (h busyHearth) logTimeline(t *testing.T) {
	var list struct{ Jobs []struct{ ID model.JobID } }
	h.Run(t, "job", "list", "--all", "-o", "json").WantCode(t, 0).Decode(t, &list)
	for _, job := range list.Jobs {
		v := h.Describe(t, job.ID)
		t.Logf("%s of %s, submitted at %s", v.ID, v.User, v.SubmittedAt)
		if v.Driver != nil {
			for _, app := range v.Apps {
				v.Executors = append(v.Executors, h.Describe(t, app).Executors...)
			}
		}
		for _, e := range v.Executors {
			t.Logf("  %d cores and %d MiB on %s, %s to %s %s", e.Cores, e.MemoryMiB, e.WorkerName, e.PlacedAt, cmp.Or(e.EndedAt, "now"), e.Cause)
		}
	}
}

// submit submits a job in cluster mode. Its only settings make the JVMs cheaper to start.
func (h busyHearth) submit(t *testing.T, user string, job sleepingJob) model.JobID {
	args := []string{
		"spark", "submit", "--detach", "-c", "spark.ui.enabled=false",
		"-c", "spark.driver.defaultJavaOptions=" + e2e.QuickJVM, "-c", "spark.executor.defaultJavaOptions=" + e2e.QuickJVM,
	}
	return model.JobID(strings.TrimSpace(h.As(t, h.tokens[user], append(args, job.args...)...).WantCode(t, 0).Stdout))
}

func (h busyHearth) startLong(t *testing.T, user string, job sleepingJob) func() {
	id := h.submit(t, user, job)
	return func() { h.Run(t, "kill", string(id)).WantCode(t, 0) }
}

func (h busyHearth) startSmall(t *testing.T, user string, job sleepingJob) (*e2e.LoggedProcess, float64) {
	noSize := e2e.SparkConf{"spark.cores.max": "", "spark.executor.cores": "", "spark.executor.memory": ""}
	conf := h.SparkConfOf(t, h.tokens[user], noSize)
	conf["spark.master"] = e2e.SparkURL(h.Masters...)
	driver := h.install.Start(t, conf, "spark-submit", job.args...)
	return driver, loggedMs(t, driver, 0, "Connected to Spark cluster")
}

func (h busyHearth) awaitFinished(t *testing.T, ids ...model.JobID) {
	for _, id := range ids {
		if v := h.AwaitEnded(t, id, 2*e2e.SparkWithin); v.State != model.JobFinished {
			t.Fatalf("%s is %s (%s), want FINISHED", id, v.State, v.Reason)
		}
	}
}

// measureShuffle returns the seconds that a job with a shuffle takes. If it is disturbed, another user submits a
// job of one task every minute.
func (h busyHearth) measureShuffle(t *testing.T, disturbed bool) float64 {
	began, job := time.Now(), newSleepingJob(t, "shuffle", stageTasks)
	ids := []model.JobID{h.submit(t, "ann", job)}
	took := e2e.Eventually(t, 2*e2e.SparkWithin, "the job ends", func() string {
		if h.Describe(t, ids[0]).Terminal {
			return ""
		}
		if disturbed && time.Since(began) > time.Duration(len(ids))*time.Minute {
			ids = append(ids, h.submit(t, "bob", newSleepingJob(t, "map", 1)))
		}
		<-time.After(time.Second) // polling must not compete with the JVMs
		return "it still runs"
	})
	h.awaitFinished(t, ids...)
	t.Logf("%d small jobs; tasks ran for %d s, of which %d s were needed", len(ids)-1, sleptSeconds(t, job), 2*stageTasks*5)
	return took.Seconds()
}

type busyYARN struct{ sharedNode }

// fairAllocations lets each user's queue, and each application in it, preempt as soon as Hearth would.
const fairAllocations = `<allocations>
<defaultQueueSchedulingPolicy>drf</defaultQueueSchedulingPolicy>
<defaultFairSharePreemptionTimeout>5</defaultFairSharePreemptionTimeout>
<defaultFairSharePreemptionThreshold>1.0</defaultFairSharePreemptionThreshold>
<queueMaxAMShareDefault>-1.0</queueMaxAMShareDefault>
</allocations>`

func startBusyYARN(t *testing.T, s e2e.SparkInstall) busyYARN {
	allocations := filepath.Join(t.TempDir(), "fair-scheduler.xml")
	if err := os.WriteFile(allocations, []byte(fairAllocations), 0o600); err != nil {
		t.Fatal(err)
	}
	const fair = "yarn.scheduler.fair."
	return busyYARN{startYARN(t, s, os.Getenv("HEARTH_BENCH_YARN"), busyWorkers, map[string]string{
		"yarn.resourcemanager.scheduler.class":          "org.apache.hadoop.yarn.server.resourcemanager.scheduler.fair.FairScheduler",
		"yarn.resourcemanager.scheduler.monitor.enable": "false", // only for the Capacity Scheduler
		"yarn.nodemanager.resource.cpu-vcores":          fmt.Sprint(busyCores),
		"yarn.nodemanager.resource.memory-mb":           fmt.Sprint(busyGiB << 10),

		fair + "allocation.file": allocations, fair + "preemption": "true",
		// The default is 0.8, which executors of four cores may never reach.
		fair + "preemption.cluster-utilization-threshold": "0",
		// Hearth spares drivers too. A job fails if its ApplicationMaster is preempted.
		fair + "am.preemption": "false",
	})}
}

// start runs a job whose executors have the size that Hearth chooses: 4 cores and 6 GiB, including the overhead.
func (y busyYARN) start(t *testing.T, user string, executors int, job sleepingJob) *e2e.LoggedProcess {
	conf := y.conf(user, executors)
	conf["spark.master"], conf["spark.executor.cores"], conf["spark.executor.memory"] = y.url, "4", "5584m"
	conf["spark.cores.max"] = ""
	conf["spark.scheduler.minRegisteredResourcesRatio"] = "0" // as on Hearth
	return y.install.Start(t, conf, "spark-submit", job.args...)
}

func (y busyYARN) startLong(t *testing.T, user string, job sleepingJob) func() {
	return y.start(t, user, busyWorkers*busyCores/4, job).Kill
}

func (y busyYARN) startSmall(t *testing.T, user string, job sleepingJob) (*e2e.LoggedProcess, float64) {
	driver := y.start(t, user, 1, job)
	return driver, loggedMs(t, driver, 0, y.registered)
}
