//go:build linux

package proclog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
)

func TestCause_SaysThatTheProjectHasAMissedFile(t *testing.T) {
	const python = "FileNotFoundError: [Errno 2] No such file or directory: "
	const spark = "pyspark.errors.exceptions.captured.AnalysisException: [PATH_NOT_FOUND] Path does not exist: file:"
	w, ref := testWorkDir(t), model.DriverIDFor(0, 1).Ref(1)
	dir, err := w.Create(ref, "")
	if err := errors.Join(err, os.MkdirAll(filepath.Join(dir, projectzip.SparkAlias, "conf/app.yml"), 0o700),
		os.WriteFile(filepath.Join(dir, launch.WorkingDirFile), []byte("/shared/my shop"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]bool{
		python + "'conf/app.yml'":                 true,
		python + "'./conf/app.yml'":               true,
		python + "'/shared/my shop/conf/app.yml'": true,
		spark + "/shared/my shop/conf/app.yml.":   true,
		spark + "/shared/my shop/conf/*.yml.":     true,
		spark + "/shared/my shop/conf.":           true,
		spark + "/other/conf/app.yml.":            false,
		python + "'conf/other.yml'":               false,
		python + "'../stderr'":                    false,
		"ValueError: 'conf/app.yml'":              false,
	} {
		if err := os.WriteFile(filepath.Join(dir, "stderr"), []byte("Traceback (most recent call last):\n  File \"a\"\n"+line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := (Diagnoser{w}).SparkCause(ref, 1).String(); strings.Contains(got, "the project has this file") != want {
			t.Errorf("%s: got %q, want the project mentioned: %t", line, got, want)
		}
	}
}
