package logsearch

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestRegexp_HasTheMatchesOfItsExpression(t *testing.T) {
	t.Parallel()
	joined := func(parts ...string) *rapid.Generator[string] {
		return rapid.Map(rapid.SliceOfN(rapid.SampledFrom(parts), 0, 8), func(s []string) string { return strings.Join(s, "") })
	}
	expressions := joined("a", "B", "k", "S", "é", "ab", "|", "|", "(?i)", "(a|Bk)", "(?i:Ks)", "*", "+", "?", "{2}", ".", "^", `\b`, `\x{FFFD}`, "[aB]")
	lines := joined("a", "A", "b", "B", "k", "K", "\u212a", "s", "S", "\u017f", "é", "É", "\xff", " ")
	rapid.Check(t, func(t *rapid.T) {
		re, err := regexp.Compile(expressions.Draw(t, "expression"))
		if err != nil {
			return
		}
		pattern := Regexp(re)
		for _, line := range rapid.SliceOfN(lines, 30, 30).Draw(t, "lines") {
			if got, want := pattern.FindAllIndex([]byte(line), 2), re.FindAllIndex([]byte(line), 2); !reflect.DeepEqual(got, want) {
				t.Fatalf("%s in %q: got %v, want %v", re, line, got, want)
			}
		}
	})
}

func TestRegexp_LooksForLiteralsFirst(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]string{
		"OutOfMemory|Lost task": "OutOfMemory,Lost task",
		`(?i)error|timed? out`:  "error,time",
		`^\d+ (WARN|ERROR) a`:   "WARN,ERROR",
		`failed|\d+`:            "",
	} {
		var got []string
		if p, ok := Regexp(regexp.MustCompile(expression)).(*filteredPattern); ok {
			for _, l := range p.literals {
				got = append(got, string(l.text))
			}
		}
		if strings.Join(got, ",") != want {
			t.Errorf("%s: got the literals %q, want %s", expression, got, want)
		}
	}
}
