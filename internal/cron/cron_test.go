package cron

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/internal/timezone"
)

func TestSchedule_Next(t *testing.T) {
	tests := []struct{ name, expr, zone, after, want string }{
		{"default zone", "@daily", "", "2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"},
		{"just before", "* * * * *", "UTC", "2026-01-01T00:00:59.999Z", "2026-01-01T00:01:00Z 2026-01-01T00:02:00Z"},
		{"names", " 0  9 * JAN-feb mon-Fri", "", "2026-02-26T12:00:00Z", "2026-02-27T09:00:00Z 2027-01-01T09:00:00Z"},
		{"7 is Sunday", "0 0 * * 6-7", "", "2026-01-01T00:00:00Z", "2026-01-03T00:00:00Z 2026-01-04T00:00:00Z 2026-01-10T00:00:00Z"},
		{"either day field", "0 0 13 * fri", "", "2026-01-08T00:00:00Z", "2026-01-09T00:00:00Z 2026-01-13T00:00:00Z 2026-01-16T00:00:00Z"},
		{"both day fields after a star", "0 0 */2 * fri", "", "2026-01-01T00:00:00Z", "2026-01-09T00:00:00Z 2026-01-23T00:00:00Z"},
		{"step beyond a range", "15 1-23/24 * * *", "", "2026-01-01T00:00:00Z", "2026-01-01T01:15:00Z 2026-01-02T01:15:00Z"},
		{"step of a day", "0 */24 * * *", "America/Santiago", "2024-09-07T12:00:00Z", "2024-09-08T01:00:00-03:00 2024-09-09T00:00:00-03:00"},
		{"step beyond an hour", "*/90 * * * *", "", "2026-01-01T00:00:00Z", "2026-01-01T01:00:00Z 2026-01-01T02:00:00Z"},
		{"last day", "0 0 L * ?", "", "2028-01-01T00:00:00Z", "2028-01-31T00:00:00Z 2028-02-29T00:00:00Z"},
		{"before the last day", "0 0 1,L-2 * *", "", "2026-02-02T00:00:00Z", "2026-02-26T00:00:00Z 2026-03-01T00:00:00Z"},
		{"last day or Monday", "0 0 l * monday", "", "2026-01-27T00:00:00Z", "2026-01-31T00:00:00Z 2026-02-02T00:00:00Z"},
		{"nearest workday", "0 0 15W 1,2,8 *", "", "2026-01-01T00:00:00Z", "2026-01-15T00:00:00Z 2026-02-16T00:00:00Z 2026-08-14T00:00:00Z"},
		{"first workday", "0 0 1W 8 *", "", "2026-01-01T00:00:00Z", "2026-08-03T00:00:00Z"},
		{"last workday", "0 0 LW 1,5 *", "", "2026-01-01T00:00:00Z", "2026-01-30T00:00:00Z 2026-05-29T00:00:00Z"},
		{"last Friday", "0 0 * * 5L", "", "2026-01-01T00:00:00Z", "2026-01-30T00:00:00Z 2026-02-27T00:00:00Z"},
		{"other spellings of last", "0 0 * * L1,TUE#L,7L", "", "2026-01-01T00:00:00Z", "2026-01-25T00:00:00Z 2026-01-26T00:00:00Z 2026-01-27T00:00:00Z"},
		{"second Monday", "0 0 ? * 1#2", "", "2026-01-01T00:00:00Z", "2026-01-12T00:00:00Z 2026-02-09T00:00:00Z"},
		{"fifth Sunday of February", "0 0 * feb sun#5", "", "2026-01-01T00:00:00Z", "2032-02-29T00:00:00Z 2060-02-29T00:00:00Z"},
		{"quarters", "@Quarterly", "", "2026-01-01T00:00:00Z", "2026-04-01T00:00:00Z 2026-07-01T00:00:00Z"},
		{"29 February", "0 0 29 2 *", "Europe/Berlin", "2092-03-01T00:00:00Z", "2096-02-29T00:00:00+01:00 2104-02-29T00:00:00+01:00"},
		{"end of a leap year", "0 12 * * *", "Europe/Berlin", "2040-12-30T12:00:00Z", "2040-12-31T12:00:00+01:00 2041-01-01T12:00:00+01:00"},
		{"missing time", "30 2 * * *", "Europe/Berlin", "2026-03-28T12:00:00Z", "2026-03-29T03:00:00+02:00 2026-03-30T02:30:00+02:00"},
		{"just before the jump", "30 2 * * *", "Europe/Berlin", "2026-03-29T00:59:59.999Z", "2026-03-29T03:00:00+02:00"},
		{"missing times are one", "0,30 2,3 * * *", "Europe/Berlin", "2026-03-28T12:00:00Z", "2026-03-29T03:00:00+02:00 2026-03-29T03:30:00+02:00"},
		{"repeated time", "30 2 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", "2026-10-25T02:30:00+02:00 2026-10-26T02:30:00+01:00"},
		{"from the repeated hour", "30 2 * * *", "Europe/Berlin", "2026-10-25T02:10:00+01:00", "2026-10-26T02:30:00+01:00"},
		{"after the repeated hour", "0 3 * * *", "Europe/Berlin", "2026-10-24T12:00:00Z", "2026-10-25T03:00:00+01:00"},
		{"hourly in spring", "30 * * * *", "Europe/Berlin", "2026-03-29T00:00:00Z", "2026-03-29T01:30:00+01:00 2026-03-29T03:30:00+02:00"},
		{"hourly in autumn", "@hourly", "Europe/Berlin", "2026-10-24T23:30:00Z", "2026-10-25T02:00:00+02:00 2026-10-25T02:00:00+01:00"},
		{"hourly as a range", "0 0-23 * * *", "Europe/Berlin", "2026-10-24T23:30:00Z", "2026-10-25T02:00:00+02:00 2026-10-25T02:00:00+01:00"},
		{"steps in autumn", "*/30 2 * * *", "Europe/Berlin", "2026-10-25T00:10:00Z", "2026-10-25T02:30:00+02:00 2026-10-25T02:00:00+01:00"},
		{"missing half hour", "15 2 * * *", "Australia/Lord_Howe", "2026-10-03T00:00:00Z", "2026-10-04T02:30:00+11:00 2026-10-05T02:15:00+11:00"},
		{"repeated half hour", "45 1 * * *", "Australia/Lord_Howe", "2026-04-04T00:00:00Z", "2026-04-05T01:45:00+11:00 2026-04-06T01:45:00+10:30"},
		{"missing midnight", "@daily", "America/Santiago", "2024-09-07T12:00:00Z", "2024-09-08T01:00:00-03:00 2024-09-09T00:00:00-03:00"},
		{"repeated evening", "30 23 * * *", "America/Santiago", "2024-04-06T12:00:00Z", "2024-04-06T23:30:00-03:00 2024-04-07T23:30:00-04:00"},
		{"repeated midnight", "@daily", "America/Havana", "2024-11-02T12:00:00Z", "2024-11-03T00:00:00-04:00 2024-11-04T00:00:00-05:00"},
		{"missing Sunday midnight", "@weekly", "America/Havana", "2024-03-09T12:00:00Z", "2024-03-10T01:00:00-04:00 2024-03-17T00:00:00-04:00"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s, err := Parse(tt.expr, tt.zone)
			if err != nil {
				t.Fatal(err)
			}
			at, err := time.Parse(time.RFC3339, tt.after)
			if err != nil {
				t.Fatal(err)
			}
			want := strings.Fields(tt.want)
			var got []string
			for range want {
				at = s.Next(at)
				got = append(got, at.Format(time.RFC3339))
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("due times (-want +got):\n%s", diff)
			}
		})
	}
}

