//go:build e2e && spark

package spark

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/e2e"
)

// doctestModules are the subjects of doctests.py, each with a lower limit for the number of its doctests. They
// share a session, so rdd runs before there is one, and catalog before the others have left tables behind.
var doctestModules = []struct {
	name    string
	atLeast int
}{{"rdd", 90}, {"catalog", 20}, {"readwriter", 25}, {"dataframe", 100}, {"streaming", 30}, {"session", 10}}

// expectedDifferences has the reason for each MODE/MODULE/DOCTEST whose result must differ from stock Spark's.
var expectedDifferences = map[string]string{
	"connect/session/SparkSession": "after connect(), builder.master(...).getOrCreate() returns the session, and does not fail",
}

// doctestResult is the value of run_doctest in doctests.py.
type doctestResult struct {
	Examples int
	Failures []doctestFailure
}

type doctestFailure struct {
	Source  string
	Got     string // the wrong output, or the class of an unexpected exception
	Message string // of that exception; it is not compared, because it has paths and IDs
}

// doctestResults are the results of one module, by the name of the doctest.
type doctestResults map[string]doctestResult

// Each doctest of the installed PySpark has the same result on Hearth as on Standalone. The doctests are written for
// local[4], so every side has four cores for executors. Hearth keeps its own defaults, such as dynamic allocation.
func TestStandalone_SameDoctests(t *testing.T) {
	s := e2e.StandaloneInstall(t)
	e2e.ShareStartupCaches(t, s)
	u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home)
	dev := u.Start(t, "--worker-cores", "5", "--worker-memory", "8g") // one core is for the driver
	defer u.Stop(t, dev, syscall.SIGINT)

	inputs := stockInputs(t, s)
	compared := 0
	for _, mode := range []string{"job", "switch", "connect"} {
		t.Run(mode, func(t *testing.T) {
			var stock *stockDoctests
			var hearth *e2e.SparkDriver
			if mode == "connect" {
				stock, hearth = startDoctestClients(t, s, u, inputs)
			} else {
				stock = &stockDoctests{inputs: inputs + "job", start: func() *e2e.SparkDriver {
					return s.StartIdleDriver(t, stockDoctestConf(t), "--master", startStockCluster(t, s))
				}}
				hearth = startDoctestJob(t, s, u, mode == "switch")
			}
			for _, module := range doctestModules {
				if mode == "connect" && module.name == "rdd" {
					continue
				}
				t.Run(module.name, func(t *testing.T) {
					compared++
					want := stock.results(t, module.name)
					got := runDoctests(t, hearth, module.name)
					wantMeaningful(t, "stock Spark", want, module.atLeast)
					wantMeaningful(t, "Hearth", got, module.atLeast)
					wantSameDoctests(t, mode+"/"+module.name, want, got)
				})
			}
		})
	}
	if compared == 0 {
		t.Error("no doctest has run: select MODE/MODULE, such as job/rdd")
	}
}

// doctestConf returns the properties of both sides.
func doctestConf(t *testing.T) e2e.SparkConf {
	t.Helper()
	conf := quickServers(t)
	conf["spark.sql.shuffle.partitions"] = "4"
	// An executor reads its own shuffle blocks first, so with several the order of rows depends on where tasks ran.
	conf["spark.executor.cores"] = "4"
	// Whichever side of a join finishes first would be broadcast, and that decides the order of the rows.
	conf["spark.sql.adaptive.autoBroadcastJoinThreshold"] = "-1"
	conf["spark.dynamicAllocation.executorIdleTimeout"] = "1h" // one side is idle while the other runs a module
	return conf
}

// stockDoctestConf replaces the small executors of the harness with those that Standalone would choose.
func stockDoctestConf(t *testing.T) e2e.SparkConf {
	t.Helper()
	conf := doctestConf(t)
	conf["spark.cores.max"], conf["spark.executor.memory"] = "", ""
	return conf
}

// startStockCluster starts Spark's own master and a worker with four cores, and returns the master's URL.
func startStockCluster(t *testing.T, s e2e.SparkInstall) string {
	t.Helper()
	s.Env = []string{"SPARK_DAEMON_JAVA_OPTS=" + e2e.QuickJVM}
	master := s.StartMaster(t, e2e.SparkConf{"spark.master.rest.enabled": "false"}, "0")
	url := master.AwaitLog(t, `Starting Spark master at (\S+)\n`)[1]
	s.StartWorker(t, nil, url).AwaitLog(t, e2e.WorkerRegistered)
	return url
}

// startDoctestJob runs driver.py in cluster mode. Standalone cannot do that with Python, so its driver is a client.
func startDoctestJob(t *testing.T, s e2e.SparkInstall, u e2e.DevUser, stockSpark bool) *e2e.SparkDriver {
	t.Helper()
	conf := doctestConf(t)
	if stockSpark {
		conf["spark.executorEnv.HEARTH_STOCK_SPARK"] = "true"
	}
	d := startSnippetJob(t, s, u, conf)
	// Otherwise two modes could test the same thing.
	const hasPlugin = `"HearthPlugin" in SparkContext.getOrCreate().getConf().get("spark.plugins.defaultList", "")`
	d.Want(t, hasPlugin, fmt.Sprint(!stockSpark))
	return d
}

