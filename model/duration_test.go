package model

import (
	"testing"
	"time"
)

func TestDuration_RoundTrip(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0s": 0, "250ms": 250 * time.Millisecond, "1m": time.Minute, "1m30s": 90 * time.Second, "1h": time.Hour, "-5s": -5 * time.Second,
		"1d12h": 36 * time.Hour, "30d": 30 * Day, "1d1ms": Day + time.Millisecond, "1h1.5s": time.Hour + 1500*time.Millisecond,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
		if got := FormatDuration(want); got != text {
			t.Errorf("FormatDuration(%v) = %q, want %q", want, got, text)
		}
	}
}

func TestParseDuration_OtherSpellings(t *testing.T) {
	for text, want := range map[string]time.Duration{"0": 0, "1.5d": 36 * time.Hour, "2w": 14 * Day, "168h0m0s": 7 * Day} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "7", "d", "7 d", "1y", "106752d", "100000d100000d", "99999999999999999999d"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("ParseDuration(%q) = %v, want an error", text, got)
		}
	}
}
