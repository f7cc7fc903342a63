//go:build e2e && spark

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// standaloneVariable names the Spark release whose stock Standalone cluster Hearth is compared with.
const standaloneVariable = "HEARTH_E2E_STANDALONE"

func standaloneInstall(t *testing.T) sparkInstall {
	t.Helper()
	version := os.Getenv(standaloneVariable)
	if version == "" {
		t.Skipf("%s is not set: run make spark-compat or make bench SUITE=spark", standaloneVariable)
	}
	return findSpark(t, version)
}

// startMaster starts Spark's own master.
func (s sparkInstall) startMaster(t testing.TB, conf sparkConf, port string) *sparkProcess {
	t.Helper()
	return s.start(t, conf, "spark-class", "org.apache.spark.deploy.master.Master", "--host", s.host, "--port", port, "--webui-port", "0")
}

// startWorker starts Spark's own worker.
func (s sparkInstall) startWorker(t testing.TB, conf sparkConf, url string) *sparkProcess {
	t.Helper()
	return s.start(t, conf, "spark-class", "org.apache.spark.deploy.worker.Worker", "--host", s.host, "--webui-port", "0",
		"--cores", "4", "--memory", "4g", "--work-dir", t.TempDir(), url)
}

const workerRegistered = "Successfully registered with master"

// compatExamples are programs in examples/src/main/python with deterministic output, and their
// arguments.
var compatExamples = [][]string{
	{"wordcount.py", "data/graphx/users.txt"},
	{"sort.py", "data/graphx/followers.txt"},
	{"pagerank.py", "data/mllib/pagerank_data.txt", "3"},
	{"kmeans.py", "data/mllib/kmeans_data.txt", "2", "0.1"},
	{"ml/binarizer_example.py"},
	{"ml/bucketizer_example.py"},
	{"ml/chi_square_test_example.py"},
	{"ml/correlation_example.py"},
	{"ml/fpgrowth_example.py"},
	{"ml/imputer_example.py"},
	{"ml/isotonic_regression_example.py"},
	{"ml/kmeans_example.py"},
	{"ml/linear_regression_with_elastic_net.py"},
	{"ml/naive_bayes_example.py"},
	{"ml/pipeline_example.py"},
	{"ml/tf_idf_example.py"},
	{"mllib/correlations_example.py"},
	{"mllib/fpgrowth_example.py"},
	{"mllib/summary_statistics_example.py"},
	{"mllib/svd_example.py"},
}

// Spark's examples and doctests give the same results on Hearth as on Standalone. Each example is an
// application of its own. One executor with one core fixes the order of floating-point sums.
func TestStandalone_SameResults(t *testing.T) {
	s := standaloneInstall(t)
	master := s.startMaster(t, sparkConf{"spark.master.rest.enabled": "false"}, "0")
	urls := []string{master.awaitLog(t, `Starting Spark master at (\S+)\n`)[1], sparkURL(newSparkCluster(t, size{}, s).masters...)}
	s.startWorker(t, nil, urls[0]).awaitLog(t, workerRegistered)

	numpy, err := filepath.Abs(filepath.Join("..", "..", ".cache", "numpy"))
	if err != nil {
		t.Fatal(err)
	}
	s.env = []string{"PYTHONPATH=" + numpy}
	var drivers []*sparkDriver
	for _, url := range urls {
		d := s.startIdleDriver(t, sparkConf{"spark.executorEnv.PYTHONPATH": numpy}, "--master", url)
		if err := os.Symlink(filepath.Join(s.home, "data"), filepath.Join(d.cmd.Dir, "data")); err != nil {
			t.Fatal(err)
		}
		d.eval(t, readText(t, sparkTestdata(t, "compat.py")))
		drivers = append(drivers, d)
	}
	// same runs a snippet on both clusters concurrently and returns the text they agree on.
	same := func(t *testing.T, code string) string {
		t.Helper()
		for _, d := range drivers {
			d.send(t, code)
		}
		standalone, standaloneErr := drivers[0].receive(t)
		hearth, hearthErr := drivers[1].receive(t)
		if standaloneErr != "" || hearthErr != "" {
			t.Fatalf("on Standalone: %s\non Hearth: %s", clip(standaloneErr), clip(hearthErr))
		}
		if diff := cmp.Diff(strings.Split(standalone, `\n`), strings.Split(hearth, `\n`)); diff != "" {
			t.Errorf("(-Standalone +Hearth):\n%s", diff)
		}
		return hearth
	}

	t.Run("examples", func(t *testing.T) {
		for _, argv := range compatExamples {
			t.Run(strings.ReplaceAll(argv[0], "/", "-"), func(t *testing.T) {
				if same(t, fmt.Sprintf("run_example(%q)", strings.Join(argv, " "))) == `""` {
					t.Error("the example printed nothing")
				}
			})
		}
	})
	t.Run("doctests", func(t *testing.T) {
		var names []string
		for n, d := range drivers {
			// The barrier doctests need four tasks to run at the same time.
			d.startContext(t, urls[n], sparkConf{"spark.default.parallelism": "4", "spark.cores.max": "4", "spark.executor.cores": "4"})
			d.decode(t, fmt.Sprintf("find_doctests(%q)", t.TempDir()), &names)
		}
		passed, failed := 0, []string{}
		for _, name := range names {
			t.Run(name, func(t *testing.T) {
				if same(t, fmt.Sprintf("run_doctest(%q)", name)) == "[]" {
					passed++
				} else {
					failed = append(failed, name)
				}
			})
		}
		t.Logf("%d doctests pass on both clusters; these fail: %v", passed, failed)
		if passed <= 9*len(failed) {
			t.Error("too few doctests pass for a meaningful comparison")
		}
	})
}
