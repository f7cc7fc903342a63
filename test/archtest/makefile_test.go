package archtest

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// go test succeeds when -run matches nothing, so a rename could silently disable a make target.
func TestMakefile_PatternsMatchTests(t *testing.T) {
	tests := testsByDir(t)
	for _, name := range []string{"Makefile", "deploy/Makefile", "test/bench/Makefile", "test/e2e/Makefile", "tools/hunt.sh"} {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		for _, pattern := range stalePatterns(strings.ReplaceAll(string(text), ".TestGoFiles", ""), tests) {
			t.Errorf("%s: %s matches no test", name, pattern)
		}
	}
}

// testsByDir returns the names of all tests, by directory.
func testsByDir(t *testing.T) map[string][]string {
	t.Helper()
	tests := map[string][]string{}
	err := fs.WalkDir(os.DirFS(root), ".", func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		if dir != "." && strings.HasPrefix(d.Name(), ".") {
			return fs.SkipDir
		}
		for name := range testsIn(t, filepath.Join(root, dir)) {
			tests[dir] = append(tests[dir], name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return tests
}

func TestMakefile_RejectsWrongParameters(t *testing.T) {
	for args, want := range map[string]string{
		"hunt BUDGT=1m":                "BUDGT is not a parameter",
		"ci FAILED=yes":                "FAILED=yes: must be 1 or empty",
		"ci STEPS=race":                "race is not a step of make ci",
		"check-all SHARD=spark":        "spark is not a shard of make check-all",
		"-C test/e2e short SECURE=no":  "SECURE=no: must be 1 or empty",
		"-C test/bench run PAIRS=many": "PAIRS=many: must be a whole number",
	} {
		out, err := dryRun(strings.Fields(args)...)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("make %s: got %v, %q, want an error with %q", args, err, out, want)
		}
	}
}

// dryRun returns the output of make -n, without the parameters of the make that runs this test.
func dryRun(args ...string) (string, error) {
	out, err := dryRunCommand(args...).CombinedOutput()
	return string(out), err
}

func dryRunCommand(args ...string) *exec.Cmd {
	cmd := exec.Command("make", append([]string{"-n", "--no-print-directory", "-C", root}, args...)...)
	for _, entry := range os.Environ() {
		if goEnvironment.MatchString(entry) {
			cmd.Env = append(cmd.Env, entry)
		}
	}
	return cmd
}

// goEnvironment matches the variables that go list needs to find itself, its modules and its cache.
var goEnvironment = regexp.MustCompile(`^(PATH|HOME|XDG_\w+|GO\w+)=`)

func TestMakefile_DetectsStalePatterns(t *testing.T) {
	tests := map[string][]string{"a": {"TestA_One", "TestA_Two"}, "b": {"TestB_One"}}
	for line, want := range map[string][]string{
		"TESTS ?= TestA_|TestB_|TestC_":        {"TestC_"},
		"-run 'TestA_(One|Gone)' ./a/":         {"TestA_Gone"},
		"-run '^(TestA_On|TestA_Two)$$' ./a":   {"TestA_On$"},
		"-run 'TestA_|TestB_' \\\n -v ./a/...": {"TestB_"},
	} {
		if diff := cmp.Diff(want, stalePatterns(line, tests)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", line, diff)
		}
	}
}

// stalePatterns returns the alternatives of test name patterns that match no test. If a command
// lists packages, only their tests count. tests maps package directories to test names.
func stalePatterns(makefile string, tests map[string][]string) (stale []string) {
	// Matches TestName, Test(A|B)Suffix and (TestA|TestB), each with an optional end anchor.
	pattern := regexp.MustCompile(`(\bTest\w*)?\(([\w|]+)\)(\w*\$?)|\bTest[A-Z]\w*\$?`)
	packageArg := regexp.MustCompile(`\s\./(\w+(?:/[\w.]+)*)`)
	for line := range strings.Lines(strings.ReplaceAll(makefile, "\\\n", " ")) {
		args := packageArg.FindAllStringSubmatch(line, -1)
		var candidates []string
		for dir, names := range tests {
			if args == nil || slices.ContainsFunc(args, func(m []string) bool { return matches(m[1], dir) }) {
				candidates = append(candidates, names...)
			}
		}
		for _, m := range pattern.FindAllStringSubmatch(line, -1) {
			for alternative := range strings.SplitSeq(m[2], "|") {
				name := m[0]
				if alternative != "" {
					name = m[1] + alternative + m[3]
				}
				if strings.HasPrefix(name, "Test") && !slices.ContainsFunc(candidates, regexp.MustCompile(name).MatchString) {
					stale = append(stale, name)
				}
			}
		}
	}
	return stale
}
