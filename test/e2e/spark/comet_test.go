//go:build e2e && spark

package spark

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/test/e2e"
)

// cometOutput matches the result and the plan that the guide's check.py prints.
const cometOutput = `(?s)\[\(0, 166833\), \(1, 166167\), \(2, 166500\)\].*CometHashAggregate.*CometExchange`

// writeOrders writes the table of check.py as two files, to the directory in its argument.
const writeOrders = `import os, sys, pyarrow, pyarrow.parquet
os.mkdir(sys.argv[1])
for part in range(2):
    amounts = range(part, 1000, 2)
    table = pyarrow.table({"shop": [n % 3 for n in amounts], "amount": amounts})
    pyarrow.parquet.write_table(table, f"{sys.argv[1]}/{part}.parquet")`

// encryptedJob turns on encryption in its code, where no master sees it. Its heap saves starting an executor.
const encryptedJob = `from pyspark.sql import SparkSession
builder = SparkSession.builder.config("spark.executor.memory", "1t")
spark = builder.config("spark.io.encryption.enabled", "true").getOrCreate()
print("enabled:", spark.conf.get("spark.comet.enabled"))`

// The workers' default is a Spark that Comet does not support.
func TestSparkTools_Comet(t *testing.T) {
	installs := guideSpark(t, "4.3.0", e2e.CometSpark)
	r := newGuideRig(t, installs[0], installs[1])
	r.install(t, installStep, "root", r.hosts...)
	r.logIn(t)
	g := &guide{rig: r.rig, page: e2e.RepoPath("docs/users/integrations/comet.md"), user: rigOperator}
	r.offerComet(t, installs[1])
	r.operate(t, "settings", "set", "spark.ui.enabled=false",
		"spark.driver.defaultJavaOptions="+e2e.QuickJVM, "spark.executor.defaultJavaOptions="+e2e.QuickJIT)
	python := e2e.ConnectPython(t)
	e2e.RunTool(t, "", python, "-c", writeOrders, r.shared+"/orders")
	r.client.write(t, "/home/admin/check.py", g.block(t, "Use it", "python"))
	r.client.write(t, "/home/admin/encrypted.py", encryptedJob)
	onWorkers := func(t *testing.T, script string) (out string) {
		for _, h := range r.hosts {
			out += h.shell(t, "root", script+" 2>/dev/null || true")
		}
		return out
	}

	t.Run("job", func(t *testing.T) {
		if fetched := onWorkers(t, "ls /var/lib/hearth-work/comet"); strings.TrimSpace(fetched) != "" {
			t.Errorf("the workers have %s before any job has asked for it", fetched)
		}
		g.wantOutput(t, g.block(t, "Use it", "sh"), cometOutput+`.*accelerator +Comet `+regexp.QuoteMeta(comet.Version))
	})
	t.Run("features", func(t *testing.T) {
		// Both executors run map tasks, so a reduce task needs a block from the other host's service.
		const two = "--total-executor-cores 2 --executor-cores 1 --executor-memory 512m " +
			"-c spark.scheduler.minRegisteredResourcesRatio=1 -c spark.scheduler.maxRegisteredResourcesWaitingTime=5m"
		r.client.write(t, "/home/admin/features.py", e2e.ReadText(t, "testdata/comet.py"))
		g.wantOutput(t, "hearth spark submit --follow --accelerator comet "+two+" features.py "+r.shared+"/orders "+r.tempDir(t),
			`(?s)ok: shared files.*ok: relative paths.*ok: refused: [^\n]*/var/tmp/totals.*ok: large join.*ok: pause`)
		wantMatches(t, onWorkers(t, "cat /var/lib/hearth-work/app-*/*/stderr"), `-Dspark.memory.offHeap.size=256m`,
			`and [1-9]\d* \(.*\) remote blocks`, `Successfully created connection to \S+:7337`)
	})
	t.Run("notebook", func(t *testing.T) {
		g.run(t, "hearth spark connect restart --accelerator comet").Succeed(t)
		g.wantOutput(t, `login=~/.config/hearth/login
			export GRPC_DEFAULT_SSL_ROOTS_FILE_PATH=$login/ca.pem SPARK_REMOTE="sc://hearth.example.org:15002/;token=$(<$login/token)"
			`+python+" check.py", cometOutput)
	})
	// Both stream a result of unknown size, and collect a small one.
	orders := "parquet.`" + r.shared + "/orders`"
	pairs := fmt.Sprintf("SELECT a.amount * 1000 + b.amount AS n FROM %s a JOIN %[1]s b USING (shop) ORDER BY n", orders)
	statements := []string{"EXPLAIN " + pairs, pairs + " DESC LIMIT 2", pairs + " OFFSET 333330"}
	t.Run("hearth sql", func(t *testing.T) {
		g.wantOutput(t, "hearth sql -o csv -e '"+strings.Join(statements, "; ")+"'",
			`(?s)CometNativeScan.*n\n999999\n999996\n.*n\n999990\n999993\n999996\n999999\n`)
	})
	t.Run("BI tool", func(t *testing.T) {
		client := e2e.PythonEnv(t, "superset") + "/bin/python " + r.share(t, e2e.SparkTestdata(t, "pyhive_queries.py"))
		g.wantOutput(t, `login=~/.config/hearth/login; url=$(hearth login --show | sed -n 's/^ *SQLAlchemy: *//p')
			SSL_CERT_FILE=$login/ca.pem `+client+` "${url/TOKEN/$(<$login/token)}" '`+strings.Join(statements, "' '")+"' '#"+pairs+"'",
			`(?s)Comet.*\[\(999999,\), \(999996,\)\]\n\[\(999990,\), .*333334 rows, the last \(999999,\)`)
		r.operate(t, "spark", "connect", "stop")
	})
	t.Run("refusals", func(t *testing.T) {
		const submit = "! hearth spark submit --follow --accelerator comet "
		g.wantOutput(t, submit+"--spark-version 4.3 check.py 2>&1", `Comet needs Spark 4.1`)
		g.wantOutput(t, submit+"encrypted.py 2>&1", `cannot use --accelerator comet, because spark.io.encryption`)
	})
	t.Run("default", func(t *testing.T) {
		g.run(t, g.block(t, "Make it the default", "sh")).Succeed(t)
		g.wantOutput(t, "hearth spark submit --follow --spark-version 4.1 encrypted.py; hearth job show encrypted.py",
			`(?s)enabled: false.*accelerator +none, because spark.io.encryption`)
	})
}

