//go:build e2e && spark

package compare

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/bench"
	"github.com/hearthd/hearth/test/e2e"
)

const pandasJob = `from pyspark.sql import SparkSession, functions
spark = SparkSession.builder.getOrCreate()
double = functions.pandas_udf(lambda ids: 2 * ids, "long")
assert sum(row[0] for row in spark.range(0, 1000, 1, 1).select(double("id")).collect()) == 999000
`

// packVenv follows Spark's guide to Python packaging, with venv-pack's compression level. $1 has the wheels.
const packVenv = `python3 -m venv venv
venv/bin/pip install -q --no-index --find-links "$1" -r requirements.txt
tar -C venv -c --hard-dereference --exclude ./lib64 . | gzip -4 >venv.tar.gz`

const (
	firstRun, packedRun       = "--requirements, first run", "packing a venv and --archives"
	laterRun, preinstalledRun = "--requirements, later run", "libraries preinstalled"
)

// Times a job with a pandas UDF from the user's first command to its exit. It reports missed targets without failing.
func TestPython_Benchmark(t *testing.T) {
	s, samples, r := e2e.StandaloneInstall(t), sparkSamples{}, bench.NewReport("python")
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the Python of the wheels
	for round := range e2e.NumberFrom(t, "HEARTH_BENCH_PAIRS", 1) {
		t.Run(inRound("pair", round), func(t *testing.T) { samples.add(t, "hearth", measurePython(t, s, round%2 == 1)) })
	}
	if t.Failed() {
		return
	}
	compare := func(ours, theirs string, target float64) {
		pairs := bench.Pairs{A: samples[[2]string{"hearth", ours}], B: samples[[2]string{"hearth", theirs}]}
		r.Figure(ours, "ms", pairs.A)
		r.Figure(theirs, "ms", pairs.B)
		r.RatioAtMost(ours+" / "+theirs, pairs, target)
	}
	compare(firstRun, packedRun, 0.5)
	compare(laterRun, preinstalledRun, 1.05)
	r.Note("Spark %s without class sharing; a new worker for each pair; pandas and pyarrow from local wheels; %s.", s.Version, e2e.DescribeMachine())
	if err := r.WriteTable(os.Stdout); err != nil {
		t.Fatal(err)
	}
}

func measurePython(t *testing.T, s e2e.SparkInstall, reverse bool) map[string]float64 {
	c, dir, wheels := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s), t.TempDir(), e2e.PythonWheels(t)
	c.RestartWith(t, c.Workers[0], e2e.Key("worker.uv", e2e.UV(t)), e2e.Key("worker.python_index", wheels))
	// The peers bring their own libraries, so their worker must not spend time on installing PySpark's.
	plain := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
	plain.RestartWith(t, plain.Workers[0], e2e.Key("worker.pyspark_packages", "false"))
	clusters := map[string]*e2e.Cluster{firstRun: c, laterRun: c, packedRun: plain, preinstalledRun: plain}
	for name, text := range map[string]string{"job.py": pandasJob, "requirements.txt": "pandas\npyarrow\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const submit = "\n" + `"$0" spark submit --follow --total-executor-cores 1 `
	scripts := map[string]string{
		firstRun: submit + "--requirements requirements.txt", laterRun: submit + "--requirements requirements.txt",
		packedRun:       packVenv + submit + "--archives venv.tar.gz#env -c spark.pyspark.python=./env/bin/python",
		preinstalledRun: submit + "-c spark.pyspark.python=$PWD/venv/bin/python",
	}
	order := []string{firstRun, packedRun, laterRun, preinstalledRun}
	if reverse {
		order = []string{packedRun, firstRun, preinstalledRun, laterRun}
	}
	sample := map[string]float64{}
	for _, name := range order {
		c, began := clusters[name], time.Now()
		argv := slices.Concat([]string{"env", "-C", dir}, c.Env(c.MasterList), []string{"sh", "-ec", scripts[name] + " job.py", e2e.Binary, wheels})
		e2e.StartLogged(t, "submit", nil, argv...).Succeed(t)
		sample[name] = float64(time.Since(began).Milliseconds())
	}
	return sample
}
