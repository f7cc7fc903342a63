package clitest

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// Values that are too long for a cell of a table.
const (
	LongName = "ip-10-100-200-123.eu-central-1.compute.internal"
	LongText = "it has not responded since the switch in its rack lost power, " +
		"which is a reason that needs more than a line"
)

// Render returns what table prints in an output format.
func Render(t *testing.T, format string, table func(io.Writer) error) string {
	t.Helper()
	var text strings.Builder
	if err := (&cmdutil.Output{Format: format}).Print(&text, nil, table); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// Words removes the alignment and the line breaks of text.
func Words(text string) string { return strings.Join(strings.Fields(text), " ") }

// WantWords checks that text has each of the parts, whatever its alignment and line breaks.
func WantWords(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(Words(text), part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// WantFit checks that no line of text is wider than cmdutil.Width.
func WantFit(t *testing.T, text string) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		if width := utf8.RuneCountInString(line); width > cmdutil.Width {
			t.Errorf("a line has %d columns: %s", width, line)
		}
	}
}

// PrintedWithinWidth returns what write prints, and checks that it suits a terminal.
func PrintedWithinWidth(t *testing.T, write func(io.Writer) error) string {
	t.Helper()
	var out strings.Builder
	if err := write(&out); err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(out.String(), "\n") {
		if utf8.RuneCountInString(line) > cmdutil.Width || regexp.MustCompile(`\d\.\d{3}Z`).MatchString(line) {
			t.Errorf("this line is too long, or has milliseconds: %s", line)
		}
	}
	return out.String()
}

// SavedForms returns text as Notepad and PowerShell save it.
func SavedForms(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	return map[string]string{"CRLF": crlf, "a byte order mark": "\ufeff" + crlf, "UTF-16": wide}
}

// StdinOf returns streams whose standard input holds text.
func StdinOf(text string) cmdutil.Streams { return cmdutil.Streams{In: strings.NewReader(text)} }

// LongAgo is a timestamp that a table shows as an age, and never with its milliseconds.
const LongAgo = "2020-11-30T06:15:00.123Z"

// CheckTables checks that each table fits a terminal, and that it loses nothing with -o wide. Each must have LongName
// in a cell.
func CheckTables(t *testing.T, tables map[string]func(io.Writer) error) {
	t.Helper()
	for name, table := range tables {
		t.Run(name, func(t *testing.T) {
			short, wide := Render(t, cmdutil.FormatTable, table), Render(t, cmdutil.FormatWide, table)
			WantFit(t, short)
			const id = "20261130061500-"
			if strings.Contains(short, "2020-") || strings.Contains(short, id) != strings.Contains(wide, id) {
				t.Errorf("want ages and IDs, got:\n%s", short)
			}
			if !strings.Contains(wide, LongName) || strings.Contains(wide, "…") || strings.Contains(wide, ".123") {
				t.Errorf("want whole texts and no milliseconds with -o wide, got:\n%s", wide)
			}
		})
	}
}

// ChdirWith changes to a new directory that holds files, and the subdirectory conf.
func ChdirWith(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.Mkdir("conf", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
