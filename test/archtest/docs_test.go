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

// The site leaves out the internals.
func TestDocs_NavigationHasEveryPage(t *testing.T) {
	var listed []string
	for _, page := range regexp.MustCompile(`\S+\.md`).FindAllString(readText(t, "mkdocs.yml"), -1) {
		listed = append(listed, "docs/"+page)
	}
	listed = append(listed, slices.Concat(glob("docs/internals/*.md"), glob("docs/internals/*/*.md"))...)
	if diff := cmp.Diff(slices.Sorted(slices.Values(docPages())), slices.Sorted(slices.Values(listed))); diff != "" {
		t.Errorf("the navigation differs from the pages (-docs +mkdocs.yml):\n%s", diff)
	}
}

// Messages, help texts and comments name pages by their paths.
func TestDocs_PagesNamedInCodeExist(t *testing.T) {
	pages := docPages()
	for _, match := range gitGrep(t, `docs/[a-z0-9/-]+\.md`) {
		if file, page, _ := strings.Cut(match, ":"); !slices.Contains(pages, page) {
			t.Errorf("%s names %s, which does not exist", file, page)
		}
	}
}

// gitGrep returns "FILE:MATCH" for each match of an extended regular expression in the files that paths select.
func gitGrep(t *testing.T, pattern string, paths ...string) []string {
	t.Helper()
	grep := exec.Command("git", append([]string{"grep", "--no-index", "--exclude-standard", "-IoE", pattern, "--"}, paths...)...)
	grep.Dir = root
	out, err := grep.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

// Messages in Go, Python and Java, and the web UI, link to the site.
func TestDocs_LinksToTheSiteResolve(t *testing.T) {
	for _, match := range gitGrep(t, `hearthd\.github\.io/hearth/[a-z0-9/-]+/(#[a-z0-9_-]+)?`) {
		file, link, _ := strings.Cut(match, ":hearthd.github.io/hearth/")
		dir, anchor, _ := strings.Cut(link, "#")
		page := "docs/" + strings.TrimSuffix(dir, "/") + ".md"
		if !slices.Contains(docPages(), page) || strings.HasPrefix(dir, "internals/") {
			t.Errorf("%s links to %s, which is not on the site", file, link)
		} else if anchor != "" && !slices.Contains(anchorsIn(t, filepath.Join(root, page)), anchor) {
			t.Errorf("%s links to %s, which is not a heading", file, link)
		}
	}
}

// The tests that run the manual's code blocks are slow, so this test notices a renamed heading before they do. It
// finds the headings that are written as "## Title" or passed directly to a common helper, and accepts them on any page.
func TestDocs_HeadingsNamedInTestsExist(t *testing.T) {
	var headings []string
	for _, page := range slices.Concat(docPages(), glob("README.md"), glob("deploy/README.md"), glob("examples/*/README.md")) {
		for _, m := range headingLine.FindAllStringSubmatch(readText(t, page), -1) {
			headings = append(headings, m[1])
		}
	}
	const pattern = `("## |(block|Blocks|[dh]\.Step|[^a-zA-Z]step|hostsStep|keepaliveStep|guide)\((t, )?")[A-Z0-9][^"]*"`
	for _, match := range gitGrep(t, pattern, "test/e2e/*.go", "test/bench/*.go") {
		file, _, _ := strings.Cut(match, ":")
		if heading := strings.TrimPrefix(strings.Split(match, `"`)[1], "## "); !slices.Contains(headings, heading) {
			t.Errorf("%s reads the section %q, which no page has", file, heading)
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
