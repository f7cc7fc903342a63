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
	longTaskSeconds = 120
	shortJobPause   = 30 * time.Second
	idleShortJobs   = 3
)

// The measurements of TestHarm_Benchmark.
const (
	longJob   = "long job"
	lostTasks = "killed or failed tasks"
	shortJob  = "short job"
)

// Measures what a job with long tasks and another user's short jobs cost each other.
func TestHarm_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("harm")
	t.Setenv(e2e.SecureVariable, "1") // tokens tell the users apart
	for _, cluster := range []struct {
		name string
		size e2e.Size
	}{
		{"one", e2e.Size{Masters: 1, Workers: 1, Cores: 9, Memory: "36g"}},
		{"three", e2e.Size{Masters: 1, Workers: 3, Cores: 8, Memory: "32g"}},
	} {
		t.Run(cluster.name, func(t *testing.T) {
			samples := inPairs(t, "together", "alone", func(t *testing.T, side string) map[string]float64 {
				h := startHearthOfSize(t, s, e2e.Binary, cluster.size)
				twoWaves := 2 * (cluster.size.Workers*cluster.size.Cores - 1) // the driver takes a core
				return h.measureHarm(t, twoWaves, side == "together")
			})
			r.Note("On %s worker(s):", cluster.name)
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

// measureHarm runs Ann's long job, and Bob's short jobs either beside it or after it.
func (h busyHearth) measureHarm(t *testing.T, tasks int, together bool) map[string]float64 {
	script := e2e.SparkTestdata(t, "long_tasks.py")
	var shortSeconds []float64
	runShortJob := func() {
		began := time.Now()
		h.awaitFinished(t, h.submit(t, "bob", sleepingJob{args: []string{script}}))
		shortSeconds = append(shortSeconds, time.Since(began).Seconds())
	}

	long := newSleepingJob(t, "", tasks)
	long.args = []string{script, fmt.Sprint(tasks), fmt.Sprint(longTaskSeconds), long.progress}
	id := h.submit(t, "ann", long)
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
		lostTasks: float64(len(e2e.ReadText(t, long.progress)) - tasks),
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
