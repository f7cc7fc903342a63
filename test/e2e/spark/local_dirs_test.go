//go:build e2e && spark

package spark

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

func TestSparkAllocation_LocalDirsAreFreed(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		disk, port := e2e.MountVolume(t, t.TempDir(), 32), unusedPort(t)
		script := "SPARK_LOCAL_DIRS=" + disk.Dir + "\nSPARK_SHUFFLE_OPTS='" + e2e.QuickJVM + "'\n"
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, withEnvScript(t, s, script))
		w := c.RestartWith(t, c.Workers[0], "--spark-shuffle-service", "--spark-shuffle-port", port)
		awaitShuffleService(t, c, w, 1)
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{
			"spark.shuffle.service.enabled": "true", "spark.shuffle.service.port": port, "spark.cores.max": "1",
			"spark.shuffle.readHostLocalDisk": "false", // or executors would bypass the service
		})
		awaitFiles := func(pattern string, want int) {
			t.Helper()
			e2e.Eventually(t, e2e.SparkWithin, fmt.Sprintf("%d files match %s", want, pattern), func() string {
				if found, _ := filepath.Glob(disk.Dir + "/*/scratch/*/blockmgr-*/*/" + pattern); len(found) != want {
					return fmt.Sprint(found)
				}
				return ""
			})
		}
		d.Want(t, `import pyspark
cached = sc.range(100, numSlices=2).repartition(2).persist(pyspark.StorageLevel.DISK_ONLY)
cached.sum()`, "4950")
		awaitFiles("rdd_*", 2)

		t.Log("the executor dies after a restart of its worker")
		c.Control(t, w, "restart").WantCode(t, 0)
		e2e.OpenProc(t, c.Describe(t, d.App).Executors[0].PID).Kill9(t)
		awaitFiles("rdd_*", 0)
		awaitFiles("shuffle_*.data", 2)
		d.Want(t, "cached.sum()", "4950")
		awaitFiles("shuffle_*.data", 2) // not recomputed

		t.Log("its replacement fills the volume")
		d.Eval(t, `import os
sc.range(1, numSlices=1).foreach(lambda _: os.system('[ $HEARTH_EXECUTOR_ID != 1 ] || head -c 40M /dev/zero >$SPARK_LOCAL_DIRS/f'))`)
		awaitFiles("shuffle_*.data", 0)
		d.Want(t, "cached.sum()", "4950")
		if got := c.Run(t, "job", "show", string(d.App), "-o", "wide").Stdout; !strings.Contains(got, "filled the volume of") {
			t.Errorf("got %s, want an executor that has filled %s", got, disk.Dir)
		}
		d.Finish(t, c)
	})
}
