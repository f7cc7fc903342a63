//go:build e2e && spark

package compare

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// sparkManager starts a cluster manager on the hosts and returns a function that finds the process of
// its leader.
type sparkManager func(*testing.T, *e2e.SparkHosts, e2e.SparkInstall) (leader func() int)

// For each metric, less is better.
const (
	metricFailover = "leader killed to new executor"
	metricPowerOff = "worker powered off to new executor"
	metricStartup  = "application registered to executor registered"
	metricJob      = "SQL job with a shuffle"
	metricMemory   = "memory of the idle daemons"
)

// sparkTargets are the least ratios of a peer's value to Hearth's.
var sparkTargets = []struct {
	metric, peer, own string
	ratio             float64
}{
	{metricFailover, "standalone", "hearth", 100},
	{metricFailover, "tuned", "hearth", 20},
	{metricPowerOff, "standalone", "hearth", 10},
	{metricStartup, "standalone", "hearth", 1 / 0.8},
	{metricStartup, "standalone", "sharing", 1 / 0.8},
	{metricJob, "standalone", "hearth", 1 / 1.02},
	{metricMemory, "standalone", "hearth", 5},
}

// Compares Hearth with Spark Standalone and ZooKeeper. It reports missed targets without failing.
func TestStandalone_Benchmark(t *testing.T) {
	s := e2e.StandaloneInstall(t)
	rounds := e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1)
	rows := e2e.NumberFrom(t, "HEARTH_BENCH_ROWS", 20_000_000)
	managers := map[string]sparkManager{
		"hearth":  hearthManager,
		"sharing": sharingManager,
		// Spark asks for a 60 s session, and ZooKeeper grants at most 20 ticks.
		"standalone": standaloneManager(3*time.Second, nil),
		"tuned":      standaloneManager(200*time.Millisecond, e2e.SparkConf{"spark.worker.timeout": "10"}),
	}
	samples := map[[2]string][]float64{} // by manager and metric
	order := []string{"hearth", "standalone", "sharing", "tuned"}
	for range rounds {
		for _, name := range order {
			t.Run(name, func(t *testing.T) {
				for metric, value := range measureSpark(t, s, managers[name], rows) {
					t.Logf("%s: %.0f", metric, value)
					samples[[2]string{name, metric}] = append(samples[[2]string{name, metric}], value)
				}
			})
		}
		slices.Reverse(order) // slow drift affects all managers equally
	}

	r := bench.NewReport("spark")
	for _, metric := range []string{metricFailover, metricPowerOff, metricStartup, metricJob, metricMemory} {
		unit := "ms"
		if metric == metricMemory {
			unit = "MiB"
		}
		for _, name := range slices.Sorted(maps.Keys(managers)) {
			r.Figure(metric+", "+name, unit, samples[[2]string{name, metric}])
		}
	}
	for _, target := range sparkTargets {
		pairs := bench.Pairs{A: samples[[2]string{target.peer, target.metric}], B: samples[[2]string{target.own, target.metric}]}
		if len(pairs.A) > 0 && len(pairs.B) > 0 {
			r.AtLeast(target.metric+", "+target.peer+" / "+target.own, pairs.Ratio(), target.ratio)
		}
	}
	r.Note("hearth has default settings; sharing adds --spark-class-sharing.")
	r.Note("Spark %s; three masters and two workers in network namespaces; %s.", s.Version, e2e.DescribeMachine())
	r.Note("standalone has one ZooKeeper server, a 60 s session and a 60 s worker timeout; tuned has 4 s and 10 s.")
	r.Note("Memory is the proportional set size. A new executor counts when the driver logs the grant.")
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

func hearthManager(t *testing.T, h *e2e.SparkHosts, s e2e.SparkInstall) func() int {
	h.StartHearth(t, s)
	return func() int { return leaderPID(t, h) }
}

func sharingManager(t *testing.T, h *e2e.SparkHosts, s e2e.SparkInstall) func() int {
	h.StartHearth(t, s, "--spark-class-sharing")
	for _, log := range e2e.Glob(t, h.Dir, "worker-*.log") {
		e2e.Eventually(t, 3*e2e.SparkWithin, "the worker has its archive", func() string {
			if text := e2e.ReadText(t, log); !strings.Contains(text, "archive is ready") {
				return text
			}
			return ""
		})
	}
	return func() int { return leaderPID(t, h) }
}

func leaderPID(t testing.TB, h *e2e.SparkHosts) int {
	t.Helper()
	leader, _ := h.AwaitHealthy(t)
	return leader.Cmd.Process.Pid
}

