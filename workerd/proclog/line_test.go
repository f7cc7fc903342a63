//go:build linux

package proclog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
)

func TestLogReader_ProgressIsOneSafeLine(t *testing.T) {
	write := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	for name, tc := range map[string]struct {
		create func(path string) error
		want   string
	}{
		"plain":   {write("stage 3: 1/2 tasks"), "stage 3: 1/2 tasks"},
		"escapes": {write("a\x1b[2J\r\nb\u202e"), "a [2J b"},
		"large":   {write(strings.Repeat("x", 1<<20)), strings.Repeat("x", 197) + "..."},
		"link":    {func(path string) error { return os.Symlink("other", path) }, ""},
		"FIFO":    {func(path string) error { return unix.Mkfifo(path, 0o600) }, ""},
		"missing": {func(string) error { return nil }, ""},
	} {
		w := testWorkDir(t)
		if err := tc.create(filepath.Join(logFiles(t, w, map[string]string{"other": "private"}), progressFile)); err != nil {
			t.Fatal(err)
		}
		got, req := "", api.LogRequest{Ref: ref(0), Stream: api.LogProgress, Follow: true}
		err := NewReader(w, dead, nil).Read(t.Context(), req, func(c api.LogChunk) error {
			got += string(c.Data)
			return nil
		})
		if err != nil || got != tc.want {
			t.Errorf("%s: got %q and the error %v, want %q", name, got, err, tc.want)
		}
	}
}

func TestReadLine_ProgressStartsWithAFailedPart(t *testing.T) {
	const query = "the streaming query clicks has failed\norg.apache.spark.SparkException: aborted\n\tat a\nCaused by: java.io.IOException: gone\n\tat b\n"
	for want, files := range map[string]map[string]string{
		"UNHEALTHY: the streaming query clicks has failed: java.io.IOException: gone | no active stage": {failedPartFile: query, progressFile: "no active stage"},
		"UNHEALTHY: the thread a b has died": {failedThreadFile: "the thread a\x1bb has died\n"},
	} {
		w := testWorkDir(t)
		logFiles(t, w, files)
		got := ""
		err := NewReader(w, dead, nil).Read(t.Context(), api.LogRequest{Ref: ref(0), Stream: api.LogProgress}, func(c api.LogChunk) error {
			got += string(c.Data)
			return nil
		})
		if err != nil || got != want {
			t.Errorf("got %q and the error %v, want %q", got, err, want)
		}
	}
}

func TestStderrTail_QuotesNoPartOfARoutineLine(t *testing.T) {
	w := testWorkDir(t)
	logFiles(t, w, map[string]string{"stderr": strings.Repeat("INFO: checked one of the many files in the input, and 0 failed\n", 999)})
	if got := (Diagnoser{w}).StderrTail(ref(0)); got != "" {
		t.Errorf("got %q, want nothing", got)
	}
}

func TestLogReader_StagesAreWholeButBounded(t *testing.T) {
	for _, size := range []int{8000, 1 << 20} {
		w := testWorkDir(t)
		logFiles(t, w, map[string]string{stagesFile: strings.Repeat("x", size)})
		got := 0
		err := NewReader(w, dead, nil).Read(t.Context(), api.LogRequest{Ref: ref(0), Stream: api.LogStages}, func(c api.LogChunk) error {
			got += len(c.Data)
			return nil
		})
		if want := min(size, maxStagesBytes); err != nil || got != want {
			t.Errorf("got %d bytes and the error %v, want %d", got, err, want)
		}
	}
}
