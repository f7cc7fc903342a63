//go:build e2e && spark

package compare

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const tpchQueries = 22

// Runs TPC-H with no settings, against Standalone tuned by hand and against Comet. It fails if results differ, and
// reports missed targets without failing.
func TestTPCH_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("tpch")
	job := []string{e2e.SparkTestdata(t, "tpch.py"), tpchData(t)}
	t.Run("standalone", func(t *testing.T) { compareWithTuned(t, r, s, job) })
	t.Run("comet", func(t *testing.T) { compareWithComet(t, r, job) })
	r.Note("Scale %s; one worker that offers the whole machine; %s.", tpchScale(), e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// route is a way to submit a job, with the samples that it has produced.
type route struct {
	name   string
	submit func(args []string) *e2e.LoggedProcess
	// clusterCPU returns the CPU time that an exited submission has used on the cluster.
	clusterCPU func(*e2e.LoggedProcess) time.Duration

	wall, cpu []float64 // seconds
	results   []string
}

func (r *route) measure(t *testing.T, job []string) {
	began := time.Now()
	p := r.submit(withAllQueries(job))
	r.results = awaitQueries(t, r.name, p)
	wall := time.Since(began)
	cpu := p.Cmd.ProcessState.UserTime() + p.Cmd.ProcessState.SystemTime() + r.clusterCPU(p)
	r.wall, r.cpu = append(r.wall, wall.Seconds()), append(r.cpu, cpu.Seconds())
	t.Logf("%s: %s, and %s of CPU time; %s", r.name, wall, cpu, e2e.DescribeMachine())
}

// compareWithTuned times the queries from submission to exit. The routes take turns.
func compareWithTuned(t *testing.T, r *bench.Report, s e2e.SparkInstall, job []string) {
	size := wholeMachine(t)
	tuning := []string{
		"--driver-memory", "2g", "--executor-memory", fmt.Sprint(2*size.Cores, "g"),
		"-c", fmt.Sprint("spark.sql.shuffle.partitions=", 2*size.Cores),
	}
	cluster, client := hearthRoutes(t, s, size)
	tuned := standaloneRoute(t, s, size, tuning)
	order := []*route{cluster, tuned, client}
	for _, route := range order { // warms up the daemons and the page cache
		p := route.submit(slices.Concat(job, []string{"6"}))
		p.Succeed(t)
		route.clusterCPU(p)
	}
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		for _, route := range order {
			route.measure(t, job)
		}
		wantSameResults(t, cluster.results, tuned.results)
		wantSameResults(t, client.results, tuned.results)
		slices.Reverse(order) // slow drift affects all equally
	}
	for _, route := range order {
		r.Figure("submission to exit, "+route.name, "s", route.wall)
		r.Figure("CPU time of driver and executors, "+route.name, "s", route.cpu)
	}
	for _, route := range []*route{client, cluster} {
		r.Figure(route.name+" / "+tuned.name, "ratio", bench.Pairs{A: route.wall, B: tuned.wall}.Ratios())
	}
	r.Note("Spark %s; Standalone has %s.", s.Version, strings.Join(tuning, " "))
}

// hearthRoutes starts a cluster, to which both routes submit with no settings.
func hearthRoutes(t *testing.T, s e2e.SparkInstall, size e2e.Size) (cluster, client *route) {
	c := e2e.NewSparkCluster(t, size, s)
	awaitClassSharing(t, c)
	cluster = &route{
		name:   "hearth spark submit",
		submit: func(args []string) *e2e.LoggedProcess { return submitAndFollow(t, c, args) },
		clusterCPU: func(p *e2e.LoggedProcess) time.Duration {
			driver := c.Driver(t, p.AwaitLog(t, `driver-\d+-\d+`)[0])
			return time.Duration(driver.Attempts[0].CPUMs)*time.Millisecond + executorCPU(t, c, p)
		},
	}
	client = &route{
		name:       "spark-submit",
		submit:     func(args []string) *e2e.LoggedProcess { return sparkSubmit(t, s, e2e.SparkURL(c.Masters...), args) },
		clusterCPU: func(p *e2e.LoggedProcess) time.Duration { return executorCPU(t, c, p) },
	}
	return cluster, client
}

func standaloneRoute(t *testing.T, s e2e.SparkInstall, size e2e.Size, tuning []string) *route {
	url, worker := startStandalone(t, s, size.Cores, size.Memory)
	var total time.Duration
	return &route{
		name:   "tuned standalone",
		submit: func(args []string) *e2e.LoggedProcess { return sparkSubmit(t, s, url, slices.Concat(tuning, args)) },
		clusterCPU: func(p *e2e.LoggedProcess) time.Duration {
			worker.AwaitLog(t, fmt.Sprintf("Executor %s/0 finished", applicationOf(t, p)))
			before := total
			total = childrenCPU(t, worker.Cmd.Process.Pid)
			return total - before
		},
	}
}

// childrenCPU returns the CPU time of the children that a process has waited for. See proc_pid_stat(5).
func childrenCPU(t *testing.T, pid int) time.Duration {
	const cutime, tick = 15, 10 * time.Millisecond
	fields := strings.Fields(e2e.ReadText(t, fmt.Sprintf("/proc/%d/stat", pid)))
	var user, system int64
	if _, err := fmt.Sscan(strings.Join(fields[cutime:], " "), &user, &system); err != nil {
		t.Fatal(err)
	}
	return time.Duration(user+system) * tick
}

