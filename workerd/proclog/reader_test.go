//go:build linux

package proclog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/state"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// logFiles makes the directory of ref(0) with these files.
func logFiles(t *testing.T, w *workdir.Dir, files map[string]string) string {
	t.Helper()
	dir, err := w.Create(ref(0), "")
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func dead(context.Context, model.ExecutorRef) bool { return false }

func TestLogReader_EventLogHasItsNewestFiles(t *testing.T) {
	w := testWorkDir(t)
	dir := filepath.Join(logFiles(t, w, nil), model.EventLogDir)
	if err := os.MkdirAll(filepath.Join(dir, "eventlog_v2_app"), 0o700); err != nil {
		t.Fatal(err)
	}
	var want []api.LogChunk
	for offset := range int64(maxRotatedSegments + 5) {
		data := []byte{byte(offset)}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(offset)), data, 0o600); err != nil {
			t.Fatal(err)
		}
		want = append(want, api.LogChunk{Offset: offset, Data: data, Truncated: offset == 5})
	}
	var got []api.LogChunk
	req := api.LogRequest{Ref: ref(0), Stream: api.LogEvents}
	err := NewReader(w, dead, nil).Read(t.Context(), req, func(c api.LogChunk) error {
		got = append(got, c)
		return nil
	})
	if diff := cmp.Diff(want[5:], got); err != nil || diff != "" {
		t.Errorf("got the error %v and the chunks (-want +got):\n%s", err, diff)
	}
}

func TestLogReader_OffsetsAcrossSegments(t *testing.T) {
	w := testWorkDir(t)
	logFiles(t, w, map[string]string{"stdout": "ghi", "stdout.1": "def", "stdout.2": "abc", "stderr": ""})
	l := NewReader(w, dead, nil)
	for _, c := range []struct {
		stream api.LogStream
		offset int64
		want   string
		first  int64
	}{
		{api.LogStdout, 0, "abcdefghi", 0},
		{api.LogStdout, 4, "efghi", 4},
		{api.LogStdout, 6, "ghi", 6},
		{api.LogStdout, 9, "", 0},
		{api.LogStdout, 99, "", 0},
		{api.LogStdout, -4, "fghi", 5},
		{api.LogStdout, -99, "abcdefghi", 0},
		{api.LogStderr, 0, "", 0},
	} {
		t.Run(fmt.Sprintf("%s from %d", c.stream, c.offset), func(t *testing.T) {
			var got strings.Builder
			next := c.first
			err := l.Read(t.Context(), api.LogRequest{Ref: ref(0), Stream: c.stream, Offset: c.offset}, func(k api.LogChunk) error {
				if k.Offset != next {
					t.Errorf("chunk at %d, want %d", k.Offset, next)
				}
				next += int64(len(k.Data))
				got.Write(k.Data)
				return nil
			})
			if err != nil || got.String() != c.want {
				t.Errorf("got %q, %v; want %q", got.String(), err, c.want)
			}
		})
	}
}

func TestLogReader_ReportsTruncation(t *testing.T) {
	w := testWorkDir(t)
	dir := logFiles(t, w, map[string]string{"stdout": "new", "stderr": "all"})
	os.Symlink("0:100", filepath.Join(dir, "stdout-rotated"))
	for stream, want := range map[api.LogStream]bool{api.LogStdout: true, api.LogStderr: false} {
		got := false
		err := NewReader(w, dead, nil).Read(t.Context(), api.LogRequest{Ref: ref(0), Stream: stream}, func(c api.LogChunk) error {
			got = c.Truncated
			return nil
		})
		if err != nil || got != want {
			t.Errorf("%s: truncated %t, %v; want %t", stream, got, err, want)
		}
	}
}

