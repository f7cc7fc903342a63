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
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/e2e"
)

// mastersName resolves to all masters on the client host.
const mastersName = "masters.example.org"

// newConnectRig turns Spark Connect on as its guide says. Ann and Bob have a token and the CA in their homes.
func newConnectRig(t *testing.T, s e2e.SparkInstall, conf e2e.SparkConf) *rig {
	t.Helper()
	return newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}}).withConnect(t, conf)
}

func (r *rig) withConnect(t *testing.T, conf e2e.SparkConf) *rig {
	t.Helper()
	block := e2e.DocBlocks(t, e2e.RepoPath("examples/secure-by-hand/README.md"), "## Turn on Spark Connect", "hcl")[0]
	names := e2e.ReadText(t, r.client.path("/etc/hosts"))
	for _, h := range r.hosts {
		const file = "/etc/hearth/master.hcl"
		h.write(t, file, strings.Replace(e2e.ReadText(t, h.path(file)), "spark {\n", strings.TrimRight(block, "}\n")+"\n", 1))
		h.write(t, "/etc/hearth/connect.conf", string(sparkconf.Encode(conf)))
		h.stopMaster(t)
		h.startMaster(t)
		r.awaitHealthy(t)
		names += h.Addr + " " + mastersName + "\n"
	}
	r.client.write(t, "/etc/hosts", names)
	r.client.shell(t, "root", "useradd -m -U -K HOME_MODE=0700 "+bob)
	for _, user := range []string{ann, bob} {
		r.operate(t, "operator", "token", "create", "--role", "submitter", "--user", user, "--out", user)
		r.client.shell(t, "root", fmt.Sprintf("cd /home; install -m 600 -o %s admin/%[1]s %[1]s/token; install -m 644 admin/tls/ca.pem %[1]s", user))
		r.client.shell(t, user, "hearth login --tls-ca-file ca.pem --token-file token --masters "+addrs(r.hosts, "7070"))
	}
	return r
}

func (r *rig) connectClient(t *testing.T, user string) *e2e.SparkDriver {
	t.Helper()
	return r.connectClientIn(t, e2e.ConnectPython(t), user)
}

func (r *rig) connectClientIn(t *testing.T, python, user string, env ...string) *e2e.SparkDriver {
	t.Helper()
	s, token := r.spark(), e2e.ReadToken(t, r.client.path("/home/"+user+"/token")).Reveal()
	s.Wrapper = slices.Concat(r.client.as(user), env, []string{"GRPC_DEFAULT_SSL_ROOTS_FILE_PATH=ca.pem"})
	return s.StartConnectClientIn(t, python, "sc://"+mastersName+":15002/;token="+token)
}

// packageClient is connectClient for a session from hearth_spark.connect.
func (r *rig) packageClient(t *testing.T, user string) *e2e.SparkDriver {
	t.Helper()
	s := r.spark()
	install := r.installClient(t, "connect")
	e2e.StartLogged(t, "pip", nil, append(r.client.as(user), "bash", "-euc", install)...).Succeed(t)
	d := s.StartSnippets(t, func(script ...string) *e2e.LoggedProcess {
		return e2e.StartLogged(t, "notebook", nil, slices.Concat(r.client.as(user), []string{"venv/bin/python"}, script)...)
	})
	d.Eval(t, "import hearth_spark; spark = hearth_spark.connect()")
	return d
}

// carrier returns the master through which all clients are connected.
func (r *rig) carrier(t *testing.T, clients int) *rigHost {
	t.Helper()
	return r.carrierAt(t, "15002", clients)
}

func (r *rig) carrierAt(t *testing.T, port string, clients int) (only *rigHost) {
	t.Helper()
	r.await(t, "all clients use one master", func() string {
		sockets := r.client.shell(t, "root", "ss -Htn state established dport = "+port)
		for _, only = range r.hosts {
			if len(regexp.MustCompile(regexp.QuoteMeta(only.Addr)+`\]?:`+port).FindAllString(sockets, -1)) == clients {
				return ""
			}
		}
		return "connections: " + sockets
	})
	return only
}

