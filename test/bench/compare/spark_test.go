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
	metricRelaunch = "worker powered off to next attempt of a supervised driver"
	metricStartup  = "application registered to executor registered"
	metricJob      = "SQL job with a shuffle"
	metricMemory   = "memory of the idle daemons"
)

// Spark ships a ZooKeeper server, but not what its admin server needs.
const (
	zookeeperClass   = "org.apache.zookeeper.server.ZooKeeperServerMain"
	zookeeperOptions = "-Dzookeeper.admin.enableServer=false"
)

// sparkTargets are the least ratios of a peer's value to Hearth's.
var sparkTargets = []struct {
	metric, peer string
	ratio        float64
}{
	{metricFailover, "standalone", 300},
	{metricFailover, "tuned", 20},
	{metricPowerOff, "standalone", 10},
	{metricRelaunch, "standalone", 5},
	{metricStartup, "standalone", 1 / 0.6},
	{metricJob, "standalone", 1 / 1.02},
	{metricMemory, "standalone", 10},
}

// sparkSamples holds one value per round, by manager and metric.
type sparkSamples map[[2]string][]float64

func (s sparkSamples) add(t *testing.T, manager string, sample map[string]float64) {
	for metric, value := range sample {
		t.Logf("%s, %s: %.0f", manager, metric, value)
		s[[2]string{manager, metric}] = append(s[[2]string{manager, metric}], value)
	}
}

// inRound names a subtest that repeats. Go would otherwise add "#01" to its name and its temporary directory, and
// spark-submit cuts a path off at "#".
func inRound(name string, round int) string { return fmt.Sprintf("%s-%d", name, round+1) }

// Compares Hearth with Spark Standalone and ZooKeeper. It reports missed targets without failing.
func TestStandalone_Benchmark(t *testing.T) {
	s := e2e.StandaloneInstall(t)
	rounds := e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1)
	rows := e2e.NumberFrom(t, "HEARTH_BENCH_ROWS", 20_000_000)
	// Spark asks for a 60 s session, and ZooKeeper grants at most 20 ticks.
	standalone, tuned := standaloneManager(3*time.Second, nil), standaloneManager(200*time.Millisecond, e2e.SparkConf{"spark.worker.timeout": "10"})
	samples := sparkSamples{}

	// Both clusters run throughout, and take turns. Round 0 warms up the drivers, daemons and page cache.
	t.Run("job", func(t *testing.T) {
		clusters := []*sparkCluster{startSpark(t, s, "hearth", defaultHearthManager), startSpark(t, s, "standalone", standalone)}
		for round := range rounds + 1 {
			for _, c := range clusters {
				if sample := c.measureJob(t, rows); round > 0 {
					samples.add(t, c.name, sample)
				}
			}
			slices.Reverse(clusters) // slow drift affects all managers equally
		}
	})
	// Each of these samples needs a new cluster.
	managers := map[string]sparkManager{"hearth": hearthManager, "standalone": standalone, "tuned": tuned}
	alternate := func(t *testing.T, measure func(t *testing.T, name string) map[string]float64) {
		order := slices.Sorted(maps.Keys(managers))
		for round := range rounds {
			for _, name := range order {
				t.Run(inRound(name, round), func(t *testing.T) { samples.add(t, name, measure(t, name)) })
			}
			slices.Reverse(order)
		}
	}
	t.Run("recovery", func(t *testing.T) {
		alternate(t, func(t *testing.T, name string) map[string]float64 {
			return startSpark(t, s, name, managers[name]).measureRecovery(t)
		})
	})
	t.Run("relaunch", func(t *testing.T) {
		alternate(t, func(t *testing.T, name string) map[string]float64 { return measureRelaunch(t, s, managers[name]) })
	})
	reportSpark(t, s, samples)
}

