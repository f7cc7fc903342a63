//go:build e2e

package workers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// life holds the times of a process's first and last heartbeat and of its SIGTERM.
type life struct {
	pid               int
	first, last, term time.Time
}

// lives parses the output of heartbeatScript.
func lives(t testing.TB, path string) []life {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	byPID := map[int]*life{}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) != 3 {
			continue // the last one may be half written
		}
		pid, pidErr := strconv.Atoi(f[1])
		ns, nsErr := strconv.ParseInt(f[2], 10, 64)
		if pidErr != nil || nsErr != nil {
			t.Fatalf("line %q", line)
		}
		at := time.Unix(0, ns)
		l := byPID[pid]
		if l == nil {
			l = &life{pid: pid, first: at}
			byPID[pid] = l
		}
		l.last = at
		if f[0] == "term" {
			l.term = at
		}
	}
	var out []life
	for _, l := range byPID {
		out = append(out, *l)
	}
	slices.SortFunc(out, func(a, b life) int { return a.first.Compare(b.first) })
	return out
}

// awaitLives waits until count processes have logged a heartbeat. A process is RUNNING before that.
func awaitLives(t testing.TB, path string, count int) (all []life) {
	t.Helper()
	e2e.Eventually(t, e2e.SettleWithin, "the instance logs a heartbeat", func() string {
		if _, err := os.Stat(path); err != nil {
			return err.Error()
		}
		if all = lives(t, path); len(all) < count {
			return fmt.Sprintf("%d of %d have", len(all), count)
		}
		return ""
	})
	return all
}

// heartbeatScript logs a timestamp every 50 ms. It logs SIGTERM and keeps running.
const heartbeatScript = `trap 'echo term $$ $(date +%s%N) >> "$0"' TERM
while :; do echo heartbeat $$ $(date +%s%N) >> "$0"; sleep 0.05; done`

// slowExitScript is like heartbeatScript, but exits 2 s after SIGTERM.
const slowExitScript = `trap 'echo term $$ $(date +%s%N) >> "$0"; left=20' TERM
left=-1
while [ $left != 0 ]; do echo heartbeat $$ $(date +%s%N) >> "$0"; sleep 0.1; left=$((left-1)); done
exit 1`

func TestSingleton_KillAndDrainWaitForExit(t *testing.T) {
	testtier.Long(t)
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 2})
	path := filepath.Join(t.TempDir(), "lives")
	app := c.Run(t, "submit", "--service", "--disconnect", "singleton", "--", "sh", "-c", slowExitScript, path).WantCode(t, 0).App(t)
	c.AwaitRunning(t, app, 1)
	awaitLives(t, path, 1)
	c.Run(t, "kill", fmt.Sprintf("%s/0", app)).WantCode(t, 0)
	second := e2e.LiveExecutors(c.AwaitRunning(t, app, 1))[0]
	awaitLives(t, path, 2)
	c.Run(t, "worker", "drain", string(second.Worker)).WantCode(t, 0)
	c.AwaitRunning(t, app, 1)
	all := awaitLives(t, path, 3)
	if len(all) != 3 {
		t.Fatalf("lives %+v, want three", all)
	}
	for i, old := range all[:2] {
		if d := old.last.Sub(old.term); old.term.IsZero() || d < time.Second {
			t.Errorf("instance %d exited %s after SIGTERM, want about 2 s", i, d)
		}
		if overlap := old.last.Sub(all[i+1].first); overlap >= 0 {
			t.Errorf("instances %d and %d overlapped for %s", i, i+1, overlap)
		}
	}
}

// Pauses the worker, but not its supervisor or the singleton. The default singleton_lease is 10 s.
func TestSingleton_ExitsBeforeReplacement(t *testing.T) {
	testtier.Long(t)
	const timeout = 10 * time.Second
	c := e2e.NewCluster(t, e2e.Size{Workers: 2, Cores: 2})
	path := filepath.Join(t.TempDir(), "lives")
	app := c.Run(t, "submit", "--service", "--disconnect", "singleton", "--", "sh", "-c", heartbeatScript, path).WantCode(t, 0).App(t)
	v := c.AwaitRunning(t, app, 1)
	if v.Disconnect != string(model.DisconnectSingleton) {
		t.Errorf("disconnect is %q", v.Disconnect)
	}
	first := e2e.LiveExecutors(v)[0]
	at := slices.IndexFunc(c.Workers, func(w *e2e.Node) bool { return w.ID == string(first.Worker) })
	sleeper := c.Workers[at]
	stopped := time.Now() // up to 1 s after the last acknowledged heartbeat
	sleeper.Stop(t)
	e2e.Eventually(t, e2e.SettleWithin, "there is a replacement", func() string {
		if v = c.Describe(t, app); len(e2e.RunningExecutors(v)) != 1 || e2e.RunningExecutors(v)[0].ID == first.ID {
			return fmt.Sprintf("%d run", len(e2e.RunningExecutors(v)))
		}
		return ""
	})
	second := e2e.RunningExecutors(v)[0]
	both := awaitLives(t, path, 2)
	if len(both) != 2 || both[0].pid != first.PID || both[1].pid != second.PID {
		t.Fatalf("lives %+v, want those of processes %d and %d", both, first.PID, second.PID)
	}
	old, fresh := both[0], both[1]
	t.Logf("SIGTERM %s, last heartbeat %s and replacement %s after the pause", old.term.Sub(stopped), old.last.Sub(stopped), fresh.first.Sub(stopped))
	if overlap := old.last.Sub(fresh.first); overlap >= 0 {
		t.Errorf("two instances overlapped for %s", overlap)
	}
	// Check lower bounds only, because machine load adds delay.
	if d := old.term.Sub(stopped); old.term.IsZero() || d < timeout*5/10-1500*time.Millisecond {
		t.Errorf("SIGTERM after %s, want about %s", d, timeout*5/10)
	}
	if d := fresh.first.Sub(stopped); d < timeout-1500*time.Millisecond {
		t.Errorf("replaced after %s, want about %s", d, timeout)
	}
	sleeper.Cont(t)
	e2e.Eventually(t, e2e.SettleWithin, "the worker is ALIVE again", func() string {
		if w, _ := e2e.FindWorker(c.Status(t), sleeper.ID); w.State != model.WorkerAlive {
			return string(w.State)
		}
		return ""
	})
	e2e.Steady(t, 5*time.Second, "the replacement keeps running", func() string {
		if now := e2e.RunningExecutors(c.Describe(t, app)); len(now) != 1 || now[0].PID != second.PID {
			return fmt.Sprintf("%+v run", now)
		}
		return ""
	})
	if e2e.Zombie(second.PID) {
		t.Error("the replacement is gone")
	}
}
