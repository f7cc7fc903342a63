//go:build e2e && spark

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestSparkClientMode_PySpark(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		confDir := t.TempDir()
		if err := os.WriteFile(filepath.Join(confDir, "spark-env.sh"), []byte("SITE=rack-$((3+4))\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("SPARK_CONF_DIR", confDir) // for the workers; the driver has its own
		c := newSparkCluster(t, size{}, s)
		d := s.startDriver(t, sparkURL(c.masters...), sparkConf{"spark.cores.max": "2"}, "--name", "nightly report")
		d.awaitExecutors(t, 2)
		v := c.awaitRunning(t, d.app, 2)
		if v.Kind != model.KindSpark || v.Name != "nightly report" {
			t.Errorf("got kind %q and name %q, want a Spark application named nightly report", v.Kind, v.Name)
		}
		d.want(t, "shuffle()", shuffleResult)
		d.want(t, `sql().range(100).selectExpr("id % 7").distinct().count()`, "7")
		d.want(t, `sc.parallelize([0], 1).map(lambda _: os.environ["SITE"]).first()`, `"rack-7"`)
		d.finish(t, c)
		c.awaitIdle(t)
	})
}

// sumJar compiles Sum.scala for the release's Scala version, once per test run.
func (s sparkInstall) sumJar(t testing.TB) string {
	t.Helper()
	jar := filepath.Join(filepath.Dir(hearthBinary), "sum-"+s.version+".jar")
	if _, err := os.Stat(jar); err == nil {
		return jar
	}
	s.env = []string{"JAVA_TOOL_OPTIONS=" + quickJVM}
	s.start(t, nil, "spark-class", "scala.tools.nsc.Main", "-usejavacp", "-d", jar, sparkTestdata(t, "Sum.scala")).succeed(t)
	return jar
}

// Each release shares the workers with the next one. Neither driver says which it needs.
func TestSparkClientMode_SeveralVersions(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		all := sparkInstalls(t)
		if len(all) == 1 {
			t.Skip("only one release is selected")
		}
		c := newSparkCluster(t, size{workers: 1}, all...)
		i := slices.IndexFunc(all, func(other sparkInstall) bool { return other.version == s.version })
		var drivers []*sparkDriver
		for _, install := range []sparkInstall{s, all[(i+1)%len(all)]} {
			d := install.startDriver(t, sparkURL(c.masters...), nil)
			pid := running(c.awaitRunning(t, d.app, 1))[0].PID
			if got := readText(t, fmt.Sprintf("/proc/%d/cmdline", pid)); !strings.Contains(got, install.home) {
				t.Errorf("the executor of Spark %s runs %q, want jars from %s", install.version, got, install.home)
			}
			drivers = append(drivers, d)
		}
		for _, d := range drivers {
			d.want(t, "shuffle()", shuffleResult)
			d.finish(t, c)
		}
	})
}

// The driver sends its registration to every master that it lists.
func TestSparkMasters_AnySubsetRegistersOnce(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s sparkInstall) {
		c := newSparkCluster(t, size{}, s)
		leader, standbys := c.leader(t), c.standbys(t)
		d := s.startIdleDriver(t, nil)
		ended := 0
		register := func(conf sparkConf, job bool, masters ...*node) {
			t.Helper()
			d.startContext(t, sparkURL(masters...), conf)
			if job {
				d.want(t, "shuffle()", shuffleResult)
			}
			d.finish(t, c)
			ended++
			v, err := c.leader(t).view()
			if err != nil {
				t.Fatal(err)
			}
			if len(v.Apps) != 0 || v.EndedApps != ended {
				t.Fatalf("%s: %d active and %d ended applications, want 0 and %d", sparkURL(masters...), len(v.Apps), v.EndedApps, ended)
			}
		}
		register(nil, true, standbys[0])
		for _, masters := range [][]*node{{leader}, standbys, {standbys[1], leader}, c.masters, {leader, leader}} {
			register(noExecutors(), false, masters...)
		}
		standbys[0].proc.kill9(t)
		newReservation(t).keep(t, standbys[0])
		register(noExecutors(), false, standbys...)
	})
}
