package web

import (
	"strings"
	"testing"
)

func TestResolveName(t *testing.T) {
	t.Parallel()
	jobs := map[string]int{"ann": 0, "Joanna": 2, "bob": 1, "Bobby": 1}
	for typed, want := range map[string]string{"": "", "ann": "ann", "ANN": "ann", "an": "Joanna", "BOB": "bob", "bo": "bo bob Bobby", "eve": "eve"} {
		name, choice := resolveName(typed, jobs)
		if got := strings.Join(append([]string{name}, choice.Ambiguous...), " "); got != want {
			t.Errorf("%q: got %q, want %q", typed, got, want)
		}
	}
}
