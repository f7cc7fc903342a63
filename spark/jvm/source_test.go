package jvm

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestSource_IncludesEveryFile(t *testing.T) {
	all, _ := fs.Glob(embedded, "*/*.java")
	var included []string
	for _, file := range all {
		_, sources := Class(strings.TrimSuffix(path.Base(file), ".java")).layout()
		included = append(included, sources...)
	}
	slices.Sort(included)
	if included = slices.Compact(included); !slices.Equal(included, all) {
		t.Errorf("the classes include %q, want %q", included, all)
	}
	for _, file := range StartupFiles("4.3.0") {
		if len(file.Data) == 0 {
			t.Errorf("%s is empty", file.Name)
		}
	}
}

func TestSource_PutsImportsFirst(t *testing.T) {
	text := string(HistoryUI.Source("3.5").Data)
	if strings.LastIndex(text, "\nimport ") > strings.Index(text, "class HistoryUI") {
		t.Error("an import follows a class")
	}
	if !strings.Contains(text, "class Relay") || strings.Contains(text, "jakarta") {
		t.Error("want Relay, and the servlet API of Spark 3")
	}
}

// sharedName matches a string literal that names one of Hearth's files, variables, headers or properties.
var sharedName = regexp.MustCompile(`"(\.hearth-[\w.-]+|_?HEARTH_\w+|[Hh]earth-[\w-]+|spark\.[\w.]*hearth[\w.]*)"`)

// A rename on one side would otherwise fail only with real Spark.
func TestNames_AreTheSameInGo(t *testing.T) {
	onlyInJava := []string{".hearth-downloads", "hearth-allocation", "hearth-progress", "hearth-warm-up"}
	var goSource strings.Builder
	for _, pattern := range []string{
		"spark/*/*.go", "model/*.go", "config/*.go", "web/*.go", "executor/*.go", "workerd/proclog/*.go", "workerd/leftfiles/*.go",
		"internal/projectzip/*.go", "cmd/internal/project/*.py", "python/src/hearth_spark/_session.py",
	} {
		goSource.WriteString(readAll(t, "../../"+pattern))
	}
	inGo := strings.ToLower(goSource.String()) // as in headers
	for _, match := range sharedName.FindAllStringSubmatch(readAll(t, "*/*.java")+readAll(t, "*/*.py"), -1) {
		name := match[1]
		asOption := strings.Contains(inGo, `"-d`+name+`=true"`)
		if !slices.Contains(onlyInJava, name) && !asOption && !strings.Contains(inGo, strings.ToLower(match[0])) {
			t.Errorf("no Go code has the name %s", name)
		}
	}
}

// readAll joins the files that match pattern, except for tests.
func readAll(t *testing.T, pattern string) string {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	var text []byte
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") {
			text = append(text, data...)
		}
	}
	return string(text)
}
