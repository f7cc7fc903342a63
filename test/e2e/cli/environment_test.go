//go:build e2e

package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// The test runs itself again, as a developer with a Spark installation of their own would.
func TestHarness_HidesCallersEnvironment(t *testing.T) {
	const inner, mark = "HEARTH_E2E_INNER", "/from-the-caller"
	if os.Getenv(inner) != "" {
		if env := e2e.StartLogged(t, "env", nil, "env").Succeed(t); strings.Contains(env, mark) {
			t.Errorf("a test's process has the caller's variables:\n%s", env)
		}
		return
	}
	env := []string{inner + "=1", "HEARTH_E2E_BINARY=" + e2e.Binary}
	for name := range strings.FieldsSeq(`SPARK_HOME SPARK_CONF_DIR HADOOP_CONF_DIR YARN_CONF_DIR PYSPARK_PYTHON PYTHONPATH
		JAVA_TOOL_OPTIONS _JAVA_OPTIONS CLASSPATH KRB5_CONFIG AWS_PROFILE GOOGLE_APPLICATION_CREDENTIALS VIRTUAL_ENV TZ LC_ALL
		XDG_STATE_HOME HEARTH_MASTERS HEARTH_TEST_SPARK_PREBUILT_CACHES`) {
		env = append(env, name+"="+mark)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	out := e2e.StartLogged(t, "the inner test", env, self, "-test.v", "-test.run=^"+t.Name()+"$").Succeed(t)
	if !strings.Contains(out, "--- PASS: "+t.Name()) {
		t.Errorf("the inner test has not run:\n%s", out)
	}
}
