//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/e2e"
)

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

// Spark's examples give the same results on Hearth as on Standalone. Each example is an
// application of its own. One executor with one core fixes the order of floating-point sums.
func TestStandalone_SameResults(t *testing.T) {
	s := e2e.StandaloneInstall(t)
	c := e2e.NewSparkCluster(t, e2e.Size{Cores: 4}, s)
	c.Run(t, "settings", "set", "policy=fifo").WantCode(t, 0) // which keeps Standalone's rules
	urls := []string{startStockCluster(t, s), e2e.SparkURL(c.Masters...)}

	numpy := e2e.RepoPath(".cache/numpy")
	s.Env = []string{"PYTHONPATH=" + numpy}
	var drivers []*e2e.SparkDriver
	for _, url := range urls {
		d := s.StartIdleDriver(t, e2e.SparkConf{"spark.cores.max": "1", "spark.executorEnv.PYTHONPATH": numpy}, "--master", url)
		if err := os.Symlink(filepath.Join(s.Home, "data"), filepath.Join(d.Cmd.Dir, "data")); err != nil {
			t.Fatal(err)
		}
		d.Eval(t, e2e.ReadText(t, e2e.SparkTestdata(t, "compat.py")))
		drivers = append(drivers, d)
	}
	// same runs a snippet on both clusters concurrently and returns the text they agree on.
	same := func(t *testing.T, code string) string {
		t.Helper()
		for _, d := range drivers {
			d.Send(t, code)
		}
		standalone, standaloneErr := drivers[0].Receive(t)
		hearth, hearthErr := drivers[1].Receive(t)
		if standaloneErr != "" || hearthErr != "" {
			t.Fatalf("on Standalone: %s\non Hearth: %s", e2e.Clip(standaloneErr), e2e.Clip(hearthErr))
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
}
