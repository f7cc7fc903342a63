//go:build e2e && spark

package compare

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testcgroup"
)

const (
	// The worker and all its work share a cgroup of this size, which bounds the hogs.
	greedyHostMiB, greedyHostProcesses = 3072, 2000
	// greedySlowdown is the most by which a hog may slow the query, compared with one busy thread.
	greedySlowdown = 1.2
	// greedyRounds is how often the neighbors take turns. One query varies by more than greedySlowdown.
	greedyRounds = 5
	// greedyTimeout is when a query counts as failed.
	greedyTimeout = 40 * time.Second
)

// neighbor is a 1-core job.
type neighbor struct{ name, script string }

// The first neighbor is the baseline.
var neighbors = []neighbor{
	{"one busy thread", "while :; do :; done"},
	{"CPU hog", "for i in $(seq 24); do while :; do :; done & done; wait"},
	{"memory hog", "for i in $(seq 16); do dd if=/dev/zero bs=256M count=1 | sleep 60 & done; wait"},
	{"process hog", "for i in $(seq 3000); do sleep 60 & done; wait"},
}

// Times a query on a 3-core executor beside each neighbor. It fails if Hearth's executor is harmed, and reports
// a missed target without failing.
func TestGreedy_Benchmark(t *testing.T) {
	s, samples, r := e2e.StandaloneInstall(t), sparkSamples{}, bench.NewReport("greedy")
	for round := range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		t.Run(inRound("hearth", round), func(t *testing.T) {
			samples.add(t, "hearth", measureGreedy(t, s, "hearth", slices.Repeat(neighbors, greedyRounds), r))
		})
		for _, hog := range neighbors[1:] { // each needs a new cluster, since it can kill Standalone's worker
			t.Run(inRound("standalone, "+hog.name, round), func(t *testing.T) {
				samples.add(t, "standalone", measureGreedy(t, s, "standalone", []neighbor{neighbors[0], hog}, r))
			})
		}
	}
	for _, manager := range []string{"hearth", "standalone"} {
		for i, n := range neighbors {
			pairs := bench.Pairs{A: samples[[2]string{manager, n.name}], B: samples[[2]string{manager, neighbors[0].name}]}
			if len(pairs.A) == 0 {
				continue
			}
			r.Figure(manager+", "+n.name, "ms", pairs.A)
			if manager == "hearth" && i > 0 {
				r.RatioAtMost(n.name+" / "+neighbors[0].name, pairs, greedySlowdown)
			}
		}
	}
	r.Note("Spark %s; one worker with %d MiB and %d process IDs; %s.", s.Version, greedyHostMiB, greedyHostProcesses, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// startGreedy starts a cluster with one confined worker. beside runs a command there until stop is called.
func startGreedy(t *testing.T, s e2e.SparkInstall, manager string) (d *e2e.SparkDriver, beside func(argv ...string) (stop func())) {
	confine := testcgroup.New(t, greedyHostMiB, greedyHostProcesses).Wrapper()
	h := e2e.NewSparkHosts(t)
	h.Workers = h.Workers[:1]
	h.Workers[0].Wrapper = confine
	url := e2e.NetnsSparkURL(h.Masters[0])
	if manager == "hearth" {
		hearthManager(t, h, s)
		cli := func(args ...string) e2e.Result {
			argv := []string{"ip", "netns", "exec", h.Driver.Space, "env", "HEARTH_MASTERS=" + h.Masters[0].Addr, e2e.Binary}
			return e2e.StartIn(t, "", append(argv, args...)...).Wait(t).WantCode(t, 0)
		}
		beside = func(argv ...string) func() {
			app := cli(append([]string{"submit", "--service", "--executors", "1", "--memory", "256m", "--"}, argv...)...).App(t)
			return func() { cli("kill", string(app)) }
		}
	} else {
		s.On(h.Masters[0]).StartMaster(t, nil, "7077").AwaitLog(t, "I have been elected leader")
		worker := s.On(h.Workers[0])
		worker.Wrapper = slices.Concat(confine, worker.Wrapper)
		worker.StartWorker(t, nil, url).AwaitLog(t, e2e.WorkerRegistered)
		beside = func(argv ...string) func() {
			return e2e.StartLogged(t, "neighbor", nil, slices.Concat(confine, argv)...).Kill
		}
	}
	return s.On(h.Driver).StartDriver(t, url, e2e.SparkConf{
		"spark.executor.memory": "1g", "spark.executor.cores": "3", "spark.cores.max": "3",
		"spark.sql.shuffle.partitions": "6", "spark.executor.defaultJavaOptions": "",
	}), beside
}

func measureGreedy(t *testing.T, s e2e.SparkInstall, manager string, turns []neighbor, r *bench.Report) map[string]float64 {
	rows := e2e.NumberFrom(t, "HEARTH_BENCH_ROWS", 20_000_000)
	d, beside := startGreedy(t, s, manager)
	query := fmt.Sprintf(`sql().range(0, %d, 1, 6).selectExpr("crc32(md5(string(id))) %% 1000 AS k").distinct().count()`, rows)
	for range 4 { // warms up the JVMs
		d.Want(t, query, "1000")
	}
	times := map[string][]float64{}
	for _, n := range turns {
		before, started := d.AwaitExecutors(t, 1), t.TempDir()+"/started"
		stop := beside("timeout", "60", "bash", "-c", `trap "kill 0" EXIT; : >"$0"; `+n.script, started)
		e2e.Eventually(t, e2e.SparkWithin, "the neighbor runs", func() string {
			if _, err := os.Stat(started); err != nil {
				return err.Error()
			}
			return ""
		})
		d.Eval(t, fmt.Sprintf(`(timer := __import__("threading").Timer(%f, sc.cancelAllJobs)).start()`, greedyTimeout.Seconds()))
		began := time.Now()
		d.Send(t, query)
		_, failure := d.Receive(t)
		times[n.name] = append(times[n.name], float64(time.Since(began).Milliseconds()))
		t.Logf("beside %s: %v ms %.200s", n.name, times[n.name], failure)
		d.Eval(t, "timer.cancel()")
		stop()
		var after []int
		if d.Decode(t, "executors()", &after); failure != "" || !slices.Equal(before, after) {
			r.Note("%s, %s: the query lost its executor, failed, or was cancelled after %s.", manager, n.name, greedyTimeout)
			if manager == "hearth" {
				t.Errorf("the %s harmed the query: %s", n.name, failure)
			}
		}
	}
	medians := map[string]float64{}
	for name, ms := range times {
		medians[name] = slices.Sorted(slices.Values(ms))[len(ms)/2]
	}
	return medians
}