// gatedQuery sums 0 and 1 in two tasks. Each records its UID in a new file and waits for the file "open".
const gatedQuery = `def wait(n, gate=%q):
    open(f"{gate}/task.{os.getuid()}.{time.time_ns()}", "w").close()
    while not os.path.exists(gate + "/open"): time.sleep(0.1)
    return n
from pyspark.sql.functions import udf
sum(row[0] for row in spark.range(0, 2, 1, 2).select(udf(wait, "long", useArrow=False)("id")).collect())`

func awaitTasks(t *testing.T, gate string, want int) (files []string) {
	t.Helper()
	e2e.Eventually(t, e2e.SparkWithin, fmt.Sprintf("%d tasks have started", want), func() string {
		if files, _ = filepath.Glob(gate + "/task.*"); len(files) < want {
			return fmt.Sprint(files)
		}
		return ""
	})
	return files
}

func openGate(t *testing.T, gate string, clients ...*e2e.SparkDriver) {
	t.Helper()
	if err := os.WriteFile(gate+"/open", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range clients {
		if got, traceback := c.Receive(t); got != "1" {
			t.Fatalf("got %s, want 1\n%s", got, e2e.Clip(traceback))
		}
	}
}

// All work runs on host3, whose four cores hold two servers and two executors. The other two hosts fail.
func TestSparkDeployment_ConnectTwoUsers(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.cores.max"], conf["spark.task.maxFailures"] = "2", "1"
		conf["spark.driver.memory"], conf["spark.executor.memory"] = "640m", "640m" // 1g with the overhead
		r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}, smallWorkers: true}).withConnect(t, conf)
		r.operate(t, "settings", "set", "preempt_after=1s", "preempt_grace=1s")
		r.operate(t, "worker", "drain", "host1", "host2")
		a, b := r.packageClient(t, ann), r.connectClient(t, bob)

		gate := r.tempDir(t)
		a.Send(t, fmt.Sprintf(gatedQuery, gate))
		awaitTasks(t, gate, 2)
		b.Send(t, fmt.Sprintf(gatedQuery, gate))
		tasks := awaitTasks(t, gate, 3) // needs one of Ann's executors
		if uid := func(i int) string { return strings.Split(filepath.Base(tasks[i]), ".")[1] }; uid(0) == uid(2) {
			t.Errorf("both users' tasks have one UID: %q", tasks)
		}
		wantOneExecutorEach(t, r)

		first := r.carrier(t, 2)
		if r.leader(t) != first {
			r.operate(t, "operator", "raft", "transfer", first.name)
		}
		first.master.Kill()
		second := r.carrier(t, 2)
		first.startMaster(t)
		openGate(t, gate, a, b)
		if got := awaitTasks(t, gate, 0); len(got) != 5 {
			t.Errorf("got tasks %q, want four and the preempted one", got)
		}

		a.Eval(t, `spark.range(1).createTempView("a"); spark.range(1).createGlobalTempView("ga")`)
		b.Eval(t, `spark.range(1).createTempView("b"); spark.range(1).createGlobalTempView("gb")`)
		const views = `sorted(row.viewName for row in spark.sql("SHOW VIEWS IN global_temp").collect())`
		b.Want(t, views, `["b","gb"]`)

		// Bob's client would hang, because it has not turned on keepalive.
		gate = r.tempDir(t)
		a.Send(t, fmt.Sprintf(gatedQuery, gate))
		awaitTasks(t, gate, 1)
		second.PowerOff(t)
		openGate(t, gate, a)
		if got := awaitTasks(t, gate, 0); len(got) != 2 {
			t.Errorf("got tasks %q, want two", got)
		}
		a.Want(t, views, `["a","ga"]`)
		wantOnlyProxy(t, r, a)
	})
}

// keepaliveStep returns the commands in a section of the guide to keepalive.
func keepaliveStep(t *testing.T, heading string) string {
	t.Helper()
	return e2e.DocBlocks(t, e2e.RepoPath("examples/keepalive/README.md"), "## "+heading, "sh")[0]
}

// gatedSQL returns a query whose only task creates a file and waits for the file "open". It has one row, with n = 7.
func gatedSQL(gate, client string) string {
	return fmt.Sprintf("SELECT TRANSFORM(id) USING 'touch %s/task.%s.$$ && until test -e %[1]s/open\\ndo sleep 0.1\\ndone && tr 0 7' "+
		"AS (n) FROM range(0, 1, 1, 1)", gate, client)
}

