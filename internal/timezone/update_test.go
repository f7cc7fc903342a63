package timezone

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

func TestLoad_FollowsAnUpdateOfTheHostsRules(t *testing.T) {
	const childVar = "TEST_OWN_ZONEINFO"
	if os.Getenv(childVar) == "" { // package time reads ZONEINFO only once
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), childVar+"=1", "ZONEINFO="+t.TempDir())
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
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
