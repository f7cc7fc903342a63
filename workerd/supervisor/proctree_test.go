//go:build linux

package supervisor

import (
	"bufio"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
)

// startFamily starts a shell with two children. The second is a shell with a child of its own.
func startFamily(t *testing.T) (parent, lone, shell, grandchild int) {
	t.Helper()
	cmd := exec.Command("sh", "-c", `sleep 300 & l=$!; sh -c 'sleep 300 & echo $! ; wait' & echo $$ $l $!; wait`)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL)
		_ = cmd.Wait()
	})
	in := bufio.NewScanner(out)
	for range 2 { // in either order
		if !in.Scan() {
			t.Fatal("process tree did not print its PIDs")
		}
		into := []any{&parent, &lone, &shell}
		if !strings.Contains(in.Text(), " ") {
			into = []any{&grandchild}
		}
		if _, err := fmt.Sscan(in.Text(), into...); err != nil {
			t.Fatal(err)
		}
	}
	return parent, lone, shell, grandchild
}

// supervisorOf returns a Server that treats parent as its own PID.
func supervisorOf(t *testing.T, parent int, mains ...int) (*Server, map[int]*entry) {
	t.Helper()
	if !proc.HasChildrenFiles() {
		t.Skip("kernel lacks CONFIG_PROC_CHILDREN")
	}
	s := newServer(Config{StateDir: t.TempDir()}, nil)
	s.hasChildrenFiles = true
	s.info.Proc.PID = parent
	for _, pid := range mains {
		st, err := proc.ReadStat(pid)
		if err != nil {
			t.Fatal(err)
		}
		e := newEntry(fmt.Sprint(pid), identity{})
		e.state, e.proc = StateRunning, Proc{PID: pid, StartTicks: st.StartTicks}
		s.byPID[pid] = e
	}
	return s, s.byPID
}

func TestChildren_ListsDirectChildren(t *testing.T) {
	parent, lone, shell, grandchild := startFamily(t)
	if !proc.HasChildrenFiles() {
		t.Skip("kernel lacks CONFIG_PROC_CHILDREN")
	}
	for _, c := range []struct {
		of   int
		want []int
	}{{parent, []int{lone, shell}}, {shell, []int{grandchild}}, {lone, nil}} {
		got, err := proc.Children(c.of)
		slices.Sort(got)
		slices.Sort(c.want)
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("children of %d: got %v, %v, want %v", c.of, got, err, c.want)
		}
	}
	if got, err := proc.Children(1 << 30); err == nil {
		t.Errorf("a process that does not exist has children %v", got)
	}
}

func TestSweep_DoesNotScanTheHost(t *testing.T) {
	parent, lone, shell, grandchild := startFamily(t)
	s, mains := supervisorOf(t, parent, lone, shell)
	s.entries = map[string]*entry{"lone": mains[lone], "shell": mains[shell]}
	s.scans = newCoalescer(func() ([]proc.Stat, error) {
		t.Error("the sweep scanned all processes")
		return nil, nil
	})
	s.sweepProcesses()
	st, err := proc.ReadStat(grandchild)
	if err != nil || s.owned[st.ID] != mains[shell] {
		t.Errorf("the grandchild belongs to %v (%v), want its parent's entry", s.owned[st.ID], err)
	}
	if _, ok := new(proc.Walker).Walk(parent, 2); ok {
		t.Error("a walk limited to 2 threads visited 3")
	}
}

func TestSweep_LeavesEntriesToTheirCgroups(t *testing.T) {
	s := newServer(Config{StateDir: t.TempDir()}, nil)
	s.info.Proc.PID = 1 << 30 // a walk fails, and falls back to a scan
	s.scans = newCoalescer(func() ([]proc.Stat, error) {
		t.Error("the sweep read /proc")
		return nil, nil
	})
	running := &entry{state: StateRunning, cgroup: new(limits.Group)}
	stopping := &entry{state: StateRunning, cgroup: new(limits.Group), killing: true}
	s.entries = map[string]*entry{"running": running, "stopping": stopping}
	s.owned = map[proc.ID]*entry{{PID: 1}: running, {PID: 2}: stopping}
	s.sweepProcesses()
	if len(s.owned) != 1 || s.owned[proc.ID{PID: 2}] != stopping {
		t.Errorf("got the processes %v, want only that of the entry that is being killed", s.owned)
	}
}

func TestWalk_RereadsOnlyProcessesThatHaveRun(t *testing.T) {
	testtier.Real(t)
	parent, lone, shell, grandchild := startFamily(t)
	if !proc.HasChildrenFiles() {
		t.Skip("kernel lacks CONFIG_PROC_CHILDREN")
	}
	var w proc.Walker
	finds := func(maxThreads int, want ...int) bool {
		below, ok := w.Walk(parent, maxThreads)
		var got []int
		for _, p := range below {
			got = append(got, p.PID)
		}
		return ok && slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want)))
	}
	poll(t, "a walk that reads no thread", func() bool {
		return finds(maxWalkedThreads, lone, shell, grandchild) && finds(0, lone, shell, grandchild)
	})
	// A stopped shell cannot reap its child.
	if err := unix.Kill(shell, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	poll(t, "the shell to stop", func() bool {
		st, _ := proc.ReadStat(shell)
		return st.State == 'T'
	})
	if err := unix.Kill(grandchild, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	poll(t, "a walk without the zombie", func() bool { return finds(maxWalkedThreads, lone, shell) })
}

func TestSoleProcess_Detection(t *testing.T) {
	parent, lone, shell, _ := startFamily(t)
	s, mains := supervisorOf(t, parent, lone, shell)
	if main, ok := s.soleProcess(mains[lone]); !ok || main.PID != lone || main.PGID != parent {
		t.Errorf("a process without children: got %+v, %v", main, ok)
	}
	if _, ok := s.soleProcess(mains[shell]); ok {
		t.Error("sole process = true for a process with a child")
	}
	mains[lone].proc.StartTicks++
	if _, ok := s.soleProcess(mains[lone]); ok {
		t.Error("sole process = true for a reused PID")
	}
	mains[lone].proc.StartTicks--
	mains[lone].reaped = true
	if _, ok := s.soleProcess(mains[lone]); ok {
		t.Error("sole process = true for a reaped process")
	}
}

func TestMarkGone_BlockedByStrayChild(t *testing.T) {
	parent, lone, shell, _ := startFamily(t)
	s, mains := supervisorOf(t, parent, lone)
	ended := newEntry("ended", identity{})
	s.markTreesGone([]*entry{ended})
	if ended.treeGone {
		t.Errorf("marked gone despite stray process %d", shell)
	}
	if _, ok := s.soleProcess(mains[lone]); ok {
		t.Errorf("sole process = true despite stray process %d", shell)
	}
	s.byPID[shell] = mains[lone]
	s.markTreesGone([]*entry{ended})
	if !ended.treeGone {
		t.Error("not marked gone although there are no strays")
	}
	s.hasChildrenFiles, ended.treeGone = false, false
	s.markTreesGone([]*entry{ended})
	if ended.treeGone {
		t.Error("marked gone without kernel support for children files")
	}
}

func TestCoalescer_ConcurrentScans(t *testing.T) {
	scans := newCoalescer(proc.Scan)
	const callers = 50
	results := make(chan error, callers)
	for range callers {
		go func() {
			procs, err := scans.get()
			if err == nil && len(procs) == 0 {
				err = fmt.Errorf("no processes at all")
			}
			results <- err
		}()
	}
	for range callers {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
}
