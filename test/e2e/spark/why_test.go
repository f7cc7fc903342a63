//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/test/e2e"
)

// runFailingDriver returns the ID and the logs of a cluster-mode driver once it has exited.
func runFailingDriver(t *testing.T, c *e2e.Cluster, args ...string) (id, stdout, stderr string) {
	t.Helper()
	id = strings.TrimSpace(c.Run(t, slices.Concat([]string{
		"spark", "submit", "--detach", "--driver-memory", "512m", "--executor-memory", "512m", "--total-executor-cores", "1",
		"--driver-java-options", e2e.QuickJVM, "-c", "spark.executor.extraJavaOptions=" + e2e.QuickJVM,
		"-c", "spark.ui.enabled=false", "-c", "spark.task.maxFailures=1", "-c", "spark.executor.pyspark.memory=2g",
	}, args)...).WantCode(t, 0).Stdout)
	awaitSparkDriver(t, c, id, "exits", func(v api.JobView) bool { return v.Terminal })
	stdout, stderr = c.Run(t, "logs", id).Stdout, c.Run(t, "logs", "--stderr", id).Stderr
	keepLog(t, "stdout", stdout)
	keepLog(t, "stderr", stderr)
	return id, stdout, stderr
}

// keepLog saves a log for go test -artifacts. The test data of internal/diagnose comes from these.
func keepLog(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(t.ArtifactDir(), name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// whyText returns the JSON of hearth why as lines: first its text, and then the code and the text of each reason.
// The default output has no codes, and wraps its sentences.
func whyText(t testing.TB, c *e2e.Cluster, id string) string {
	t.Helper()
	var why api.Why
	c.Run(t, "why", id, "-o", "json").WantCode(t, 0).Decode(t, &why)
	text := why.Text + "\n"
	for _, reason := range why.Reasons {
		text += fmt.Sprintln(reason.Code, reason.Text)
	}
	return text
}

// wantWhy checks that hearth why matches pattern, and then names executor 0 and its host.
func wantWhy(t *testing.T, c *e2e.Cluster, id, pattern string) string {
	t.Helper()
	c.AwaitIdle(t)
	out := whyText(t, c, id)
	t.Log(out)
	for _, want := range []string{pattern, `executor 0 on worker-1 \(host \S+\)`} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("hearth why does not match %q", want)
		}
	}
	return out
}

func TestSparkFailures_WhyNamesCauseAndRemedy(t *testing.T) {
	const executor = `a task failed in executor 0 on \S+: `
	caught := []struct{ name, want string }{
		{"module", executor + `a Python module is missing; .*--requirements.*no_such_module`},
		{"python_memory", executor + `Python ran out of memory; raise spark.executor.pyspark.memory`},
		{"python_version", executor + `the Python versions differ; set --python.* 3\.1$`},
		{"python_crash", executor + `Python crashed`},
		{"task_bug", executor + `ValueError: invalid literal`},
		{"driver_bug", `KeyError: 'day'$`},
		{"missing_class", `a class is missing; .*--jars.*com.example.Format`},
		{"driver_heap", `out of heap memory; raise spark.driver.memory`},
	}
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		args := []string{e2e.SparkTestdata(t, "failures.py")}
		for _, tc := range caught {
			args = append(args, tc.name)
		}
		id, stdout, stderr := runFailingDriver(t, c, append(args, "heap")...)
		for _, tc := range caught {
			out, _, _ := strings.Cut(stdout, "end of "+tc.name)
			log, _, _ := strings.Cut(stderr, "end of "+tc.name)
			if got := diagnose.Driver(diagnose.Logs{Stdout: out, Stderr: log}).String(); !regexp.MustCompile("^" + tc.want).MatchString(got) {
				t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
			}
		}
		wantWhy(t, c, id, `FAILED: exit code 1: `+executor+`out of heap memory; raise spark.executor.memory from 512m.*heap space\n`)
		keepLog(t, "executor", c.Run(t, "logs", "--stderr", regexp.MustCompile(`app-\d+-\d+`).FindString(stderr)+"/0").Stderr)
	})
}

func TestSparkFailures_WhyFullDiskWithSecrets(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		const secret = "No space" // a part of the error that is too short to be masked in the log
		disk := e2e.MountVolume(t, t.TempDir(), 32)
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, withEnvScript(t, s, "SPARK_LOCAL_DIRS="+disk.Dir))
		e2e.StartHearth(t, c.Env(c.MasterList), secret+"\n", "secret", "set", "db").Wait(t).WantCode(t, 0)
		id, _, _ := runFailingDriver(t, c, "--secret", "DB=db", e2e.SparkTestdata(t, "failures.py"), "disk")
		// Either Spark or the worker notices first.
		wantWhy(t, c, id, `(a disk is full|filled the volume .*); write less`)
		if stored := c.Run(t, "job", "list", "--all", "-o", "json").WantCode(t, 0).Stdout; strings.Contains(stored, secret) {
			t.Error("the masters have stored the secret")
		}
	})
}

func TestSparkFailures_WhyInClientMode(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		p := s.Start(t, nil, "spark-submit", "--master", e2e.SparkURL(c.Masters...), e2e.SparkTestdata(t, "failures.py"), "module")
		app := p.AwaitLog(t, `Connected to Spark cluster with app ID (\S+)\n`)[1]
		p.Wait(t)
		wantWhy(t, c, app, `TASK_FAILED .*a Python module is missing; .*--requirements.*no_such_module`)
	})
}
