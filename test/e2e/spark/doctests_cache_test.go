//go:build e2e && spark

package spark

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// stockSources are the files that start stock Spark and run its doctests.
var stockSources = []string{
	"test/e2e/environment.go", "test/e2e/logged.go", "test/e2e/spark.go", "test/e2e/spark_connect.go", "test/e2e/spark_standalone.go",
	"test/e2e/spark/doctests*_test.go",
	"test/e2e/testdata/spark/doctests.py", "test/e2e/testdata/spark/driver.py", "test/e2e/testdata/spark/log4j2.properties",
}

// stockDoctests is one session of stock Spark. No change to Hearth affects its results, so they are cached in
// .cache/doctests, and the session starts only when one is missing.
type stockDoctests struct {
	inputs string // everything that can change a result, except stockSources and modules
	start  func() *e2e.SparkDriver

	driver *e2e.SparkDriver
	// modules are those that have been asked for. A module can leave tables behind, so its results also depend on
	// the earlier ones. The driver has run the first ran of them.
	modules []string
	ran     int
}

// results returns the results of the session's next module. They stay in the cache only if t passes, so that a
// disturbed run of stock Spark cannot fail later runs too.
func (s *stockDoctests) results(t *testing.T, module string) (results doctestResults) {
	t.Helper()
	s.modules = append(s.modules, module)
	path := e2e.RepoPath(".cache/doctests/" + module + "-" + e2e.Digest(t, fmt.Sprint(s.inputs, s.modules), stockSources...) + ".json")
	if data, err := os.ReadFile(path); err == nil && json.Unmarshal(data, &results) == nil {
		t.Logf("stock Spark's results are from %s", path)
	} else {
		if s.driver == nil {
			s.driver = s.start()
		}
		for ; s.ran < len(s.modules); s.ran++ {
			results = runDoctests(t, s.driver, s.modules[s.ran])
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			os.Remove(path)
			return
		}
		data, err := json.Marshal(results)
		if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o644)); err != nil {
			t.Error(err)
		}
	})
	return results
}

// stockInputs describes what stock Spark's results depend on in every mode. The caller's environment is not among
// these things, because the harness drops it.
func stockInputs(t *testing.T, s e2e.SparkInstall) string {
	t.Helper()
	const describeHost = `"${JAVA_HOME:+$JAVA_HOME/bin/}java" -version; id -u; cksum /etc/localtime || true`
	return fmt.Sprintln(
		hashInstallation(t, s.Home), stockDoctestConf(t), runtime.GOARCH, runtime.NumCPU(),
		e2e.StartLogged(t, "host", nil, "sh", "-ec", describeHost).Succeed(t),
		describePython(t, "python3"), describePython(t, e2e.ConnectPython(t)),
	)
}

// describePython returns the version of an interpreter and of its packages. Hearth's own package is left out, because
// its version changes with every commit, and stock Spark's client does not import it.
func describePython(t *testing.T, python string) string {
	t.Helper()
	return e2e.StartLogged(t, python, nil, python, "-c", `import importlib.metadata as m, sys
print(sys.version, sorted(f"{d.name} {d.version}" for d in m.distributions() if d.name != "hearth-spark"))`).Succeed(t)
}

// hashInstallation hashes the contents of Spark's files, so that an identical installation keeps its results.
func hashInstallation(t *testing.T, home string) string {
	t.Helper()
	hash, files := sha256.New(), os.DirFS(home)
	err := fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasSuffix(path, ".pyc") {
			return err
		}
		data, err := fs.ReadFile(files, path)
		fmt.Fprintln(hash, path, len(data))
		hash.Write(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", hash.Sum(nil))
}
