//go:build e2e && spark

package e2e

import (
	"testing"

	"github.com/hearthd/hearth/spark/comet"
)

// CometSpark is a Spark release that --accelerator comet supports.
const CometSpark = "4.1.4"

// CometJar returns the path of the jar in tools/jars.txt, which it downloads on first use.
func CometJar(t *testing.T) string {
	t.Helper()
	return Glob(t, RunInstaller(t, "tools/install-jars.sh"), "org/apache/datafusion/*/*/"+comet.JarName)[0]
}

// CometMirror returns the variable with which a worker takes that jar from this machine instead of Maven Central.
func CometMirror(t *testing.T) string {
	t.Helper()
	return Key("spark.maven_repository", "file://"+RunInstaller(t, "tools/install-jars.sh"))
}
