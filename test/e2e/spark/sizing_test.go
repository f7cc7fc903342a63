//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testcgroup"
)

// poolMiB is the size of Spark's memory pool for a heap, from UnifiedMemoryManager.
func poolMiB(heapMiB int) int { return (heapMiB - 300) * 6 / 10 }

// A registration has 1,024 MiB in all three cases.
func TestSparkResources_DefaultSizeYieldsToTheUser(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, s)
		d := s.StartIdleDriver(t, nil)
		for want, conf := range map[string]e2e.SparkConf{
			"4 cores and a heap of 11200m": {},
			"2 cores and a heap of 5568m":  {"spark.executor.cores": "2"},
			"1 core and a heap of 1g":      {"spark.executor.memory": "1g"},
		} {
			conf["spark.cores.max"], conf["spark.executorEnv.HEARTH_MIN_EXECUTORS"] = "1000", "100" // too many to start, which saves JVMs
			d.StartContext(t, e2e.SparkURL(c.Masters...), conf)
			d.AwaitLog(t, "Hearth: executors get "+want)
			if out := c.Run(t, "job", "show", string(d.App), "-o", "wide").WantCode(t, 0).Stdout; !strings.Contains(out, want) {
				t.Errorf("%v: hearth job show does not say %q:\n%s", conf, want, out)
			}
			d.Finish(t, c)
		}
	})
}

func TestSparkAllocation_DefaultRunsBarriersAndKeepsState(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		confDir := t.TempDir()
		defaults := "spark.executor.memory 2g\nspark.executor.defaultJavaOptions " + e2e.QuickJIT + "\nspark.driver.defaultJavaOptions " + e2e.QuickJIT
		if err := os.WriteFile(filepath.Join(confDir, "spark-defaults.conf"), []byte(defaults), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("SPARK_CONF_DIR", confDir) // for the workers
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		t.Setenv("SPARK_CONF_DIR", t.TempDir())
		job := e2e.StartLogged(t, "elastic.py", nil, e2e.Binary, "spark", "submit", "--masters", c.MasterList, "--follow",
			"-c", "spark.ui.enabled=false", e2e.SparkTestdata(t, "elastic.py"), t.TempDir())
		job.Succeed(t)
		for _, want := range []string{
			"hearth: executors get up to 4 cores and a heap of 11200m, and are added and removed as needed",
			// The installation's heap wins, and gets two cores. Each pool follows its own process's request.
			fmt.Sprintf("small job: 1 executor of 2 cores; pools of [%d, %d] MiB", poolMiB(1024), poolMiB(2048)),
			"barrier: 3 tasks",
			"stream: 1 executor stays",
			"stopped: 0 executors",
		} {
			if !strings.Contains(job.Log(t), want) {
				t.Errorf("the output lacks %q", want)
			}
		}
	})
}

// The neighbor is the largest process, which the kernel would choose.
func TestSparkResources_BorrowerDiesInAShortage(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		confine := testcgroup.New(t, 3584, 2000).Wrapper()
		h := e2e.NewSparkHosts(t)
		h.Workers = h.Workers[:1]
		h.Workers[0].Wrapper = confine
		h.StartHearth(t, s)
		cli := func(args ...string) e2e.Result {
			argv := []string{"ip", "netns", "exec", h.Driver.Space, "env", "HEARTH_MASTERS=" + h.Masters[0].Addr, e2e.Binary}
			return e2e.StartIn(t, "", append(argv, args...)...).Wait(t).WantCode(t, 0)
		}
		cli("settings", "set", "policy=fair")
		const hold = "import signal; data = b'x' * (1800 << 20); print('holding', flush=True); signal.pause()"
		neighbor := string(cli("submit", "--memory", "2g", "--", "python3", "-c", hold).App(t))
		e2e.Eventually(t, e2e.SparkWithin, "the neighbor has its memory", func() string {
			if out := cli("logs", neighbor).Stdout; !strings.Contains(out, "holding") {
				return "it has printed " + out
			}
			return ""
		})

		d := s.On(h.Driver).StartDriver(t, e2e.NetnsSparkURL(h.Masters[0]), e2e.SparkConf{
			"spark.executor.memory": "512m", "spark.executor.defaultJavaOptions": e2e.QuickJIT, "spark.task.maxFailures": "1",
		})
		d.Send(t, `sql().range(0, 16000, 1, 1).selectExpr("size(collect_list(repeat(string(id % 10), 100000)))").first()`)
		if value, traceback := d.Receive(t); !strings.Contains(traceback, "killed when the host ran short of memory") {
			t.Errorf("got %s, want the executor to be killed:\n%s", value, e2e.Clip(traceback))
		}
		var v api.JobView
		cli("job", "show", neighbor, "-o", "json").Decode(t, &v)
		if v.Running != 1 || len(v.Executors) != 1 {
			t.Errorf("the neighbor was harmed: %+v", v.Executors)
		}
		cli("kill", neighbor)
	})
}
