//go:build e2e && spark

package spark

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/spark/jvm"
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

// The blocks have the same sizes as without the agent, which also works on a release that Hearth does not know.
func TestSparkJava_KryoReportsAFullDiskWithEveryCodec(t *testing.T) {
	forEveryRelease(t, func(t *testing.T, s e2e.SparkInstall) {
		untested := patchSpark(t, s, "spark-version-info.properties", "version="+s.Version, "version=9.9.0")
		results := func(features ...jvm.Feature) string {
			var args []string
			for _, pkg := range []string{"java.lang.invoke", "java.nio", "java.util", "sun.nio.ch"} { // for Kryo
				args = append(args, "--add-opens=java.base/"+pkg+"=ALL-UNNAMED")
			}
			args = append(args, jvm.AgentOption(agentJar(t), features...), janino, e2e.SparkTestdata(t, "FullDisk.java"), "FullDisk")
			out := startJava(t, s, untested, args...).Succeed(t)
			return strings.Join(regexp.MustCompile(`\w+: \d+ bytes, .*`).FindAllString(out, -1), "\n")
		}
		stock := results()
		t.Logf("without the agent:\n%s", stock)
		wantMatches(t, stock, `lz4: \d+ bytes, [1-9]\d* unreported`)
		want := regexp.MustCompile(`\d+ unreported`).ReplaceAllString(stock, "0 unreported")
		if got := results(jvm.Kryo); got != want {
			t.Errorf("got:\n%s\nwant:\n%s", got, want)
		}
	})
}

// Each partition is smaller than one of LZ4's blocks, so nothing is written before its stream is closed.
func TestSparkAllocation_FullDiskDropsNoRows(t *testing.T) {
	const (
		setUp    = "from pyspark import StorageLevel; rows = sc.range(1000, numSlices=1)"
		cached   = "rows.map(str).persist(StorageLevel.DISK_ONLY).count()"
		shuffled = "rows.map(lambda n: (n, n)).partitionBy(1).count()"
	)
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		path := filepath.Join(t.TempDir(), "spark.conf")
		c.Run(t, "spark", "properties", "--out", path).WantCode(t, 0)
		conf := e2e.ReadSparkConf(t, path, e2e.SparkConf{"spark.cores.max": "1", "spark.io.compression.codec": "lz4"})
		disk := e2e.MountVolume(t, t.TempDir(), 8)
		s.Env = append(s.Env, "SPARK_LOCAL_DIRS="+disk.Dir) // of the driver
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), conf)
		d.Eval(t, setUp)
		d.Want(t, shuffled, "1000")
		// Unlike a full volume, this limit leaves room for the shuffle's index, and the worker does not react to it.
		limit := &unix.Rlimit{Cur: 100, Max: 100}
		if err := unix.Prlimit(c.Describe(t, d.App).Executors[0].PID, unix.RLIMIT_FSIZE, limit, nil); err != nil {
			t.Fatal(err)
		}
		wantTraceback(t, d, shuffled, "File too large")
		wantTraceback(t, d, cached, "File too large")

		t.Log("the driver runs the tasks")
		d.Eval(t, "sc.stop()")
		d.StartContext(t, "local", nil)
		d.Eval(t, setUp)
		d.Want(t, cached, "1000")
		disk.Fill(t)
		wantTraceback(t, d, cached, "No space left on device")
	})
}
