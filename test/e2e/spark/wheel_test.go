//go:build e2e && spark

package spark

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// installProject lets the programs of ~/venv import the project in the current directory.
const installProject = "~/venv/bin/uv pip install --quiet --python ~/venv --editable .\n"

// linkPySpark returns a script that puts the full PySpark at sparkHome into ~/venv.
func linkPySpark(sparkHome string) string {
	return "(cd ~/venv/lib/*/site-packages; ln -s " + sparkHome + " pyspark; echo pyspark/python/lib/py4j*.zip >py4j.pth)\n"
}

// matchClient is linkPySpark, unless the pinned pyspark-client in ~/venv is already of the server's series.
// hearth_spark.connect refuses a client of another series.
func matchClient(version, sparkHome string) string {
	series := version[:strings.LastIndex(version, ".")+1]
	return `[[ "$(~/venv/bin/python -c 'import pyspark; print(pyspark.__version__)')" = ` + series + "* ]] || " + linkPySpark(sparkHome)
}

// installClient is e2e.WheelScript, with a PySpark that matches the rig's first release.
func (r *rig) installClient(t *testing.T, base string) string {
	t.Helper()
	s := r.installs[0]
	return e2e.WheelScript(t, r.shared, base) + matchClient(s.Version, rigSparkHome(s))
}

// withUV lets the workers build Python environments, and gives each job one executor.
func (r *rig) withUV(t *testing.T) *rig {
	t.Helper()
	return r.withWheels(t, e2e.PythonWheels(t))
}

// withWheels is withUV with another directory as the index.
func (r *rig) withWheels(t *testing.T, dir string) *rig {
	t.Helper()
	settings := fmt.Sprintf("worker {\nuv = %q\npython_index = %q\n", e2e.UV(t), dir)
	for _, h := range r.hosts {
		const file = "/etc/hearth/worker.hcl"
		h.write(t, file, strings.Replace(e2e.ReadText(t, h.path(file)), "worker {\n", settings, 1))
		h.shell(t, "root", "hearth worker restart --data-dir /var/lib/hearth-worker")
	}
	r.awaitHealthy(t)
	r.operate(t, "settings", "set", "spark.cores.max=1", "spark.executor.cores=1",
		"spark.hearth.driver.require=host=host3", "spark.executorEnv.HEARTH_REQUIRE=host=host3") // one worker builds
	return r
}

// inProject starts a script as Ann, in ~/shop.
func (r *rig) inProject(t *testing.T, script string) *e2e.LoggedProcess {
	t.Helper()
	return e2e.StartLogged(t, script, nil, append(r.client.as(ann), "bash", "-euc", "mkdir -p shop; cd shop\n"+script)...)
}

// runPythonGuide runs the Python API's example in docs/users/spark-jobs.md in Ann's project, followed by more code.
func (r *rig) runPythonGuide(t *testing.T, more string) string {
	t.Helper()
	example := e2e.DocBlocks(t, e2e.RepoPath("docs/users/spark-jobs.md"), "## Submit from Python", "python")[0]
	r.client.write(t, "/etc/example.py", example+"\nprint(*job.logs(), sep='\\n')\n"+more)
	out := r.inProject(t, "echo swordfish | ~/venv/bin/hearth secret set shop-db; ~/venv/bin/python /etc/example.py").Succeed(t)
	wantMatches(t, out, "driver: hello 1st 2026-12-31", "udf: hello 1st", "password: 9")
	return out
}

// Ann is not root, and has no Go and no other hearth. She has the full PySpark, and never activates her environment.
func TestSparkConnect_WheelOnDev(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newRigHosts(t, rigOptions{installs: []e2e.SparkInstall{s}})
		r.inProject(t, e2e.WheelScript(t, r.shared, "connect")+e2e.ProjectScript(t, "uv")+installProject+linkPySpark(rigSparkHome(s))).Succeed(t)
		r.client.shell(t, "root", "umount /usr/bin/hearth; rm /usr/bin/hearth; install -D -m 644 ~ann/shop/uv.toml /etc/uv/uv.toml")
		dev := r.inProject(t, "exec ~/venv/bin/hearth dev")
		dev.AwaitLog(t, "The cluster is ready")
		t.Setenv("https_proxy", "http://proxy.invalid")
		t.Setenv("no_proxy", "")
		wantMatches(t, r.runPythonGuide(t, `import shop
from pyspark.sql.functions import col, udf
print("notebook:", spark.range(0, 1, 1, 1).select(udf(shop.greet)(col("id"))).collect()[0][0])`), "notebook: hello 1st")
		signalProcess(t, dev.Cmd.Process.Pid, syscall.SIGINT)
		dev.Succeed(t)
	})
}

