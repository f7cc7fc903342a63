//go:build e2e && spark

package spark

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/test/e2e"
)

// patchSpark returns a class path entry with a changed copy of one file from Spark's jars. In a class file, the
// replacement must be as long as the old text.
func patchSpark(t *testing.T, s e2e.SparkInstall, file, old, replacement string) (dir string) {
	t.Helper()
	jars, _ := filepath.Glob(s.Home + "/jars/spark-co*.jar") // the pattern is valid
	for _, path := range jars {
		jar, err := zip.OpenReader(path)
		if err != nil {
			t.Fatal(err)
		}
		data, _ := fs.ReadFile(jar, file) // only one jar has it
		_ = jar.Close()
		if !bytes.Contains(data, []byte(old)) {
			continue
		}
		dir = t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, filepath.Dir(file)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, file), bytes.ReplaceAll(data, []byte(old), []byte(replacement)), 0o644); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	t.Fatalf("no jar has %s with %q", file, old)
	return ""
}

func problemOfRelease(t *testing.T, s e2e.SparkInstall, patch string) string {
	t.Helper()
	return startJava(t, s, patch, jvm.AgentOption(agentJar(t)), janino, e2e.SparkTestdata(t, "Release.java"), "Release").Succeed(t)
}

func TestSparkJava_PluginAcceptsTheTestedReleases(t *testing.T) {
	forEveryRelease(t, func(t *testing.T, s e2e.SparkInstall) {
		wantMatches(t, problemOfRelease(t, s, ""), "problem: null")
	})
}

func TestSparkAllocation_PluginNoticesChangedInternals(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		for _, tc := range []struct{ class, old, replacement, want string }{
			{"ExecutorAllocationManager", "maxNumExecutors", "topNumExecutors", "maxNumExecutors"},
			{"scheduler/DAGScheduler", "checkBarrierStageWithDyn", "probeBarrierStageWithDyn", "checkBarrierStageWithDyn"},
			{"SparkContext", "_eventLogDir", "_eventLogDiz", "_eventLogDir"},
			{"storage/RDDBlockId", "(II)V", "(IS)V", "NoSuchMethodError.*RDDBlockId"}, // its constructor
		} {
			patch := patchSpark(t, s, "org/apache/spark/"+tc.class+".class", tc.old, tc.replacement)
			wantMatches(t, problemOfRelease(t, s, patch), "differs from the tested builds.*"+tc.want)
		}
	})
}

func TestSparkJava_DriverSaysThatNoShimLinks(t *testing.T) {
	s := sparkInstalls(t)[0]
	countInMatrix(t, s.Version)
	patch := patchSpark(t, s, "org/apache/spark/scheduler/StageInfo.class", "rddInfos", "rddInfoz")
	driver := startJava(t, s, patch, jvm.AgentOption(agentJar(t)), jvm.Driver, "run", os.DevNull, "job.py")
	if code := driver.Wait(t); code != 1 {
		t.Errorf("got exit code %d, want 1", code)
	}
	wantMatches(t, diagnose.LastLine(driver.Log(t)), "cannot start a driver with Spark "+s.Version+".*no shim links.*rddInfos")
}

// Without the plugin, the barrier stage runs only if dynamic allocation is off, as it is on Standalone.
func TestSparkAllocation_UntestedReleaseBehavesAsOnStandalone(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := clusterOf(t, s, 3)
		script := writeScript(t, "app.py", `
from pyspark import SparkContext
sc = SparkContext()
print("sum:", sc.parallelize([1, 2], 2).barrier().mapPartitions(lambda rows: rows).sum())
print("conf:", sc._jsc.sc().conf().getClass().getName(), sc.getConf().get("spark.sql.extensions"))
print("event log:", sc._jsc.sc().eventLogger().isDefined())
`)
		patch := patchSpark(t, s, "spark-version-info.properties", "version="+s.Version, "version=9.9.0")
		job := e2e.StartLogged(t, "app.py", c.Env(c.MasterList), e2e.Binary, "spark", "submit", "--follow", "--driver-class-path", patch,
			"--conf", "spark.executor.extraClassPath="+patch, script)
		wantMatches(t, job.Succeed(t), "WARNING: .* not been tested with Spark 9.9.0", "sum: 3", "conf: org.apache.spark.SparkConf None",
			"event log: False")
	})
}
