package executor

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/retry"
)

// processes starts task processes, reaps them and kills their orphans.
//
// Two rules protect against PID reuse. First, a leader is reaped and removed from leaders in one
// step that excludes orphan scans. Second, only direct children are signalled, since their PIDs
// cannot be reused until they are reaped here. The executor is a child subreaper, so deeper
// descendants become direct children as their parents die.
type processes struct {
	logger hclog.Logger
	// ownsProcess is Config.OwnsProcess: every child of this process belongs to a task.
	ownsProcess bool
	null        *os.File      // standard input of all tasks
	stop        chan struct{} // closed to stop the sweeper
	// orphans is the main thread's children file in /proc, or nil if the kernel lacks it.
	orphans *os.File
	// leavesOrphans is set once a task's background process has outlasted its grace.
	leavesOrphans atomic.Bool

	// mu is read-locked to start or reap a leader and write-locked to scan for orphans, so that a
	// scan never mistakes a leader for an orphan.
	mu sync.RWMutex
	// Access to leaders requires the write lock on mu, or the read lock plus leadersMu.
	leadersMu sync.Mutex
	leaders   map[int]*process
}

// process is a task's main process, the leader of its own session and process group.
type process struct {
	pid   int
	fd    int      // pidfd; readable once the leader exits
	marks []string // from taskMarks
	// descendants maps the PIDs of this task's known orphans and their descendants to start times. Only
	// cleanUp uses it.
	descendants map[int]uint64

	mu        sync.Mutex // guards the fields below
	reaped    bool
	signalled bool // signalled before it was reaped
	killed    bool // sent SIGKILL
}

func newProcesses(logger hclog.Logger, ownsProcess bool) (*processes, error) {
	if ownsProcess {
		if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
			return nil, fmt.Errorf("become child subreaper: %w", err)
		}
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, fmt.Errorf("open task stdin: %w", err)
	}
	ps := &processes{
		logger: logger, ownsProcess: ownsProcess, null: null,
		stop: make(chan struct{}), leaders: make(map[int]*process),
	}
	if orphans, err := os.Open(proc.ChildrenFile(os.Getpid(), os.Getpid())); err == nil {
		ps.orphans = orphans
	}
	return ps, nil
}

// close stops the sweeper and releases files. Do not call start afterwards.
func (ps *processes) close() {
	close(ps.stop)
	_ = ps.null.Close()
	if ps.orphans != nil {
		_ = ps.orphans.Close()
	}
}

// noOrphans reports whether there are definitely no orphans.
func (ps *processes) noOrphans() bool {
	if ps.orphans == nil {
		return false
	}
	var some [1]byte
	n, err := unix.Pread(int(ps.orphans.Fd()), some[:], 0) //nolint:gosec // a descriptor
	return err == nil && n == 0
}

// onThread runs f locked to an OS thread other than the main thread. The lock is needed because
// Pdeathsig fires when the forking thread exits (https://github.com/golang/go/issues/27505).
// Avoiding the main thread leaves only orphans in its children file, so noOrphans takes a single
// read.
func onThread(f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if unix.Gettid() != os.Getpid() {
		f()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		onThread(f)
	}()
	<-done
}

// program describes a process to start.
type program struct {
	path           string
	argv, env      []string
	dir            string
	stdout, stderr int // descriptors
}

// start runs a program in a new session. Call start and cleanUp within the same onThread.
func (ps *processes) start(run *program, marks []string) (*process, error) {
	p := &process{marks: marks, fd: -1}
	attr := &syscall.ProcAttr{
		Dir: run.dir, Env: run.env, Files: []uintptr{ps.null.Fd(), uintptr(run.stdout), uintptr(run.stderr)},
		Sys: &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL, PidFD: &p.fd},
	}
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	var err error
	p.pid, err = syscall.ForkExec(run.path, run.argv, attr)
	if err != nil {
		return nil, fmt.Errorf("start process: %w", &fs.PathError{Op: "fork/exec", Path: run.path, Err: err})
	}
	if p.fd < 0 {
		p.signal(syscall.SIGKILL)
		_, _ = p.reap()
		return nil, errors.New("start process: pidfd is not supported (requires Linux 5.3)")
	}
	ps.leadersMu.Lock()
	defer ps.leadersMu.Unlock()
	ps.leaders[p.pid] = p
	return p, nil
}

// signal signals the process group. It does nothing once the leader is reaped, because the group ID
// could then be reused.
func (p *process) signal(sig syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.reaped {
		p.signalled, p.killed = true, p.killed || sig == syscall.SIGKILL
		_ = syscall.Kill(-p.pid, sig) // ESRCH if the group is empty
	}
}

// inGrace reports whether the group has been sent SIGTERM but not yet SIGKILL.
func (p *process) inGrace() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.signalled && !p.killed
}

// awaitGroup gives the rest of the group its remaining grace period after the leader exits. The
// leader is often a shell that exits immediately while its child cleans up. Output is drained
// meanwhile, so that the child does not block.
func (ps *processes) awaitGroup(p *process, out *outputs) {
	for p.inGrace() {
		if ps.ownsProcess && ps.noOrphans() {
			return
		}
		// Scan twice: one scan can miss the child of a member that forks and exits during it.
		member := memberOf(p.pid)
		if member == 0 {
			member = memberOf(p.pid)
		}
		if member == 0 {
			return
		}
		for p.inGrace() && livesIn(member, p.pid) {
			out.poll(-1, int(groupPoll.Milliseconds()))
		}
	}
}

