package jvm

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestFiles_AreEmbedded(t *testing.T) {
	for _, file := range append(StartupFiles(), PythonClient(), PythonChdir(), PythonMain()) {
		if len(file.Data) == 0 {
			t.Errorf("%s is empty", file.Name)
		}
	}
	jar, err := zip.NewReader(bytes.NewReader(AgentJar()), int64(len(AgentJar())))
	if err != nil {
		t.Fatal(err)
	}
	for _, class := range []string{Driver, ChdirExecutor, ConnectServer, HistoryUI, ShuffleService, SQLFile, Training} {
		if _, err := fs.Stat(jar, strings.ReplaceAll(class, ".", "/")+".class"); err != nil {
			t.Error(err)
		}
	}
}

// sharedName matches a string literal that names one of Hearth's files, variables, headers or properties.
var sharedName = regexp.MustCompile(`"(\.hearth-[\w.-]+|_?HEARTH_\w+|[Hh]earth-[\w-]+|spark\.[\w.]*hearth[\w.]*)"`)

// A rename on one side would otherwise fail only with real Spark.
func TestNames_AreTheSameInGo(t *testing.T) {
	onlyInJava := []string{
		".hearth-deleted", ".hearth-downloads", ".hearth-marker-", "hearth-allocation", "hearth-progress", "hearth-warm-up",
		"hearth-tokens", "hearth-stages", ".hearth-python-line",
	}
	var goSource strings.Builder
	for _, pattern := range []string{
		"spark/*/*.go", "model/*.go", "config/*.go", "web/*.go", "executor/*.go", "workerd/proclog/*.go", "workerd/leftfiles/*.go",
		"internal/projectzip/*.go", "cmd/internal/project/*.py", "python/src/hearth_spark/_session.py",
	} {
		goSource.WriteString(readAll(t, "../../"+pattern))
	}
	inGo := strings.ToLower(goSource.String()) // as in headers
	const java = "*/src/main/java/io/hearthd/spark/"
	inSpark := readAll(t, java+"*.java") + readAll(t, java+"*/*.java") + readAll(t, "*/*.py")
	for _, match := range sharedName.FindAllStringSubmatch(inSpark, -1) {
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
