//go:build e2e

package chaos

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
)

// singletonScript holds a lock for as long as it lives, so the kernel detects any overlap. It logs
// to the file $0 and ignores SIGTERM.
const singletonScript = `trap '' TERM; exec 9>>"$0.lock"
flock -n 9 || echo "overlap at $(date +%T.%N) on $HEARTH_WORKER_ID" >>"$0"
flock 9; echo start >>"$0"; exec sleep infinity`

// checkSingleton reads the log of singletonScript.
func checkSingleton(log string) (starts int, violations []string) {
	for line := range strings.Lines(log) {
		if line == "start\n" {
			starts++
		} else {
			violations = append(violations, strings.TrimSpace(line))
		}
	}
	return starts, violations
}

// checkBatch compares the submissions of batch jobs with the cluster's applications, and with a
// ledger to which every successful run has appended its index, if any, and the name of its job.
func checkBatch(ops []history.Operation, apps []api.AppView, ledger string) (violations []string) {
	named := map[string][]history.Held{}
	for _, a := range apps {
		if !slices.ContainsFunc(ops, func(op history.Operation) bool { return op.Key == a.Name }) {
			continue
		}
		named[a.Name] = append(named[a.Name], history.Held{App: string(a.ID), Ended: a.Terminal})
		if runs := strings.Count(ledger, a.Name+"\n"); a.State != model.AppFinished || runs < a.Completions {
			violations = append(violations, fmt.Sprintf("%s (%s) is %s after %d of %d runs: %s", a.Name, a.ID, a.State,
				runs, a.Completions, a.Reason))
		}
		for i := 0; a.Job != nil && i < a.Completions; i++ {
			if !strings.Contains(ledger, fmt.Sprintf("%d:%s\n", i, a.Name)) {
				violations = append(violations, fmt.Sprintf("%s (%s) did not run index %d", a.Name, a.ID, i))
			}
		}
	}
	return append(violations, history.Compare(ops, named)...)
}

// footprint is what an idle daemon holds. Connections are counted apart, because daemons dial their
// peers on first use and keep a few connections to each.
type footprint struct{ goroutines, files, connGoroutines, sockets int }

var connGoroutine = regexp.MustCompile(`CallbackSerializer|http2Client\)\.(reader|keepalive)|` +
	`http2Server\)\.(HandleStreams|keepalive)|loopyWriter|NetworkTransport\)\.handleConn`)

// newFootprint reads a goroutine profile in the format debug=1, and the targets of /proc/PID/fd/*.
func newFootprint(profile string, descriptors []string) (f footprint) {
	_, stacks, _ := strings.Cut(profile, "\n")
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		var n int
		_, _ = fmt.Sscan(stack, &n) // the last one is empty
		if connGoroutine.MatchString(stack) {
			f.connGoroutines += n
		} else {
			f.goroutines += n
		}
	}
	for _, target := range descriptors {
		if strings.HasPrefix(target, "socket:") {
			f.sockets++
		} else {
			f.files++
		}
	}
	return f
}

// exceeds allows for full connection pools in a cluster of three masters and three workers.
func (f footprint) exceeds(baseline footprint) bool {
	return f.goroutines > baseline.goroutines+2 || f.files > baseline.files+1 ||
		f.connGoroutines > baseline.connGoroutines+90 || f.sockets > baseline.sockets+25
}

func TestChaos_DetectsSingletonOverlap(t *testing.T) {
	if _, err := exec.LookPath("flock"); err != nil {
		t.Skip(err)
	}
	path := filepath.Join(t.TempDir(), "singleton")
	start := func(wantStarts, wantOverlaps int) (kill func()) {
		cmd := exec.Command("sh", "-c", singletonScript, path)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
		t.Cleanup(kill)
		e2e.Eventually(t, e2e.SettleWithin, "the singleton logs", func() string {
			log, _ := os.ReadFile(path) // it may not exist yet
			if starts, overlaps := checkSingleton(string(log)); starts != wantStarts || len(overlaps) != wantOverlaps {
				return fmt.Sprintf("%q, want %d starts and %d overlaps", log, wantStarts, wantOverlaps)
			}
			return ""
		})
		return kill
	}
	start(1, 0)()
	start(2, 0)
	start(2, 1)
}

func TestChaos_DetectsBatchViolations(t *testing.T) {
	ops := []history.Operation{{Key: "job", Kind: history.Register, Outcome: history.Done, GotApp: "app-1"}}
	job := func(id model.AppID, state model.AppState) api.AppView {
		return api.AppView{ID: id, Name: "job", State: state, Completions: 2}
	}
	finished := job("app-1", model.AppFinished)
	array := finished
	array.Job = &api.JobView{}
	for _, tc := range []struct {
		apps         []api.AppView
		ledger, want string
	}{
		{[]api.AppView{finished, {Name: "other"}}, "job\njob\njob\n", ""},
		{nil, "job\njob\n", "app-1 is lost"},
		{[]api.AppView{finished}, "job\n", "after 1 of 2 runs"},
		{[]api.AppView{job("app-1", model.AppFailed)}, "job\njob\n", "is FAILED"},
		{[]api.AppView{finished, job("app-2", model.AppFinished)}, "job\njob\n", "exists 2 times"},
		{[]api.AppView{array}, "1:job\n0:job\n", ""},
		{[]api.AppView{array}, "0:job\n0:job\n", "did not run index 1"},
	} {
		got := strings.Join(checkBatch(ops, tc.apps, tc.ledger), "; ")
		if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestChaos_DetectsOrphans(t *testing.T) {
	got := e2e.ExecutorRoots([]e2e.FoundProc{
		{PID: 10, Parent: 1},            // the supervisor
		{PID: 11, Parent: 10, App: "a"}, // an executor
		{PID: 12, Parent: 11, App: "a"}, // its child
		{PID: 13, Parent: 1, App: "a"},  // an orphan
	})
	if diff := cmp.Diff([]int{11, 13}, got); diff != "" {
		t.Errorf("roots (-want +got):\n%s", diff)
	}
}

func TestChaos_DetectsLeaks(t *testing.T) {
	measure := func(loops, conns, files, sockets int) footprint {
		profile := fmt.Sprintf("goroutine profile:\n%d @ 0x1\n#\tmain.loop\n\n%d @ 0x2\n#\ttransport.(*loopyWriter).run\n\n", loops, conns)
		return newFootprint(profile, append(slices.Repeat([]string{"/log"}, files), slices.Repeat([]string{"socket:[1]"}, sockets)...))
	}
	for now, want := range map[footprint]bool{
		measure(50, 90, 10, 30):  false,
		measure(55, 50, 10, 20):  true,
		measure(50, 200, 10, 20): true,
		measure(50, 50, 15, 20):  true,
		measure(50, 50, 10, 60):  true,
	} {
		if got := now.exceeds(measure(50, 50, 10, 20)); got != want {
			t.Errorf("%+v exceeds the baseline: %t, want %t", now, got, want)
		}
	}
}
