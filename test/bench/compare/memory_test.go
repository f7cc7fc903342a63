//go:build e2e && spark

package compare

import (
	"fmt"
	"maps"
	"os"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// fixedHeap is the JVM's default. As an application's own option, it turns borrowing off.
const fixedHeap = "-XX:MaxHeapFreeRatio=70"

// Compares a heap that borrows idle memory with fixed ones. It reports missed targets without failing.
func TestMemory_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("memory")
	t.Run("cost", func(t *testing.T) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		url := e2e.SparkURL(c.Masters...)
		drivers := [2]*heapDriver{startHeapDriver(t, s, url, nil), startHeapDriver(t, s, url, nil)}
		for _, heap := range []string{"1g", "8g"} {
			t.Run(heap, func(t *testing.T) { measureBorrowing(t, r, c, drivers, heap) })
		}
	})
	t.Run("jobs", func(t *testing.T) {
		t.Run("hearth", func(t *testing.T) {
			c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
			finished := countFinished(t, r, "hearth", s, e2e.SparkURL(c.Masters...), nil)
			r.AtLeast("jobs that finish at the first attempt, hearth", bench.MedianInterval([]float64{finished}), 3)
		})
		t.Run("standalone", func(t *testing.T) {
			url, _ := startStandalone(t, s, 4, "8g")
			countFinished(t, r, "standalone", s, url, nil)
		})
		t.Run("yarn", func(t *testing.T) {
			node := startYARN(t, s, os.Getenv("HEARTH_BENCH_YARN"), 1, nil)
			conf := node.conf("alice", 1)
			conf["spark.yarn.unmanagedAM.enabled"] = "true" // leaves all four cores to the executor
			countFinished(t, r, "yarn", node.install, node.url, conf)
		})
	})
	r.Note("Spark %s without class sharing; one executor with four cores; %s.", s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// measureBorrowing runs the healthy job with a heap that may borrow and with a fixed one. They run concurrently,
// so that they see the same load.
func measureBorrowing(t *testing.T, r *bench.Report, c *e2e.Cluster, drivers [2]*heapDriver, heap string) {
	var cpu, peak bench.Pairs
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		drivers[0].start(t, e2e.SparkConf{"spark.executor.memory": heap})
		drivers[1].start(t, e2e.SparkConf{"spark.executor.memory": heap, "spark.executor.extraJavaOptions": fixedHeap})
		for _, d := range drivers {
			d.Send(t, d.calls["healthy"]+"; sc.stop()")
		}
		var used [2]api.FootprintView
		for i, d := range drivers {
			if _, traceback := d.Receive(t); traceback != "" {
				t.Fatal(e2e.Clip(traceback))
			}
			used[i] = footprint(t, c, d.App)
		}
		borrowing, fixed := used[0], used[1]
		t.Logf("borrowing: %d ms, %d MiB; fixed: %d ms, %d MiB", borrowing.CPUMs, borrowing.MaxRSSMiB, fixed.CPUMs, fixed.MaxRSSMiB)
		cpu.A, cpu.B = append(cpu.A, float64(borrowing.CPUMs)), append(cpu.B, float64(fixed.CPUMs))
		peak.A, peak.B = append(peak.A, float64(borrowing.MaxRSSMiB)), append(peak.B, float64(fixed.MaxRSSMiB))
		drivers[0], drivers[1] = drivers[1], drivers[0]
	}
	compare := func(metric, unit string, pairs bench.Pairs) {
		r.Figure(metric+", borrowing", unit, pairs.A)
		r.Figure(metric+", fixed", unit, pairs.B)
		r.RatioAtMost(metric+", borrowing / fixed", pairs, 1.05)
	}
	compare("executor's CPU time with "+heap, "ms", cpu)
	compare("executor's peak memory with "+heap, "MiB", peak)
}

// footprint waits until an application has finished and all its executors have reported their usage.
func footprint(t *testing.T, c *e2e.Cluster, app model.JobID) (used api.FootprintView) {
	if v := c.AwaitEnded(t, app, e2e.SparkWithin); v.State != model.JobFinished && !e2e.IsStopped(v) {
		t.Fatalf("%s is %s (%s), want a normal end", app, v.State, v.Reason)
	}
	e2e.Eventually(t, e2e.SparkWithin, "the executors have exited", func() string {
		v := c.Describe(t, app)
		if live := e2e.LiveExecutors(v); len(live) > 0 {
			return fmt.Sprintf("%+v", live)
		}
		used = v.Footprint
		return ""
	})
	return used
}

// heapDriver runs the jobs of heap_jobs.py, each in an application of its own.
type heapDriver struct {
	*e2e.SparkDriver
	url   string
	calls map[string]string // Python code, by the job's name
}

// startHeapDriver starts a driver whose applications have one executor with four cores, and do not retry a task.
func startHeapDriver(t *testing.T, s e2e.SparkInstall, url string, more e2e.SparkConf) *heapDriver {
	conf := e2e.SparkConf{
		"spark.cores.max": "4", "spark.executor.cores": "4", "spark.executor.memory": "1g", "spark.task.maxFailures": "1",
		"spark.executor.defaultJavaOptions": "", "spark.sql.shuffle.partitions": "",
	}
	maps.Copy(conf, more)
	d, out := s.StartIdleDriver(t, conf, "--master", url), t.TempDir()
	d.Eval(t, fmt.Sprintf("import runpy; jobs = runpy.run_path(%q)", e2e.SparkTestdata(t, "heap_jobs.py")))
	return &heapDriver{SparkDriver: d, url: url, calls: map[string]string{
		"healthy": fmt.Sprintf(`jobs["healthy"](sql(), %q, %q)`, out, tpchData(t)),
		"crowded": fmt.Sprintf(`jobs["crowded"](sql(), %q)`, out),
		"skewed":  fmt.Sprintf(`jobs["skewed"](sql(), %q)`, out),
	}}
}

func (d *heapDriver) start(t *testing.T, conf e2e.SparkConf) { d.StartContext(t, d.url, conf) }

// countFinished runs each job once, and notes its outcome. Each needs a new driver, because an unmanaged
// ApplicationMaster keeps the token of its JVM's first application.
func countFinished(t *testing.T, r *bench.Report, manager string, s e2e.SparkInstall, url string, conf e2e.SparkConf) float64 {
	finished := 0.0
	for _, job := range []string{"healthy", "crowded", "skewed"} {
		d := startHeapDriver(t, s, url, conf)
		d.start(t, nil)
		d.Send(t, d.calls[job])
		_, traceback := d.Receive(t)
		lost := e2e.LostWork.FindString(d.Log(t))
		d.Eval(t, "sc.stop()")
		d.Kill()
		switch {
		case lost != "":
			r.Note("%s, %s: %.200s", manager, job, lost)
		case traceback != "":
			t.Errorf("%s failed without losing a task: %s", job, e2e.Clip(traceback))
		default:
			r.Note("%s, %s: finished", manager, job)
			finished++
		}
	}
	r.Figure("jobs that finish at the first attempt, "+manager, "of 3", []float64{finished})
	return finished
}
