package codescan

import (
	"fmt"
	"testing"
)

func TestFallbacks_AreFoundOnlyInCode(t *testing.T) {
	for code, want := range map[string]string{
		`os.environ.get("A", "x")`:                               "[{A x}]",
		"os.getenv(\n  'A',\n  default=other(),\n)":              "[{A }]",
		`a = os.getenv("A") or "x"`:                              "[{A x}]",
		`getenv("A", "x" + y), environ.setdefault("B", "")`:      "[{A } {B }]",
		`print("#", f"to {os.getenv('A', 'x')}")`:                "[{A x}]",
		"# it's\nos.getenv('A', 'x') # os.getenv('B', 'x')":      "[{A x}]",
		`os.environ["A"], os.getenv("B"), os.getenv("C",)`:       "[]",
		`os.getenv("A") ordered`:                                 "[]",
		"'''Usage:\nos.getenv('A', 'x')\n'''\nos.getenv('B', 1)": "[{B }]",
		`r"os.getenv('A', 'x')", "\" os.getenv('B', 'x')"`:       "[]",
	} {
		if got := fmt.Sprint(PythonFallbacks(code)); got != want {
			t.Errorf("%s: got %s, want %s", code, got, want)
		}
	}
	for code, want := range map[string]string{
		`A="${A:-x}"; : ${B=y}`:                     "[{A x} {B y}]",
		"# ${A:-x}\necho $B ${#C} ${D:?} # ${E:-x}": "[]",
		"export A=1\necho ${A:-x} ${1:-y}":          "[]",
	} {
		if got := fmt.Sprint(ShellFallbacks(code)); got != want {
			t.Errorf("%s: got %s, want %s", code, got, want)
		}
	}
}
