package leaktest

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/testtier"
)

func TestMain(m *testing.M) { Main(m) }

func blockForever() { <-make(chan struct{}) }

func leak(*testing.T) {
	for range 100 {
		go blockForever()
	}
}

// The scenarios fail on purpose, so they run in a child process.
func TestBubble_ReportsFailuresBriefly(t *testing.T) {
	testtier.Real(t)
	const childEnv = "LEAKTEST_CHILD"
	if os.Getenv(childEnv) != "" {
		t.Run("fatal", func(t *testing.T) { Bubble(t, func(t *testing.T) { leak(t); t.Fatal("original failure") }) })
		t.Run("leak", func(t *testing.T) { Bubble(t, leak) })
		t.Run("hang", func(t *testing.T) { Bubble(t, func(*testing.T) { blockForever() }) })
		t.Run("ignored", func(t *testing.T) { Bubble(t, leak, "github.com/hearthd/hearth/test/support/leaktest.blockForever") })
		t.Run("timer", func(t *testing.T) { Bubble(t, func(*testing.T) { go time.Sleep(time.Minute) }) })
		return
	}
	cmd := exec.Command(os.Args[0], "-test.v", "-test.run", t.Name())
	cmd.Env = append(os.Environ(), childEnv+"=1")
	output, _ := cmd.CombinedOutput()
	out := strings.ReplaceAll(string(output), t.Name()+"/", "")
	for _, want := range []string{"FAIL: fatal", "original failure", "FAIL: leak", "3 of 100", "FAIL: hang", "PASS: ignored", "PASS: timer"} {
		if !strings.Contains(out, want) {
			t.Fatalf("output lacks %q:\n%s", want, out)
		}
	}
	if lines := strings.Count(out, "\n"); lines > 100 {
		t.Errorf("output has %d lines, want at most 100:\n%s", lines, out)
	}
}