func startSnippetJob(t *testing.T, s e2e.SparkInstall, u e2e.DevUser, conf e2e.SparkConf) *e2e.SparkDriver {
	t.Helper()
	submit := []string{e2e.Binary, "spark", "submit", "--follow"}
	for key, value := range conf {
		submit = append(submit, "--conf", key+"="+value)
	}
	return s.StartSnippets(t, func(script ...string) *e2e.LoggedProcess {
		return e2e.StartLogged(t, "the job on Hearth", u.Env, append(submit, script...)...)
	})
}

// startDoctestClients returns a client of Spark's own Connect server, and one that has called hearth_spark.connect.
func startDoctestClients(t *testing.T, s e2e.SparkInstall, u e2e.DevUser, inputs string) (stock *stockDoctests, hearth *e2e.SparkDriver) {
	t.Helper()
	if strings.HasPrefix(s.Version, "3.") {
		t.Skip("Spark Connect needs Spark 4")
	}
	install := e2e.WheelScript(t, u.Home, "connect") + linkPySpark(s.Home)
	e2e.StartLogged(t, "pip", u.Env, "bash", "-euc", install).Succeed(t)
	python := u.Home + "/venv/bin/python"
	s.Env = []string{"PYSPARK_PYTHON=" + e2e.ConnectPython(t)} // Spark's own server ignores spark.pyspark.python
	stock = &stockDoctests{inputs: inputs + "connect" + describePython(t, python), start: func() *e2e.SparkDriver {
		return s.StartConnectClientIn(t, python, s.StartConnectServer(t, startStockCluster(t, s), stockDoctestConf(t)))
	}}

	hearth = s.StartSnippets(t, func(script ...string) *e2e.LoggedProcess {
		return e2e.StartLogged(t, "the client of Hearth", u.Env, append([]string{python}, script...)...)
	})
	conf := writeScript(t, "spark.conf", string(sparkconf.Encode(doctestConf(t))))
	hearth.Eval(t, fmt.Sprintf("import hearth_spark; spark = hearth_spark.connect(conf=%q)", conf))
	return stock, hearth
}

// runDoctests runs the doctests of a module. Their temporary files are in a directory that all processes share.
func runDoctests(t *testing.T, d *e2e.SparkDriver, module string) doctestResults {
	t.Helper()
	d.Eval(t, e2e.ReadText(t, e2e.SparkTestdata(t, "doctests.py")))
	var names []string
	d.Decode(t, fmt.Sprintf("find_doctests(%q, %q)", module, t.TempDir()), &names)
	results := doctestResults{}
	for _, name := range names {
		var result doctestResult
		d.Decode(t, fmt.Sprintf("run_doctest(%q)", name), &result)
		results[name] = result
	}
	return results
}

// wantMeaningful fails if a side has run or passed so few doctests that equal results would prove nothing.
func wantMeaningful(t *testing.T, side string, results doctestResults, atLeast int) {
	t.Helper()
	examples, failed := 0, []string{}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		examples += results[name].Examples
		if len(results[name].Failures) > 0 {
			failed = append(failed, name)
		}
	}
	t.Logf("%s has run %d doctests with %d examples; these fail: %v", side, len(results), examples, failed)
	if len(results) < atLeast {
		t.Errorf("%s has run %d doctests, want at least %d", side, len(results), atLeast)
	}
	if 10*len(failed) > len(results) {
		t.Errorf("%s fails %d of %d doctests, want at most a tenth", side, len(failed), len(results))
	}
}

func wantSameDoctests(t *testing.T, prefix string, stock, hearth doctestResults) {
	t.Helper()
	names := slices.Sorted(maps.Keys(stock))
	if diff := cmp.Diff(names, slices.Sorted(maps.Keys(hearth))); diff != "" {
		t.Errorf("the doctests differ (-stock +Hearth):\n%s", diff)
	}
	for _, name := range names {
		same := cmp.Equal(stock[name], hearth[name], cmpopts.IgnoreFields(doctestFailure{}, "Message"))
		reason, expected := expectedDifferences[prefix+"/"+name]
		switch {
		case same && expected:
			t.Errorf("%s has stock Spark's result: remove it from expectedDifferences (%s)", name, reason)
		case !same && !expected:
			t.Errorf("%s differs:\nstock Spark: %s\nHearth: %s", name, stock[name], hearth[name])
		}
	}
}

func (r doctestResult) String() string {
	text := fmt.Sprintf("%d of %d examples fail", len(r.Failures), r.Examples)
	for _, f := range r.Failures {
		text += "\n>>> " + f.Source + e2e.Clip(f.Got+" "+e2e.StackFrames.ReplaceAllString(f.Message, ""))
	}
	return text
}
