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

// Runs TPC-H with no settings, against Standalone tuned by hand. It fails if results differ.
func TestTPCH_Benchmark(t *testing.T) {
	s, r := e2e.StandaloneInstall(t), bench.NewReport("tpch")
	job := []string{e2e.SparkTestdata(t, "tpch.py"), tpchData(t)}
	t.Run("standalone", func(t *testing.T) { compareWithTuned(t, r, s, job) })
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

func (r *route) measure(t *testing.T, job, queries []string) {
	began := time.Now()
	p := r.submit(slices.Concat(job, queries))
	r.results = awaitQueries(t, r.name, p, queries)
	wall := time.Since(began)
	cpu := p.Cmd.ProcessState.UserTime() + p.Cmd.ProcessState.SystemTime() + r.clusterCPU(p)
	r.wall, r.cpu = append(r.wall, wall.Seconds()), append(r.cpu, cpu.Seconds())
	t.Logf("%s: %s, and %s of CPU time; %s", r.name, wall, cpu, e2e.DescribeMachine())
}

// compareRoutes times the queries from submission to exit on each route, and compares the results with the first route's.
func compareRoutes(t *testing.T, r *bench.Report, job, queries []string, routes ...*route) {
	order := slices.Clone(routes)
	for range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		for _, route := range order {
			route.measure(t, job, queries)
		}
		for _, route := range routes {
			if diff := gocmp.Diff(routes[0].results, route.results); diff != "" || len(route.results) != len(queries) {
				t.Errorf("%s: got %d results, want %d equal ones (-want +got):\n%s", route.name, len(route.results), len(queries), diff)
			}
		}
		slices.Reverse(order) // slow drift affects all equally
	}
	for _, route := range routes {
		r.Figure("submission to exit, "+route.name, "s", route.wall)
		r.Figure("CPU time of driver and executors, "+route.name, "s", route.cpu)
	}
}

// tunedStandalone returns the options of somebody who has tuned Standalone by hand.
func tunedStandalone(size e2e.Size) []string {
	return []string{
		"--driver-memory", "2g", "--executor-memory", fmt.Sprint(2*size.Cores, "g"),
		"-c", fmt.Sprint("spark.sql.shuffle.partitions=", 2*size.Cores),
	}
}

func compareWithTuned(t *testing.T, r *bench.Report, s e2e.SparkInstall, job []string) {
	size := wholeMachine(t)
	tuning := tunedStandalone(size)
	cluster, client := hearthRoutes(t, s, size)
	tuned := standaloneRoute(t, s, size, tuning)
	for _, route := range []*route{cluster, tuned, client} { // warms up the daemons and the page cache
		p := route.submit(slices.Concat(job, []string{"6"}))
		p.Succeed(t)
		route.clusterCPU(p)
	}
	compareRoutes(t, r, job, allQueries(), tuned, cluster, client)
	for _, route := range []*route{client, cluster} {
		r.Figure(route.name+" / "+tuned.name, "ratio", bench.Pairs{A: route.wall, B: tuned.wall}.Ratios())
	}
	r.Note("Spark %s; Standalone has %s.", s.Version, strings.Join(tuning, " "))
}

// hearthRoutes starts a cluster, to which both routes submit with no settings.
func hearthRoutes(t *testing.T, s e2e.SparkInstall, size e2e.Size) (cluster, client *route) {
	c := e2e.NewSparkCluster(t, size, s)
	awaitClassSharing(t, c)
	cluster = clusterRoute(t, c, "hearth spark submit")
	client = &route{
		name:       "spark-submit",
		submit:     func(args []string) *e2e.LoggedProcess { return sparkSubmit(t, s, e2e.SparkURL(c.Masters...), args) },
		clusterCPU: func(p *e2e.LoggedProcess) time.Duration { return executorCPU(t, c, p) },
	}
	return cluster, client
}

// clusterRoute submits with hearth spark submit and the given flags.
func clusterRoute(t *testing.T, c *e2e.Cluster, name string, flags ...string) *route {
	return &route{
		name:   name,
		submit: func(args []string) *e2e.LoggedProcess { return submitAndFollow(t, c, slices.Concat(flags, args)) },
		clusterCPU: func(p *e2e.LoggedProcess) time.Duration {
			driver := c.Driver(t, p.AwaitLog(t, `driver-\d+-\d+`)[0])
			return time.Duration(driver.Attempts[0].CPUMs)*time.Millisecond + executorCPU(t, c, p)
		},
	}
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

func allQueries() (names []string) {
	for n := range tpchQueries {
		names = append(names, strconv.Itoa(n+1))
	}
	return names
}

var queryResult = regexp.MustCompile(`(query \w+: \d+ rows, digest \w+), (\S+) s`)

// awaitQueries waits for tpch.py to exit, and returns the result of each query.
func awaitQueries(t *testing.T, name string, p *e2e.LoggedProcess, queries []string) (results []string) {
	for _, query := range queries { // each gets its own timeout
		p.AwaitLog(t, "query "+query+": ")
	}
	var times []string
	for _, match := range queryResult.FindAllStringSubmatch(p.Succeed(t), -1) {
		results, times = append(results, match[1]), append(times, match[2])
	}
	t.Logf("%s: seconds per query: %s", name, times)
	return results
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
