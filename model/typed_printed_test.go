package model

import (
	"testing"
	"time"
)

func TestParseTime_AcceptsWhatHearthPrints(t *testing.T) {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.FixedZone("CET", 3600))
	want := time.Date(2026, 12, 25, 2, 0, 0, 0, now.Location())
	for _, text := range []string{
		"Fri 2026-12-25 02:00 +01:00", "Fri 2026-12-25 02:00", "Fri Dec 25 02:00", "Dec 25 02:00", "2026-12-25T01:00:00.000Z",
		"2026-12-25 01:00 UTC", "Fri 2026-12-25 01:00 UTC", "Fri Dec 25 01:00:00 UTC 2026", "2026-12-25 01:00:00 utc",
		"2026-12-25 03:00 UTC+02:00", "2026-12-25T02:00:00.000+0100", "Fri\u00a0Dec 25  02:00", "11d10h ago", "11d 10h ago", "16440 min ago",
	} {
		since, sinceErr := ParseSince(text, now)
		first, last, err := ParsePeriod(text, now)
		if !since.Equal(want) || !first.Equal(want) || !last.Equal(want) {
			t.Errorf("%q: got %v (%v), and %v to %v (%v); want %v", text, since, sinceErr, first, last, err, want)
		}
	}
	for text, want := range map[string]string{"now": "2027-01-05 12:00", "Jan 2": "2027-01-02 23:59", "Fri Jan 2": "2026-01-02 23:59"} {
		if _, last, err := ParsePeriod(text, now); last.Format("2006-01-02 15:04") != want {
			t.Errorf("%q: ends at %v, %v; want %s", text, last, err, want)
		}
	}
	for _, text := range []string{"in 36h", "Thu Jan 7 00:00", "2027-01-06 23:00 UTC"} {
		if got, err := ParseExpiry(text, now); got != 36*time.Hour {
			t.Errorf("ParseExpiry(%q) = %v, %v; want 36h", text, got, err)
		}
	}
	for _, text := range []string{"Sat 2026-12-25 02:00", "Tue Dec 25 02:00", "Feb 30", "2026-12-25 02:00 CST", "Fri 02:00", "2026-12-25 2026"} {
		if got, _, err := ParsePeriod(text, now); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}