func reportSpark(t *testing.T, s e2e.SparkInstall, samples sparkSamples) {
	r := bench.NewReport("spark")
	for _, metric := range []string{metricFailover, metricPowerOff, metricRelaunch, metricStartup, metricJob, metricMemory} {
		unit := "ms"
		if metric == metricMemory {
			unit = "MiB"
		}
		for _, name := range []string{"hearth", "standalone", "tuned"} {
			if values := samples[[2]string{name, metric}]; len(values) > 0 {
				r.Figure(metric+", "+name, unit, values)
			}
		}
	}
	for _, target := range sparkTargets {
		pairs := bench.Pairs{A: samples[[2]string{target.peer, target.metric}], B: samples[[2]string{"hearth", target.metric}]}
		if len(pairs.A) > 0 && len(pairs.B) > 0 {
			r.AtLeast(target.metric+", "+target.peer+" / hearth", pairs.Ratio(), target.ratio)
		}
	}
	r.Note("Spark %s; three masters and two workers in network namespaces; %s.", s.Version, e2e.DescribeMachine())
	r.Note("standalone has one ZooKeeper server, a 60 s session and a 60 s worker timeout; tuned has 4 s and 10 s.")
	r.Note("Memory is the proportional set size. A new executor counts when the driver logs the grant.")
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// hearthManager does without class sharing, which does not affect when an executor is granted.
func hearthManager(t *testing.T, h *e2e.SparkHosts, s e2e.SparkInstall) func() int {
	h.StartHearth(t, s, e2e.Key("spark.class_sharing", "false"))
	return func() int { return leaderPID(t, h) }
}

// defaultHearthManager waits for the archives that a worker creates after its first start.
func defaultHearthManager(t *testing.T, h *e2e.SparkHosts, s e2e.SparkInstall) func() int {
	h.StartHearth(t, s)
	awaitArchives(t, h)
	return func() int { return leaderPID(t, h) }
}

func awaitArchives(t *testing.T, h *e2e.SparkHosts) {
	for _, log := range e2e.Glob(t, h.Dir, "worker-*.log") {
		e2e.Eventually(t, 3*e2e.SparkWithin, "the worker has its archive", func() string {
			if text := e2e.ReadText(t, log); !strings.Contains(text, "class cache is ready") {
				return text
			}
			return ""
		})
	}
}

func leaderPID(t testing.TB, h *e2e.SparkHosts) int {
	t.Helper()
	leader, _ := h.AwaitHealthy(t)
	return leader.Cmd.Process.Pid
}

func standaloneManager(tick time.Duration, tuning e2e.SparkConf) sparkManager {
	return func(t *testing.T, h *e2e.SparkHosts, s e2e.SparkInstall) func() int {
		zookeeper := s.On(h.Masters[0])
		zookeeper.Env = []string{"JAVA_TOOL_OPTIONS=" + zookeeperOptions}
		zookeeper.Start(t, nil, "spark-class", zookeeperClass,
			"2181", t.TempDir(), fmt.Sprint(tick.Milliseconds())).AwaitLog(t, "binding to port")
		conf := e2e.SparkConf{"spark.deploy.recoveryMode": "ZOOKEEPER", "spark.deploy.zookeeper.url": zookeeper.Host + ":2181"}
		maps.Copy(conf, tuning)
		var masters, workers []*e2e.LoggedProcess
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
			i := slices.IndexFunc(masters, func(m *e2e.LoggedProcess) bool { return strings.Contains(m.Log(t), "I have been elected leader") })
			return masters[i].Cmd.Process.Pid
		}
	}
}

// sparkCluster is a running cluster manager and a driver without a SparkContext.
type sparkCluster struct {
	*e2e.SparkHosts
	name, url string
	leader    func() int
	driver    *e2e.SparkDriver
}

// startSpark starts a cluster whose executors use the JVM's defaults.
func startSpark(t *testing.T, s e2e.SparkInstall, name string, start sparkManager) *sparkCluster {
	h := e2e.NewSparkHosts(t)
	c := &sparkCluster{SparkHosts: h, name: name, url: e2e.NetnsSparkURL(h.Masters...), leader: start(t, h, s)}
	c.driver = s.On(h.Driver).StartIdleDriver(t, e2e.SparkConf{
		"spark.executor.memory": "1g", "spark.sql.shuffle.partitions": "8", "spark.executor.defaultJavaOptions": "",
	}, "--master", c.url)
	return c
}