func TestLogReader_RejectsOtherFiles(t *testing.T) {
	w := testWorkDir(t)
	dir := logFiles(t, w, map[string]string{".hearth-secret": "s"})
	outside := filepath.Join(t.TempDir(), "outside")
	if err := os.WriteFile(outside, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(outside, filepath.Join(dir, "stdout")); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mkfifo(filepath.Join(dir, "stderr"), 0o600); err != nil {
		t.Fatal(err)
	}
	l := NewReader(w, dead, nil)
	for name, req := range map[string]api.LogRequest{
		"another file":                  {Ref: ref(0), Stream: ".hearth-secret"},
		"a path in the stream":          {Ref: ref(0), Stream: "../../x"},
		"a path in the id":              {Ref: model.ExecutorRef{Job: "../.."}, Stream: api.LogStdout},
		"a symbolic link":               {Ref: ref(0), Stream: api.LogStdout},
		"a named pipe":                  {Ref: ref(0), Stream: api.LogStderr},
		"an unknown executor":           {Ref: ref(7), Stream: api.LogStdout},
		"following an unknown executor": {Ref: ref(7), Stream: api.LogStdout, Follow: true},
	} {
		t.Run(name, func(t *testing.T) {
			err := l.Read(t.Context(), req, func(k api.LogChunk) error { return fmt.Errorf("got %q", k.Data) })
			if err == nil || strings.Contains(err.Error(), "got ") {
				t.Errorf("got %v, want a rejection", err)
			}
		})
	}
}

// The test rotates the log like the supervisor, sometimes faster than the reader polls.
func TestLogReader_FollowsRotation(t *testing.T) {
	testtier.Real(t)
	w := testWorkDir(t)
	dir := logFiles(t, w, map[string]string{"stdout": "start\n"})
	path := filepath.Join(dir, "stdout")
	var alive atomic.Bool
	alive.Store(true)
	l := NewReader(w, func(context.Context, model.ExecutorRef) bool { return alive.Load() }, nil)
	seen := make(chan string, 1024)
	done := make(chan error, 1)
	go func() {
		var got strings.Builder
		done <- l.Read(t.Context(), api.LogRequest{Ref: ref(0), Stream: api.LogStdout, Follow: true}, func(k api.LogChunk) error {
			if k.Offset != int64(got.Len()) {
				return fmt.Errorf("chunk at %d after %d bytes", k.Offset, got.Len())
			}
			got.Write(k.Data)
			seen <- got.String()
			return nil
		})
	}()
	want := "start\n"
	write := func(text string) {
		f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString(text); err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
		want += text
	}
	rotate := func() {
		var st unix.Stat_t
		unix.Stat(path, &st)
		os.Symlink(fmt.Sprintf("%d:%d", st.Ino, len(want)), path+"-next")
		os.Rename(path+"-next", path+"-rotated")
		_ = os.Rename(path+".1", path+".2")
		if err := os.Rename(path, path+".1"); err != nil {
			t.Fatal(err)
		}
	}
	caughtUp := func() {
		eventually(t, "the reader has seen all of "+want, func() bool {
			select {
			case got := <-seen:
				return got == want
			default:
				return false
			}
		})
	}
	caughtUp()
	write("one\n")
	rotate()
	write("two\n")
	caughtUp()
	write("three\n")
	rotate()
	write("four\n")
	rotate()
	write("five\n")
	alive.Store(false)
	caughtUp()
	if err := <-done; err != nil {
		t.Errorf("Read: %v", err)
	}
}

func TestLogReader_StopsWithClient(t *testing.T) {
	w := testWorkDir(t)
	logFiles(t, w, map[string]string{"stdout": "x"})
	l := NewReader(w, func(context.Context, model.ExecutorRef) bool { return true }, nil)
	ctx, cancel := context.WithCancel(t.Context())
	err := l.Read(ctx, api.LogRequest{Ref: ref(0), Stream: api.LogStdout, Follow: true}, func(api.LogChunk) error {
		cancel()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
	gone := errors.New("reader gone")
	err = l.Read(t.Context(), api.LogRequest{Ref: ref(0), Stream: api.LogStdout, Follow: true}, func(api.LogChunk) error { return gone })
	if !errors.Is(err, gone) {
		t.Errorf("got %v, want the reader's own error", err)
	}
}

func TestLogReader_LimitsConcurrency(t *testing.T) {
	w := testWorkDir(t)
	logFiles(t, w, map[string]string{"stdout": "x"})
	l := NewReader(w, dead, nil)
	if _, err := l.slots.Take(limit.Operator, maxLogReaders); err != nil {
		t.Fatal(err)
	}
	err := l.Read(t.Context(), api.LogRequest{Ref: ref(0), Stream: api.LogStdout}, func(api.LogChunk) error { return nil })
	if !errors.Is(err, model.ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}

// os.Root follows symlinks within the root, which would let a process expose any file in the work
// directory as its output.
func TestStderrTail_IgnoresSymlinkWithinRoot(t *testing.T) {
	w := testWorkDir(t)
	dir, err := w.Create(ref(0), "")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Root().WriteFile("private", []byte("sesame\n"), 0o600), os.Symlink("../../private", dir+"/stderr")); err != nil {
		t.Fatal(err)
	}
	if got := (Diagnoser{w}).StderrTail(ref(0)); got != "" {
		t.Errorf("got %q, want nothing", got)
	}
}

// Users should see why a command failed without opening its logs
// (https://github.com/mesos/spark/pull/210).
func TestStderrTail_InFailureReason(t *testing.T) {
	w := testWorkDir(t)
	top := api.LogHeaderStart + ` "sh" "-c" "false"` + "\n" + api.LogHeaderRule + "\n"
	for i, tc := range []struct{ name, stderr, want string }{
		{"one line", top + "no such table: people\n", "exit code 3: no such table: people"},
		{"unterminated last line", top + "first\nsecond", "exit code 3: second"},
		{"trailing blank lines", top + "it\n\n  \r\n", "exit code 3: it"},
		{"header only", top, "exit code 3"},
		{"no output at all", "", "exit code 3"},
		{"control characters and invalid UTF-8", top + "\x1b[31mred\x1b[0m \xff\tend\n", "exit code 3: red ? end"},
		{
			"a secret", top + "cannot log in with --password hunter2 TOKEN=abc\n",
			"exit code 3: cannot log in with --password *********(redacted) TOKEN=*********(redacted)",
		},
		{"long line after long output", top + strings.Repeat("before\n", 10_000) + strings.Repeat("ü", 500), "exit code 3: " + strings.Repeat("ü", 197) + "..."},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := ref(i)
			dir, err := w.Create(r, "")
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, "stderr"), []byte(tc.stderr), 0o600); err != nil {
				t.Fatal(err)
			}
			reports := reconcile.NewReports(1)
			tab := reconcile.NewTable(hclog.NewNullLogger(), nopRecorder{}, reports)
			tab.StderrTail = (Diagnoser{w}).StderrTail
			tab.Launch(&wire.LaunchRequest{Ref: r})
			tab.Exited(r, 7, supervisor.Exit{Code: 3})
			message, _ := reports.Peek(time.Now())
			if diff := cmp.Diff(tc.want, message.Executors[0].Reason); diff != "" {
				t.Errorf("reason (-want +got):\n%s", diff)
			}
		})
	}
}

