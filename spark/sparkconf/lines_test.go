package sparkconf

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParse_ReadsCornersAsJavaDoes(t *testing.T) {
	for text, want := range map[string]map[string]string{
		`a \uD83D\ude00`:            {"a": "😀"},
		`a \\ud83d\\ude00`:          {"a": `\ud83d\ude00`},
		"a \\ud83d\\\n  \\ude00":    {"a": "😀"},
		"spark.\\\n  a=1":           {"spark.a": "1"},
		"a \\\r\n  = 1":             {"a": "1"},
		"a\\\r=1\rb=2":              {"a": "1", "b": "2"},
		"=1\n : 2\\\nb=3\na=4":      {"a": "4"},
		"# no continuation \\\na=1": {"a": "1"},
		"a=1\\\n#2":                 {"a": "1#2"},
		"a=1\\\\\nb=2":              {"a": `1\`, "b": "2"},
		"a=1\\\n\nb=2\\":            {"a": "1", "b": "2"},
	} {
		if got, err := Parse([]byte(text)); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}
