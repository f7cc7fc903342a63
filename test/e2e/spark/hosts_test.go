//go:build e2e && spark

package spark

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// hostProbe prints the offset of the driver's Python, Spark SQL, a UDF and an executor's JVM, in January. It then
// prints what each host makes of text that is not ASCII.
const hostProbe = `import datetime, locale
from pyspark.sql import SparkSession, functions as F
spark = SparkSession.builder.getOrCreate()
def offset(): return datetime.datetime.fromtimestamp(1800000000).astimezone().strftime("%z")
def jvm(name): return F.expr(f"java_method('java.lang.System', 'getProperty', '{name}')")
def udf(f): return F.udf(f, useArrow=False)()
row = spark.range(1).select(
    F.date_format(F.timestamp_seconds(F.lit(1800000000)), "Z"), udf(offset), jvm("user.timezone"),
    jvm("file.encoding"), udf(lambda: locale.setlocale(locale.LC_ALL, ""))).first()
print("hosts:", offset(), *row, spark._jvm.System.getProperty("file.encoding"))
`

func TestSparkTools_ResultDoesNotDependOnTheHosts(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 2}, s)
		t.Setenv("LANG", "xx_XX.UTF-8") // in a locale that the host lacks, Java 17 uses ASCII
		for i, zone := range []string{"America/New_York", "Asia/Tokyo"} {
			t.Setenv("TZ", zone)
			c.RestartWith(t, c.Workers[i], "--label", "for="+[]string{"driver", "executors"}[i])
		}
		t.Setenv("LANG", "C.UTF-8")
		t.Setenv("TZ", "Pacific/Chatham") // the submitter's
		script := writeScript(t, "hosts.py", hostProbe)
		size := []string{"--conf", "spark.cores.max=1", "--conf", "spark.executor.cores=1", "--conf", "spark.executorEnv.HEARTH_REQUIRE=for=executors"}
		want := func(mode, out, offset, zone string) {
			t.Helper()
			if want := strings.Join([]string{"hosts:", offset, offset, offset, zone, "UTF-8 C.UTF-8 UTF-8"}, " "); !strings.Contains(out, want) {
				t.Errorf("%s: want %q, got:\n%s", mode, want, e2e.Clip(out))
			}
		}
		inClusterMode := func() string {
			argv := slices.Concat([]string{e2e.Binary, "spark", "submit", "-c", "spark.hearth.driver.require=for=driver"}, size, []string{script})
			return e2e.StartLogged(t, "submit", c.Env(c.MasterList), argv...).Succeed(t)
		}
		want("without time_zone", inClusterMode(), "-0500", "America/New_York")
		if status := c.Run(t, "status").Stdout; !strings.Contains(status, "TIME_ZONES") {
			t.Errorf("status does not report the workers' zones:\n%s", status)
		}
		c.Run(t, "settings", "set", "time_zone=asia/kolkata").WantCode(t, 0)
		want("with time_zone", inClusterMode(), "+0530", "Asia/Kolkata")

		file := filepath.Join(s.TempDir(t), "spark.conf")
		c.Run(t, "spark", "properties", "--out", file).WantCode(t, 0)
		out := s.Start(t, nil, "spark-submit", slices.Concat([]string{"--properties-file", file}, size, []string{script})...).Succeed(t)
		want("in client mode", out, "+1345", "Pacific/Chatham")
	})
}

func TestSparkClusterMode_MastersDoNotStoreTheShell(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		const password, kept = "wJalrXUtnFEMI-hunter2", "stage-of-the-test"
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		s.Env = []string{"AWS_SECRET_ACCESS_KEY=" + password, "SPARK_STAGE=" + kept}
		file := filepath.Join(s.TempDir(t), "spark.conf")
		c.Run(t, "spark", "properties", "--out", file).WantCode(t, 0)
		p := s.Start(t, nil, "spark-submit", "--properties-file", file, "--deploy-mode", "cluster",
			"--conf", "spark.master.rest.enabled=false", "--conf", "spark.hearth.driver.require=no=worker", "--class", "App", "file:/app.jar")
		wantMatches(t, p.Succeed(t), "does not get your shell.s .*AWS_SECRET_ACCESS_KEY")
		var stored []byte
		err := filepath.WalkDir(c.DataDir(c.Masters[0]), func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				data, _ := os.ReadFile(path) // a temporary file may be gone
				stored = append(stored, data...)
			}
			return err
		})
		if err != nil || bytes.Contains(stored, []byte(password)) || !bytes.Contains(stored, []byte(kept)) {
			t.Errorf("the master's files must have SPARK_STAGE, and not the password; error: %v", err)
		}
	})
}
