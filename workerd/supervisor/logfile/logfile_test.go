//go:build linux

package logfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func logOf(t *testing.T, opts Options) (*logFile, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "out")
	l, err := openLog(path, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.close)
	return l, path
}

func TestFile_RotatesAtLineBoundaries(t *testing.T) {
	for _, c := range []struct {
		name   string
		keep   int
		writes []string
		want   []string // newest first
	}{
		{"below the limit", 3, []string{"aaa\n", "bbb\n"}, []string{"aaa\nbbb\n"}},
		{"a line that does not fit starts the next file", 3, []string{"aaaa\n", "bbbbbb\n"}, []string{"bbbbbb\n", "aaaa\n"}},
		{"a write is split after the last line that fits", 3, []string{"a\nb\nc\ndddd\ne\n"}, []string{"dddd\ne\n", "a\nb\nc\n"}},
		{"a line longer than a file is cut", 3, []string{"0123456789abcdef\n"}, []string{"abcdef\n", "0123456789"}},
		{"the oldest file is deleted", 2, []string{"aaaaaaa\n", "bbbbbbb\n", "ccccccc\n"}, []string{"ccccccc\n", "bbbbbbb\n"}},
		{"a single file is replaced", 1, []string{"aaaaaaa\n", "bbbbbbb\n"}, []string{"bbbbbbb\n"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, path := logOf(t, Options{MaxBytes: 10, KeepFiles: c.keep})
			for _, w := range c.writes {
				l.write([]byte(w))
			}
			var got []string
			var files []os.FileInfo
			for i := range 5 {
				if b, err := os.ReadFile(l.generation(i)); err == nil {
					got = append(got, string(b))
					info, _ := os.Stat(l.generation(i))
					files = append([]os.FileInfo{info}, files...)
				}
			}
			diff(t, "files of "+path, got, c.want)
			mark, _ := os.Readlink(path + MarkSuffix)
			diff(t, "deleted bytes", int(ParseMark(mark).Start(files)), len(strings.Join(c.writes, ""))-len(strings.Join(got, "")))
		})
	}
}

func TestFile_ReportsDroppedOutput(t *testing.T) {
	l, path := logOf(t, Options{})
	l.write([]byte("before\n"))
	good := l.f
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	l.f = full
	l.write([]byte("lost line\n"))
	_ = full.Close()
	l.f = good
	l.write([]byte("after\n"))
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	diff(t, "file", string(b), "before\n[hearth: 10 bytes of output could not be written and are lost]\nafter\n")
}

func TestFile_RejectsSymlinkAndFIFO(t *testing.T) {
	dir := t.TempDir()
	target := filepath.Join(dir, "target")
	link := filepath.Join(dir, "stdout")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	if l, err := openLog(link, Options{}); err == nil {
		l.close()
		t.Error("opened a symlink")
	}
	fifo := filepath.Join(dir, "fifo")
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	if l, err := openLog(fifo, Options{}); err == nil {
		l.close()
		t.Error("opened a FIFO")
	}
}

func TestRotateInPlace_RedirectsDescriptors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "supervisor.log")
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	other, err := os.Create(filepath.Join(t.TempDir(), "other"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Close() }()
	for i := range 3 {
		for range 10 {
			if _, err := fmt.Fprintf(f, "line %d\n", i); err != nil {
				t.Fatal(err)
			}
		}
		if err := RotateInPlace(path, 70, int(f.Fd()), int(other.Fd())); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := f.WriteString("end\n"); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{path: "end\n", path + oldLogSuffix: strings.Repeat("line 2\n", 10)} {
		got, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		diff(t, file, string(got), want)
	}
	var a, b unix.Stat_t
	if unix.Fstat(int(other.Fd()), &a) != nil || unix.Stat(path, &b) != nil || a.Ino == b.Ino {
		t.Error("an unrelated descriptor was redirected")
	}
	if err := RotateInPlace(path+".none", 0); err != nil {
		t.Errorf("without a log: %v", err)
	}
}

func diff(t *testing.T, what string, got, want any) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("%s (-want +got):\n%s", what, d)
	}
}

func TestLogFile_BelongsToAccount(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	path := filepath.Join(t.TempDir(), "stdout")
	for _, uid := range []int{5001, 5001, 5002} {
		l, err := openLog(path, Options{MaxBytes: 4, KeepFiles: 2, Account: &Account{UID: uid}})
		if (err == nil) != (uid == 5001) {
			t.Fatalf("UID %d opens the log of UID 5001: %v", uid, err)
		}
		if err == nil {
			l.write([]byte("one\ntwo\n"))
			l.close()
		}
	}
}