func TestParse_LoadsAZoneOnce(t *testing.T) {
	first, err := Parse("@daily", "Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	if second, err := Parse("@hourly", "Europe/Berlin"); err != nil || second.Zone() != first.Zone() {
		t.Errorf("the zone was loaded again (error: %v)", err)
	}
}

func TestParse_Errors(t *testing.T) {
	tests := []struct{ expr, zone, want string }{
		{"", "", "needs 5 fields and has 0"},
		{"0 2 * *", "", "needs 5 fields and has 4"},
		{"0 0 2 * * *", "", "none for seconds"},
		{"@every 1h", "", "use a step"},
		{"@reboot", "", "@daily"},
		{"@triggered", "", "@daily"},
		{"@daily now", "", "@daily"},
		{"TZ=UTC", "", "--time-zone"},
		{"CRON_TZ=Europe/Berlin 0 2 * * *", "", "--time-zone"},
		{"0 24 * * *", "", "24"},
		{"*/0 * * * *", "", "step"},
		{"@reboot", "", "--supervise"},
		{"H/15 * * * *", "", "choose one from 0 to 59"},
		{"0 L * * *", "", `the hour "L" is not valid; use * or values from 0 to 23`},
		{"0 0 L-31 * *", "", "day of month"},
		{"0 0 * * 1#6", "", "day of week"},
		{"0 0 * * L", "", "5L"},
		{"0 0 L-30 2 *", "", "never due"},
		{", * * * *", "", "schedule"},
		{"0 0 30 2 *", "", "never due"},
		{"* 2 25-31 3 */7", "Europe/Berlin", "never due"},
		{strings.Repeat("0,", 300) + "0 * * * *", "", "limit is 512"},
		{"@daily", "Local", "IANA name"},
		{"@daily", "localtime", "IANA name"},
		{"@daily", "Europe//Berlin", "IANA name"},
		{"@daily", "Berlin", `unknown time zone "Berlin"`},
		{"@daily", "Europe/../../etc/passwd", "IANA name"},
	}
	for _, tt := range tests {
		if _, err := Parse(tt.expr, tt.zone); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Parse(%q, %q) = %v, want an error with %q", tt.expr, tt.zone, err, tt.want)
		}
	}
}

