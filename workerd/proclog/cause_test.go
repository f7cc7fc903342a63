//go:build linux

package proclog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/workdir"
)

func TestCause_WithSecretsHasRemedyButNoOutput(t *testing.T) {
	const task = "Exception in task 0.0\nLost task 0.0 in stage 0.0 (TID 0) (sesame executor 0): \n"
	const spark = "pyspark.errors.exceptions.captured.AnalysisException: "
	for line, want := range map[string]string{
		"ModuleNotFoundError: No module named 'sesame'": "a Python module is missing; add it with --requirements FILE, or send your project with --project DIR",
		"ValueError: sesame":                            "ValueError; see `hearth logs REF`",
		"AssertionError":                                "AssertionError; see `hearth logs REF`",
		"sesameError: x":                                "see `hearth logs REF`",
		"KeyErrorsesame":                                "see `hearth logs REF`",

		spark + "[PATH_NOT_FOUND] Path does not exist: file:/sesame.":     "an input path does not exist",
		spark + "[PATH_ALREADY_EXISTS] Path file:/sesame already exists.": "the output path already exists",
		spark + "[TABLE_OR_VIEW_NOT_FOUND] The table or view `sesame`":    "a table or view does not exist",
		spark + "[UNRESOLVED_COLUMN.WITH_SUGGESTION] A column `sesame`":   "a column does not exist",
	} {
		for _, r := range []model.ExecutorRef{ref(0), model.DriverIDFor(0, 1).Ref(1)} {
			w, want := testWorkDir(t), strings.ReplaceAll(want, "REF", r.String())
			dir, err := w.Create(r, "")
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(os.WriteFile(filepath.Join(dir, "stderr"), []byte(task+line), 0o600),
				w.Root().MkdirAll(workdir.LaunchOf(r.String()).SecretsDir(), 0o700)); err != nil {
				t.Fatal(err)
			}
			for _, got := range []string{(Diagnoser{w}).StderrTail(r), (Diagnoser{w}).SparkCause(r, 1).String() + (Diagnoser{w}).TaskCause(r).String()} {
				if strings.Contains(got, "sesame") || !strings.Contains(got, want) {
					t.Errorf("%s: got %q, want %q and no output", r, got, want)
				}
			}
			restored := diagnose.RestoreQuotes((Diagnoser{w}).StderrTail(r), func(process string) string {
				return readLine(w, process, api.LogWithheldError)
			})
			os.RemoveAll(filepath.Join(w.Path(), workdir.LaunchOf(r.String()).SecretsDir()))
			if plain := (Diagnoser{w}).StderrTail(r); restored != plain {
				t.Errorf("%s: restored %q, want the same as without secrets, %q", r, restored, plain)
			}
		}
	}
}

func TestCause_DoesNotBlameCaughtError(t *testing.T) {
	const traceback = "Traceback (most recent call last):\n  File \"job.py\", line 1\n    run()\nValueError: x\n"
	w, err := workdir.Open(filepath.Join(t.TempDir(), "work"))
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	ref := model.ExecutorRef{Job: "driver-20260101000000-0001", Executor: 1}
	dir := filepath.Join(w.Path(), ref.String())
	os.MkdirAll(dir, 0o700)
	for _, tc := range []struct{ stdout, stderr, want string }{
		{traceback + "no input\n", "", "no input (earlier, the program caught ValueError: x)"},
		{traceback + "INFO:job:done\n", "", "the last error that the program caught: ValueError: x"},
		{traceback, `Exception in thread "main" java.lang.Error: y`, "java.lang.Error: y"},
		{"no input\n", "", "no input"},
	} {
		for name, text := range map[string]string{"stdout": tc.stdout, "stderr": tc.stderr, launch.NoExceptionFile: ""} {
			os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)
		}
		if got := (Diagnoser{w}).SparkCause(ref, 1).String(); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
		os.Remove(filepath.Join(dir, launch.NoExceptionFile))
		if got := (Diagnoser{w}).SparkCause(ref, 3).String(); got != tc.want {
			t.Errorf("with only the exit code: got %q, want %q", got, tc.want)
		}
	}
}

func TestStderrTail_SkipsOldStderr(t *testing.T) {
	w := testWorkDir(t)
	dir, err := w.Create(ref(0), "")
	if err != nil {
		t.Fatal(err)
	}
	for age, want := range map[time.Duration]string{0: "attached", time.Minute: ""} {
		stdout, stderr, now := filepath.Join(dir, "stdout"), filepath.Join(dir, "stderr"), time.Now()
		if err := errors.Join(os.WriteFile(stdout, []byte("rows\n"), 0o600), os.WriteFile(stderr, []byte("attached\n"), 0o600),
			os.Chtimes(stdout, now, now), os.Chtimes(stderr, now, now.Add(-age))); err != nil {
			t.Fatal(err)
		}
		if got := (Diagnoser{w}).StderrTail(ref(0)); got != want {
			t.Errorf("stderr is %v older: got %q, want %q", age, got, want)
		}
	}
}
