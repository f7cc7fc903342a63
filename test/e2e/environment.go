//go:build e2e

package e2e

import (
	"os"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/config"
)

// inheritedVariable matches the names of the caller's variables that the tests keep.
var inheritedVariable = regexp.MustCompile(`^(` + strings.Join([]string{
	// The user, and the tools that the user has chosen.
	`PATH|HOME|USER|LOGNAME|TMPDIR|XDG_(CACHE|CONFIG)_HOME|JAVA_HOME|PYENV_\w+|GO[A-Z0-9]+|CGO_\w+|CC`,
	// How to reach the package registries, from which some tests install tools.
	`(?i:(https?|all|no)_proxy)|SSL_CERT_(FILE|DIR)|\w+_CA_BUNDLE|GIT_SSL_CAINFO|PIP_\w+|MAVEN_\w+|CONDARC|MAMBA_\w+`,
	`UV_(\w*INDEX\w*|NATIVE_TLS|HTTP_TIMEOUT)`,
	// The parameters of the tests.
	`HEARTH_(E2E_\w+|BENCH_\w+|CHAOS\w*|SOAK|TEST_TIMED|TEST_FULL|WEB_SHOTS)|UPDATE`,
}, "|") + `)$`)

// resetEnvironment gives the tests the same environment whoever calls them. Their daemons, jobs and simulated hosts
// inherit it, so a developer's SPARK_HOME, HADOOP_CONF_DIR, JAVA_TOOL_OPTIONS or TZ would change what is tested.
// A test that needs such a variable sets it with t.Setenv.
func resetEnvironment() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if !inheritedVariable.MatchString(name) {
			os.Unsetenv(name)
		}
	}
	os.Setenv("LANG", "C.UTF-8")
	os.Setenv("SHELL", "/bin/bash")
	os.Setenv("TERM", "xterm")
	os.Setenv("PYTHONUNBUFFERED", "1")        // tests wait for lines in the logs of Python programs
	os.Setenv("PYTHONDONTWRITEBYTECODE", "1") // all tests share the installations of Spark
}

// CleanEnv returns the test's environment without the tests' parameters and the developer's login, plus extra.
func CleanEnv(extra ...string) []string {
	var env []string
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "HEARTH_") || strings.HasPrefix(kv, config.EnvPrebuiltCaches+"=") {
			env = append(env, kv)
		}
	}
	// Even root cannot create this directory, as the go command would for its telemetry.
	return append(append(env, "XDG_CONFIG_HOME=/proc/nonexistent"), extra...)
}

// PrebuiltCaches returns the directory that ShareStartupCaches has given to the test's workers, or "".
func PrebuiltCaches() string { return os.Getenv(config.EnvPrebuiltCaches) }