// startGatedDbt builds the guide's project with gatedSQL as its only model, and a test of that model's row.
func (r *rig) startGatedDbt(t *testing.T, gate string) *e2e.LoggedProcess {
	t.Helper()
	g := r.page("examples/dbt/README.md")
	g.activate(e2e.PythonEnv(t, "dbt"))
	g.profile += "export DO_NOT_TRACK=1\n" + g.block(t, "Connect dbt", "sh")
	g.run(t, g.block(t, "Create a project", "sh")+"rm models/*; mkdir tests").Succeed(t)
	r.client.write(t, "/home/ann/shop/models/gated.sql", "{{ config(materialized='table', file_format='parquet') }}\n"+gatedSQL(gate, "dbt"))
	r.client.write(t, "/home/ann/shop/tests/seven.sql", "SELECT count(*) AS found FROM {{ ref('gated') }} WHERE n = '7' HAVING found != 1")
	return g.run(t, "cd shop\n"+g.block(t, "Build the models", "sh"))
}

// startGatedNotebook runs the guide's notebook in the guide's kernel, with gatedSQL as its query. It then prints the
// notebook.
func (r *rig) startGatedNotebook(t *testing.T, gate string) *e2e.LoggedProcess {
	t.Helper()
	g := r.page("examples/jupyter/README.md")
	g.activate(e2e.PythonEnv(t, "jupyter"))
	g.run(t, g.block(t, "Add a kernel", "sh")+"touch report.ipynb").Succeed(t)
	cell, _, _ := strings.Cut(g.block(t, "Run a notebook", "python"), "spark.sql(")
	r.client.write(t, "/home/ann/report.ipynb", notebookOf(cell+fmt.Sprintf("spark.sql(%q).toPandas()", gatedSQL(gate, "jupyter"))))
	return g.run(t, g.block(t, "Run a notebook", "sh")+"cat report.ipynb")
}

// PySpark, Beeline, dbt and a Jupyter kernel each wait for a task on host3 while the host of their master loses power.
func TestSparkDeployment_ConnectURLsSurvivePowerLoss(t *testing.T) {
	s, conf := guideSpark(t, "4.1.4")[0], quickServers(t)
	conf["spark.cores.max"], conf["spark.executor.cores"] = "4", "4"
	conf["spark.driver.memory"], conf["spark.executor.memory"] = "640m", "640m"
	r := newConnectRig(t, s, conf)
	r.operate(t, "worker", "drain", "host1", "host2")
	r.client.shell(t, ann, keepaliveStep(t, "Python clients"))
	r.client.shell(t, "root", strings.TrimPrefix(keepaliveStep(t, "JDBC and other Java clients"), "sudo ")) // for its network namespace

	gate, page := r.tempDir(t), e2e.RepoPath("docs/users/integrations/jdbc.md")
	r.client.write(t, "/home/ann/gated.sql", gatedSQL(gate, "jdbc")+";\n")
	command, _, _ := strings.Cut(e2e.DocBlocks(t, e2e.RepoPath("examples/bi-tools/README.md"), "## Query with Beeline", "sh")[0], "-e 'SELECT")
	script := fmt.Sprintf("export SPARK_HOME=%s PATH=%[1]s/bin:$PATH\n", rigSparkHome(s)) +
		e2e.DocBlocks(t, page, "## Trust the cluster", "sh")[0] + command + "-f gated.sql"
	beeline := e2e.StartLogged(t, "beeline", nil, append(r.client.as(ann), "bash", "-euc", script)...)
	python := r.connectClientIn(t, e2e.ConnectPython(t), ann, "PYTHONPATH=/home/ann/spark-keepalive")
	awaitTasks(t, gate, 1)
	dbt, notebook := r.startGatedDbt(t, gate), r.startGatedNotebook(t, gate)
	awaitTasks(t, gate, 3)
	python.Send(t, fmt.Sprintf(gatedQuery, gate))
	awaitTasks(t, gate, 4)

	carrier := r.carrier(t, 4)
	<-time.After(2 * time.Second) // for the acks of the clients' last requests
	carrier.PowerOff(t)
	lost := time.Now()
	openGate(t, gate, python)
	t.Logf("PySpark has its result after %s", time.Since(lost))
	wantMatches(t, notebook.Succeed(t), "<td>7</td>")
	t.Logf("Jupyter has its result after %s", time.Since(lost))
	wantMatches(t, dbt.Succeed(t), "PASS=2 WARN=0 ERROR=0")
	t.Logf("dbt has its result after %s", time.Since(lost))
	wantMatches(t, beeline.Succeed(t), `\| 7 +\|`)
	t.Logf("Beeline has its result after %s", time.Since(lost))
	if got := awaitTasks(t, gate, 0); len(got) != 5 {
		t.Errorf("got tasks %q, want two of PySpark and one of each other client", got)
	}
}

