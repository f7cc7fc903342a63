package run

import (
	"testing"
	"time"
)

func TestParseJobs(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"": 0, "0": 0, "100%": 0, "+0": 0, "010": 10, "+2": -1, "-1": -1, "50%": -1, "file": -1} {
		if got, err := ParseJobs(text); (err != nil) != (want < 0) || err == nil && got != want {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
}

func TestParseTimeout(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"": 0, "10": 10 * time.Second, "1.5": 1500 * time.Millisecond, "500ms": 500 * time.Millisecond, "1m30": 90 * time.Second,
		"1.5d2H": 38 * time.Hour, "200%": -1, "d": -1, "soon": -1,
	} {
		if got, err := ParseTimeout(text); (err != nil) != (want < 0) || err == nil && got != want {
			t.Errorf("%q: got %s, %v, want %s", text, got, err, want)
		}
	}
}