func standaloneManager(tick time.Duration, tuning e2e.SparkConf) sparkManager {
	return func(t *testing.T, h *e2e.SparkHosts, s e2e.SparkInstall) func() int {
		zookeeper := s.On(h.Masters[0])
		zookeeper.Env = []string{"JAVA_TOOL_OPTIONS=-Dzookeeper.admin.enableServer=false"}
		zookeeper.Start(t, nil, "spark-class", "org.apache.zookeeper.server.ZooKeeperServerMain",
			"2181", t.TempDir(), fmt.Sprint(tick.Milliseconds())).AwaitLog(t, "binding to port")
		conf := e2e.SparkConf{"spark.deploy.recoveryMode": "ZOOKEEPER", "spark.deploy.zookeeper.url": zookeeper.Host + ":2181"}
		maps.Copy(conf, tuning)
		var masters, workers []*e2e.SparkProcess
		for _, m := range h.Masters {
			masters = append(masters, s.On(m).StartMaster(t, conf, "7077"))
		}
		for _, m := range masters {
			m.AwaitLog(t, "Starting ZooKeeper LeaderElection agent")
		}
		for _, w := range h.Workers {
			workers = append(workers, s.On(w).StartWorker(t, conf, e2e.NetnsSparkURL(h.Masters...)))
		}
		for _, w := range workers {
			w.AwaitLog(t, e2e.WorkerRegistered)
		}
		return func() int {
			i := slices.IndexFunc(masters, func(m *e2e.SparkProcess) bool { return strings.Contains(m.Log(t), "I have been elected leader") })
			return masters[i].Cmd.Process.Pid
		}
	}
}

// measureSpark takes one sample of each metric on a new cluster. Executors use the JVM's defaults.
func measureSpark(t *testing.T, s e2e.SparkInstall, start sparkManager, rows int) map[string]float64 {
	h := e2e.NewSparkHosts(t)
	leader := start(t, h, s)
	url, sample := e2e.NetnsSparkURL(h.Masters...), map[string]float64{}
	job := func(rows int) string {
		return fmt.Sprintf(`sql().range(0, %d, 1, 8).selectExpr("hash(id) AS k").distinct().count()`, rows)
	}
	d := s.On(h.Driver).StartDriver(t, url, e2e.SparkConf{
		"spark.executor.memory": "1g", "spark.sql.shuffle.partitions": "8", "spark.executor.defaultJavaOptions": "",
	})
	// The first application warms up the driver, the daemons and the page cache.
	d.Eval(t, job(1000))
	d.Eval(t, "sc.stop()")
	e2e.Eventually(t, e2e.SparkWithin, "no executor is left", func() string {
		if pids, _ := h.Executors(t); len(pids) > 0 {
			return fmt.Sprint(pids)
		}
		return ""
	})
	sample[metricMemory] = proportionalMiB(t, slices.Concat(h.Masters, h.Workers))

	offset := len(d.Log(t))
	d.StartContext(t, url, nil)
	sample[metricStartup] = loggedMs(t, d.SparkProcess, offset, "Registered executor") -
		loggedMs(t, d.SparkProcess, offset, "Connected to Spark cluster")
	began := time.Now()
	d.Eval(t, job(rows))
	sample[metricJob] = float64(time.Since(began).Milliseconds())

	// untilGranted times a fault that ends the only executor. The application must survive it.
	untilGranted := func(fault func()) float64 {
		// A master that takes over may announce the old executor again.
		granted := fmt.Sprintf(`Granted executor ID \S+/[^%d] `, d.AwaitExecutors(t, 1)[0])
		offset, began := len(d.Log(t)), time.Now()
		fault()
		took := loggedMs(t, d.SparkProcess, offset, granted) - float64(began.UnixMilli())
		d.AwaitLogAfter(t, offset, "Registered executor")
		d.Want(t, "shuffle()", e2e.ShuffleResult)
		return took
	}
	_, hosts := h.Executors(t)
	sample[metricPowerOff] = untilGranted(func() { hosts[0].PowerOff(t) })

	pids, _ := h.Executors(t)
	master, executor := e2e.OpenProc(t, leader()), e2e.OpenProc(t, pids[0])
	sample[metricFailover] = untilGranted(func() {
		master.Signal(t, syscall.SIGKILL)
		executor.Signal(t, syscall.SIGKILL)
	})
	d.Eval(t, "sc.stop()")
	return sample
}

// loggedMs waits for a log line after offset and returns Spark's timestamp of it, in Unix
// milliseconds.
func loggedMs(t testing.TB, p *e2e.SparkProcess, offset int, pattern string) float64 {
	t.Helper()
	ms, err := strconv.ParseFloat(p.AwaitLogAfter(t, offset, `(?m)^(\d{13}) .*`+pattern)[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return ms
}

// proportionalMiB sums the proportional set size of all processes on the hosts.
func proportionalMiB(t testing.TB, hosts []*e2e.NetnsHost) float64 {
	t.Helper()
	total := 0
	for _, host := range hosts {
		for _, pid := range host.PIDs(t) {
			text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid)) // it may have exited
			if _, rest, ok := strings.Cut(string(text), "\nPss:"); ok {
				var kib int
				if _, err := fmt.Sscan(rest, &kib); err != nil {
					t.Fatal(err)
				}
				total += kib
			}
		}
	}
	return float64(total) / 1024
}
