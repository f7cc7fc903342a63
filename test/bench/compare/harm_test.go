//go:build e2e && spark

package compare

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	shortJobPause = 30 * time.Second
	idleShortJobs = 3

	unevenSeconds = "5,240,15,120,30,60"
)

var (
	oneWorker    = e2e.Size{Masters: 1, Workers: 1, Cores: 9, Memory: "36g"}
	threeWorkers = e2e.Size{Masters: 1, Workers: 3, Cores: 8, Memory: "32g"}
)

// The measurements of TestHarm_Benchmark.
const (
	longJob    = "long job"
	lostTasks  = "killed or failed tasks"
	shortJob   = "short job"
	unevenJobs = "two jobs with uneven tasks"
	briefTasks = "200 brief tasks beside long ones"
)

// Measures what a job with long tasks and another user's jobs cost each other.
func TestHarm_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("harm")
	t.Setenv(e2e.SecureVariable, "1") // tokens tell the users apart
	for _, run := range []struct {
		name  string
		size  e2e.Size
		tasks []string // the arguments of long_tasks.py
	}{
		{"one", oneWorker, []string{"120"}},
		{"three", threeWorkers, []string{"120"}},
		{"cpu", oneWorker, []string{"20", "busy"}},
	} {
		t.Run(run.name, func(t *testing.T) {
			samples := inPairs(t, "together", "alone", func(t *testing.T, side string) map[string]float64 {
				long := newLongJob(t, twoWaves(run.size), run.tasks...)
				return startHearthOfSize(t, s, e2e.Binary, run.size).measureHarm(t, long, side == "together")
			})
			r.Note("ONLY=%s:", run.name)
			samples.compare(r, longJob, "together", "alone", 1.1)
			samples.compare(r, shortJob, "together", "alone", 1.2)
			r.Figure(lostTasks, "tasks", samples[lostTasks+", together"])
		})
	}

	// What it costs a job to wait for the tasks of another one.
	binaries := map[string]string{"now": e2e.Binary, "before": os.Getenv("HEARTH_BENCH_BEFORE")}
	for _, run := range []struct {
		name, metric string
		measure      func(busyHearth, *testing.T) map[string]float64
		target       float64
	}{
		{"uneven", unevenJobs, busyHearth.measureUnevenJobs, 1.05},
		{"brief", briefTasks, busyHearth.measureBriefTasks, 2},
	} {
		t.Run(run.name, func(t *testing.T) {
			if binaries["before"] == "" {
				r.PeerMissing(run.metric, run.target, "set BEFORE to an older revision")
				return
			}
			inPairs(t, "now", "before", func(t *testing.T, side string) map[string]float64 {
				return run.measure(startHearthOfSize(t, s, binaries[side], threeWorkers), t)
			}).compare(r, run.metric, "now", "before", run.target)
		})
	}
	r.Note("Spark %s without class sharing; %s.", s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// twoWaves returns twice the number of tasks that one job can run concurrently. Its driver takes a core.
func twoWaves(size e2e.Size) int { return 2 * (size.Workers*size.Cores - 1) }

// longTaskJob is a run of long_tasks.py.
type longTaskJob struct {
	sleepingJob
	tasks int
}

func newLongJob(t *testing.T, tasks int, args ...string) longTaskJob {
	job := newSleepingJob(t, "", tasks)
	job.args = append([]string{e2e.SparkTestdata(t, "long_tasks.py"), job.progress, fmt.Sprint(tasks)}, args...)
	return longTaskJob{job, tasks}
}

// attempts returns how many attempts of the job's tasks have started.
func (j longTaskJob) attempts(t *testing.T) int { return len(e2e.ReadText(t, j.progress)) }

// measureHarm runs Ann's long job, and Bob's short jobs either beside it or after it.
func (h busyHearth) measureHarm(t *testing.T, long longTaskJob, together bool) map[string]float64 {
	var shortSeconds []float64
	runShortJob := func() {
		began := time.Now()
		h.awaitFinished(t, h.submit(t, "bob", sleepingJob{args: []string{e2e.SparkTestdata(t, "long_tasks.py")}}))
		shortSeconds = append(shortSeconds, time.Since(began).Seconds())
	}

	id := h.submit(t, "ann", long.sleepingJob)
	for next := time.Now().Add(shortJobPause); !h.Describe(t, id).Terminal; <-time.After(time.Second) {
		if together && time.Now().After(next) {
			runShortJob()
			next = time.Now().Add(shortJobPause)
		}
	}
	h.awaitFinished(t, id)
	for !together && len(shortSeconds) < idleShortJobs {
		runShortJob()
	}
	t.Logf("the short jobs took %.1f s", shortSeconds)
	return map[string]float64{
		longJob:   secondsToEnd(t, h.Describe(t, id)),
		lostTasks: float64(long.attempts(t) - long.tasks),
		shortJob:  bench.Median(shortSeconds),
	}
}

// measureUnevenJobs runs equal jobs of two users, a minute apart, until both have ended.
func (h busyHearth) measureUnevenJobs(t *testing.T) map[string]float64 {
	anns, bobs := newLongJob(t, 60, unevenSeconds), newLongJob(t, 60, unevenSeconds)
	began, first := time.Now(), h.submit(t, "ann", anns.sleepingJob)
	<-time.After(time.Minute)
	h.awaitFinishedQuietly(t, first, h.submit(t, "bob", bobs.sleepingJob))
	return map[string]float64{
		unevenJobs: time.Since(began).Seconds(),
		lostTasks:  float64(anns.attempts(t) - anns.tasks + bobs.attempts(t) - bobs.tasks),
	}
}

// measureBriefTasks runs Bob's job of 200 tasks of five seconds, once Ann's tasks of nine minutes fill the cluster.
func (h busyHearth) measureBriefTasks(t *testing.T) map[string]float64 {
	anns := newLongJob(t, twoWaves(threeWorkers), "540")
	h.submit(t, "ann", anns.sleepingJob)
	e2e.Eventually(t, e2e.SparkWithin, "Ann's tasks fill the cluster", func() string {
		if started := anns.attempts(t); started < anns.tasks/2 {
			return fmt.Sprint(started, " have started")
		}
		return ""
	})
	bobs := h.submit(t, "bob", newLongJob(t, 200, "5").sleepingJob)
	h.awaitFinishedQuietly(t, bobs)
	return map[string]float64{briefTasks: secondsToEnd(t, h.Describe(t, bobs))}
}

// awaitFinishedQuietly is awaitFinished for jobs of many minutes. Its polling does not compete with the JVMs.
func (h busyHearth) awaitFinishedQuietly(t *testing.T, ids ...model.JobID) {
	for _, id := range ids {
		for began := time.Now(); !h.Describe(t, id).Terminal && time.Since(began) < time.Hour; {
			<-time.After(time.Second)
		}
	}
	h.awaitFinished(t, ids...)
}

// secondsToEnd returns the time from a job's submission to its end.
func secondsToEnd(t *testing.T, job api.JobView) float64 {
	parse := func(stamp string) time.Time {
		at, err := time.Parse(time.RFC3339Nano, stamp)
		if err != nil {
			t.Fatal(err)
		}
		return at
	}
	return parse(job.EndedAt).Sub(parse(job.SubmittedAt)).Seconds()
}
