//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

// driverVariable makes the test binary run driverMain.
const driverVariable = "E2E_DRIVERS"

// binaryVariable names a prebuilt binary to test, such as a packaged one.
const binaryVariable = "HEARTH_E2E_BINARY"

// Binary is the path of the binary under test. Main sets it.
var Binary string

// Main runs the tests of a package and returns the exit code for TestMain. It builds the binary
// first, unless HEARTH_E2E_BINARY names one, and checks for leaked goroutines afterwards. The tests
// do not see the caller's environment; see resetEnvironment.
func Main(m *testing.M) int {
	if how := os.Getenv(driverVariable); how != "" {
		return driverMain(how)
	}
	letChildrenReceiveSIGINT()
	resetEnvironment()
	dir, err := os.MkdirTemp("", "hearth-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	defer removeTempLinks()
	if err := makeBinary(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if code := m.Run(); code != 0 {
		return code
	}
	if err := goleak.Find(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// letChildrenReceiveSIGINT is for a test binary that a script has started in the background. The shell makes
// it ignore SIGINT, and the programs that the tests interrupt would inherit that. A handler is not inherited.
func letChildrenReceiveSIGINT() {
	if signal.Ignored(os.Interrupt) {
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}
}

// removeTempLinks removes the links that killed workers have left to their tests' directories.
func removeTempLinks() {
	for _, pattern := range []string{"/run/hearth-*", "/tmp/hearth-*"} {
		links, _ := filepath.Glob(pattern)
		for _, link := range links {
			target, _ := os.Readlink(link)
			if _, err := os.Stat(filepath.Dir(target)); err != nil && strings.HasPrefix(target, os.TempDir()) {
				_ = os.Remove(link)
			}
		}
	}
}

// makeBinary puts the binary under test into dir, named hearth.
func makeBinary(dir string) error {
	Binary = filepath.Join(dir, "hearth")
	if given := os.Getenv(binaryVariable); given != "" {
		path, err := filepath.Abs(given)
		if err != nil {
			return err
		}
		// A link, because the systemd tests install the binary later.
		return os.Symlink(path, Binary)
	}
	args := append([]string{"build"}, BuildFlags...)
	build := exec.Command("go", append(args, "-o", Binary, "github.com/hearthd/hearth/cmd/hearth")...)
	build.Stdout, build.Stderr = os.Stderr, os.Stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("build hearth: %w", err)
	}
	return nil
}

// NumberFrom reads a count from the environment.
func NumberFrom(t testing.TB, name string, otherwise int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s is %q, want a number of at least 1", name, text)
	}
	return n
}
