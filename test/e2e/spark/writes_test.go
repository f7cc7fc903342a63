//go:build e2e && spark

package spark

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/e2e"
)

// newWritesRig returns a cluster whose drivers and executors have separate disks, and Ann's project with
// testdata/writes.py. The properties in /etc/writes.conf add Delta Lake if the release has it.
func newWritesRig(t *testing.T, s e2e.SparkInstall) *rig {
	t.Helper()
	r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
	r.separateDriversFromExecutors(t)
	properties := "spark.ui.enabled=false\nspark.sql.shuffle.partitions=1\nspark.cores.max=1\n" +
		"spark.hadoop.fs.permissions.umask-mode=000\n" // Ann has another account on the workers
	if strings.HasPrefix(s.Version, "4.1.") {
		e2e.RunTool(t, "", "cp", "-r", e2e.RunInstaller(t, "tools/install-jars.sh"), r.shared+"/maven")
		r.client.write(t, r.shared+"/ivy.xml", `<ivysettings><settings defaultResolver="mirror"/><resolvers>
			<ibiblio name="mirror" m2compatible="true" root="file://`+r.shared+`/maven/"/></resolvers></ivysettings>`)
		guide := e2e.DocBlocks(t, e2e.RepoPath("examples/delta-lake/README.md"), "## Configure Spark for Delta", "properties")[0]
		properties += regexp.MustCompile(` +`).ReplaceAllString(guide, "=") +
			"\nspark.databricks.delta.snapshotPartitions=1\nspark.jars.ivySettings=" + r.shared + "/ivy.xml\n"
	}
	r.client.write(t, "/etc/writes.conf", properties)
	r.client.write(t, "/etc/writes.py", e2e.ReadText(t, e2e.RepoPath("test/e2e/spark/testdata/writes.py")))
	r.client.shell(t, rigSubmitter, "mkdir -p shop/sent "+r.shared+"/in; echo 1,1 >shop/sent/old.csv; "+
		"cp /etc/writes.py shop; cp -r shop local; echo a >"+r.shared+"/in/first")
	return r
}

// runCases runs a script in Ann's home directory until writes.py has finished. Each case has its own timeout.
func (r *rig) runCases(t *testing.T, script string) {
	t.Helper()
	awaitCases(t, r.start(t, "bash", "-euc", script))
}

// awaitCases waits for a program that prints a line with "ok" for each case, and then "ok all".
func awaitCases(t *testing.T, p *e2e.LoggedProcess) {
	t.Helper()
	for seen := 0; !strings.Contains(p.Log(t), "ok all"); seen = strings.LastIndex(p.Log(t), "\nok ") + 2 {
		p.AwaitLogAfter(t, seen, `\nok `)
	}
	p.Succeed(t)
}

func TestSparkDeployment_NothingPretendsToLast(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newWritesRig(t, s)
		const submit = "hearth spark submit --project shop --properties-file /etc/writes.conf "
		r.runCases(t, "cd local; "+rigSparkHome(s)+"/bin/spark-submit --master local --properties-file /etc/writes.conf "+
			"writes.py local "+r.shared)
		r.runCases(t, submit+"--name nightly --schedule @yearly -c spark.hearth.scratch=true shop/writes.py scheduled "+r.shared+
			"; hearth schedule run --follow nightly")
		r.runCases(t, "hearth schedule run --follow nightly")
		r.runCases(t, submit+"shop/writes.py manual "+r.shared)
	})
}

// The job also has a local file system of its own, which must turn no check off.
func TestSparkDeployment_AppendNeedsTheSubmittersData(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newWritesRig(t, s)
		r.runCases(t, "cd shop; mkdir -p data/history spark-warehouse/kept; hearth spark submit --properties-file /etc/writes.conf "+
			"-c spark.hadoop.fs.file.impl=org.apache.hadoop.fs.RawLocalFileSystem writes.py unsent "+r.shared)
	})
}

