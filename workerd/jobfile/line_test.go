package jobfile

import (
	"strings"
	"testing"
)

func TestSanitizeLine_ShortensPathsOnlyInALongLine(t *testing.T) {
	for line, want := range map[string]string{
		"no file: '/var" + strings.Repeat("/python3.11", 20) + "/shop/rates.csv'": "no file: '/var/.../shop/rates.csv'",
		"no file: /a/b/c/d/e/f": "no file: /a/b/c/d/e/f",
	} {
		if got := SanitizeLine(line); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
