package model

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestParseBool(t *testing.T) {
	for want, texts := range map[bool]string{true: "true,True,TRUE,t,yes,Y,on,1, true\r", false: "false,False,f,No,n,OFF,0"} {
		for text := range strings.SplitSeq(texts, ",") {
			if got, err := ParseBool(text); got != want || err != nil {
				t.Errorf("ParseBool(%q) = %v, %v", text, got, err)
			}
		}
	}
	for _, text := range []string{"", "2", "maybe", "true false"} {
		if _, err := ParseBool(text); err == nil {
			t.Errorf("ParseBool(%q) has no error", text)
		}
	}
}

func TestParseInt(t *testing.T) {
	for text, want := range map[string]int{"8": 8, "08": 8, "010": 10, " 4 ": 4, "+4": 4, "-1": -1, "4.0": 4, "10_000": 10000} {
		if got, err := ParseInt(text); got != want || err != nil {
			t.Errorf("ParseInt(%q) = %v, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "_", ".0", "1.5", "1.000", "1,000", "0x10", "1e3", "4k", "99999999999999999999"} {
		if got, err := ParseInt(text); err == nil {
			t.Errorf("ParseInt(%q) = %d, want an error", text, got)
		}
	}
}

func TestParseSinceAndExpiry(t *testing.T) {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.FixedZone("CET", 3600))
	for text, want := range map[string]string{
		"90min": "01-05 09:30", "2 days ago": "01-03 11:00", "yesterday": "01-03 23:00", "Today": "01-04 23:00",
		"2027-01-02": "01-01 23:00", "2027/1/2": "01-01 23:00", "2027-01-02 8:15": "01-02 07:15", "2027-01-02T08:15:00": "01-02 07:15",
		"2027-01-02t08:15:00.123z": "01-02 08:15", "2027-01-02T08:15:00-05:00": "01-02 13:15", "2027-01-02 08:15:00 +0200": "01-02 06:15",
	} {
		if got, err := ParseSince(text, now); got.UTC().Format("01-02 15:04") != want || err != nil {
			t.Errorf("ParseSince(%q) = %v, %v; want %s UTC", text, got.UTC(), err, want)
		}
	}
	for text, want := range map[string]string{
		"": "must be a duration", "7": "must be a duration", "1/2/2027": "such as 2027-01-31", "2026-02-30": "or a date", "3M": "months",
		"2027-01-06": "future", "-1h": "future",
	} {
		if _, err := ParseSince(text, now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseSince(%q): got %v, want %q", text, err, want)
		}
	}
	for text, want := range map[string]time.Duration{"0": 0, "7D": 7 * Day, "2027-01-07": 36 * time.Hour, "tomorrow": 12 * time.Hour} {
		if got, err := ParseExpiry(text, now); got != want || err != nil {
			t.Errorf("ParseExpiry(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"2027-01-05", "2027-01-05 12:00", "-1d", "6M", "soon"} { // a lifetime of 0 would never end
		if got, err := ParseExpiry(text, now); err == nil {
			t.Errorf("ParseExpiry(%q) = %v, want an error", text, got)
		}
	}
}

func TestSetTyped_AcceptsTheUsualSpellings(t *testing.T) {
	for _, tc := range []struct{ name, typed, logged string }{
		{SettingKillGrace, "2 min", "2m"},
		{SettingHistoryRetention, "1Y", "365d"},
		{SettingUserMemory, "1.5Gi", "1536m"},
		{SettingDriverShare, "12.5%", "0.125"},
		{SettingSpreadOutApps, "No", "false"},
		{SettingUserWaiting, "20_000", "20000"},
		{SettingPolicy, "FAIR", "fair"},
		{SettingWorkerSelectionPolicy, "worker_id", "WORKER_ID"},
		{SettingSparkOverhead, "true", "on"},
		{"queue.a.b.max_memory", "8 Gi", "8g"},
		{"queue.a.preemptible", "off", "false"},
		{"queue.a.users", "Yes,007", "Yes,007"},
		{"user.ann.max_cores", "Default", "default"},
		{"user.ann.max_cores", "4.0", "4"},
		{"spark.app.weight", "007", "007"},
	} {
		s := DefaultSettings()
		logged, err := NormalizeSetting(tc.name, tc.typed)
		if err = errors.Join(err, s.SetTyped(tc.name, tc.typed), s.Validate()); logged != tc.logged || err != nil {
			t.Errorf("%s=%q: got %q, %v; want %q", tc.name, tc.typed, logged, err, tc.logged)
		}
	}
}

// A new setting that NormalizeSetting does not know would have the strict syntax of the log.
func TestSetTyped_KnowsEverySetting(t *testing.T) {
	for _, name := range SettingNames() {
		s := DefaultSettings()
		if s.Get(name) == "" {
			continue // free text
		}
		if err := s.SetTyped(name, " "+strings.ToUpper(strings.ReplaceAll(s.Get(name), "m", "mb"))); err != nil || !s.Equal(DefaultSettings()) {
			t.Errorf("%s: got %q, %v", name, s.Get(name), err)
		}
	}
}
