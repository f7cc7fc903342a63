package leaktest

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// drainTime is the virtual time for the timers of Raft, memberlist and gRPC to expire after a test.
	drainTime = 2 * time.Minute
	// maxStacks is how many stacks of blocked goroutines a failure prints.
	maxStacks = 3
)

// bubbleID matches the bubble number in the first line of a goroutine's stack.
var bubbleID = regexp.MustCompile(`synctest bubble \d+`)

// Bubble runs test in virtual time like [synctest.Test], and lets pending timers expire after the
// test's cleanup functions have run.
//
// If goroutines are still blocked then, synctest.Test panics, which prints every stack and aborts
// the test binary. Bubble fails only this test and prints a few stacks, or none if the test had
// already failed. It ignores goroutines that are blocked in one of the functions named by ignore.
func Bubble(t *testing.T, test func(t *testing.T), ignore ...string) {
	t.Helper()
	var id string
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if !strings.HasPrefix(fmt.Sprint(p), "deadlock:") {
			panic(p)
		}
		if t.Failed() {
			t.FailNow()
		}
		if blocked := blockedStacks(id, ignore); len(blocked) > 0 {
			shown := blocked[:min(maxStacks, len(blocked))]
			t.Fatalf("%v; showing %d of %d:\n%s", p, len(shown), len(blocked), strings.Join(shown, "\n\n"))
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		buf := make([]byte, 256)
		id = string(bubbleID.Find(buf[:runtime.Stack(buf, false)]))
		t.Cleanup(func() { time.Sleep(drainTime) })
		test(t)
	})
}

// blockedStacks returns the stacks of a bubble's goroutines, except those blocked in an ignored function.
func blockedStacks(id string, ignore []string) []string {
	buf := make([]byte, 16<<20)
	var stacks []string
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		header, frames, _ := strings.Cut(stack, "\n")
		ignored := slices.ContainsFunc(ignore, func(f string) bool { return strings.HasPrefix(frames, f+"(") })
		if bubbleID.FindString(header) == id && !ignored {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}
