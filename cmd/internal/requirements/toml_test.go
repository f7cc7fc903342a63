package requirements

import (
	"strings"
	"testing"
)

func TestParseTOML_CountsOnlyKeys(t *testing.T) {
	deep, long := strings.Repeat("a.", 40)+"a", strings.Repeat("a", 600)
	for text, refused := range map[string]bool{
		"# " + deep + "\na = '" + deep + long + "' # [{":                             false,
		"a = \"\"\"\n\\\"\"\"\n" + deep + " = 1\n\"\"\"\"\nb = '''" + deep + "\n'''": false,
		"'" + deep + "' = [" + strings.Repeat("{a.b = 1.5, c = [2]},\n", 500) + "]":  false,
		strings.Repeat("[[package]]\nname = ''\n[package.a.b]\nc.d = 1\n", 500):      false,
		strings.Repeat("a.", 31) + "a = 1":                                           false,

		strings.Repeat("a.", 32) + "a = 1": true,
		"[" + deep + "]":                   true,
		"[" + strings.Repeat("a.", 20) + "a]\n" + strings.Repeat("b.", 20) + "b=1": true,
		"a = " + strings.Repeat("[\n", 40):                                         true,
		"a = " + strings.Repeat("{x=1, a.b=", 20):                                  true,
		"a = '\\'\nb = \"\\\"\"\nc = \"\"\"x\"\"\"\"\nd = ''\n" + deep + " = 1":    true,
		"['" + long + "']": true,
	} {
		_, err := parseTOML(text, new(struct{}))
		if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "at most 32 levels and 512 bytes")) {
			t.Errorf("%.70q: got %v, want refused=%v", text, err, refused)
		}
	}
}
