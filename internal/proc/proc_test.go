//go:build linux

package proc

import (
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/procfs"

	"github.com/hearthd/hearth/test/support/hungfile"
)

// parseStat reads line as the stat file of process 77.
func parseStat(t *testing.T, line string) (Stat, error) {
	t.Helper()
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{"77/stat": {Data: []byte(line + "\n")}}); err != nil {
		t.Fatal(err)
	}
	mount, err := procfs.NewFS(root)
	if err != nil {
		t.Fatal(err)
	}
	p, err := mount.Proc(77)
	if err != nil {
		t.Fatal(err)
	}
	return statOf(p)
}

func TestStat_ParsesAnyCommandName(t *testing.T) {
	rest := " S 12 34 35 0 -1 4194304 1 2 3 4 5 6 7 8 20 0 9 0 5555" + strings.Repeat(" 0", 30)
	want := Stat{ID: ID{77, 5555}, PPID: 12, PGID: 34, SID: 35, State: 'S', Threads: 9}
	for _, name := range []string{"sleep", "a b", "a) S 1 2 (b", "a) b (c)", "((", "a\nb", ""} {
		if got, err := parseStat(t, "77 ("+name+")"+rest); err != nil || got != want {
			t.Errorf("command %q: got %+v, %v, want %+v", name, got, err, want)
		}
	}
	for _, bad := range []string{
		"", "77", "77 (", "77 (a", "77 (sleep) S", "77 (a) S 1 2 3", "77 (x) S a" + strings.Repeat(" 1", 50),
		"77 (a)" + strings.Replace(rest, "5555", "x", 1),
	} {
		if _, err := parseStat(t, bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func TestReadStat_SelfAndMissing(t *testing.T) {
	st, err := ReadStat(os.Getpid())
	if err != nil || st.PID != os.Getpid() || st.PPID != os.Getppid() || st.StartTicks == 0 || st.Zombie() {
		t.Errorf("ReadStat(self) = %+v, %v", st, err)
	}
	if _, err := ReadStat(1 << 30); !IsGone(err) {
		t.Errorf("ReadStat(missing) = %v, want IsGone", err)
	}
}

func TestStat_Dead(t *testing.T) {
	for _, c := range []struct {
		name string
		stat Stat
		want bool
	}{
		{"a sleeping process", Stat{State: 'S', Threads: 1}, false},
		{"a zombie", Stat{State: 'Z', Threads: 1}, true},
		{"a zombie with live threads", Stat{State: 'Z', Threads: 3}, false},
		{"a process that is being removed", Stat{State: 'X'}, true},
	} {
		if got := c.stat.Dead(); got != c.want {
			t.Errorf("%s: Dead() = %v", c.name, got)
		}
	}
}

func TestReadWithin_BlockedFile(t *testing.T) {
	f := hungfile.New(t, "content")
	// The second read must not wait again.
	for _, timeout := range []time.Duration{time.Millisecond, time.Hour} {
		if got := readWithin(f.Path, timeout); got != nil {
			t.Errorf("read %q from a blocked file", got)
		}
	}
	f.Release()
	for deadline := time.Now().Add(time.Minute); string(readWithin(f.Path, time.Minute)) != "content"; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("the file stays unreadable after it was released")
		}
	}
}

func TestRunnable_IsFalseForSleepingThreads(t *testing.T) {
	const noProcess = 1 << 30
	if Runnable(os.Getpid()) || !Runnable(noProcess) { // the Go runtime always has idle threads
		t.Errorf("got %t for this process and %t for none, want false and true", Runnable(os.Getpid()), Runnable(noProcess))
	}
}
