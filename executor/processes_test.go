package executor

import (
	"errors"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/wire"
)

// Pdeathsig and noOrphans depend on this.
func TestOnThread_AvoidsMainThread(t *testing.T) {
	t.Parallel()
	const together = 8 // more than GOMAXPROCS, so that the main thread is scheduled too
	var arrived, left sync.WaitGroup
	arrived.Add(together)
	var mu sync.Mutex
	threads := map[int]bool{}
	for range together {
		left.Go(func() {
			onThread(func() {
				mu.Lock()
				threads[unix.Gettid()] = true
				mu.Unlock()
				arrived.Done()
				arrived.Wait()
			})
		})
	}
	left.Wait()
	if len(threads) != together || threads[os.Getpid()] {
		t.Errorf("%d concurrent calls ran on threads %v, want distinct threads other than %d", together, threads, os.Getpid())
	}
}

// A dying orphan has no environment, and its children are reparented only when it exits. The search
// must continue past that point, or they survive.
func TestKillOrphans_RescansAfterReaping(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "sleep", "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // already reaped
	st, err := proc.ReadStat(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	task := &process{pid: -1, marks: []string{"NAME=lost"}, descendants: map[int]uint64{}}
	scan := func() int {
		return new(processes).killOrphans(func(int) ([]int, error) { return []int{st.PID}, nil }, func(proc.Stat) bool { return true }, task.descendants)
	}
	scan()
	if !belongs(task, st) {
		t.Error("killed orphan is not recognized without its markers")
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		err = unix.Waitid(unix.P_PID, st.PID, nil, unix.WEXITED|unix.WNOWAIT, nil)
	}
	if n := scan(); n != 1 {
		t.Errorf("reaping pass (waitid: %v) returned %d, want 1", err, n)
	}
}

// BenchmarkShellTasks measures a no-op shell task, including output capture and its directory, with
// two running and two queued. "plain" is the os/exec baseline.
func BenchmarkShellTasks(b *testing.B) {
	b.Run("tasks", func(b *testing.B) {
		ps, err := newProcesses(hclog.NewNullLogger(), true)
		if err != nil {
			b.Fatal(err)
		}
		work := b.TempDir()
		if err := prepareDirectories(work); err != nil {
			b.Fatal(err)
		}
		x := &executor{
			cfg:    Config{App: "app-20000101000000-0001", Cores: 2, WorkDir: work, timing: defaultTiming()},
			logger: hclog.NewNullLogger(), procs: ps, base: baseEnv(nil),
		}
		defer x.startSweeper()()
		done := make(chan struct{}, 4)
		x.tasks = newRegistry(func(t *heldTask) (wire.TaskResult, [2]*capture) {
			defer func() { done <- struct{}{} }()
			return x.runTask(t)
		}, func(*capture) {})
		x.tasks.slots = x.cfg.Cores
		id := wire.TaskID(0)
		next := func() {
			id++
			if err := x.tasks.add([]wire.ExecTask{{ID: id, Attempt: 1, Argv: []string{"/bin/sh", "-c", "true"}}}); err != nil {
				b.Fatal(err)
			}
		}
		for range cap(done) {
			next()
		}
		for acked := wire.TaskID(1); b.Loop(); acked++ {
			<-done
			x.tasks.ack([]wire.TaskID{acked})
			next()
		}
		x.tasks.running.Wait()
	})
	b.Run("plain", func(b *testing.B) {
		next := make(chan struct{})
		var wg sync.WaitGroup
		for range 2 {
			wg.Go(func() {
				for range next {
					if err := exec.Command("/bin/sh", "-c", "true").Run(); err != nil {
						b.Error(err)
					}
				}
			})
		}
		for b.Loop() {
			next <- struct{}{}
		}
		close(next)
		wg.Wait()
	})
}
