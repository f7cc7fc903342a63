//go:build e2e && spark

package compare

import (
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

// sharedNode is a cluster manager with preemption, on one node with four cores and 8 GiB.
type sharedNode struct {
	install e2e.SparkInstall
	url     string
	// executors is the number of one-core executors that fill the node.
	executors int
	// conf returns the settings for a user's application with the given number of executors.
	conf func(user string, executors int) e2e.SparkConf
	// registered is what a driver logs when the manager has accepted its application.
	registered string
}

// Compares preemption with that of YARN's Capacity Scheduler. It reports a missed target without failing.
func TestYARN_Benchmark(t *testing.T) {
	jars := os.Getenv("HEARTH_BENCH_YARN")
	if jars == "" {
		t.Skip("HEARTH_BENCH_YARN is not set: run make -C test/bench yarn")
	}
	s := e2e.FindSpark(t, os.Getenv("HEARTH_BENCH_SPARK"))
	samples, order := map[string][]float64{}, []string{"yarn", "hearth"}
	for round := range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		for _, name := range order {
			t.Run(inRound(name, round), func(t *testing.T) {
				var node sharedNode
				if name == "yarn" {
					node = startYARN(t, s, jars, 1, nil)
				} else {
					node = startFairHearth(t, s)
				}
				ms := node.measurePreemption(t)
				t.Logf("%.0f ms", ms)
				samples[name] = append(samples[name], ms)
			})
		}
		slices.Reverse(order) // slow drift affects both equally
	}
	const metric = "second user registered to executor registered"
	r := bench.NewReport("yarn")
	r.Figure(metric+", hearth", "ms", samples["hearth"])
	r.Figure(metric+", yarn", "ms", samples["yarn"])
	if pairs := (bench.Pairs{A: samples["yarn"], B: samples["hearth"]}); len(pairs.A) > 0 && len(pairs.B) > 0 {
		r.AtLeast(metric+", yarn / hearth", pairs.Ratio(), 2)
	}
	r.Note("Spark %s; one node that offers four cores; %s.", s.Version, e2e.DescribeMachine())
	r.Note("Both have their default timings. Per round, YARN may preempt the whole excess, up to 25 %% of the cluster.")
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

// longTasks occupies the given number of executors until the SparkContext stops.
const longTasks = `
import threading
tasks = sc.parallelize(range(%[1]d), %[1]d)
threading.Thread(target=lambda: tasks.foreach(lambda _: time.sleep(3600)), daemon=True).start()`

// measurePreemption fills the node with one user's long tasks. It returns the milliseconds from the
// registration of a second user's application to that of its executor.
func (n sharedNode) measurePreemption(t *testing.T) float64 {
	start := func(user string, executors int) *e2e.SparkDriver {
		conf := n.conf(user, executors)
		conf["spark.executor.memory"] = "1g" // Spark's default, with which memory is contended on YARN too
		conf["spark.driver.extraJavaOptions"] = "-Duser.name=" + user
		return n.install.StartDriver(t, n.url, conf)
	}
	first := start("alice", n.executors)
	first.AwaitExecutors(t, n.executors)
	first.Eval(t, fmt.Sprintf(longTasks, n.executors))
	first.AwaitLog(t, fmt.Sprintf(`Starting task %d\.0 in stage`, n.executors-1))

	second := start("bob", 1)
	ms := loggedMs(t, second.LoggedProcess, 0, "Registered executor") - loggedMs(t, second.LoggedProcess, 0, n.registered)
	first.Eval(t, "sc.stop()")
	second.Want(t, "shuffle()", e2e.ShuffleResult)
	second.Eval(t, "sc.stop()")
	return ms
}

func startFairHearth(t *testing.T, s e2e.SparkInstall) sharedNode {
	c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 4, Memory: "8g"}, s)
	c.Run(t, "settings", "set", "policy=fair").WantCode(t, 0)
	return sharedNode{
		install: s, url: e2e.SparkURL(c.Masters...), executors: 4, registered: "Connected to Spark cluster",
		conf: func(_ string, executors int) e2e.SparkConf {
			return e2e.SparkConf{"spark.cores.max": fmt.Sprint(executors)}
		},
	}
}

