package run

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/support/testtier"
)

// started runs script sequentially on the inputs 1 to n and returns those that started.
func started(t *testing.T, n int, script string, o Options) []string {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	o.Command, o.Sources, o.Jobs = "echo {} >> "+log+"; "+script, lists(numbers(n)), 1
	if r := runOn(t.Context(), t, newCluster(t, 1), o, nil); r.err != nil {
		t.Fatal(r.err)
	}
	b, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(b))
}

// The driver must not refill the slot before the engine has seen the result.
func TestRun_NoTaskStartsAfterHalt(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	for _, tc := range []struct{ halt, script, want string }{
		{"soon,fail=1", "test {} != 2", "1 2"},
		{"soon,fail=2", "test {} = 2", "1 2 3"},
		{"soon,success=1", "test {} = 2", "1 2"},
		{"soon,fail=50%", "test {} = 2", "1 2 3 4 5 6"},
		{"soon,fail=1", "head -c 1000000 /dev/zero; test {} != 2", "1 2"},
	} {
		halt, err := ParseHalt(tc.halt)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(started(t, 9, tc.script, Options{Halt: halt}), " "); got != tc.want {
			t.Errorf("%s, %s: started %s, want %s", tc.halt, tc.script, got, tc.want)
		}
	}
}

func TestRun_RetryPrecedesQueuedTasks(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	got := started(t, 300, "test {} != 1", Options{Retries: 2, Halt: Halt{When: HaltNow, Fail: 1}})
	if strings.Join(got, " ") != "1 1 1" {
		t.Errorf("%d tasks started, want the first one three times: %v", len(got), got)
	}
}
