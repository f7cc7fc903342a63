package timezone

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestParseVariable_AcceptsAnyCaseAndRefusesWhatWouldMeanUTC(t *testing.T) {
	const posix = "CET-1CEST,M3.5.0,M10.5.0/3"
	for value, want := range map[string]string{
		"utc": "UTC", "": "UTC", "europe/berlin": "Europe/Berlin", ":Asia/Tokyo": "Asia/Tokyo", "us/eastern": "US/Eastern",
		"AMERICA/PORT-AU-PRINCE": "America/Port-au-Prince", "etc/gmt+2": "Etc/GMT+2", "GMT+0": "GMT+0",
		":/usr/share/zoneinfo/Asia/Tokyo": "Asia/Tokyo", ":/etc/localtime": ":/etc/localtime",
		"JST-9": "JST-9", "<+0530>-05:30": "<+0530>-05:30", posix: posix,
	} {
		if got, err := ParseVariable(value); got != want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", value, got, err, want)
		}
	}
	for value, want := range map[string]string{
		"Europe/Berln": `unknown time zone "Europe/Berln"`, "Berlin": "such as Europe/Berlin", "America/New York": "such as America/New_York",
		"CEST": "unknown", "+02:00": "unknown", "GMT+2": "ambiguous", "Local": "unknown", "localtime": "unknown", "right/UTC": "unknown",
		"Europe": "unknown", "Europe/../UTC": "unknown", "/no/such/file": "unknown", "Europe/Berlin ": "unknown",
	} {
		if got, err := ParseVariable(value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v, want an error with %q", value, got, err, want)
		}
	}
}

func TestFromJava_GivesTheSameOffsetInPOSIXSyntax(t *testing.T) {
	for id, want := range map[string]string{
		"utc": "UTC", "Asia/Tokyo": "Asia/Tokyo", "+02:00": "<+0200>-02:00", "GMT-3:30": "<-0330>+03:30", "UTC+8": "<+0800>-08:00",
		"PST": "", "${system:user.timezone}": "", "": "",
	} {
		got := FromJava(id)
		if parsed, err := ParseVariable(got); got != want || (got != "" && (parsed != got || err != nil)) {
			t.Errorf("%q: got %q, which parses as %q, %v; want %q", id, got, parsed, err, want)
		}
	}
}

func TestRules_CoverEveryName(t *testing.T) {
	if len(Names()) < 500 {
		t.Fatalf("got %d zones, want the whole database", len(Names()))
	}
	for _, name := range Names() {
		rules, _ := Rules(name)
		if _, err := time.LoadLocationFromTZData(name, rules); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSame_ComparesTheClocksOfAWholeYear(t *testing.T) {
	winter := time.Date(2027, time.January, 5, 0, 0, 0, 0, time.UTC)
	for pair, want := range map[[2]string]bool{
		{"UTC", "Etc/UTC"}: true, {"Europe/Berlin", "Europe/Paris"}: true, {"unknown", "unknown"}: true,
		{"UTC", "Europe/London"}: false, {"UTC", "unknown"}: false,
	} {
		if got := Same(pair[0], pair[1], winter); got != want {
			t.Errorf("%v: got %t, want %t", pair, got, want)
		}
	}
}

func TestLocal_FindsTheNameOrFails(t *testing.T) {
	if got, err := Local(":asia/tokyo"); got != "Asia/Tokyo" || err != nil {
		t.Errorf("got %q, %v, want Asia/Tokyo", got, err)
	}
	for _, tz := range []string{"Europe/Berln", "JST-9"} {
		if got, err := Local(tz); err == nil {
			t.Errorf("TZ=%s: got %q, want an error", tz, got)
		}
	}
	dir := t.TempDir()
	tokyo, _ := Rules("Asia/Tokyo")
	utc, _ := Rules(UTC)
	for name, data := range map[string][]byte{"zoneinfo/Asia/Tokyo": tokyo, "zoneinfo/Etc/UTC": []byte("mounted over\nXYZ-1\n"), "copy": utc, "corrupt": nil} {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for link, target := range map[string]string{"link": "zoneinfo/Asia/Tokyo", "mounted": "zoneinfo/Etc/UTC"} {
		if err := os.Symlink(filepath.Join(dir, target), filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{"link": "Asia/Tokyo", "copy": UTC, "missing": UTC, "corrupt": "", "mounted": ""} {
		if got, err := nameOfFile(filepath.Join(dir, name)); got != want || (err == nil) == (want == "") {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
		}
	}
}
