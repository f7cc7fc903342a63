package safetext

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Unsafe reports whether r can control a terminal, break a line or reorder text. The FSM depends on it,
// so it does not use the tables of package unicode, which change between Go releases.
func Unsafe(r rune) bool {
	switch {
	case r < 0x20, 0x7f <= r && r <= 0x9f: // control characters
		return true
	case r == 0x061c, r == 0x200e, r == 0x200f: // marks of direction
		return true
	case 0x2028 <= r && r <= 0x202e, 0x2066 <= r && r <= 0x2069: // line separators, overrides and isolates
		return true
	}
	return false
}

// Line escapes everything unsafe in s.
func Line(s string) string { return escape(s, "", goEscape) }

// Lines is like Line, but keeps newlines and tabs.
func Lines(s string) string { return escape(s, "\n\t", goEscape) }

// JSON escapes the unsafe characters that encoding/json leaves in its output. The value is unchanged.
func JSON(encoded []byte) []byte {
	return []byte(escape(string(encoded), "\n\t", func(char string) string {
		r, _ := utf8.DecodeRuneInString(char)
		return fmt.Sprintf(`\u%04x`, r)
	}))
}

// Cell is like Line, and also keeps a spreadsheet from evaluating a CSV field. In many locales a
// semicolon also starts a cell.
func Cell(s string) string {
	cells := strings.Split(Line(s), ";")
	for i, cell := range cells {
		if strings.IndexAny(strings.TrimLeft(cell, ` "`), "=+-@") == 0 {
			cells[i] = "'" + cell
		}
	}
	return strings.Join(cells, ";")
}

// ASCII replaces each byte outside printable ASCII with a question mark, for protocol headers.
func ASCII(s string) string {
	out := []byte(s)
	for i, b := range out {
		if b < ' ' || b > '~' {
			out[i] = '?'
		}
	}
	return string(out)
}

func goEscape(char string) string { return strings.Trim(strconv.QuoteToASCII(char), `"`) }

// escape replaces invalid bytes, and the unsafe characters that are not in keep. It does not allocate
// if there are none.
func escape(s, keep string, replace func(char string) string) string {
	var out strings.Builder
	copied := 0
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		unwanted := Unsafe(r) && !strings.ContainsRune(keep, r)
		invalid := r == utf8.RuneError && size == 1
		if unwanted || invalid {
			out.WriteString(s[copied:i])
			out.WriteString(replace(s[i : i+size]))
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return s
	}
	return out.String() + s[copied:]
}

// NewWriter returns a writer that applies Lines to a stream. A carriage return ends a line instead of
// overwriting it. An incomplete character is held until the next Write, and is dropped if there is
// none. The writer is not safe for concurrent use.
func NewWriter(w io.Writer) io.Writer { return &writer{out: w} }

type writer struct {
	out     io.Writer
	held    string
	afterCR bool
}

func (w *writer) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	text := w.held + string(p)
	if w.afterCR {
		text = strings.TrimPrefix(text, "\n")
	}
	end := max(0, len(text)-utf8.UTFMax)
	for utf8.FullRuneInString(text[end:]) {
		end++
	}
	w.held, w.afterCR = text[end:], strings.HasSuffix(text, "\r")
	text = strings.ReplaceAll(strings.ReplaceAll(text[:end], "\r\n", "\n"), "\r", "\n")
	if _, err := io.WriteString(w.out, Lines(text)); err != nil {
		return 0, err
	}
	return len(p), nil
}