func TestSchedule_Warnings(t *testing.T) {
	for expr, want := range map[string]string{
		"*/90 * * * *":      "the minute */90 does not mean every 90 minutes: a step starts again in each hour, so it selects only 0;",
		"*/45 * * * *":      "only 0 and 45",
		"0/45 * * * *":      "only 0 and 45",
		"0 2/48 * * *":      "every 48 hours",
		"0 0 */30 * *":      "only 1 and 31",
		"0 0 13 * 5":        "it runs whenever the day of month is 13, and also whenever the day of week is fri,",
		"0 0 1-31 * mon":    "and also whenever",
		"0 0 */2 * mon-fri": "it runs only when the day of month is */2 and the day of week is mon-fri too,",
		"0 0 13 * ?":        "",
		"0 0 */1 * mon":     "",
		"*/60 */24 * * *":   "",
		"15 1-23/24 * * *":  "",
		"*/30 */5 * */6 *":  "",
	} {
		s, err := Parse(expr, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(s.Warnings(), "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", expr, got, want)
		}
	}
}

// refusal matches all that Parse may say about an expression: each text ends with a fix.
var refusal = regexp.MustCompile(`^schedule .*; (give minute, hour|give it with --time-zone|use a step|use ranges|use \* or values|` +
	`choose one from|put a whole number|to keep a job running|check the day of month)`)

func TestParse_EveryRefusalHasAFix(t *testing.T) {
	parts := []string{"", "*", "?", "0", "7", "99", "-", "/", ",", "#", "L", "W", "H", "mon", "99999999999999999999", "é"}
	for i := range 5 {
		for n := range len(parts) * len(parts) * len(parts) {
			fields := strings.Fields("0 0 * * *")
			fields[i] = parts[n%len(parts)] + parts[n/len(parts)%len(parts)] + parts[n/len(parts)/len(parts)]
			if _, err := Parse(strings.Join(fields, " "), ""); err != nil && !refusal.MatchString(err.Error()) {
				t.Fatalf("%q: got %q", fields, err)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, expr := range []string{"0 0 L-2,15W * 5L,1#2", "@daily", "5-55/10,7 22-2 ? jan-mar 7", "1/9223372036854775807 * * * *", "- / , * *", "0 0 * * 7/2"} {
		f.Add(expr)
	}
	f.Fuzz(func(t *testing.T, expr string) {
		s, err := Parse(expr, "Australia/Lord_Howe")
		if err != nil {
			if !refusal.MatchString(err.Error()) {
				t.Errorf("the refusal of %q names no fix: %v", expr, err)
			}
			return
		}
		after := time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)
		if got := s.Next(after); !got.After(after) || got.Second() != 0 {
			t.Errorf("Next(%v) of %q = %v, want a later full minute", after, expr, got)
		}
	})
}

func TestSchedule_CountAgreesWithNext(t *testing.T) {
	start := time.Date(2026, time.March, 1, 7, 0, 0, 0, time.UTC)
	end := start.AddDate(0, 9, 0)
	for _, zone := range []string{"Europe/Berlin", "Australia/Lord_Howe", "America/Havana", "America/Santiago"} {
		for _, expr := range []string{"*/30 * * * *", "0,45 0-3,23 * * *", "0 3 * * 0", "0 */6 * * 6,0", "0 0 1 1 *"} {
			s, err := Parse(expr, zone)
			if err != nil {
				t.Fatal(err)
			}
			var all []time.Time
			for due := s.Next(start.Add(-time.Second)); !due.After(end); due = s.Next(due) {
				all = append(all, due)
			}
			n, first, last := s.Count(start, end)
			if n != len(all) || n > 0 && (!first.Equal(all[0]) || !last.Equal(all[n-1])) {
				t.Errorf("%q in %s: Count = %d from %v to %v, want %d", expr, zone, n, first, last, len(all))
			}
		}
	}
}

func TestParse_LoadsAZoneAgainAfterAnUpdate(t *testing.T) {
	before, _ := Parse("@daily", "Japan")
	t.Setenv("ZONEINFO", t.TempDir())
	other, _ := timezone.Rules("Etc/GMT-8")
	if err := os.WriteFile(filepath.Join(os.Getenv("ZONEINFO"), "Japan"), other, 0o600); err != nil {
		t.Fatal(err)
	}
	if after, err := Parse("@daily", "Japan"); err != nil || after.Zone() == before.Zone() {
		t.Errorf("got the cached zone (error: %v)", err)
	}
}
