//go:build e2e && spark

package spark

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

const valuesJob = `from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
names = ["executor.memory", "driver.maxResultSize", "network.timeout", "sql.adaptive.enabled", "sql.files.maxPartitionBytes"]
print(spark.range(10).count(), *(spark.conf.get("spark." + name) for name in names))
spark.stop()
`

// Spark itself refuses each of these values.
func TestSparkClusterMode_ValuesAsPeopleTypeThem(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		script := filepath.Join(t.TempDir(), "values.py")
		if err := os.WriteFile(script, []byte(valuesJob), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Run(t, "settings", "set", "spark.driver.maxResultSize=1.5 GiB").WantCode(t, 0)
		id := strings.TrimSpace(c.Run(t, "spark", "submit", "--detach", "--driver-memory", "0.5Gi", "--driver-cores", "1.0",
			"--total-executor-cores", "0", "--num-executors", "0", "-c", "spark.executor.memory = 0.5g",
			"-c", "spark.executor.memoryOverhead=0.25 GB", "-c", "spark.network.timeout=2.5 minutes", "-c", "spark.locality.wait=0.5s",
			"-c", "spark.sql.adaptive.enabled=no", "-c", "spark.sql.files.maxPartitionBytes=1.3m", "-c", "spark.driver.supervise=0",
			script).WantCode(t, 0).Stdout)
		wantDriverOutput(t, c, id, "10 512m 1536m 150s false 1363148b\n")
	})
}
