//go:build e2e && spark

package spark

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// The executor first uses each codec while the volume of its temporary directory is full.
func TestSparkAllocation_CodecsWorkOnFullDisk(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		disk := e2e.MountVolume(t, t.TempDir(), 8)
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{
			"spark.cores.max": "1", "spark.executor.extraJavaOptions": e2e.QuickJVM + " -Djava.io.tmpdir=" + disk.Dir,
		})
		d.AwaitExecutors(t, 1)
		disk.Fill(t)
		d.Eval(t, "from pyspark.sql import SparkSession\nspark = SparkSession(sc)")
		for _, codec := range []string{"zstd", "snappy", "lz4"} {
			d.Want(t, fmt.Sprintf(`spark.range(100, numPartitions=1).write.parquet(%[1]q, compression=%[2]q)
sum(row.id for row in spark.read.parquet(%[1]q).collect())`, filepath.Join(s.TempDir(t), "out"), codec), "4950")
		}

		t.Log("an executor that starts on the full volume exits, and says why")
		e2e.OpenProc(t, c.Describe(t, d.App).Executors[0].PID).Kill9(t)
		e2e.Eventually(t, e2e.SparkWithin, "the replacement fails", func() string {
			if all := c.Describe(t, d.App).Executors; len(all) < 2 || !strings.Contains(all[1].Reason, "a disk is full") {
				return fmt.Sprintf("%+v", all)
			}
			return ""
		})
	})
}
