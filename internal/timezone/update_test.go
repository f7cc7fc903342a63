package timezone

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestLoad_FollowsAnUpdateOfTheHostsRules(t *testing.T) {
	t.Setenv("ZONEINFO", t.TempDir())
	for source, want := range map[string]int{"Etc/GMT-9": 9 * 3600, "Etc/GMT-8": 8 * 3600} {
		rules, _ := Rules(source)
		if err := os.WriteFile(filepath.Join(os.Getenv("ZONEINFO"), "Japan"), rules, 0o600); err != nil {
			t.Fatal(err)
		}
		zone, err := Load("Japan")
		if err != nil {
			t.Fatal(err)
		}
		if _, got := time.Unix(0, 0).In(zone).Zone(); got != want {
			t.Errorf("got the offset %d, want %d", got, want)
		}
	}
}

func TestParse_SearchesForASuggestionOnlyWhenAsked(t *testing.T) {
	if n := testing.AllocsPerRun(10, func() { _, _ = Parse("") }); n > 1 {
		t.Errorf("got %v allocations for a job without a zone, want at most the error's", n)
	}
}