func TestSparkConnect_TwoNotebooksOfAProject(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newSecretsRig(t, s).withUV(t)
		r.inProject(t, r.installClient(t, "jupyter")+
			e2e.ProjectScript(t, "poetry")+installProject).Succeed(t)
		r.client.write(t, "/etc/notebooks.py", e2e.ReadText(t, "testdata/two_notebooks.py"))
		notebooks := r.inProject(t, "~/venv/bin/python /etc/notebooks.py")
		for _, step := range []string{"hello 1st", "hi 1st", "kill the master"} {
			notebooks.AwaitLog(t, step)
		}
		sockets := r.client.shell(t, "root", "ss -Htn state established dport = 15002")
		r.hosts[slices.IndexFunc(r.hosts, func(h *rigHost) bool { return strings.Contains(sockets, h.Addr) })].master.Kill()
		if _, err := io.WriteString(notebooks.Stdin, "\n"); err != nil {
			t.Fatal(err)
		}
		t.Log(notebooks.Succeed(t))
		r.runPythonGuide(t, "")
	})
}

// The machine has one version of Python, so the servers' default interpreter pretends to have another.
func TestSparkConnect_MatchesTheNotebooksPython(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.pyspark.python"] = "/usr/bin/python3.99"
		r := newConnectRig(t, s, conf).withUV(t)
		for _, h := range r.hosts {
			h.write(t, "/usr/bin/python3.99", "#!"+e2e.ConnectPython(t)+`
import pyspark.worker, runpy, sys
sys.version_info, sys.argv = (3, 99, 0), sys.argv[2:]
runpy.run_module(sys.argv[0], run_name="__main__")`)
			h.shell(t, "root", "chmod 755 /usr/bin/python3.99")
		}
		r.client.write(t, "/etc/cell.py", `import hearth_spark
from pyspark.sql.functions import udf
hearth_spark.connect().range(0, 1, 1, 1).select(udf(lambda: "it works")()).show()`)
		out := r.inProject(t, r.installClient(t, "connect")+"~/venv/bin/python /etc/cell.py").Succeed(t)
		wantMatches(t, out, "another Python version", "it works")
	})
}

// gatedJob waits for a file, removes it, and exits with the code in it.
const gatedJob = `import pathlib, shop, sys, time
print(shop.greet(), "for", sys.argv[1], flush=True)
gate = pathlib.Path(%q)
while not gate.exists():
    time.sleep(0.1)
code = int(gate.read_text())
gate.unlink()
sys.exit(code)
`

// Airflow's scheduler runs the task, so that its retries and its clearing are real.
func TestSparkTools_AirflowOperator(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		g := newGuide(t, "docs/users/integrations/airflow.md", "airflow", s)
		g.withUV(t)
		g.storeLogin(t)
		g.run(t, e2e.WheelScript(t, g.shared, "airflow")+"mkdir -p airflow/dags; cd "+g.shared+"; mkdir shop; cd shop\n"+e2e.ProjectScript(t, "uv")).Succeed(t)
		g.client.write(t, g.shared+"/shop/jobs/etl.py", fmt.Sprintf(gatedJob, g.shared+"/gate"))
		g.client.write(t, "/home/airflow/airflow/dags/shop.py", g.block(t, "Use the operator", "python"))
		g.profile = `airflow() { ~/venv/bin/python -m airflow "$@"; }
export AIRFLOW__CORE__{LOAD_EXAMPLES=false,DAGS_ARE_PAUSED_AT_CREATION=false,PARALLELISM=1,DEFAULT_TASK_RETRY_DELAY=1}
`
		g.run(t, "airflow db migrate; airflow dags reserialize").Succeed(t)
		g.run(t, "airflow api-server --apps execution").AwaitLog(t, "Uvicorn running")
		g.run(t, "airflow scheduler")

		awaitTry := func(try int, pattern string) (match []string) {
			t.Helper()
			e2e.Eventually(t, e2e.SparkWithin, fmt.Sprintf("try %d logs %s", try, pattern), func() string {
				log := g.client.shell(t, g.user, fmt.Sprintf("cat airflow/logs/*/*/*/attempt=%d.log 2>&1 || true", try))
				if match = regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(log); match == nil {
					return "its log is: " + log
				}
				return ""
			})
			return match
		}
		taskPID := func() int {
			parent := g.client.shell(t, "root", "ps -o ppid= $(pgrep --newest --ns $$ --nslist net --exact hearth)")
			pid, _ := strconv.Atoi(strings.TrimSpace(parent)) // signalProcess checks it
			return pid
		}
		endJob := func(code string) { g.client.shell(t, g.user, "cd "+g.shared+"; echo "+code+" >next; mv next gate") }
		const output = `.*hello 1st for \d{4}-`
		const submitted = `Submitted (driver-[\d-]+)` + output

		first := awaitTry(1, submitted)[1]
		signalProcess(t, taskPID(), syscall.SIGKILL)
		awaitTry(2, "Attached to "+first+output)
		endJob("7")
		awaitTry(2, "JobFailedError.*"+first+" FAILED")

		second := awaitTry(3, submitted)[1]
		lost := taskPID()
		signalProcess(t, lost, syscall.SIGSTOP) // so that the job finishes between two tries
		endJob("0")
		g.wantDriver(t, second, model.JobFinished)
		signalProcess(t, lost, syscall.SIGKILL)
		awaitTry(4, "Attached to "+second+".*Pushing xcom")

		g.run(t, "airflow tasks clear --yes shop").Succeed(t)
		third := awaitTry(5, submitted)[1]
		signalProcess(t, taskPID(), syscall.SIGTERM)
		g.wantDriver(t, third, model.JobKilled)
	})
}
