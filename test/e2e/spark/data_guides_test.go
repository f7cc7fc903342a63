//go:build e2e && spark

package spark

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

const (
	s3KeyID = "lake-writer"
	s3Key   = dbNeedle + "/s3+key"
)

// guideSpark installs a release that a guide names. The result counts for the first release under test.
func guideSpark(t *testing.T, versions ...string) (installs []e2e.SparkInstall) {
	t.Helper()
	countInMatrix(t, sparkInstalls(t)[0].Version)
	for _, version := range versions {
		e2e.RunInstaller(t, "tools/install-spark.sh", version)
		installs = append(installs, e2e.FindSpark(t, version))
	}
	return installs
}

// newDataRig has secrets, Spark Connect, PostgreSQL at db.example.org, and local copies of PyPI and Maven Central.
func newDataRig(t *testing.T, s e2e.SparkInstall, database string) *rig {
	t.Helper()
	postgres, jars := postgresBin(t), e2e.RunInstaller(t, "tools/install-jars.sh")
	t.Setenv("DEFAULT_ARTIFACT_REPOSITORY", "file:///opt/maven/") // Spark's variable
	settings := fmt.Sprintf("uv = %q\npython_index = %q\npass_env = [\"DEFAULT_ARTIFACT_REPOSITORY\"]\n", e2e.UV(t), e2e.PythonWheels(t))
	r := newSecretsRig(t, s)
	e2e.RunTool(t, "", "cp", "-r", jars, r.shared+"/maven")
	for _, h := range append(r.others(nil), r.client) {
		h.shell(t, "root", fmt.Sprintf("ln -sT %s/maven /opt/maven; echo %s db.example.org s3.example.org >>/etc/hosts", r.shared, r.client.Addr))
	}
	for _, h := range r.hosts {
		const file = "/etc/hearth/worker.hcl"
		h.write(t, file, strings.Replace(e2e.ReadText(t, h.path(file)), "worker {\n", "worker {\n"+settings, 1))
		h.shell(t, "root", "hearth worker restart --data-dir /var/lib/hearth-worker")
	}
	r.awaitHealthy(t)
	r.operate(t, "settings", "set", "default_cores=1") // one executor for each job
	r.startPostgres(t, postgres)
	r.client.shell(t, bob, "PGPASSWORD="+dbPassword+" createdb -h db.example.org -U shop "+database)
	return r
}

// startS3 starts SeaweedFS on the client host with one bucket, which requires s3Key.
func (r *rig) startS3(t *testing.T, bucket string) {
	t.Helper()
	weed := r.share(t, e2e.RunInstaller(t, "tools/install-seaweedfs.sh"))
	r.client.write(t, "/etc/s3.json", fmt.Sprintf(
		`{"identities": [{"name": "lake", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]}]}`, s3KeyID, s3Key))
	r.client.shell(t, "root", "chmod +x "+weed)
	e2e.StartLogged(t, "SeaweedFS", nil, append(r.client.as(ann), weed, "server", "-dir=.", "-ip="+r.client.Addr, "-master.peers=none",
		"-master.volumeSizeLimitMB=16", "-volume.max=32", "-s3", "-s3.config=/etc/s3.json", "-s3.port.iceberg=0")...)
	r.await(t, "SeaweedFS has the bucket", func() string {
		return r.client.shell(t, ann, fmt.Sprintf(`curl -fsS --noproxy '*' -o /dev/null -X PUT --aws-sigv4 aws:amz:us-east-1:s3 -u %s:%s \
			http://s3.example.org:8333/%s 2>&1 || true`, s3KeyID, s3Key, bucket))
	})
}

// page lets Ann follow a document.
func (r *rig) page(path string) *guide { return &guide{rig: r, page: e2e.RepoPath(path), user: ann} }

// answer runs each line of a script with the next value on its standard input.
func (g *guide) answer(t *testing.T, script string, values ...string) {
	t.Helper()
	g.run(t, answered(t, script, values...)).Succeed(t)
}

// answered returns a script whose lines each get the next value on their standard input.
func answered(t *testing.T, script string, values ...string) string {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(script), "\n")
	if len(lines) != len(values) {
		t.Fatalf("got %d commands, want %d: %s", len(lines), len(values), script)
	}
	for i, line := range lines {
		lines[i] = "echo " + values[i] + " | " + line
	}
	return strings.Join(lines, "\n")
}

