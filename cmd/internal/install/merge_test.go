package install

import (
	"fmt"
	"testing"
)

func TestMerge(t *testing.T) {
	const one, two = "s {\n  a = [1]\n}\n", "s {\n  a = [2]\n}\n"
	const tricky = "s {\n/*\na = 3\n}*/\nm = {\na = \"\\\"}#\"\n}\n// a = 4\n"
	for name, c := range map[string]struct{ previous, next, current, want, overrides string }{
		"reformatted":      {one, two, "s {\na=[\n1, # x\n] # y\n}", "s {\na = [2] # y\n}", "[]"},
		"lookalikes":       {one, two, tricky + "a = [1]\n}\nt { a = [1] }", tricky + "a = [2]\n}\nt { a = [1] }", "[]"},
		"new section":      {"", two, "# x", "# x\n" + two, "[]"},
		"one-line section": {"", two, "s { b = 1 }", "s {\n b = 1 \n  a = [2]\n}", "[]"},
		"no section":       {"", "a = 1", one, one + "\na = 1\n", "[]"},
		"no longer set":    {one, "", "s {a = [1]}", "s {}", "[]"},
		"already merged":   {one, two, two, two, "[]"},
		"heredoc":          {one, two, "h = <<E\ns {\nE\n" + one, "h = <<E\ns {\nE\n" + two, "[]"},
		"syntax error":     {"", two, "s {", "s {", "[]"},
		"invalid value":    {one, two, "s { a = x }", "s { a = x }", "[{s.a [2] true}]"},
		"deleted":          {one, one, "s {}", "s {}", "[{s.a [1] false}]"},
		"conflict":         {one, two, "s { a = 3 }", "s { a = 3 }", "[{s.a [2] true}]"},
	} {
		got, overrides := merge(c.previous, c.next, c.current)
		if got != c.want || fmt.Sprint(overrides) != c.overrides {
			t.Errorf("%s: got %q, %v, want %q, %s", name, got, overrides, c.want, c.overrides)
		}
	}
}
