package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// eventsOf writes what go test -json prints if gossip.TestA/b skips with message.
func eventsOf(t *testing.T, message string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "test.json")
	text := fmt.Sprintf(`{"Action":"skip","Package":"github.com/hearthd/hearth/empty"}
{"Action":"output",%[1]s,"Output":"    a_test.go:1: an earlier line\n"}
{"Action":"output",%[1]s,"Output":"    a_test.go:2: %[2]s\n"}
{"Action":"output",%[1]s,"Output":"--- SKIP: TestA/b (0.00s)\n"}
{"Action":"skip",%[1]s}
`, `"Package":"github.com/hearthd/hearth/gossip","Test":"TestA/b"`, message)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRun_FailsOnUnlistedSkip(t *testing.T) {
	for _, tc := range []struct {
		target, message string
		strict, fails   bool
	}{
		{"test", "needs root", false, false},
		{"long", "needs root", true, true},
		{"short", "", true, true},
		{"short", "runs in make ci or make check-all", true, false},
		{"long", "runs in make ci or make check-all", true, true},
		{"long", "runs in make nightly", true, false},
		{"spark-lane-b-3", "runs in make nightly", true, false},
		{"timed", "runs in make nightly", true, true},
		{"short", "runs in make -C test/e2e soak", true, true},
		{"race-packages", "virtual time outgrows the race detector", true, false},
		{"long", "virtual time outgrows the race detector", true, true},
	} {
		var out strings.Builder
		err := run(tc.target, eventsOf(t, tc.message), tc.strict, &out)
		if (err != nil) != tc.fails || err != nil && !strings.Contains(err.Error(), "gossip.TestA/b: "+tc.message) {
			t.Errorf("%+v: got error %v", tc, err)
		}
		if got, want := out.String(), "SKIP   1  "+tc.message+" (gossip.TestA/b)\n"; got != want {
			t.Errorf("%+v: got summary %q, want %q", tc, got, want)
		}
	}
}

func TestParseRules_RejectsIncompleteRule(t *testing.T) {
	for _, list := range []string{"race no reason", "# reason\nrace a\nrace b", "# reason\nrace", "# reason\nrace ("} {
		if _, err := parseRules(list, "test"); err == nil {
			t.Errorf("%q: got no error", list)
		}
	}
}