// wantOutput runs a script that must succeed and print a match of pattern.
func (g *guide) wantOutput(t *testing.T, script, pattern string) {
	t.Helper()
	if out := g.run(t, script).Succeed(t); !regexp.MustCompile(pattern).MatchString(out) {
		t.Errorf("%s printed no match of %q", script, pattern)
	}
}

// bobsReport reads Ann's table with a package and a secret of its own.
const bobsReport = `import os
from pyspark.sql import SparkSession
spark = SparkSession.builder.config("spark.ui.enabled", "false").getOrCreate()
total = spark.sql("SELECT sum(amount) FROM shop.orders").first()[0]
print("total", total, "key", len(os.environ["API_KEY"]), spark._jvm.org.apache.commons.csv.CSVFormat.DEFAULT.getDelimiterString())`

// unrelatedJob uses no table, but functions and views, for which Spark may open the default catalog.
const unrelatedJob = `from pyspark.sql import SparkSession
spark = SparkSession.builder.config("spark.ui.enabled", "false").getOrCreate()
spark.range(0, 4, 1, 1).createOrReplaceTempView("numbers")
spark.sql("SELECT sum(id) FROM numbers").write.format("noop").mode("append").save()
print("sum", spark.sql("SELECT sum(id) FROM numbers").first()[0])`

// The four guides build on each other, and share one Connect server and its executor.
func TestSparkTools_IcebergDbtJDBC(t *testing.T) {
	s, env := guideSpark(t, "4.1.4")[0], e2e.PythonEnv(t, "dbt")
	r := newDataRig(t, s, "lake")
	g, asBob := r.page("docs/operators/iceberg.md"), &guide{rig: r, user: bob}
	// Bob's schedule is older than the catalog.
	r.client.write(t, "/home/bob/report.py", bobsReport)
	asBob.run(t, `echo 12345 | hearth secret set api
		hearth spark submit --name report --schedule @yearly --packages org.apache.commons:commons-csv:1.10.0 --secret API_KEY=api report.py`).Succeed(t)

	g.asOperator(t, answered(t, g.block(t, "Store the credentials", "sh"), "", dbPassword, s3KeyID, s3Key))
	r.client.write(t, "/home/admin/lake.conf", g.block(t, "Describe the catalog", "properties"))
	g.asOperator(t, g.block(t, "Describe the catalog", "sh"))
	g.wantOutput(t, "hearth spark connect start", `^hearth: executors get .*\nyour Spark Connect server is driver-\S+\n$`) // and no warning
	r.startS3(t, "lake")
	notebook := r.connectClientIn(t, filepath.Join(env, "bin/python"), ann)
	notebook.Eval(t, g.block(t, "Save a table", "python")+"None")
	notebook.Want(t, `sorted(spark.table("shop.orders").collect())`, `[[1,"ada",30],[2,"bo",5],[3,"ada",12]]`)

	t.Run("SQL", func(t *testing.T) {
		followSQLGuide(t, r)
		notebook.Want(t, `[[row.day.isoformat() == "2026-01-02", row.amount] for row in sorted(spark.table("shop.revenue").collect())]`, `[[true,47],[false,47]]`)
	})
	total := 47
	t.Run("JDBC", func(t *testing.T) {
		g := r.page("docs/users/integrations/jdbc.md")
		g.profile = "PATH=" + rigSparkHome(s) + "/bin:$PATH; export SPARK_HOME=" + rigSparkHome(s) + "\n"
		query := r.page("examples/bi-tools/README.md").block(t, "Query with Beeline", "sh")
		g.wantOutput(t, g.block(t, "Trust the cluster", "sh")+query, `\| ada +\| 42 `)
	})
	t.Run("dbt", func(t *testing.T) {
		g := r.page("examples/dbt/README.md")
		g.activate(env)
		g.profile += "export DO_NOT_TRACK=1\n" + g.block(t, "Connect dbt", "sh")
		build := g.block(t, "Build the models", "sh")
		g.run(t, keepaliveStep(t, "Python clients")+g.block(t, "Create a project", "sh")+build).Succeed(t)
		// A merge keeps Ada's revenue. A rebuilt table would lose it.
		notebook.Eval(t, `spark.sql("INSERT OVERWRITE shop.orders VALUES (4, 'bo', 25), (5, 'cy', 1)"); None`)
		total = 26
		g.run(t, "cd shop\n"+build).Succeed(t)
		notebook.Want(t, `sorted(spark.table("reports.top_customers").collect())`, `[["ada"],["bo"]]`)
	})
	wantNoLeak := func() {
		t.Helper()
		if found := r.exposed(t, dbNeedle, `\.secrets/files/`); found != "" {
			t.Errorf("the password or the S3 key is in:\n%s", found)
		}
	}
	wantNoLeak()
	g.run(t, "hearth kill --wait $(hearth spark connect list -o json | jq -r '.servers[].job')").Succeed(t)
	t.Run("schedule", func(t *testing.T) {
		asBob.wantOutput(t, "hearth schedule run --follow report", fmt.Sprintf("total %d key 5 ,", total))
	})
	t.Run("leaver", func(t *testing.T) {
		r.operate(t, "group", "remove", "lake", bob)
		r.client.write(t, "/home/bob/unrelated.py", unrelatedJob)
		const warning = "Spark runs without these secrets from the cluster's defaults: lake-db, lake-key-id, lake-key;"
		asBob.wantOutput(t, "hearth spark submit --name unrelated --follow unrelated.py", "(?s)hearth: warning: "+warning+".*sum 6")
		asBob.wantOutput(t, "hearth logs --stderr unrelated", "WARNING: Hearth: "+warning)
	})
	wantNoLeak()
}

