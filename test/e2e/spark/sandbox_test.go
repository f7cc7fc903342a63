//go:build e2e && spark

package spark

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// rowsProgram writes ten rows to each path, and prints how many it reads there.
const rowsProgram = `import sys
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
for path in sys.argv[1:]:
    spark.range(10, numPartitions=1).write.csv(path)
    print(path, spark.read.csv(path, schema="id long").count())
`

func TestSparkDeployment_OutputInTmp(t *testing.T) { forEachSpark(t, writeToTmp) }

// All drivers run on the first host, where the submitter has an account.
func writeToTmp(t *testing.T, s e2e.SparkInstall) {
	const account = rigSubmitter + "-token"
	r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
	host, program := r.hosts[0], filepath.Join(r.shared, "rows.py")
	host.write(t, program, rowsProgram)
	host.shell(t, "root", "useradd -m -U "+account+"; mkdir -m 1777 /tmp/spark-events")
	submit := func(executors *rigHost, args ...string) string {
		return r.start(t, slices.Concat([]string{
			"hearth", "spark", "submit", "--follow", "--total-executor-cores", "1", "-c", "spark.ui.enabled=false",
			"-c", "spark.hearth.driver.require=host=" + host.name,
			"-c", "spark.executorEnv.HEARTH_REQUIRE=host=" + executors.name,
		}, args)...).Succeed(t)
	}

	got := submit(host, "-c", "spark.eventLog.enabled=true", "-c", "spark.eventLog.dir=/tmp/spark-events",
		program, "/tmp/rows", "/var/tmp/rows", "/tmp/spark-events/rows", "relative")
	wantMatches(t, got, `\n/tmp/rows 10\n`, `/var/tmp/rows 10\n`, `/tmp/spark-events/rows 10\n`, `relative 10\n`)
	host.shell(t, "root", "test ! -e /tmp/rows; ls -d /tmp/spark-events/*app-*")
	next := r.hearth(t, rigSubmitter, "submit", "--follow", "--private-dir", "--require", "host="+host.name,
		"--", "sh", "-c", "cat /tmp/rows/part-* | wc -l")
	wantMatches(t, next.WantCode(t, 0).Stdout, `^10\n$`)

	client := r.spark()
	client.Wrapper = host.as(account)
	shell := client.StartDriver(t, r.sparkURL(), r.sparkConf(t, e2e.SparkConf{
		"spark.driver.host": host.public, "spark.cores.max": "1", "spark.executorEnv.HEARTH_REQUIRE": "host=" + host.name,
	}))
	shell.Want(t, `sc.parallelize(range(10), 1).saveAsTextFile("/tmp/client"); sc.textFile("/tmp/client").count()`, "10")
}