// startYARN starts a ResourceManager and NodeManagers, without HDFS. Each user has a queue. overrides go
// into yarn-site.xml.
func startYARN(t *testing.T, s e2e.SparkInstall, jars string, nodes int, overrides map[string]string) sharedNode {
	dir, confDir := t.TempDir(), t.TempDir()
	writeYARNConf(t, confDir, dir, s.Host, overrides)
	classPath := []string{confDir, filepath.Join(jars, "*")}
	for _, pattern := range []string{
		"hadoop-client-*-3.5.0.jar", // the release in tools/install-yarn.sh
		"slf4j-api-*", "jcl-over-slf4j-*", "log4j-api-*", "log4j-core-*", "log4j-slf4j2-impl-*", "log4j-1.2-api-*",
	} {
		found, _ := filepath.Glob(filepath.Join(s.Home, "jars", pattern)) // the pattern is valid
		if len(found) == 0 {
			t.Fatalf("Spark %s has no %s, which YARN needs: use SPARK_VERSION=4.3.0", s.Version, pattern)
		}
		classPath = append(classPath, found...)
	}
	home := javaHome(t)
	s.Env = []string{"JAVA_HOME=" + home, "HADOOP_CONF_DIR=" + confDir}
	daemon := func(class string) *e2e.LoggedProcess {
		return e2e.StartLogged(t, class, s.Env, filepath.Join(home, "bin", "java"), "--add-opens", "java.base/java.lang=ALL-UNNAMED",
			"-Ddaemon.dir="+t.TempDir(), "-cp", strings.Join(classPath, ":"), "org.apache.hadoop.yarn.server."+class)
	}
	daemon("resourcemanager.ResourceManager").AwaitLog(t, "Transitioned to active state")
	for range nodes {
		daemon("nodemanager.NodeManager").AwaitLog(t, "Registered with ResourceManager")
	}
	return sharedNode{
		install: s, url: "yarn", registered: "Submitted application application_",
		executors: 3, // the ApplicationMaster has the fourth core
		conf: func(user string, executors int) e2e.SparkConf {
			return e2e.SparkConf{
				"spark.yarn.queue": user, "spark.executor.instances": fmt.Sprint(executors),
				"spark.yarn.jars": "local:" + s.Home + "/jars/*", "spark.yarn.stagingDir": "file:" + filepath.Join(dir, "staging"),
				"spark.yarn.appMasterEnv.SPARK_LOCAL_IP": s.Host, "spark.executorEnv.SPARK_LOCAL_IP": s.Host,
				"spark.yarn.am.extraJavaOptions": e2e.QuickJVM, // like the executors
			}
		},
	}
}

// writeYARNConf fills a HADOOP_CONF_DIR for daemons that keep their files in dir.
func writeYARNConf(t *testing.T, confDir, dir, host string, overrides map[string]string) {
	const rm, nm, capacity = "yarn.resourcemanager.", "yarn.nodemanager.", "yarn.scheduler.capacity."
	site := map[string]string{
		rm + "hostname": host, rm + "scheduler.monitor.enable": "true",
		nm + "hostname": host, nm + "localizer.address": host + ":0", nm + "webapp.address": host + ":0",
		nm + "log-dirs": "${daemon.dir}/logs", nm + "local-dirs": "${daemon.dir}/local",
		nm + "resource.cpu-vcores": "4", nm + "resource.memory-mb": "8192",
		nm + "vmem-check-enabled": "false", nm + "disk-health-checker.enable": "false",
	}
	for _, name := range []string{rm, rm + "scheduler.", rm + "resource-tracker.", rm + "admin.", rm + "webapp."} {
		l, err := net.Listen("tcp", host+":0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close() // only at the end, so that the ports differ
		site[name+"address"] = l.Addr().String()
	}
	maps.Copy(site, overrides)
	scheduler := map[string]string{
		// A victim must fit into one round's part of the cluster, so the default of 0.1 preempts nothing.
		rm + "monitor.capacity.preemption.total_preemption_per_round": "0.25",
		// By default a round takes a fifth of the excess, which here is less than one core.
		rm + "monitor.capacity.preemption.natural_termination_factor": "1",

		capacity + "resource-calculator":         "org.apache.hadoop.yarn.util.resource.DominantResourceCalculator",
		capacity + "maximum-am-resource-percent": "0.5",
		capacity + "root.queues":                 "alice,bob",
	}
	for _, queue := range []string{capacity + "root.alice.", capacity + "root.bob."} {
		scheduler[queue+"capacity"], scheduler[queue+"maximum-capacity"], scheduler[queue+"user-limit-factor"] = "50", "100", "2"
	}
	for file, properties := range map[string]map[string]string{
		"core-site.xml": {"hadoop.tmp.dir": filepath.Join(dir, "tmp")}, "yarn-site.xml": site, "capacity-scheduler.xml": scheduler,
	} {
		var text strings.Builder
		for _, name := range slices.Sorted(maps.Keys(properties)) {
			fmt.Fprintf(&text, "<property><name>%s</name><value>%s</value></property>\n", name, properties[name])
		}
		if err := os.WriteFile(filepath.Join(confDir, file), []byte("<configuration>\n"+text.String()+"</configuration>\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	e2e.CopyInto(t, confDir, e2e.SparkTestdata(t, "log4j2.properties"))
}

// javaHome returns the JDK that Spark's scripts use. YARN's containers find it only through JAVA_HOME.
func javaHome(t *testing.T) string {
	if home := os.Getenv("JAVA_HOME"); home != "" {
		return home
	}
	java, err := exec.LookPath("java")
	if err == nil {
		java, err = filepath.EvalSymlinks(java)
	}
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Dir(filepath.Dir(java))
}
