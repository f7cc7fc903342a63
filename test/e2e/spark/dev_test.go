//go:build e2e && spark

package spark

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/e2e"
)

// Follows docs/getting-started/tutorial.md. The job runs while the notebook's server is still there.
func TestSparkConnect_DevRunsThePrintedCellAndAJob(t *testing.T) {
	const job = `import os
from pyspark.sql import SparkSession
sc = SparkSession.builder.getOrCreate().sparkContext
print("length", sc.parallelize([0], 1).map(lambda _: len(os.environ["DB_PASSWORD"])).sum())
`
	const asNotebook = "import sys; sys.ps1 = 'In : '\n" // as IPython does
	const slowQuery = `
spark.range(1).selectExpr("reflect('java.lang.Thread', 'sleep', id + 5000)").collect()
`
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		u := e2e.NewDevUser(t, "PYTHONPATH="+filepath.Dir(s.Home))
		dev := u.Start(t)
		cell := dev.AwaitLog(t, `(?s)import hearth_spark.*show\(\)`)[0]
		for name, text := range map[string]string{"cell.py": asNotebook + cell + slowQuery, "etl.py": job} {
			if err := os.WriteFile(filepath.Join(u.Home, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		notebook := e2e.StartLogged(t, "notebook", []string{"HOME=" + u.Home, "XDG_CONFIG_HOME=", "XDG_STATE_HOME="}, "bash", "-euc",
			e2e.WheelScript(t, u.Home, "connect")+matchClient(s.Version, s.Home)+"~/venv/bin/python ~/cell.py")
		if out := notebook.Succeed(t); !strings.Contains(out, "|  4|") || !strings.Contains(out, "% Complete") {
			t.Errorf("the cell has printed %q, want five rows and a progress bar", out)
		}

		u.Run(t, "swordfish", "secret", "set", "shop-db").WantCode(t, 0)
		submit := e2e.StartLogged(t, "job", u.Env, e2e.Binary, "spark", "submit", "--follow", "--secret", "DB_PASSWORD=shop-db", u.Home+"/etl.py")
		if out := submit.Succeed(t); !strings.Contains(out, "length 9") {
			t.Errorf("the job has printed %q, want the secret's length", out)
		}
		u.Stop(t, dev, syscall.SIGINT)
	})
}

// hearth and uv are in a virtual environment that is not activated, as after installing the wheel.
func TestSparkDeployment_DevFindsSparkAndUVBesideTheCommand(t *testing.T) {
	const setUp = `/usr/bin/python3 -m venv --without-pip venv
cp "$1" venv/bin/hearth
cp "$2" venv/bin/uv
ln -s "$3" venv/lib/python3*/site-packages/
printf '%s\n' --no-index "--find-links $4" phonenumbers >requirements.txt
cat >etl.py <<END
import os, phonenumbers, pyspark
pyspark.SparkContext().stop()
assert os.environ["DB_PASSWORD"] == "swordfish"
END`
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		u := e2e.NewDevUser(t, "PATH=/usr/bin:/bin", "VIRTUAL_ENV=")
		e2e.StartWith(t, u.Home, "bash", u.Env, "", "-ec", setUp, "-", e2e.Binary, e2e.UV(t), s.Home, e2e.PythonWheels(t)).Wait(t).WantCode(t, 0)
		dev := e2e.StartLogged(t, "hearth dev", u.Env, u.Home+"/venv/bin/hearth", "dev", "--port", "0")
		dev.AwaitLog(t, "The cluster is ready")
		const commands = "hearth secret set shop-db; hearth spark submit --detach --requirements requirements.txt --secret DB_PASSWORD=shop-db etl.py"
		e2e.StartWith(t, u.Home, "bash", u.Env, "swordfish", "-ec", "PATH=$HOME/venv/bin\n"+commands).Wait(t).WantCode(t, 0)
		e2e.StartLogged(t, "wait", u.Env, e2e.Binary, "wait", "etl.py").Succeed(t)
		u.Stop(t, dev, syscall.SIGINT)
	})
}

// The notebook has a newer NumPy than its requirements allow, and the same pytz as the server.
func TestSparkConnect_WarnsOfAnotherVersionOfALibrary(t *testing.T) {
	const notebook = `printf '%s\n' --no-index "--find-links $1" 'NumPy<2.3' pytz >requirements.txt
~/venv/bin/python 2>&1 -c '
import hearth_spark
for _ in range(2):
    hearth_spark.connect(requirements="requirements.txt").stop()
    print("connected", flush=True)'`
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		u := e2e.NewDevUser(t, "PATH=/usr/bin:/bin", "VIRTUAL_ENV=")
		setUp := e2e.WheelScript(t, t.TempDir(), "connect") + linkPySpark(s.Home)
		e2e.StartWith(t, u.Home, "bash", u.Env, "", "-ec", setUp).Wait(t).WantCode(t, 0)
		dev := e2e.StartLogged(t, "hearth dev", u.Env, u.Home+"/venv/bin/hearth", "dev", "--port", "0")
		dev.AwaitLog(t, "The cluster is ready")
		out := e2e.StartLogged(t, "notebook", u.Env, "bash", "-ec", "cd; "+notebook, "-", e2e.PythonWheels(t)).Succeed(t)
		wantMatches(t, out, `differ: numpy is [\d.]+ here and 2\.2\.6 on the cluster\. Pin numpy==[\d.]+ in`,
			`(?s)other versions.*connected\n.*connected\n`)
		if got := strings.Count(out, "other versions"); got != 1 {
			t.Errorf("got %d warnings, want 1:\n%s", got, out)
		}
		u.Stop(t, dev, syscall.SIGINT)
	})
}

func TestSparkFailures_KilledWorkerLeavesNoCacheBuilder(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		e2e.UnshareStartupCaches(t)
		u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home)
		dev := u.Start(t)
		pid := 0
		e2e.Eventually(t, e2e.SparkWithin, "the worker builds its class cache", func() string {
			for _, p := range u.Processes() {
				if slices.Contains(proc.Cmdline(p.PID), "-XX:DumpLoadedClassList=classes.txt") {
					pid = p.PID
					return ""
				}
			}
			return "no such JVM"
		})
		builder := e2e.OpenProc(t, pid)
		builder.Signal(t, syscall.SIGSTOP) // so that it cannot end by itself
		_, worker := e2e.ProcStat(pid)
		e2e.OpenProc(t, worker).Kill9(t)
		builder.AwaitEnd(t, e2e.SettleWithin)
		u.Stop(t, dev, syscall.SIGINT)
	})
}