// measureJob runs one application, and leaves the cluster idle.
func (c *sparkCluster) measureJob(t *testing.T, rows int) map[string]float64 {
	d, sample := c.driver, map[string]float64{metricMemory: proportionalMiB(t, slices.Concat(c.Masters, c.Workers))}
	offset := len(d.Log(t))
	d.StartContext(t, c.url, nil)
	sample[metricStartup] = loggedMs(t, d.LoggedProcess, offset, "Registered executor") -
		loggedMs(t, d.LoggedProcess, offset, "Connected to Spark cluster")
	began := time.Now()
	d.Eval(t, fmt.Sprintf(`sql().range(0, %d, 1, 8).selectExpr("hash(id) AS k").distinct().count()`, rows))
	sample[metricJob] = float64(time.Since(began).Milliseconds())
	d.Eval(t, "sc.stop()")
	awaitNoExecutors(t, c.SparkHosts)
	return sample
}

func awaitNoExecutors(t *testing.T, h *e2e.SparkHosts) {
	e2e.Eventually(t, e2e.SparkWithin, "no executor is left", func() string {
		if pids, _ := h.Executors(t); len(pids) > 0 {
			return fmt.Sprint(pids)
		}
		return ""
	})
}

// measureRecovery powers off a worker and then kills the leader.
func (c *sparkCluster) measureRecovery(t *testing.T) map[string]float64 {
	d, sample := c.driver, map[string]float64{}
	d.StartContext(t, c.url, nil)
	d.Want(t, "shuffle()", e2e.ShuffleResult) // warms up the driver and the daemons

	// untilGranted times a fault that ends the only executor. The application must survive it.
	untilGranted := func(fault func()) float64 {
		// A master that takes over may announce the old executor again.
		granted := fmt.Sprintf(`Granted executor ID \S+/[^%d] `, d.AwaitExecutors(t, 1)[0])
		offset, began := len(d.Log(t)), time.Now()
		fault()
		took := loggedMs(t, d.LoggedProcess, offset, granted) - float64(began.UnixMilli())
		d.AwaitLogAfter(t, offset, "Registered executor")
		d.Want(t, "shuffle()", e2e.ShuffleResult)
		return took
	}
	_, hosts := c.Executors(t)
	sample[metricPowerOff] = untilGranted(func() { hosts[0].PowerOff(t) })

	pids, _ := c.Executors(t)
	master, executor := e2e.OpenProc(t, c.leader()), e2e.OpenProc(t, pids[0])
	sample[metricFailover] = untilGranted(func() {
		master.Signal(t, syscall.SIGKILL)
		executor.Signal(t, syscall.SIGKILL)
	})
	d.Eval(t, "sc.stop()")
	return sample
}

// measureRelaunch powers off the host of a supervised driver, and waits for its JVM on the other worker.
// The driver is a ZooKeeper server, because that runs until it is killed and needs no compiler.
func measureRelaunch(t *testing.T, s e2e.SparkInstall, start sparkManager) map[string]float64 {
	h, data := e2e.NewSparkHosts(t), t.TempDir()
	start(t, h, s)
	conf := e2e.SparkConf{"spark.master.rest.enabled": "false", "spark.driver.extraJavaOptions": zookeeperOptions}
	s.On(h.Driver).Start(t, conf, "spark-submit", "--master", e2e.NetnsSparkURL(h.Masters...), "--deploy-mode", "cluster",
		"--supervise", "--class", zookeeperClass, e2e.Glob(t, s.Home, "jars/zookeeper-[0-9]*.jar")[0], "2181", data).Succeed(t)
	awaitDriver := func(except *e2e.NetnsHost) (host *e2e.NetnsHost) {
		e2e.Eventually(t, e2e.SparkWithin, "the driver runs", func() string {
			_, hosts := h.Processes(t, zookeeperClass)
			if len(hosts) == 0 || hosts[0] == except {
				return "no worker has started it"
			}
			host = hosts[0]
			return ""
		})
		return host
	}
	first := awaitDriver(nil)
	began := time.Now()
	first.PowerOff(t)
	awaitDriver(first)
	return map[string]float64{metricRelaunch: float64(time.Since(began).Milliseconds())}
}

// loggedMs waits for a log line after offset and returns Spark's timestamp of it, in Unix
// milliseconds.
func loggedMs(t testing.TB, p *e2e.LoggedProcess, offset int, pattern string) float64 {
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
