//go:build e2e && spark

package e2e

import (
	"os"
	"testing"
)

// standaloneVariable names the Spark release whose stock Standalone cluster Hearth is compared with.
const standaloneVariable = "HEARTH_E2E_STANDALONE"

// StandaloneInstall returns the release to compare with, and skips the test if none is selected.
func StandaloneInstall(t *testing.T) SparkInstall {
	t.Helper()
	version := os.Getenv(standaloneVariable)
	if version == "" {
		t.Skipf("%s is not set: run make spark-doctests, make spark-compat or make -C test/bench spark",
			standaloneVariable)
	}
	return FindSpark(t, version)
}

// StartMaster starts Spark's own master.
func (s SparkInstall) StartMaster(t testing.TB, conf SparkConf, port string) *LoggedProcess {
	t.Helper()
	return s.Start(t, conf, "spark-class", "org.apache.spark.deploy.master.Master", "--host", s.Host, "--port", port, "--webui-port", "0")
}

// StartWorker starts Spark's own worker.
func (s SparkInstall) StartWorker(t testing.TB, conf SparkConf, url string) *LoggedProcess {
	t.Helper()
	return s.Start(t, conf, "spark-class", "org.apache.spark.deploy.worker.Worker", "--host", s.Host, "--webui-port", "0",
		"--cores", "4", "--memory", "4g", "--work-dir", t.TempDir(), url)
}

// WorkerRegistered is what a Standalone worker logs once it has a master.
const WorkerRegistered = "Successfully registered with master"
