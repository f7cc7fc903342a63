package job

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestLineMatcher_IgnoresChunkBoundaries(t *testing.T) {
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
			m := &lineMatcher{pattern: regexp.MustCompile(tc.pattern), prefix: "> ", out: &out}
			for chunk := range slices.Chunk([]byte(tc.log), size) {
				if _, err := m.Write(chunk); err != nil || len(m.held) > maxLineBytes {
					t.Fatalf("%s: error %v, holding %d bytes", tc.name, err, len(m.held))
				}
			}
			if err := m.flush(); err != nil || out.String() != tc.want {
				t.Errorf("%s in chunks of %d: got %.700q, %v; want %.700q", tc.name, size, out.String(), err, tc.want)
			}
		}
	}
}
