//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

func TestSparkClientMode_PySpark(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		confDir := t.TempDir()
		if err := os.WriteFile(filepath.Join(confDir, "spark-env.sh"), []byte("SITE=rack-$((3+4))\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("SPARK_CONF_DIR", confDir) // for the workers; the driver has its own
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{"spark.cores.max": "2"}, "--name", "nightly report")
		d.AwaitExecutors(t, 2)
		v := c.AwaitRunning(t, d.App, 2)
		if v.Kind != model.KindSpark || v.Name != "nightly report" {
			t.Errorf("got kind %q and name %q, want a Spark application named nightly report", v.Kind, v.Name)
		}
		d.Want(t, "shuffle()", e2e.ShuffleResult)
		d.Want(t, `sql().range(100).selectExpr("id % 7").distinct().count()`, "7")
		d.Want(t, `sc.parallelize([0], 1).map(lambda _: os.environ["SITE"]).first()`, `"rack-7"`)
		d.Finish(t, c)
		c.AwaitIdle(t)
	})
}

// sumJar compiles Sum.scala for the release's Scala version, once per test run.
func sumJar(t testing.TB, s e2e.SparkInstall) string {
	t.Helper()
	return scalaJar(t, s, "Sum")
}

// scalaJar compiles a program in testdata once per release.
func scalaJar(t testing.TB, s e2e.SparkInstall, class string) string {
	t.Helper()
	jar := filepath.Join(filepath.Dir(e2e.Binary), strings.ToLower(class)+"-"+s.Version+".jar")
	if _, err := os.Stat(jar); err == nil {
		return jar
	}
	s.Env = []string{"JAVA_TOOL_OPTIONS=" + e2e.QuickJVM}
	s.Start(t, nil, "spark-class", "scala.tools.nsc.Main", "-usejavacp", "-d", jar, e2e.SparkTestdata(t, class+".scala")).Succeed(t)
	return jar
}

// Each release shares the workers with the next one. Neither driver says which it needs.
func TestSparkClientMode_SeveralVersions(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		all := sparkInstalls(t)
		if len(all) == 1 {
			all = append(all, smokeInstalls(t)[0])
		}
		c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, all...)
		i := slices.IndexFunc(all, func(other e2e.SparkInstall) bool { return other.Version == s.Version })
		var drivers []*e2e.SparkDriver
		for _, install := range []e2e.SparkInstall{s, all[(i+1)%len(all)]} {
			d := install.StartDriver(t, e2e.SparkURL(c.Masters...), nil)
			pid := e2e.RunningExecutors(c.AwaitRunning(t, d.App, 1))[0].PID
			if got := e2e.ReadText(t, fmt.Sprintf("/proc/%d/cmdline", pid)); !strings.Contains(got, install.Home) {
				t.Errorf("the executor of Spark %s runs %q, want jars from %s", install.Version, got, install.Home)
			}
			drivers = append(drivers, d)
		}
		for _, d := range drivers {
			d.Want(t, "shuffle()", e2e.ShuffleResult)
			d.Finish(t, c)
		}
	})
}

// The driver sends its registration to every master that it lists.
func TestSparkMasters_AnySubsetRegistersOnce(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		leader, standbys := c.Leader(t), c.Standbys(t)
		d := s.StartIdleDriver(t, nil)
		ended := 0
		register := func(conf e2e.SparkConf, job bool, masters ...*e2e.Node) {
			t.Helper()
			d.StartContext(t, e2e.SparkURL(masters...), conf)
			if job {
				d.Want(t, "shuffle()", e2e.ShuffleResult)
			}
			d.Finish(t, c)
			ended++
			v, err := c.Leader(t).View()
			if err != nil {
				t.Fatal(err)
			}
			if len(v.Jobs) != 0 || v.EndedJobs != ended {
				t.Fatalf("%s: %d active and %d ended applications, want 0 and %d", e2e.SparkURL(masters...), len(v.Jobs), v.EndedJobs, ended)
			}
		}
		register(nil, true, standbys[0])
		for _, masters := range [][]*e2e.Node{{leader}, standbys, {standbys[1], leader}, c.Masters, {leader, leader}} {
			register(e2e.NoExecutors(), false, masters...)
		}
		standbys[0].Proc.Kill9(t)
		e2e.NewReservation(t).Keep(t, standbys[0])
		register(e2e.NoExecutors(), false, standbys...)
	})
}
