package archtest

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// testNames finds names such as `raftnode.TestSimX_Y`, `workerd/supervisor.FuzzFrame` or
// `TestApply_GoldenLog` in documents. The groups are the directory, if there is one, and the name.
var testNames = regexp.MustCompile("`(?:([a-z][a-z0-9/-]*)\\.)?((?:Test|Fuzz|Benchmark)[A-Z]\\w*)`")

func TestDocs_NamedTestsExist(t *testing.T) {
	tests := testsByDir(t)
	tests[""] = slices.Concat(slices.Collect(maps.Values(tests))...)
	tests[""] = append(tests[""], "TestSim") // the prefix of simulations
	var documents []string
	for _, pattern := range []string{"docs/*.md", "docs/*/*.md", "docs/*/*/*.md", "*/*/DESIGN.md"} {
		matches, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		documents = append(documents, matches...)
	}
	for _, path := range documents {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range testNames.FindAllStringSubmatch(string(text), -1) {
			dir, name := m[1], m[2]
			if !slices.Contains(tests[dir], name) {
				t.Errorf("%s names %s, which does not exist", filepath.Base(path), m[0])
			}
		}
	}
}

func TestReadme_ShowsMakeDemoAndMakeTestTogether(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`(?m)^make demo( .*)?\nmake test( .*)?$`).Match(text) {
		t.Error("README.md must have a line `make demo` and then a line `make test`, the first commands of a newcomer")
	}
}

var testFuncs = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)[A-Za-z0-9_]*)\(`)

// testsIn lists the tests in dir, regardless of build tags.
func testsIn(t *testing.T, dir string) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]bool{}
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range testFuncs.FindAllSubmatch(text, -1) {
			out[string(m[1])] = true
		}
	}
	return out
}
