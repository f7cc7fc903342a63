package usertext

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestDecode_GivesTheSameTextForEveryWayToSaveIt(t *testing.T) {
	for name, data := range map[string]string{
		"UTF-8":      "a\nü\n",
		"Notepad":    "\xef\xbb\xbfa\r\nü\r\n",
		"PowerShell": "\xff\xfea\x00\r\x00\n\x00\xfc\x00\r\x00\n\x00",
		"big endian": "\xfe\xff\x00a\x00\n\x00\xfc\x00\n",
		"two files":  "\xef\xbb\xbfa\n\xef\xbb\xbfü\n",
		"old Mac":    "a\rü\r",
	} {
		if got, err := Decode([]byte(data)); got != "a\nü\n" || err != nil {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		if got := Lenient([]byte(data)); got != "a\nü\n" {
			t.Errorf("%s, leniently: got %q", name, got)
		}
		for _, r := range []io.Reader{strings.NewReader(data), iotest.OneByteReader(strings.NewReader(data))} {
			var got []string
			for sc := NewScanner(r); sc.Scan(); {
				got = append(got, sc.Text())
			}
			if !slices.Equal(got, []string{"a", "ü"}) {
				t.Errorf("%s, as a stream: got %q", name, got)
			}
		}
	}
	for _, data := range []string{"", "\xef\xbb\xbf", "\xff\xfe"} {
		if got, err := Decode([]byte(data)); got != "" || err != nil {
			t.Errorf("%q: got %q, %v, want no text", data, got, err)
		}
	}
}

func TestDecode_NamesTheLineThatIsNotText(t *testing.T) {
	for name, tc := range map[string]struct{ data, want string }{
		"Latin-1":               {"a\r\nZ\xfcrich\n", "line 2 is not valid UTF-8"},
		"Latin-1 after a mark":  {"\xef\xbb\xbfa\n\nZ\xfcrich", "line 3 is not valid UTF-8"},
		"far down":              {strings.Repeat("äb\n", 9000) + "\xfc\n", "line 9001 is not valid UTF-8"},
		"half a letter":         {"a\n\xc3", "line 2 is not valid UTF-8"},
		"UTF-16 without a mark": {"a\x00\n\x00\xfc\x00", "line 1 has a NUL byte"},
		"UTF-32":                {"\xff\xfe\x00\x00a\x00\x00\x00", "line 1 has a NUL byte"},
	} {
		if got, err := Decode([]byte(tc.data)); got != "" || err == nil || !strings.HasPrefix(err.Error(), tc.want) {
			t.Errorf("%s: got %.20q, %v, want %s", name, got, err, tc.want)
		}
	}
}

func TestDecode_AllowsInvalidBytesOnlyInComments(t *testing.T) {
	if got, err := Decode([]byte("# M\xe4rz\na # \xfc\n"), HashComment); got != "# M\ufffdrz\na # \ufffd\n" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := Decode([]byte("# M\xe4rz\na#\xfc\n"), HashComment); err == nil || !strings.HasPrefix(err.Error(), "line 2 ") {
		t.Errorf("got %v, want an error for line 2", err)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestNewScanner_DoesNotWaitForTheNextLine(t *testing.T) {
	for _, data := range []string{"1\n", "1\r", "\xef\xbb\xbf1\n", "\xff\xfe1\x00\n\x00"} {
		rest := readerFunc(func([]byte) (int, error) {
			t.Errorf("%q: it has asked for more input", data)
			return 0, io.EOF
		})
		if sc := NewScanner(io.MultiReader(strings.NewReader(data), rest)); !sc.Scan() || sc.Text() != "1" {
			t.Errorf("%q: got %q, %v", data, sc.Text(), sc.Err())
		}
	}
}

func TestLenient_KeepsWhatFollowsAnInvalidByte(t *testing.T) {
	for _, mark := range []string{"", "\xef\xbb\xbf"} {
		if got, want := Lenient([]byte(mark+"# \xfc\r\nb\x00")), "# \ufffd\nb\x00"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestReadFile_StopsAtTheLimitAndNamesTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	if _, err := ReadFile(path, 3); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: got %v", err)
	}
	if err := os.WriteFile(path, []byte("abc"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadFile(path, 3); got != "abc" || err != nil {
		t.Errorf("at the limit: got %q, %v", got, err)
	}
	if _, err := ReadFile(path, 2); !errors.Is(err, TooLargeError{2}) {
		t.Errorf("past the limit: got %v", err)
	}
	_, err := ReadFile("/dev/zero", 1<<20)
	if want := "/dev/zero: must be at most 1 MiB"; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
