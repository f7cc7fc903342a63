//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// clusterOf starts a cluster with policy=fair and no Spark properties, whose worker offers the given cores.
func clusterOf(t *testing.T, s e2e.SparkInstall, cores int) *e2e.Cluster {
	t.Helper()
	t.Setenv("JAVA_TOOL_OPTIONS", e2e.QuickJIT)
	return e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: cores, Memory: "1024g"}, s)
}

// sparkSubmitWithFile returns the environment and the start of the command that the users' guide gives for client mode.
func sparkSubmitWithFile(t *testing.T, c *e2e.Cluster, s e2e.SparkInstall) (env, command []string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "spark.conf")
	c.Run(t, "spark", "properties", "--out", path).WantCode(t, 0)
	return []string{"SPARK_HOME=" + s.Home, "SPARK_LOCAL_IP=" + s.Host}, []string{s.Home + "/bin/spark-submit", "--properties-file", path}
}

func connectEnv(c *e2e.Cluster) []string {
	return []string{fmt.Sprintf("SPARK_REMOTE=sc://%s/;user_id=%s", c.Masters[0].SparkConnect, ann)}
}

// wantPartitions runs partitions.py on a worker that has eight cores for executors.
func wantPartitions(t *testing.T, env, command []string, more ...string) {
	t.Helper()
	job := e2e.StartLogged(t, "partitions.py", env, append(command, e2e.SparkTestdata(t, "partitions.py"), t.TempDir(), "8")...)
	log := job.Succeed(t)
	for _, want := range append(more,
		"range: 8", "small files: 8", "a shuffle keeps a partition for each core: True", "slow UDF: 8 files",
		"tiny table: 8 files", "the user's partitions: 7 files",
	) {
		if !slices.Contains(strings.Split(log, "\n"), want) {
			t.Errorf("the output lacks %q", want)
		}
	}
}

func TestSparkDefaults_WorkIsSplitForTheCoresThatTheJobMayGet(t *testing.T) {
	rdds := []string{"RDD: 8", "reduceByKey: 500"}
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		t.Run("spark-submit", func(t *testing.T) {
			env, command := sparkSubmitWithFile(t, clusterOf(t, s, 8), s)
			wantPartitions(t, env, command, rdds...)
		})
		t.Run("hearth spark submit", func(t *testing.T) {
			c := clusterOf(t, s, 9)
			wantPartitions(t, c.Env(c.MasterList), []string{e2e.Binary, "spark", "submit", "--follow"}, rdds...)
		})
	})
}

func TestSparkDefaults_ConnectSplitsWorkForTheCoresThatItMayGet(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		c := clusterOf(t, s, 9)
		wantPartitions(t, connectEnv(c), []string{e2e.ConnectPython(t)})
		c.KillAll(t) // the server
	})
}

// The driver only plans, so it starts no more than its first executor.
func TestSparkDefaults_ParallelismFollowsAGrowingCluster(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c, input := clusterOf(t, s, 16), t.TempDir()
		for n := range 400 {
			if err := os.WriteFile(filepath.Join(input, fmt.Sprint(n, ".txt")), []byte("line\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		env, command := sparkSubmitWithFile(t, c, s)
		s.Env = env
		noTotal := e2e.SparkConf{"spark.cores.max": ""}
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.ReadSparkConf(t, command[len(command)-1], noTotal))
		splits := fmt.Sprintf("[sc.defaultParallelism, sql().read.text(%q).rdd.getNumPartitions()]", input)
		d.Want(t, splits, "[16,16]")

		c.AwaitWorker(t, c.RestartWith(t, c.Workers[0], "--cores", "200"), model.WorkerAlive)
		e2e.Eventually(t, e2e.SparkWithin, "files are split for all cores, and collections for at most 96", func() string {
			return strings.TrimPrefix(d.Eval(t, splits), "[96,200]")
		})

		d.Eval(t, "sc.stop()")
		d.StartContext(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{"spark.dynamicAllocation.maxExecutors": "5"})
		d.Want(t, splits, "[20,20]")
		d.Eval(t, "sc.stop()")
		d.StartContext(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{"spark.default.parallelism": "40"})
		d.Want(t, splits, "[40,40]")
		d.Finish(t, c)
	})
}

func TestSparkTools_XGBoost(t *testing.T) {
	python := e2e.PythonEnv(t, "xgboost") + "/bin/python"
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		env, command := sparkSubmitWithFile(t, clusterOf(t, s, 4), s) // two executors of two cores
		job := e2e.StartLogged(t, "train.py", append(env, "PYSPARK_PYTHON="+python), append(command, e2e.SparkTestdata(t, "train.py"))...)
		wantMatches(t, job.Succeed(t), "correct predictions: 300", "are added and removed as needed")
	})
}

func TestSparkAllocation_BarrierStageFeedsAShuffle(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		env, command := sparkSubmitWithFile(t, clusterOf(t, s, 3), s) // executors of two cores and of one
		job := e2e.StartLogged(t, "barrier_shuffle.py", env, append(command, e2e.SparkTestdata(t, "barrier_shuffle.py"))...)
		wantMatches(t, job.Succeed(t), "groups: 2")
	})
}
