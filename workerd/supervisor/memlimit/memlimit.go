//go:build linux

package memlimit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/cgroup"
	"github.com/hearthd/hearth/internal/proc"
)

// SupervisorCgroup is the leaf cgroup of the agent and the supervisor. A cgroup that enables a
// controller for its children cannot hold processes itself, and the supervisor's memory must not
// count against an executor's limit. A systemd unit may name it in DelegateSubgroup=.
const SupervisorCgroup = "hearth-supervisor"

const (
	cgroupProcs   = "cgroup.procs"
	cgroupSubtree = "cgroup.subtree_control"

	maxDepth = 8  // levels of nested cgroups visited below a Group
	maxMoves = 64 // processes moved into SupervisorCgroup
)

// Delegated returns the cgroup under which this process can enforce memory limits, or an error
// that explains why it cannot. It changes nothing.
func Delegated() (cgroup.Dir, error) {
	var fsInfo unix.Statfs_t
	if err := unix.Statfs(cgroup.Mount, &fsInfo); err != nil {
		return "", fmt.Errorf("%s cannot be read: %w", cgroup.Mount, err)
	}
	if fsInfo.Type != unix.CGROUP2_SUPER_MAGIC {
		return "", errors.New(cgroup.Mount + " is not a unified cgroup v2 hierarchy (version 1 or hybrid)")
	}
	self, err := cgroup.Self("/")
	if err != nil {
		return "", err
	}
	base := delegatedBase(self)
	if err := checkDelegation(base); err != nil {
		return "", err
	}
	return base, nil
}

// delegatedBase returns the root of the delegated subtree, given this process's cgroup.
func delegatedBase(self cgroup.Dir) cgroup.Dir {
	if filepath.Base(string(self)) == SupervisorCgroup {
		return self.Parent()
	}
	return self
}

func checkDelegation(base cgroup.Dir) error {
	controllers, err := base.Read("cgroup.controllers")
	if err != nil {
		return fmt.Errorf("controllers of %s cannot be read: %w", base, err)
	}
	if !hasMemory(controllers) {
		return fmt.Errorf("the memory controller is not delegated to %s", base)
	}
	for _, name := range []string{".", cgroupProcs, cgroupSubtree} {
		path := filepath.Join(string(base), name)
		if err := unix.Access(path, unix.W_OK); err != nil {
			return fmt.Errorf("%s is not writable: %w", path, err)
		}
	}
	return nil
}

func hasMemory(controllers string) bool {
	return slices.Contains(strings.Fields(controllers), "memory")
}

// enableMemory enables the memory controller for the children of dir.
func enableMemory(dir cgroup.Dir) error { return dir.Write(cgroupSubtree, "+memory") }

// movable lists the processes that must leave base before it can enable a controller. All of them
// must run this executable. Any other process, such as a login shell, means that the cgroup is
// shared and must not be rearranged.
func movable(base cgroup.Dir) ([]int, error) {
	pids, err := base.PIDs()
	if err != nil {
		return nil, err
	}
	if len(pids) > maxMoves {
		return nil, fmt.Errorf("%s has too many processes (%d)", base, len(pids))
	}
	self, err := proc.Executable(os.Getpid())
	if err != nil {
		return nil, err
	}
	for _, pid := range pids {
		exe, err := proc.Executable(pid)
		if errors.Is(err, fs.ErrNotExist) && pid != 0 {
			continue // exited
		}
		if err != nil || !os.SameFile(self, exe) {
			return nil, fmt.Errorf("%s is shared with unrelated process %d", base, pid)
		}
	}
	return pids, nil
}

// Tree is the parent cgroup of one worker's Groups. It is safe for concurrent use.
type Tree struct {
	dir cgroup.Dir
}

// Prepare creates the worker's Tree under base and kills anything that a previous supervisor left
// in it. It first moves the processes in base to SupervisorCgroup, and fails without changing
// anything if one of them is unrelated.
func Prepare(base cgroup.Dir, workerID string) (*Tree, error) {
	pids, err := movable(base)
	if err != nil {
		return nil, err
	}
	supervisor := base.Child(SupervisorCgroup)
	if len(pids) > 0 {
		if err := mkdir(supervisor); err != nil {
			return nil, err
		}
	}
	for _, pid := range pids {
		if err := supervisor.Add(pid); err != nil && !errors.Is(err, unix.ESRCH) {
			return nil, err
		}
	}
	tree := TreeAt(base.Child("hearth-" + cgroupName(workerID)))
	if err := enableMemory(base); err != nil {
		return nil, err
	}
	if err := mkdir(tree.dir); err != nil {
		return nil, err
	}
	if err := tree.Clear(); err != nil {
		return nil, err
	}
	return tree, enableMemory(tree.dir)
}

// TreeAt returns a Tree for an existing cgroup, without changing it.
func TreeAt(dir cgroup.Dir) *Tree { return &Tree{dir: dir} }

// cgroupName maps a key to a unique directory name; keys cannot contain "~". The prefix avoids
// collisions with control files.
func cgroupName(key string) string { return "x-" + strings.ReplaceAll(key, "/", "~") }

func mkdir(dir cgroup.Dir) error {
	if err := os.Mkdir(string(dir), 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create cgroup: %w", err)
	}
	return nil
}