// compareWithComet runs the queries on two clusters, one with the installation of Comet's guide. They run
// concurrently, so that they see the same load.
func compareWithComet(t *testing.T, r *bench.Report, job []string) {
	e2e.RunInstaller(t, "tools/install-spark.sh", e2e.CometSpark)
	plain := e2e.FindSpark(t, e2e.CometSpark)
	comet := plain
	comet.Home = t.TempDir() + "/spark"
	e2e.RunTool(t, "", "cp", "-rs", plain.Home, comet.Home)
	e2e.CopyInto(t, comet.Home+"/jars", e2e.CometJar(t))
	properties := e2e.DocBlocks(t, e2e.RepoPath("docs/users/integrations/comet.md"), "## Install it", "properties")[0]
	e2e.RunTool(t, properties, "install", "-D", "-m", "644", "/dev/stdin", comet.Home+"/conf/spark-defaults.conf")

	size := wholeMachine(t)
	clusters := []*e2e.Cluster{e2e.NewSparkCluster(t, size, comet), e2e.NewSparkCluster(t, size, plain)}
	var cpu bench.Pairs
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		with := submitAndFollow(t, clusters[0], withAllQueries(job))
		without := submitAndFollow(t, clusters[1], withAllQueries(job))
		wantSameResults(t, awaitQueries(t, "comet", with), awaitQueries(t, "spark", without))
		cpu.A = append(cpu.A, executorCPU(t, clusters[0], with).Seconds())
		cpu.B = append(cpu.B, executorCPU(t, clusters[1], without).Seconds())
	}
	r.Figure("executors' CPU time, comet", "s", cpu.A)
	r.Figure("executors' CPU time, spark", "s", cpu.B)
	r.RatioAtMost("executors' CPU time, comet / spark", cpu, 0.5)
	r.Note("Comet runs on Spark %s, without class sharing.", e2e.CometSpark)
}

func applicationOf(t *testing.T, submission *e2e.LoggedProcess) model.JobID {
	return model.JobID(submission.AwaitLog(t, `(?m)^application (\S+)\n`)[1])
}

func executorCPU(t *testing.T, c *e2e.Cluster, submission *e2e.LoggedProcess) time.Duration {
	used := footprint(t, c, applicationOf(t, submission))
	t.Logf("executors: %+v", used)
	return time.Duration(used.CPUMs) * time.Millisecond
}

func sparkSubmit(t *testing.T, s e2e.SparkInstall, url string, args []string) *e2e.LoggedProcess {
	env := []string{"SPARK_HOME=" + s.Home, "SPARK_LOCAL_IP=" + s.Host}
	return e2e.StartLogged(t, "job", env, append([]string{s.Home + "/bin/spark-submit", "--master", url}, args...)...)
}

func submitAndFollow(t *testing.T, c *e2e.Cluster, args []string) *e2e.LoggedProcess {
	return e2e.StartLogged(t, "job", c.Env(c.MasterList), append([]string{e2e.Binary, "spark", "submit", "--follow"}, args...)...)
}

func withAllQueries(job []string) []string {
	args := slices.Clone(job)
	for n := range tpchQueries {
		args = append(args, strconv.Itoa(n+1))
	}
	return args
}

var queryResult = regexp.MustCompile(`(query \d+: \d+ rows, digest \w+), (\S+) s`)

// awaitQueries waits for tpch.py to exit, and returns the result of each query.
func awaitQueries(t *testing.T, name string, p *e2e.LoggedProcess) (results []string) {
	for n := range tpchQueries { // each gets its own timeout
		p.AwaitLog(t, fmt.Sprintf("query %d: ", n+1))
	}
	var times []string
	for _, match := range queryResult.FindAllStringSubmatch(p.Succeed(t), -1) {
		results, times = append(results, match[1]), append(times, match[2])
	}
	t.Logf("%s: seconds per query: %s", name, times)
	return results
}

func wantSameResults(t *testing.T, got, want []string) {
	if diff := gocmp.Diff(want, got); diff != "" || len(got) != tpchQueries {
		t.Errorf("got %d results, want %d equal ones (-want +got):\n%s", len(got), tpchQueries, diff)
	}
}

func tpchScale() string { return cmp.Or(os.Getenv("HEARTH_BENCH_SCALE"), "1") }

// tpchData returns the directory of TPC-H's tables and queries.
func tpchData(t *testing.T) string { return e2e.RunInstaller(t, "tools/install-tpch.sh", tpchScale()) }

// wholeMachine is a cluster whose only worker offers this machine's cores, and its memory except for 1 GiB.
func wholeMachine(t *testing.T) e2e.Size {
	var info syscall.Sysinfo_t
	if err := syscall.Sysinfo(&info); err != nil {
		t.Fatal(err)
	}
	gib := info.Totalram * uint64(info.Unit) >> 30
	return e2e.Size{Masters: 1, Workers: 1, Cores: runtime.NumCPU(), Memory: fmt.Sprint(gib-1, "g")}
}

// startStandalone starts Spark's own master and one worker.
func startStandalone(t *testing.T, s e2e.SparkInstall, cores int, memory string) (url string, worker *e2e.LoggedProcess) {
	master := s.StartMaster(t, e2e.SparkConf{"spark.master.rest.enabled": "false"}, "0")
	url = master.AwaitLog(t, `Starting Spark master at (\S+)\n`)[1]
	worker = s.Start(t, nil, "spark-class", "org.apache.spark.deploy.worker.Worker", "--host", s.Host, "--webui-port", "0",
		"--cores", strconv.Itoa(cores), "--memory", memory, "--work-dir", t.TempDir(), url)
	worker.AwaitLog(t, e2e.WorkerRegistered)
	return url, worker
}
