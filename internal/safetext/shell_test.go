package safetext

import "testing"

func TestShellWord_QuotesOrGivesThePlaceholder(t *testing.T) {
	for text, want := range map[string]string{
		"etl-2.py":       "etl-2.py",
		"":               "''",
		"nightly etl":    "'nightly etl'",
		"a$(id);b":       "'a$(id);b'",
		"~root":          "'~root'",
		"a`id`":          "NAME",
		"ann's":          "NAME",
		`\'"; id; #`:     "NAME",
		`a\`:             "NAME",
		"--masters=evil": "NAME",
		"a\nid":          "NAME",
	} {
		if got := ShellWord(text, "NAME"); got != want {
			t.Errorf("ShellWord(%q) = %s, want %s", text, got, want)
		}
	}
}
