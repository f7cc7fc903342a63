//go:build e2e && spark

package spark

import (
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// The driver, the executor and the submitter each have their own disk.
func TestSparkDeployment_RelativePaths(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
		r.client.write(t, "/tmp/paths.py", e2e.ReadText(t, e2e.SparkTestdata(t, "relative_paths.py")))
		r.client.shell(t, rigSubmitter, "echo 1 >given.csv; echo 10 >old.csv; tar czf packed.tgz old.csv; "+
			"mkdir -p p/data; cp /tmp/paths.py p; cp old.csv p/data")
		job := r.start(t, "hearth", "spark", "submit", "--follow", "--total-executor-cores", "2", "-c", "spark.ui.enabled=false",
			"-c", "spark.hearth.driver.require=host=host1", "-c", "spark.executorEnv.HEARTH_REQUIRE=host=host2",
			"--files", "given.csv", "--archives", "packed.tgz#packed", "--project", "p", "p/paths.py")
		for _, step := range []string{"text", "table", "model", "RocksDB"} { // each wait has its own timeout
			job.AwaitLog(t, "ok "+step)
		}
		wantMatches(t, job.Succeed(t), `ok private file\n`,
			`hearth: the driver on host1 left \d+ files: data/ \(\d+ files\), packed/new one.csv, spark-warehouse/t/ \(\d files\);`,
			`hearth: executor \d on host2 left 2 files: data/from-udf.txt, from-udf.txt;`)

		r.hearth(t, rigSubmitter, "job", "download", "--out", "out", "paths.py").WantCode(t, 0)
		wantMatches(t, r.client.shell(t, rigSubmitter, "ls -A out; cat out/data/csv/* | wc -l"),
			`^data\nfrom-udf.txt\npacked\nspark-warehouse\n100\n$`)
	})
}
