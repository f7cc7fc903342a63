//go:build e2e && spark

package spark

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

func TestSparkConnect_EditLoop(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home, "PYSPARK_PYTHON="+e2e.ConnectPython(t))
		run := func(script string) *e2e.LoggedProcess {
			return e2e.StartLogged(t, "notebook", u.Env, "bash", "-euc", "mkdir -p ~/shop; cd ~/shop\n"+script)
		}
		run(e2e.WheelScript(t, u.Home, "connect") + matchClient(s.Version, s.Home)).Succeed(t)
		dev := u.Start(t)
		fullPySpark := filepath.Dir(s.Home) + ":$(echo " + s.Home + "/python/lib/py4j*.zip)"
		notebook := run("~/venv/bin/python " + e2e.RepoPath("test/e2e/spark/testdata/edit_loop.py") + " " + fullPySpark)
		for _, step := range []string{"forgets the table kept", "forgets the table a", "forgets the table b"} {
			notebook.AwaitLog(t, step)
		}
		t.Log(notebook.Succeed(t))
		u.Stop(t, dev, syscall.SIGINT)
	})
}

func TestSparkConnect_CachedDataEndsWithItsSession(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home, "PYSPARK_PYTHON="+e2e.ConnectPython(t))
		run := func(script string) *e2e.LoggedProcess {
			return e2e.StartLogged(t, "notebook", u.Env, "bash", "-euc", "cd\n"+script)
		}
		run(e2e.WheelScript(t, u.Home, "connect") + matchClient(s.Version, s.Home)).Succeed(t)
		dev := u.Start(t)
		awaitCases(t, run("~/venv/bin/python "+e2e.RepoPath("test/e2e/spark/testdata/session_caches.py")+" ~/data "+e2e.ConnectPython(t)))
		u.Stop(t, dev, syscall.SIGINT)
	})
}

// A plain PySpark client leaves its session on the server until Spark's timeout.
func TestSparkConnect_CachedDataEndsWithATimeout(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.connect.session.manager.defaultSessionTimeout"] = "15s"
		conf["spark.connect.session.manager.maintenanceInterval"] = "1s"
		_, url := newConnectCluster(t, s, conf)
		old, next := s.StartConnectClient(t, url+"/;user_id=ann"), s.StartConnectClient(t, url+"/;user_id=ann")
		old.Want(t, "spark.range(7).cache().storageLevel.useMemory", "true")
		e2e.Eventually(t, e2e.SparkWithin, "the idle session's data is dropped", func() string {
			if got := next.Eval(t, "spark.range(7).storageLevel.useMemory"); got != "false" {
				return "got " + got
			}
			return ""
		})
	})
}

func TestSparkTools_PytestAndPipelines(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newConnectRig(t, s, quickServers(t))
		blocks := func(example, heading, language string) []string {
			return e2e.DocBlocks(t, e2e.RepoPath("examples/"+example+"/README.md"), heading, language)
		}
		run := func(script string) string { return r.inProject(t, "PATH=~/venv/bin:$PATH\n"+script).Succeed(t) }
		run(r.installClient(t, "pytest"))
		for i, name := range []string{"conftest.py", "test_count.py"} {
			r.client.write(t, "/home/ann/shop/"+name, blocks("pytest", "## Run pytest on the cluster", "python")[i])
		}
		wantMatches(t, run(blocks("pytest", "## Run pytest on the cluster", "sh")[0]), "1 passed")
		if !strings.HasPrefix(s.Version, "4.0.") { // which has no pipelines
			pipeline := blocks("declarative-pipelines", "## Run a pipeline", "sh")[0]
			wantMatches(t, run(keepaliveStep(t, "Python clients")+pipeline), "Run is COMPLETED.")
		}
	})
}
