package priority

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"
)

// childVariable makes the test binary call Raise and print the nice value of each thread.
const childVariable = "PRIORITY_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) != "" {
		os.Exit(child(os.Stdout))
	}
	goleak.VerifyTestMain(m)
}

func child(out io.Writer) int {
	nice, _ := strconv.Atoi(os.Getenv(childVariable))
	// Threads started before Raise.
	var ready, done sync.WaitGroup
	release := make(chan struct{})
	for range 8 {
		ready.Add(1)
		done.Go(func() {
			runtime.LockOSThread()
			ready.Done()
			<-release
		})
	}
	ready.Wait()
	raised, err := Raise(nice)
	if err != nil {
		fmt.Fprintln(out, "error", errors.Is(err, os.ErrPermission))
		return 0
	}
	fmt.Fprintln(out, "raised", raised)
	// A thread started after Raise.
	ready.Add(1)
	done.Go(func() {
		runtime.LockOSThread()
		ready.Done()
		<-release
	})
	ready.Wait()
	threads, _ := os.ReadDir("/proc/self/task")
	for _, th := range threads {
		tid, _ := strconv.Atoi(th.Name())
		now, _ := unix.Getpriority(unix.PRIO_PROCESS, tid)
		fmt.Fprintln(out, "nice", niceOffset-now)
	}
	close(release)
	done.Wait()
	return 0
}

func run(t *testing.T, nice int, prefix ...string) []string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	argv := append(prefix, self)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", childVariable, nice))
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v", argv, err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

func TestRaise_AppliesToAllThreads(t *testing.T) {
	now, err := unix.Getpriority(unix.PRIO_PROCESS, 0)
	if err != nil {
		t.Fatal(err)
	}
	// Raise acts only at nice 0, and the tests themselves may run with another value.
	reset := []string{"nice", "-n", strconv.Itoa(now - niceOffset)}
	if out, _ := exec.Command(reset[0], append(reset[1:], "nice")...).CombinedOutput(); string(out) != "0\n" {
		t.Skipf("returning from nice %d to 0 needs root", niceOffset-now)
	}
	// A positive nice value needs no privilege.
	for _, nice := range []int{3, -10} {
		lines := run(t, nice, reset...)
		if nice < 0 && lines[0] == "error true" {
			t.Logf("nice %d is not permitted here", nice)
			continue
		}
		if lines[0] != "raised true" || len(lines) < 10 {
			t.Fatalf("nice %d: child output %q", nice, lines)
		}
		for _, line := range lines[1:] {
			if want := fmt.Sprintf("nice %d", nice); line != want {
				t.Errorf("a thread has %q, want %q", line, want)
			}
		}
	}
}

func TestRaise_KeepsExplicitNice(t *testing.T) {
	lines := run(t, -10, "nice", "-n", "4")
	if lines[0] != "raised false" || lines[1] == "nice -10" {
		t.Fatalf("child output %q", lines)
	}
	for _, line := range lines[2:] {
		if line != lines[1] {
			t.Errorf("a thread has %q, the first has %q", line, lines[1])
		}
	}
}
