//go:build e2e && spark

package spark

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// A JVM silently ignores a class cache that does not fit, so the other tests would only become slower, and would no
// longer test the default. The rig has Spark at another path than the one at which the cache was created.
func TestSparkResources_HarnessesShareClassCache(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		task := fmt.Sprintf(`sc.parallelize([0], 1).map(lambda _: [
			type(__import__("pyspark").__loader__).__name__,
			%q in open("/proc/%%s/maps" %% open(f"/proc/{os.getppid()}/stat").read().split()[3]).read(),
		]).first()`, filepath.Base(e2e.PrebuiltCaches())) // the JVM is the parent of PySpark's daemon
		const want = `["SparkImporter",true]`
		t.Run("cluster", func(t *testing.T) {
			c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
			s.StartDriver(t, e2e.SparkURL(c.Masters...), nil).Want(t, task, want)
		})
		t.Run("rig", func(t *testing.T) {
			r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
			r.spark().StartDriver(t, r.sparkURL(), r.sparkConf(t, nil)).Want(t, task, want)
		})
	})
}
