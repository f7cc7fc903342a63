//go:build e2e && spark

package e2e

import "testing"

// CometSpark is the Spark release of docs/users/integrations/comet.md.
const CometSpark = "4.1.4"

// CometJar returns the path of the jar in tools/jars.txt, which it downloads on first use.
func CometJar(t *testing.T) string {
	t.Helper()
	return Glob(t, RunInstaller(t, "tools/install-jars.sh"), "org/apache/datafusion/comet-*/1.2.0/*.jar")[0]
}
