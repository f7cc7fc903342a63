package model

import (
	"errors"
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
	for want, texts := range map[time.Duration][]string{
		0:                {"0", "0s", " 0 ", "00:00:00"},
		time.Millisecond: {"1MS", "1000us", "1 millisecond"},
		90 * time.Minute: {
			"90min", "90 min", "90 Minutes", "90\u00a0min", "1.5h", "1.5 hours", "1H30M", "1h 30m", "1 hour, 30 minutes", "5400sec", "+90m", "90m\r",
			"1:30:00", "01:30:00", "0-01:30:00",
		},
		36 * time.Hour: {"1.5d", "1-12:00:00", "1 day, 12:00:00", "36:00:00", "36 hrs"},
		7 * Day:        {"7D", "7 d", "7days", "1W", "1 week", "168h0m0s"},
		365 * Day:      {"1y", "1 year"},
		-time.Hour:     {"-1H"},
	} {
		for _, text := range texts {
			if got, err := ParseDuration(text); err != nil || got != want {
				t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
			}
		}
	}
	for want, texts := range map[error][]string{
		errMonths: {"6M", "1y6M", "6mo", "6 months"},
		errDuration: {
			"", "-", "7", "d", "1h30", "1 30m", "1,5h", "30:00", "1:60:00", "--1s", "1h-1m", "1e3s", "1 fortnight",
			"106752d", "100000d100000d", "99999999999999999999d", "293y",
		},
	} {
		for _, text := range texts {
			if got, err := ParseDuration(text); !errors.Is(err, want) {
				t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
			}
		}
	}
}