func wantOneExecutorEach(t *testing.T, r *rig) {
	t.Helper()
	cores := map[string]int{}
	for _, app := range r.jobs(t) {
		cores[app.User] += app.Cores
		if d := app.Driver; d != nil && app.State == model.JobRunning && !app.Killing {
			cores[app.User] -= d.Cores
		}
	}
	if len(cores) != 2 || cores[ann] != 1 || cores[bob] != 1 {
		t.Errorf("got executor cores %v, want one each for ann and bob", cores)
	}
}

// wantOnlyProxy calls a user's server directly from its own host, on both of its listeners.
func wantOnlyProxy(t *testing.T, r *rig, owner *e2e.SparkDriver) {
	t.Helper()
	var port string
	owner.Decode(t, `spark.conf.get("spark.executorEnv.HEARTH_SPARK_CONNECT_PORT")`, &port)
	h := r.hosts[2]
	urls := []string{"https://" + h.Addr + ":" + port}
	for _, m := range regexp.MustCompile(`127\.0\.0\.1\]?:(\d+) .*"java"`).FindAllStringSubmatch(h.shell(t, "root", "ss -Hltnp"), -1) {
		urls = append(urls, "http://127.0.0.1:"+m[1])
	}
	refused := 0
	for _, url := range urls {
		headers := h.shell(t, "root", "curl -sik -m 5 --http2-prior-knowledge -H content-type:application/grpc -H 'authorization: Bearer "+
			r.submitterToken(t)+"' -d '' "+url+"/spark.connect.SparkConnectService/Config || true")
		if strings.Contains(headers, "grpc-status: 16") {
			refused++
		}
	}
	if refused != 3 {
		t.Errorf("%d of %q refused the user's own token, want the masters' listener and both users' loopback listeners", refused, urls)
	}
}

// connectServer returns the driver of the only server.
func (r *rig) connectServer(t *testing.T) api.JobView {
	t.Helper()
	var list api.ConnectServersView
	if r.operate(t, "spark", "connect", "list", "-o", "json").Decode(t, &list); len(list.Servers) != 1 {
		t.Fatalf("got servers %+v, want one", list.Servers)
	}
	return r.driver(t, string(list.Servers[0].Job))
}

// The server and its executor start on host3.
func TestSparkDeployment_ConnectDrain(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newConnectRig(t, s, quickServers(t))
		r.operate(t, "worker", "drain", "host1", "host2")
		client, gate := r.connectClient(t, ann), r.tempDir(t)
		client.Send(t, fmt.Sprintf(gatedQuery, gate))
		awaitTasks(t, gate, 1)
		old := r.connectServer(t)
		r.operate(t, "worker", "undrain", "host1", "host2")
		r.operate(t, "worker", "drain", "--deadline", "1h", "host3")
		<-time.After(8 * time.Second) // an idle server would have left
		openGate(t, gate, client)
		r.awaitWorker(t, r.hosts[2], model.WorkerDrained)

		wantTraceback(t, client, smallQuery, "or getOrCreate() for a new one")
		client.Want(t, newSession+smallQuery, smallResult)
		if next := r.connectServer(t); next.Driver.Worker == old.Driver.Worker {
			t.Errorf("%s is on the drained worker", next.ID)
		}
	})
}