// repeatedBackgroundGrace replaces proc.BackgroundGrace once a task has used that up.
const repeatedBackgroundGrace = 20 * time.Millisecond

// awaitBackground lets the orphans of a leader that has exited by itself do the same. If some outlast
// proc.BackgroundGrace, it returns the warning for the task's stderr.
func (ps *processes) awaitBackground(p *process, out *outputs) (warning string) {
	grace := proc.BackgroundGrace
	if ps.leavesOrphans.Load() { // thousands of short tasks would each hold their slot for half a second
		grace = repeatedBackgroundGrace
	}
	deadline := time.Now().Add(grace)
	for ps.ownsProcess && !ps.noOrphans() && !p.wasSignalled() {
		due := !time.Now().Before(deadline)
		left := ps.liveOrphansOf(p)
		if len(left) == 0 {
			break
		}
		if due {
			ps.leavesOrphans.Store(true)
			return proc.BackgroundWarning(left)
		}
		out.poll(-1, int(groupPoll.Milliseconds()))
	}
	return ""
}

func (p *process) wasSignalled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.signalled
}

func (ps *processes) liveOrphansOf(p *process) (left []proc.Stat) {
	pids, _ := orphansOf(os.Getpid()) // cleanUp reports errors
	for _, pid := range pids {
		st, err := proc.ReadStat(pid)
		if err == nil && !st.Dead() && belongs(p, st) {
			left = append(left, st)
		}
	}
	return left
}

// killGroup kills the rest of an exited leader's group.
func (p *process) killGroup() {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = syscall.Kill(-p.pid, syscall.SIGKILL) // ESRCH if the group is empty
}

// reap collects the leader's exit status.
func (p *process) reap() (status syscall.WaitStatus, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if _, err = syscall.Wait4(p.pid, &status, 0, nil); !errors.Is(err, syscall.EINTR) {
			break
		}
	}
	p.reaped = true
	if p.fd >= 0 {
		_ = syscall.Close(p.fd)
	}
	return status, err //nolint:wrapcheck // handled by the caller
}

// exitInfo describes how a task's leader exited.
type exitInfo struct {
	status syscall.WaitStatus
	err    error // set if status is unknown
}

// cleanUp kills everything an exited leader left behind, then reaps it. Call it once.
func (ps *processes) cleanUp(p *process) (b exitInfo) {
	p.killGroup()
	// Any orphan could belong to this task. Usually there are none, and that check needs no lock.
	orphans := ps.ownsProcess && !ps.noOrphans()
	backoff := retry.New(time.Millisecond, 20*time.Millisecond)
	for round := 0; orphans && ps.killOrphansOf(p) > 0; round++ {
		if round == maxCleanupRounds {
			ps.logger.Warn("failed to kill orphaned task processes", "pid", p.pid)
			break
		}
		time.Sleep(backoff.Next())
	}
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	b.status, b.err = p.reap()
	ps.leadersMu.Lock()
	defer ps.leadersMu.Unlock()
	delete(ps.leaders, p.pid)
	return b
}

// killOrphansOf runs killOrphans for the orphans of one task.
func (ps *processes) killOrphansOf(p *process) int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p.descendants == nil {
		p.descendants = make(map[int]uint64)
	}
	return ps.killOrphans(orphansOf, func(st proc.Stat) bool { return belongs(p, st) }, p.descendants)
}

// sweep reaps dead orphans. If no task is running, it also kills the live ones.
func (ps *processes) sweep() int {
	if !ps.ownsProcess {
		return 0
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	idle := len(ps.leaders) == 0
	return ps.killOrphans(childrenOf, func(proc.Stat) bool { return idle }, nil)
}

// killOrphans makes one pass over the non-leader children returned by list. It reaps zombies and
// kills those matched by mine. A non-zero result means that another pass is needed. The caller
// holds mu.
func (ps *processes) killOrphans(
	list func(pid int) ([]int, error), mine func(proc.Stat) bool, descendants map[int]uint64,
) int {
	children, err := list(os.Getpid())
	if err != nil {
		ps.logger.Error("failed to list orphaned processes", "err", err)
		return 0
	}
	again := 0
	for _, pid := range children {
		if ps.leaders[pid] != nil {
			continue
		}
		st, err := proc.ReadStat(pid)
		switch {
		case err != nil:
			continue
		case st.Zombie(): // its children may have been reparented since the list was read
			if reaped, _ := syscall.Wait4(pid, nil, syscall.WNOHANG, nil); reaped != pid {
				continue
			}
		case !mine(st):
			continue
		default:
			if descendants != nil {
				descendants[pid] = st.StartTicks // a dying process has no environment to identify it by
				for _, d := range descendantsOf(pid) {
					descendants[d.PID] = d.StartTicks
				}
			}
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
		again++
	}
	return again
}

// belongs reports whether an orphan came from task p, judging by its session, process group, known
// ancestry or marker variables.
func belongs(p *process, st proc.Stat) bool {
	if st.SID == p.pid || st.PGID == p.pid {
		return true
	}
	if start, ok := p.descendants[st.PID]; ok && start == st.StartTicks {
		return true
	}
	env := proc.Environ(st.PID)
	for _, kv := range p.marks {
		if !slices.Contains(env, kv) {
			return false
		}
	}
	return true
}

// pids lists the unreaped leaders.
func (ps *processes) pids() []int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.Sorted(maps.Keys(ps.leaders))
}
