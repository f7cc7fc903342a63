//go:build e2e && spark

package e2e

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
)

// sparkManager starts a cluster manager on the hosts and returns a function that finds the process of
// its leader.
type sparkManager func(*testing.T, *sparkHosts, sparkInstall) (leader func() int)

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
	s := standaloneInstall(t)
	rounds := numberFrom(t, "HEARTH_BENCH_PAIRS", 1)
	rows := numberFrom(t, "HEARTH_BENCH_ROWS", 20_000_000)
	managers := map[string]sparkManager{
		"hearth":  hearthManager,
		"sharing": sharingManager,
		// Spark asks for a 60 s session, and ZooKeeper grants at most 20 ticks.
		"standalone": standaloneManager(3*time.Second, nil),
		"tuned":      standaloneManager(200*time.Millisecond, sparkConf{"spark.worker.timeout": "10"}),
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
	r.Note("Spark %s; three masters and two workers in network namespaces; %s.", s.version, machine())
	r.Note("standalone has one ZooKeeper server, a 60 s session and a 60 s worker timeout; tuned has 4 s and 10 s.")
	r.Note("Memory is the proportional set size. A new executor counts when the driver logs the grant.")
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

func hearthManager(t *testing.T, h *sparkHosts, s sparkInstall) func() int {
	h.startHearth(t, s)
	return func() int { return h.leaderPID(t) }
}

func sharingManager(t *testing.T, h *sparkHosts, s sparkInstall) func() int {
	h.startHearth(t, s, "--spark-class-sharing")
	for _, log := range glob(t, h.dir, "worker-*.log") {
		eventually(t, 3*sparkWithin, "the worker has its archive", func() string {
			if text := readText(t, log); !strings.Contains(text, "archive is ready") {
				return text
			}
			return ""
		})
	}
	return func() int { return h.leaderPID(t) }
}

func (h *sparkHosts) leaderPID(t testing.TB) int {
	t.Helper()
	leader, _ := h.awaitHealthy(t)
	return leader.cmd.Process.Pid
}

func standaloneManager(tick time.Duration, tuning sparkConf) sparkManager {
	return func(t *testing.T, h *sparkHosts, s sparkInstall) func() int {
		zookeeper := s.on(h.masters[0])
		zookeeper.env = []string{"JAVA_TOOL_OPTIONS=-Dzookeeper.admin.enableServer=false"}
		zookeeper.start(t, nil, "spark-class", "org.apache.zookeeper.server.ZooKeeperServerMain",
			"2181", t.TempDir(), fmt.Sprint(tick.Milliseconds())).awaitLog(t, "binding to port")
		conf := sparkConf{"spark.deploy.recoveryMode": "ZOOKEEPER", "spark.deploy.zookeeper.url": zookeeper.host + ":2181"}
		maps.Copy(conf, tuning)
		var masters, workers []*sparkProcess
		for _, m := range h.masters {
			masters = append(masters, s.on(m).startMaster(t, conf, "7077"))
		}
		for _, m := range masters {
			m.awaitLog(t, "Starting ZooKeeper LeaderElection agent")
		}
		for _, w := range h.workers {
			workers = append(workers, s.on(w).startWorker(t, conf, netnsSparkURL(h.masters...)))
		}
		for _, w := range workers {
			w.awaitLog(t, workerRegistered)
		}
		return func() int {
			i := slices.IndexFunc(masters, func(m *sparkProcess) bool { return strings.Contains(m.log(t), "I have been elected leader") })
			return masters[i].cmd.Process.Pid
		}
	}
}

// measureSpark takes one sample of each metric on a new cluster. Executors use the JVM's defaults.
func measureSpark(t *testing.T, s sparkInstall, start sparkManager, rows int) map[string]float64 {
	h := newSparkHosts(t)
	leader := start(t, h, s)
	url, sample := netnsSparkURL(h.masters...), map[string]float64{}
	job := func(rows int) string {
		return fmt.Sprintf(`sql().range(0, %d, 1, 8).selectExpr("hash(id) AS k").distinct().count()`, rows)
	}
	d := s.on(h.driver).startDriver(t, url, sparkConf{
		"spark.executor.memory": "1g", "spark.sql.shuffle.partitions": "8", "spark.executor.defaultJavaOptions": "",
	})
	// The first application warms up the driver, the daemons and the page cache.
	d.eval(t, job(1000))
	d.eval(t, "sc.stop()")
	eventually(t, sparkWithin, "no executor is left", func() string {
		if pids, _ := h.executors(t); len(pids) > 0 {
			return fmt.Sprint(pids)
		}
		return ""
	})
	sample[metricMemory] = proportionalMiB(t, slices.Concat(h.masters, h.workers))

	offset := len(d.log(t))
	d.startContext(t, url, nil)
	sample[metricStartup] = d.loggedMs(t, offset, "Registered executor") - d.loggedMs(t, offset, "Connected to Spark cluster")
	began := time.Now()
	d.eval(t, job(rows))
	sample[metricJob] = float64(time.Since(began).Milliseconds())

	// untilGranted times a fault that ends the only executor. The application must survive it.
	untilGranted := func(fault func()) float64 {
		// A master that takes over may announce the old executor again.
		granted := fmt.Sprintf(`Granted executor ID \S+/[^%d] `, d.awaitExecutors(t, 1)[0])
		offset, began := len(d.log(t)), time.Now()
		fault()
		took := d.loggedMs(t, offset, granted) - float64(began.UnixMilli())
		d.awaitLogAfter(t, offset, "Registered executor")
		d.want(t, "shuffle()", shuffleResult)
		return took
	}
	_, hosts := h.executors(t)
	sample[metricPowerOff] = untilGranted(func() { hosts[0].powerOff(t) })

	pids, _ := h.executors(t)
	master, executor := openProc(t, leader()), openProc(t, pids[0])
	sample[metricFailover] = untilGranted(func() {
		master.signal(t, syscall.SIGKILL)
		executor.signal(t, syscall.SIGKILL)
	})
	d.eval(t, "sc.stop()")
	return sample
}

// loggedMs waits for a log line after offset and returns Spark's timestamp of it, in Unix
// milliseconds.
func (p *sparkProcess) loggedMs(t testing.TB, offset int, pattern string) float64 {
	t.Helper()
	ms, err := strconv.ParseFloat(p.awaitLogAfter(t, offset, `(?m)^(\d{13}) .*`+pattern)[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return ms
}

// proportionalMiB sums the proportional set size of all processes on the hosts.
func proportionalMiB(t testing.TB, hosts []*netnsHost) float64 {
	t.Helper()
	total := 0
	for _, host := range hosts {
		for _, pid := range host.pids(t) {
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