// Both servers run on host3, and both executors on host2.
func TestSparkDeployment_ConnectTablesAndModels(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.hearth.driver.require"], conf["spark.executorEnv.HEARTH_REQUIRE"] = "host=host3", "host=host2"
		r := newConnectRig(t, s, conf)
		unconfigured := r.connectClient(t, ann)
		unconfigured.Want(t, `spark.range(3).write.saveAsTable("t"); spark.table("t").count()`, "3")
		wantTraceback(t, unconfigured, `spark.range(3).write.parquet("relative")`, "cannot write to the relative path 'relative'")
		wantTraceback(t, unconfigured, `spark.range(3).write.csv("/tmp/unshared")`, "with its driver; use storage that all hosts share")
		wantMatches(t, r.client.shell(t, ann, "hearth job download "+string(r.jobs(t)[0].ID)),
			`^(spark-warehouse/t/(_SUCCESS|part-\S+)\n){2,}$`)

		shared := r.tempDir(t)
		guide := e2e.DocBlocks(t, e2e.RepoPath("docs/users/notebooks.md"), "## Save tables", "properties")[0]
		r.client.write(t, "/etc/tables.conf", strings.ReplaceAll(guide, "/shared/warehouse", shared))
		for _, user := range []string{ann, bob} {
			r.client.shell(t, user, "hearth spark connect restart --properties-file /etc/tables.conf")
			client := r.connectClient(t, user)
			client.Want(t, fmt.Sprintf(`spark.sql("SELECT '%s' AS name").write.saveAsTable("t")
from pyspark.ml.feature import StringIndexer
StringIndexer(inputCol="name", outputCol="index").fit(spark.table("t")).labels`, user), `["`+user+`"]`)
			if info, err := os.Stat(filepath.Join(shared, user)); err != nil || info.Mode().Perm() != 0o700 {
				t.Errorf("the warehouse of %s: got %+v, error %v, want mode 0700", user, info, err)
			}
		}
	})
}

func TestSparkTools_Jupyter(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		env, page := e2e.PythonEnv(t, "jupyter"), e2e.RepoPath("examples/jupyter/README.md")
		r := newConnectRig(t, s, quickServers(t))
		run := func(script string) string {
			return e2e.StartLogged(t, "jupyter", nil, append(r.client.as(bob), "bash", "-euc", "PATH="+env+"/bin:$PATH\n"+script)...).Succeed(t)
		}
		r.client.write(t, "/etc/hub.py", "from types import SimpleNamespace as N\nc = N(Spawner=N())\n"+
			e2e.DocBlocks(t, page, "## Start servers from JupyterHub", "python")[0]+"\nc.Spawner.pre_spawn_hook(N(user=N(name='bob')))")
		if out := r.client.shell(t, "root", "python3 /etc/hub.py 2>&1 | cat"); !strings.Contains(out, "server is driver-") {
			t.Fatalf("the hook has started no server: %s", out)
		}
		run(keepaliveStep(t, "Python clients") + e2e.DocBlocks(t, page, "## Add a kernel", "sh")[0] + "\ntouch report.ipynb")
		r.client.write(t, "/home/bob/report.ipynb", notebookOf(e2e.DocBlocks(t, page, "## Run a notebook", "python")[0]))
		run(e2e.DocBlocks(t, page, "## Run a notebook", "sh")[0])
		if got := e2e.ReadText(t, r.client.path("/home/bob/report.ipynb")); !strings.Contains(got, "<td>166833</td>") {
			t.Errorf("the notebook has no table of sums:\n%s", got)
		}

		r.operate(t, "queue", "set", "research")
		run(e2e.DocBlocks(t, e2e.RepoPath("docs/users/notebooks.md"), "## Manage your servers", "sh")[0])
		run(e2e.DocBlocks(t, e2e.RepoPath("docs/users/integrations/spark-connect.md"), "## Connect with a Spark Connect URL", "sh")[0])
		var list api.ConnectServersView
		r.operate(t, "spark", "connect", "list", "-o", "json").Decode(t, &list)
		list.Servers = slices.DeleteFunc(list.Servers, func(s api.ConnectServerView) bool { return !s.Default }) // one may still be exiting
		if len(list.Servers) != 1 || len(list.Servers[0].Properties) != 3 {
			t.Errorf("got %+v, want Bob's three saved properties", list.Servers)
		}
	})
}

// notebookOf returns a Jupyter notebook with one cell.
func notebookOf(cell string) string {
	return fmt.Sprintf(`{"nbformat": 4, "nbformat_minor": 4, "metadata": {}, "cells": [
		{"cell_type": "code", "metadata": {}, "outputs": [], "execution_count": null, "source": %q}]}`, cell)
}
