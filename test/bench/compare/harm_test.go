//go:build e2e && spark

package compare

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const (
	shortJobPause = 30 * time.Second
	idleShortJobs = 3
)

var (
	oneWorker    = e2e.Size{Masters: 1, Workers: 1, Cores: 9, Memory: "36g"}
	threeWorkers = e2e.Size{Masters: 1, Workers: 3, Cores: 8, Memory: "32g"}
)

// The measurements of TestHarm_Benchmark.
const (
	longJob   = "long job"
	lostTasks = "killed or failed tasks"
	shortJob  = "short job"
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
				return startHearthOfSize(t, s, run.size).measureHarm(t, long, side == "together")
			})
			r.Note("ONLY=%s:", run.name)
			samples.compare(r, longJob, "together", "alone", 1.1)
			samples.compare(r, shortJob, "together", "alone", 1.2)
			r.Figure(lostTasks, "tasks", samples[lostTasks+", together"])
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