func TestSparkTools_ExampleETL(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		g := newDataRig(t, s, "shop").page("examples/etl/README.md")
		e2e.RunTool(t, "", "cp", "-r", filepath.Dir(g.page), g.shared)
		g.profile = "cd " + g.shared + "/etl; export PGPASSWORD=" + dbPassword + "\n" // psql prompts on the terminal
		g.answer(t, g.block(t, "Prepare", "sh"), "", dbPassword)
		g.wantOutput(t, g.block(t, "Run", "sh"), regexp.QuoteMeta(g.block(t, "Run", "text"))+"$")
		if found := g.exposed(t, dbNeedle, "^$"); found != "" {
			t.Errorf("the password is in:\n%s", found)
		}
	})
}

func TestSparkTools_UpgradeSpark(t *testing.T) {
	const try, promote, remove = "Try it on one worker", "Make it the default", "Remove the old release"
	installs := guideSpark(t, "4.1.4", "4.3.0")
	r, runbook := newGuideRig(t, installs[0], installs[1]), e2e.NewGuide(e2e.RepoPath("docs/operators/upgrade.md"))
	r.install(t, installStep, "root", r.hosts...)
	r.logIn(t)
	r.operate(t, "settings", "set", "spark.dynamicAllocation.initialExecutors=0", "spark.cores.max=1", "spark.ui.enabled=false",
		"spark.driver.defaultJavaOptions="+e2e.QuickJVM, "spark.executor.defaultJavaOptions="+e2e.QuickJVM)
	offer := func(hosts []*rigHost, script string) {
		for _, h := range hosts {
			runbook.Run(t, h.as("root"), guideShell, script)
		}
		r.awaitHealthy(t)
	}
	oldApps := func() string { return r.client.shell(t, rigOperator, runbook.Blocks(t, remove)[0]) }
	g, client := &guide{rig: r.rig, user: rigOperator}, r.spark()
	r.client.write(t, "/home/admin/job.py", "import pyspark; print('job on', pyspark.__version__)")
	const login = "/home/admin/.config/hearth/login/"
	client.Wrapper = append(r.client.as(rigOperator), "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH="+login+"ca.pem")

	offer(r.hosts[:1], runbook.Blocks(t, try)[0])
	r.operate(t, "spark", "connect", "start")
	g.wantOutput(t, runbook.Blocks(t, try)[1], "job on 4.3.0")
	notebook := client.StartConnectClient(t, "sc://hearth.example.org:15002/;token="+e2e.ReadToken(t, r.client.path(login+"token")).Reveal())
	notebook.Want(t, "spark.version", `"4.1.4"`)

	offer(r.hosts, runbook.Blocks(t, promote)[0])
	g.wantOutput(t, "hearth spark submit --follow job.py", "job on 4.3.0")
	notebook.Want(t, smallQuery, smallResult) // an old executor starts, and uses the new shuffle service
	wantMatches(t, oldApps(), `^driver-\S+ admin Spark Connect\n$`)

	offer(r.hosts, runbook.Blocks(t, remove)[1])
	r.await(t, "nothing uses the old release", oldApps)
	wantTraceback(t, notebook, smallQuery, "or getOrCreate() for a new one")
	notebook.Want(t, newSession+"spark.version", `"4.3.0"`)
}
