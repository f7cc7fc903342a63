package run

import "testing"

func TestParseJobs(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"": 0, "0": 0, "100%": 0, "+0": 0, "010": 10, "8.0": 8, "+2": -1, "-1": -1, "50%": -1, "file": -1} {
		if got, err := ParseJobs(text); (err != nil) != (want < 0) || err == nil && got != want {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
}
