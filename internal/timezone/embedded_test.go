package timezone

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"
)

// British Columbia stopped changing its clocks in 2026. Go 1.26.8 still has the rules of 2025.
func TestRules_KnowVancouversPermanentOffset(t *testing.T) {
	for _, name := range []string{"America/Vancouver", "Canada/Pacific"} {
		rules, _ := Rules(name)
		zone, err := time.LoadLocationFromTZData(name, rules)
		if err != nil {
			t.Fatal(err)
		}
		if got := time.Date(2027, time.January, 8, 12, 0, 0, 0, zone).Format("-0700"); got != "-0700" {
			t.Errorf("%s: got %s in January 2027, want -0700", name, got)
		}
	}
}

func TestRules_AreThePinnedRelease(t *testing.T) {
	pin, err := os.ReadFile("../../tools/python/tzdata.txt")
	if err != nil {
		t.Fatal(err)
	}
	var year int
	var letter rune
	if _, err := fmt.Sscanf(database().Comment, "%d%c", &year, &letter); err != nil {
		t.Fatalf("zoneinfo.zip names no release: %v", err)
	}
	// PyPI's 2026.6 is IANA's 2026f.
	if embedded := fmt.Sprintf("tzdata==%d.%d ", year, letter-'a'+1); !strings.HasPrefix(string(pin), embedded) {
		t.Errorf("zoneinfo.zip is %s, but the pin is %s: run go generate", embedded, pin)
	}
}

func TestRulesIn_PrefersTheHostsFileThenItsTarget(t *testing.T) {
	dir := t.TempDir()
	files := fstest.MapFS{
		"America/New_York": {Data: []byte("TZif New York")}, "Asia/Tokyo": {Data: []byte("TZif Tokyo")},
		"Japan": {Data: []byte("TZif Japan")}, "Europe/Berlin": {},
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	berlin, _ := Rules("Europe/Berlin")
	for name, want := range map[string][]byte{
		"Japan": files["Japan"].Data, "US/Eastern": files["America/New_York"].Data, "Europe/Berlin": berlin,
	} {
		if got, err := RulesIn(name, "", dir); !bytes.Equal(got, want) || err != nil {
			t.Errorf("%s: got %.20q, %v, want %.20q", name, got, err, want)
		}
	}
}
