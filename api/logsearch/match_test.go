package logsearch

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestMatcher_IgnoresChunkBoundaries(t *testing.T) {
	x := func(n int) string { return strings.Repeat("x", n) }
	excerpt := "> [...]" + x(excerptContext) + "needle" + x(excerptContext) + "[...]\n"
	for _, tc := range []struct{ name, pattern, log, want string }{
		{"lines", "needle", "hay\na needle\nhay\nneedle at the end", "> a needle\n> needle at the end\n"},
		{"case", "(?i)^error$", "Error\nerrors\n", "> Error\n"},
		{"carriage returns", "^(ok)?$", "10%\rok\r\nok\r\n\n", "> ok\n> ok\n> \n"},
		{"binary", "needle", "\x00\xff\x1b[2Jneedle\n", "> \x00\xff\x1b[2Jneedle\n"},
		{"longest whole line", "needle", "needle" + x(maxLineBytes-6) + "\n", "> needle" + x(maxLineBytes-6) + "\n"},
		{"across a cut", "needle", x(maxLineBytes-3) + "needle" + x(maxLineBytes) + "\n", excerpt},
		{"at the start of a piece", "needle", x(maxLineBytes-pieceOverlap) + "needle" + x(maxLineBytes), excerpt},
		{"once per long line", "needle", strings.Repeat(x(maxLineBytes+999)+"needle", 3) + "\nneedle", excerpt + "> needle\n"},
		{"a cut is no anchor", "^x|x$", "a" + x(3*maxLineBytes) + "z\n", ""},
		{"end of a long line", "z$", x(3*maxLineBytes) + "z\n", "> [...]" + x(excerptContext) + "z\n"},
		{"greedy", "a.*", "a" + x(2*maxLineBytes), "> a" + x(pieceOverlap+excerptContext-1) + "[...]\n"},
	} {
		for _, size := range []int{1 + len(tc.log)/100, maxLineBytes, len(tc.log)} {
			var out strings.Builder
			search(t, regexp.MustCompile(tc.pattern), tc.log, size, func(h Hit) { fmt.Fprintf(&out, "> %s\n", h) })
			if out.String() != tc.want {
				t.Errorf("%s in chunks of %d: got %.700q, want %.700q", tc.name, size, out.String(), tc.want)
			}
		}
	}
}

// search passes a log to a Matcher in chunks of one size. It checks the offset of each hit, and the memory in use.
func search(t *testing.T, pattern Pattern, log string, size int, found func(Hit)) {
	t.Helper()
	m := Matcher{Pattern: pattern, Found: func(h Hit) {
		if !strings.HasPrefix(log[h.Offset:], string(h.Match)) {
			t.Errorf("%.20q is not at offset %d", h.Match, h.Offset)
		}
		found(h)
	}}
	offset := int64(0)
	for chunk := range slices.Chunk([]byte(log), size) {
		m.Add(offset, chunk)
		offset += int64(len(chunk))
		if len(m.held) > maxLineBytes {
			t.Fatalf("the matcher holds %d bytes", len(m.held))
		}
	}
	m.Flush()
}

func TestText_IsLiteralAndIgnoresCase(t *testing.T) {
	const log = "İ\xff no\nan ÄRGER.* twice ärger.*\r\närgerlich\rlast Ärger.*"
	want := []string{"an <ÄRGER.*> twice ärger.*", "last <Ärger.*>"}
	for size := 1; size <= len(log); size++ {
		var got []string
		search(t, Text("äRger.*"), log, size, func(h Hit) { got = append(got, fmt.Sprintf("%s<%s>%s", h.Before, h.Match, h.After)) })
		if !slices.Equal(got, want) {
			t.Fatalf("chunks of %d bytes: got %q, want %q", size, got, want)
		}
	}
}

func TestMatcher_NoMatchSpansAGap(t *testing.T) {
	m := Matcher{Pattern: Text("needle"), Found: func(h Hit) { t.Errorf("found %s", h) }}
	m.Add(0, []byte("nee"))
	m.Add(100, []byte("dle\n"))
}