func TestStderrTail_SpansRotation(t *testing.T) {
	w := testWorkDir(t)
	logFiles(t, w, map[string]string{"stderr.1": "first\nno such table\n", "stderr": "\n"})
	if got, want := (Diagnoser{w}).StderrTail(ref(0)), "no such table"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStderrTail_DoesNotBlockOnFIFO(t *testing.T) {
	w := testWorkDir(t)
	dir, err := w.Create(ref(1), "")
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Mkfifo(filepath.Join(dir, "stderr"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := (Diagnoser{w}).StderrTail(ref(1)); got != "" {
		t.Errorf("got %q, want nothing", got)
	}
}

const waitTimeout = 20 * time.Second

// eventually fails the test unless ok returns true within waitTimeout.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(waitTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-tick.C:
		case <-deadline.C:
			t.Fatalf("timed out after %s waiting until %s", waitTimeout, what)
		}
	}
}

type nopRecorder struct{}

func (nopRecorder) Append(...state.Record) error { return nil }

const app1 = model.JobID("app-20261130061500-0001")

func ref(n int) model.ExecutorRef {
	return model.ExecutorRef{Job: app1, Executor: model.ExecutorID(n)}
}

func testWorkDir(t *testing.T) *workdir.Dir {
	t.Helper()
	w, err := workdir.Open(filepath.Join(t.TempDir(), "work"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.Close() })
	return w
}