// Clear kills all Groups and removes those that are already empty.
func (t *Tree) Clear() error {
	children, err := os.ReadDir(string(t.dir))
	if err != nil {
		return fmt.Errorf("list leftover cgroups: %w", err)
	}
	for _, c := range children {
		if c.IsDir() {
			g := &Group{dir: t.dir.Child(c.Name())}
			g.Kill()
			g.Remove()
		}
	}
	return nil
}

// Resume re-enables the memory controller if it was disabled for an agent restart. (systemd cannot
// start a process in a cgroup that has controllers enabled for its children.) If it returns true,
// all limits were lost and the caller must set them again.
func (t *Tree) Resume(agentPID int) (lost bool, err error) {
	enabled, err := t.dir.Read(cgroupSubtree)
	if err != nil || hasMemory(enabled) {
		return false, err
	}
	base := t.dir.Parent()
	if pids, _ := base.PIDs(); slices.Contains(pids, agentPID) {
		if err := base.Child(SupervisorCgroup).Add(agentPID); err != nil {
			return true, err
		}
	}
	if err := enableMemory(base); err != nil {
		return true, err
	}
	return true, enableMemory(t.dir)
}

// Group returns the Group for key, which may not exist. It has no Fd.
func (t *Tree) Group(key string) *Group { return &Group{dir: t.dir.Child(cgroupName(key)), fd: -1} }

// Create creates the Group for key and opens its Fd. Call CloseFd after spawning into it.
func (t *Tree) Create(key string, limit Limit) (*Group, error) {
	g := t.Group(key)
	if err := mkdir(g.dir); err != nil {
		return nil, err
	}
	err := g.SetLimit(limit)
	if err == nil {
		g.fd, err = unix.Open(string(g.dir), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	}
	if err != nil {
		g.Remove()
		return nil, fmt.Errorf("set up cgroup of %s: %w", key, err)
	}
	return g, nil
}

// Limit is the memory limit shared by the processes of a Group.
type Limit struct {
	MiB int64 // 0 means no limit
	// KillOne makes the OOM killer kill only the largest process instead of the whole Group.
	KillOne bool
}

// Group is the cgroup of one process tree.
type Group struct {
	dir cgroup.Dir
	fd  int
}

// SetLimit applies l. The error wraps fs.ErrNotExist if the Group has been removed.
func (g *Group) SetLimit(l Limit) error {
	if l.MiB == 0 {
		return nil
	}
	if err := g.dir.Write("memory.max", strconv.FormatInt(l.MiB<<20, 10)); err != nil {
		return err
	}
	// Otherwise the limit would only push pages to swap. The file is missing without swap support.
	if err := g.dir.Write("memory.swap.max", "0"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if l.KillOne {
		return nil
	}
	// A partly killed process tree is useless, so have the kernel kill all of it.
	if err := g.dir.Write("memory.oom.group", "1"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Fd returns the descriptor to use as syscall.SysProcAttr.CgroupFD.
func (g *Group) Fd() int { return g.fd }

// CloseFd closes the descriptor opened by Create.
func (g *Group) CloseFd() { _ = unix.Close(g.fd) }

// PIDs lists the processes in the Group and its nested cgroups.
func (g *Group) PIDs() []int {
	var all []int
	for _, dir := range subtree(g.dir, maxDepth) {
		pids, _ := dir.PIDs() // an error means that the cgroup was removed
		all = append(all, pids...)
	}
	return all
}

// Kill kills every process in the Group, atomically with respect to forks. It does nothing before
// Linux 5.14, so callers must also signal the processes individually.
func (g *Group) Kill() { _ = g.dir.Write("cgroup.kill", "1") }

// OOMKilled reports whether the OOM killer has killed a process in the Group.
func (g *Group) OOMKilled() bool { return g.dir.OOMKills() > 0 }

// CPUTime returns the user and system time of all processes that have run in the Group, or 0 if unknown.
func (g *Group) CPUTime() time.Duration {
	return time.Duration(g.dir.Value("cpu.stat", "usage_usec")) * time.Microsecond
}

// PeakMemory estimates the most bytes that the Group's processes held together. It is 0 before Linux 5.19.
// The kernel's peak includes the page cache, so the cache that remains is subtracted.
func (g *Group) PeakMemory() int64 {
	peak, _ := g.dir.Int("memory.peak")
	return max(0, peak-g.dir.Value("memory.stat", "file"))
}

// Remove deletes the Group and its nested cgroups, except those that still have processes.
func (g *Group) Remove() {
	for _, dir := range slices.Backward(subtree(g.dir, maxDepth)) {
		_ = os.Remove(string(dir)) // EBUSY while in use
	}
}

// subtree lists dir and up to depth levels of its descendants, parents first.
func subtree(dir cgroup.Dir, depth int) []cgroup.Dir {
	dirs := []cgroup.Dir{dir}
	if depth == 0 {
		return dirs
	}
	children, _ := os.ReadDir(string(dir))
	for _, child := range children {
		if child.IsDir() {
			dirs = append(dirs, subtree(dir.Child(child.Name()), depth-1)...)
		}
	}
	return dirs
}