func TestSparkDeployment_ScheduledTablesOnDev(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newRigHosts(t, rigOptions{installs: []e2e.SparkInstall{s}})
		r.inProject(t, "SPARK_HOME="+rigSparkHome(s)+" exec hearth dev").AwaitLog(t, "The cluster is ready")
		r.inProject(t, `echo "CREATE TABLE IF NOT EXISTS revenue (amount INT); INSERT INTO revenue VALUES (42);
			SELECT 'rows', count(*) FROM revenue;" >daily.sql; mkdir ~/tables
			hearth spark submit --name daily --schedule @yearly --conf spark.hearth.tablesDir=$HOME/tables daily.sql`).Succeed(t)
		for _, want := range []string{`rows\t1\n`, `rows\t2\n`} {
			wantMatches(t, r.inProject(t, "hearth schedule run --follow daily").Succeed(t), want)
		}
	})
}

func TestSparkDeployment_OutputIsNeverStranded(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newWritesRig(t, s)
		r.runCases(t, "cp /etc/writes.conf spark.conf; hearth spark properties --out spark.conf; "+rigSparkHome(s)+
			"/bin/spark-submit --properties-file spark.conf -c spark.driver.host="+r.client.public+" /etc/writes.py client "+r.shared)
	})
}

// The submitter's Hadoop configuration names HDFS or a Hive metastore, and the workers have none.
func TestSparkDeployment_OutputForHDFSOrHiveIsNotLocal(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newWritesRig(t, s)
		r.client.write(t, "/etc/lost.py", e2e.ReadText(t, e2e.RepoPath("test/e2e/spark/testdata/lost_configuration.py")))
		r.client.write(t, "/etc/core-site.xml", siteXML(map[string]string{"fs.defaultFS": "hdfs://hadoop.example.org"}))
		r.client.write(t, "/tmp/hive-site.xml", siteXML(map[string]string{"hive.metastore.uris": "thrift://hadoop.example.org:9083"}))
		r.client.write(t, "/etc/lost.sql", "CREATE TABLE orders (id INT) STORED AS parquet;")
		r.runCases(t, "HADOOP_CONF_DIR=/etc hearth spark submit --properties-file /etc/writes.conf /etc/lost.py "+r.shared)

		out := r.start(t, "bash", "-c", "! HADOOP_CONF_DIR=/tmp hearth spark submit /etc/lost.sql").Succeed(t)
		wantMatches(t, out, `cannot create the table orders .* lacks the Hive metastore of your hive-site.xml`)
	})
}

// lateExecutorProgram overwrites /tmp/out while its only executor is on the driver's host. The first task of the write
// then waits for the test, which replaces that executor with one on another host.
const lateExecutorProgram = `import os, sys, time
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
waiting = sys.argv[1] + "/waiting"
def wait(rows):
    if not os.path.exists(waiting):
        open(waiting, "w").close()
        time.sleep(3600)
    return rows
rows = spark.createDataFrame(spark.sparkContext.parallelize([(n,) for n in range(10)], 1).mapPartitions(wait), "id long")
rows.write.mode("overwrite").csv("/tmp/out")
print("rows:", sum(len(open("/tmp/out/" + name).readlines()) for name in os.listdir("/tmp/out") if name.startswith("part-")))
`

func TestSparkDeployment_LateExecutorFinishesAnOverwrite(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
		r.drain(t, r.hosts[1])
		r.drain(t, r.hosts[2])
		r.client.write(t, "/etc/late.py", lateExecutorProgram)
		job := r.start(t, "hearth", "spark", "submit", "--total-executor-cores", "1", "-c", "spark.ui.enabled=false", "/etc/late.py", r.shared)
		e2e.Eventually(t, e2e.SparkWithin, "the first task runs", func() string {
			if _, err := os.Stat(r.shared + "/waiting"); err != nil && job.Running() {
				return err.Error()
			}
			return ""
		})
		r.operate(t, "worker", "undrain", r.hosts[1].name)
		r.drain(t, r.hosts[0]) // the driver keeps running
		for _, pid := range r.hosts[0].PIDs(t) {
			if slices.Contains(proc.Cmdline(pid), "--executor-id") {
				_ = syscall.Kill(pid, syscall.SIGKILL) // it may have just exited
			}
		}
		wantMatches(t, job.Succeed(t), `rows: 10\n`)
		r.hosts[1].shell(t, "root", "ls -d /var/lib/hearth-work/app-*") // it has run an executor
	})
}
