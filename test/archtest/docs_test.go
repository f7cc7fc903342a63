package archtest

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// testNames finds names such as `raftnode.TestSimX_Y`, `workerd/supervisor.FuzzFrame` or
// `TestApply_GoldenLog` in documents. The groups are the directory, if there is one, and the name.
var testNames = regexp.MustCompile("`(?:([a-z][a-z0-9/-]*)\\.)?((?:Test|Fuzz|Benchmark)[A-Z]\\w*)`")

func TestDocs_NamedTestsExist(t *testing.T) {
	tests := testsByDir(t)
	tests[""] = slices.Concat(slices.Collect(maps.Values(tests))...)
	tests[""] = append(tests[""], "TestSim") // the prefix of simulations
	for _, path := range append(docPages(), glob("*/*/DESIGN.md")...) {
		text := readText(t, path)
		for _, m := range testNames.FindAllStringSubmatch(text, -1) {
			dir, name := m[1], m[2]
			if !slices.Contains(tests[dir], name) {
				t.Errorf("%s names %s, which does not exist", filepath.Base(path), m[0])
			}
		}
	}
}

// glob returns the paths, relative to the repository, that match a pattern.
func glob(pattern string) []string {
	matches, _ := fs.Glob(os.DirFS(root), pattern) // the patterns are valid
	return matches
}

func docPages() []string {
	return slices.Concat(glob("docs/*.md"), glob("docs/*/*.md"), glob("docs/*/*/*.md"))
}

// readText returns the content of a file whose path is relative to the repository.
func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The decision records have their own index.
func TestDocs_NavigationHasEveryPage(t *testing.T) {
	var listed []string
	for _, page := range regexp.MustCompile(`\S+\.md`).FindAllString(readText(t, "mkdocs.yml"), -1) {
		listed = append(listed, "docs/"+page)
	}
	listed = append(listed, glob("docs/internals/adr/0*.md")...)
	if diff := cmp.Diff(slices.Sorted(slices.Values(docPages())), slices.Sorted(slices.Values(listed))); diff != "" {
		t.Errorf("the navigation differs from the pages (-docs +mkdocs.yml):\n%s", diff)
	}
}

// Messages, help texts and comments name pages by their paths.
func TestDocs_PagesNamedInCodeExist(t *testing.T) {
	grep := exec.Command("git", "grep", "--no-index", "--exclude-standard", "-IoE", `docs/[a-z0-9/-]+\.md`)
	grep.Dir = root
	out, err := grep.Output()
	if err != nil {
		t.Fatal(err)
	}
	pages := docPages()
	for match := range strings.FieldsSeq(string(out)) {
		if file, page, _ := strings.Cut(match, ":"); !slices.Contains(pages, page) {
			t.Errorf("%s names %s, which does not exist", file, page)
		}
	}
}

func TestReadme_ShowsMakeDemoAndMakeTestTogether(t *testing.T) {
	if !regexp.MustCompile(`(?m)^make demo( .*)?\nmake test( .*)?$`).MatchString(readText(t, "README.md")) {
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