// offerComet makes the workers offer s as their second Spark, and gives them a mirror with Comet's jar.
func (r guideRig) offerComet(t *testing.T, s e2e.SparkInstall) {
	mirror := r.shared + "/maven"
	dir := filepath.Dir(comet.URL(mirror))
	e2e.RunTool(t, "", "install", "-D", "-m", "644", "-t", dir, e2e.CometJar(t))
	for _, h := range r.hosts {
		const file = "/etc/hearth/worker.hcl"
		key := fmt.Sprintf("spark {\n  maven_repository = %q\n", "file://"+mirror)
		h.shell(t, "root", "hearth cluster install --spark-home /opt/spark --spark-home "+rigSparkHome(s))
		h.write(t, file, strings.Replace(e2e.ReadText(t, h.path(file)), "spark {\n", key, 1))
		h.shell(t, "root", "hearth worker restart --data-dir /var/lib/hearth-worker")
	}
	r.awaitHealthy(t)
}

// cometDifferences has the reason for each MODULE/DOCTEST that fails only with Comet.
var cometDifferences = map[string]string{
	"dataframe/DataFrame.hint":               "it prints a plan",
	"dataframe/DataFrame.join":               "it prints rows without sorting them",
	"dataframe/DataFrame.repartitionByRange": "a row on a boundary goes to the next partition",
}

// A doctest that fails with Comet must also fail when the same session runs it without. Comet usually leaves data
// from the program itself to Spark, so this test makes it take those too.
func TestComet_SameDoctests(t *testing.T) {
	s := guideSpark(t, e2e.CometSpark)[0]
	e2e.ShareStartupCaches(t, s)
	u := e2e.NewDevUser(t, "SPARK_HOME="+s.Home, e2e.CometMirror(t))
	dev := u.Start(t, "--worker-cores", "5", "--worker-memory", "8g")
	defer u.Stop(t, dev, syscall.SIGINT)
	conf := doctestConf(t)
	conf[comet.Property] = string(comet.Required)
	for _, source := range []string{"exec.localTableScan", "exec.range", "convert.rdd"} {
		conf["spark.comet."+source+".enabled"] = "true"
	}
	conf["spark.sql.optimizer.excludedRules"] = "org.apache.spark.sql.catalyst.optimizer.ConvertToLocalRelation"
	d := startSnippetJob(t, s, u, conf)
	d.Eval(t, "spark = SparkSession.builder.getOrCreate()")
	d.Want(t, `"CometProject" in spark.range(1).selectExpr("id + 1")._jdf.queryExecution().executedPlan().toString()`, "true")

	for module, atLeast := range map[string]int{"functions": 400, "dataframe": 100} {
		t.Run(module, func(t *testing.T) {
			d.Eval(t, `spark.conf.set("spark.comet.enabled", "true")`)
			results := runDoctests(t, d, module)
			wantMeaningful(t, "Comet", results, atLeast)
			d.Eval(t, fmt.Sprintf(`spark.conf.set("spark.comet.enabled", "false"); find_doctests(%q, %q)`, module, t.TempDir()))
			for name, got := range results {
				if len(got.Failures) == 0 || cometDifferences[module+"/"+name] != "" {
					continue
				}
				var plain doctestResult
				d.Decode(t, fmt.Sprintf("run_doctest(%q)", name), &plain)
				if len(plain.Failures) != len(got.Failures) {
					t.Errorf("%s differs:\nSpark: %s\nComet: %s", name, plain, got)
				}
			}
		})
	}
}
