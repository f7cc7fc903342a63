package standalone

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/hearthd/hearth/config"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// confDir returns a directory named conf with the given files.
func confDir(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "conf")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// wantWarnings checks the names that warn logs, and returns the log.
func wantWarnings(t *testing.T, want string, warn func(hclog.Logger)) string {
	t.Helper()
	var log bytes.Buffer
	warn(hclog.New(&hclog.LoggerOptions{Output: &log}))
	got := []string{}
	for _, m := range regexp.MustCompile(`setting="?([\w.,]+)`).FindAllStringSubmatch(log.String(), -1) {
		got = append(got, strings.Split(m[1], ",")...)
	}
	slices.Sort(got)
	if diff := cmp.Diff(strings.Fields(want), got); diff != "" || strings.Contains(log.String(), "hunter2") {
		t.Errorf("warnings (-want +got):\n%s\nin this log, which must not contain secrets:\n%s", diff, &log)
	}
	return log.String()
}

func TestWarn_Worker(t *testing.T) {
	t.Parallel()
	s := Read(Worker, map[string]string{
		"SPARK_CONF_DIR": confDir(t, map[string]string{metricsFile: "*.sink.csv.period=1", "spark-defaults.conf": `
  spark.worker.driverTerminateTimeout 30s
# spark.worker.idPattern w
spark.master                     spark://m1:7077
spark.executor.memory            4g
spark.local.dir                  /file
spark.shuffle.service.enabled    false
spark.shuffle.service.port       1
spark.worker.cleanup.enabled     false
spark.worker.cleanup.appDataTtl  1
spark.worker.resourcesFile       /gpus.json
spark.worker.future              1
spark.deploy.spreadOut           true
spark.authenticate.secret        hunter2
`}),
		"SPARK_LOCAL_IP": "10.0.0.1", "SPARK_WORKER_PORT": "7078", "SPARK_WORKER_DIR": "",
		daemonOptions:  "-Dspark.shuffle.service.port=2 -Dspark.worker.cleanup.appDataTtl=2 -Dspark.history.ui.port=1",
		string(Worker): "-Xss2m -Dspark.shuffle.service.port=3 -Dspark.shuffle.io.backLog=8",
		string(Master): "-Dspark.deploy.defaultCores=4 -Dspark.local.dir=/master",
	}, os.Open)
	log := wantWarnings(t, `SPARK_WORKER_PORT metrics.properties spark.authenticate.secret spark.deploy.defaultCores
		spark.shuffle.io.backLog spark.worker.cleanup.enabled spark.worker.driverTerminateTimeout spark.worker.future`,
		func(log hclog.Logger) {
			s.Warn(log, Equivalents{"SPARK_LOCAL_IP": "10.0.0.1", "SPARK_WORKER_PORT": "7073", "spark.worker.resource*": AnyIf(true)})
		})
	if want := `driverTerminateTimeout equivalent="kill_grace in hearth settings"`; !strings.Contains(log, want) {
		t.Errorf("the log lacks %q:\n%s", want, log)
	}
	got := []string{s.Get("spark.local.dir"), s.Get("spark.worker.cleanup.appDataTtl"), s.Get("spark.shuffle.service.port")}
	if diff := cmp.Diff([]string{"/file", "2", "3"}, got); diff != "" {
		t.Errorf("values by precedence (-want +got):\n%s", diff)
	}
}

func TestWarn_UnreadableSettings(t *testing.T) {
	t.Parallel()
	s := Read(Worker, map[string]string{
		"SPARK_CONF_DIR": confDir(t, map[string]string{"spark-defaults.conf": `spark.a hunter2\uXYZ`}), string(Worker): `"hunter2`,
	}, os.Open)
	log := wantWarnings(t, "", func(log hclog.Logger) { s.Warn(log, nil) })
	if !strings.Contains(log, "spark-defaults.conf: not") || !strings.Contains(log, "SPARK_WORKER_OPTS: a quote") {
		t.Errorf("the log does not name both sources:\n%s", log)
	}
}

func TestWarnMaster_UntilConfigured(t *testing.T) {
	t.Parallel()
	dir := confDir(t, map[string]string{
		"spark-defaults.conf": "spark.authenticate true\nspark.ui.killEnabled false\nspark.worker.cleanup.enabled false\n",
		"spark-env.sh": `touch "$SPARK_HOME/ran" # the master's options
# SPARK_MASTER_HOST=m1
export SPARK_MASTER_OPTS="-Dspark.deploy.defaultCores=4 \
  -Dspark.deploy.spreadOut=false"
SPARK_MASTER_OPTS+=' -Dspark.master.rest.enabled=false'
SPARK_WORKER_PORT=1
`,
	})
	home, c := filepath.Dir(dir), config.DefaultMaster()
	warn := func(log hclog.Logger) { WarnMaster(log, c, []string{"SPARK_HOME=" + home, "SPARK_MASTER_PORT=7000"}) }
	wantWarnings(t, `SPARK_MASTER_PORT spark.authenticate spark.deploy.defaultCores spark.deploy.spreadOut
		spark.master.rest.enabled spark.ui.killEnabled`, warn)
	c.Spark = config.MasterSpark{Port: config.SparkPort{Number: 7000}, RESTPort: config.SparkPort{Off: true}, SecretFile: "secret"}
	c.Access.Tokens = config.TokensRequired
	// The other two are live settings, which a master does not know yet when it starts.
	if log := wantWarnings(t, "spark.deploy.defaultCores spark.deploy.spreadOut", warn); strings.Count(log, "\n") != 2 {
		t.Errorf("got %s, want two warnings", log)
	}
	if _, err := os.Stat(filepath.Join(home, "ran")); err == nil {
		t.Error("the master ran spark-env.sh")
	}
}

func TestTable_MatchesDocs(t *testing.T) {
	t.Parallel()
	doc, err := os.ReadFile("../../docs/internals/standalone.md")
	if err != nil {
		t.Fatal(err)
	}
	for title, rows := range map[string][]row{"master and worker": sharedRows(), "master": masterRows(), "worker": workerRows()} {
		table := fmt.Appendf(nil, "\n| Standalone's %s | Hearth |\n| --- | --- |\n", title)
		for _, r := range rows {
			table = fmt.Appendf(table, "| `%s` | %s |\n", strings.ReplaceAll(r.names, " ", "`, `"), r.instead)
		}
		if !bytes.Contains(doc, append(table, '\n')) {
			t.Errorf("docs/internals/standalone.md lacks this table:%s", table)
		}
	}
}
