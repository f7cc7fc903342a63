//go:build e2e && spark

package spark

import (
	"os"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// The submitter has no account on the workers, and neither have the shuffle service and the archive's JVM.
func TestSparkDeployment_OwnerWithoutAccount(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		e2e.UnshareStartupCaches(t)
		r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
		h := r.hosts[0]
		h.shell(t, "root", "mount --bind "+fakeNice(t, r.tempDir(t))+" /usr/bin/nice") // only on this host
		h.shell(t, "root", `sed -i 's/class_sharing = false/shuffle_service = true/' /etc/hearth/worker.hcl
			hearth worker restart --data-dir /var/lib/hearth-worker`)
		e2e.Eventually(t, 2*e2e.SparkWithin, "the archive and the shuffle service are ready", func() string {
			log := h.worker.Log(t)
			if strings.Contains(log, "will start without a") || strings.Contains(log, "[ERROR]") {
				t.Fatal(log)
			}
			service, _ := os.ReadFile(h.path("/var/lib/hearth-work/shuffle-service/stderr")) // retried
			if !strings.Contains(log, "class cache is ready") || !strings.Contains(string(service), "Shuffle service listening") {
				return "not yet"
			}
			return ""
		})
		d := r.spark().StartDriver(t, r.sparkURL(), r.sparkConf(t, e2e.SparkConf{
			"spark.executorEnv.HEARTH_REQUIRE":                "host=" + h.name,
			"spark.cores.max":                                 "1",
			"spark.shuffle.service.enabled":                   "true",
			"spark.shuffle.service.removeShuffle":             "true",  // makes Spark chmod its directories
			"spark.shuffle.readHostLocalDisk":                 "false", // or executors would bypass the service
			"spark.stage.maxConsecutiveAttempts":              "1",     // or a failed fetch would go unnoticed
			"spark.dynamicAllocation.enabled":                 "true",
			"spark.dynamicAllocation.shuffleTracking.enabled": "false",
			"spark.dynamicAllocation.executorIdleTimeout":     "2s",
		}))
		d.Eval(t, `
import pwd
pids = sc.parallelize([0], 1).map(lambda _: (pwd.getpwuid(os.getuid()).pw_name, os.getpid())).reduceByKey(max)
first = pids.collect()`)
		d.Want(t, "first[0][0]", `"`+rigSubmitter+`-token"`)
		d.Want(t, `sc.parallelize([0], 1).map(lambda _: type(__import__("pyspark").__loader__).__name__).first()`, `"SparkImporter"`)
		d.AwaitExecutors(t, 0)
		d.Want(t, "pids.collect() == first", "true")
	})
}
