//go:build linux

package limits

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/cgroup"
)

// The controllers that a Tree uses.
const (
	Memory = "memory"
	CPU    = "cpu"
	PIDs   = "pids"
)

const treePrefix = "hearth-x-"

// node is one cgroup. With v1 it has a directory in each controller's hierarchy.
type node struct {
	v2   bool
	dirs map[string]cgroup.Dir // by controller
}

// Has reports whether a controller is available.
func (n node) Has(controller string) bool { return n.dirs[controller] != "" }

func (n node) child(name string) node {
	c := node{n.v2, make(map[string]cgroup.Dir, len(n.dirs))}
	for controller, dir := range n.dirs {
		c.dirs[controller] = dir.Child(name)
	}
	return c
}

// uniqueDirs returns the directories of the cgroup without duplicates. With v2 there is exactly one.
func (n node) uniqueDirs() []cgroup.Dir { return slices.Compact(slices.Sorted(maps.Values(n.dirs))) }

// byVersion returns the name that the node's cgroup version uses.
func (n node) byVersion(v1, v2 string) string {
	if n.v2 {
		return v2
	}
	return v1
}

// set writes a control file, unless its controller is unavailable.
func (n node) set(file string, value int64) error {
	controller, _, _ := strings.Cut(file, ".")
	if !n.Has(controller) {
		return nil
	}
	return n.dirs[controller].Write(file, fmt.Sprint(value))
}

// setWeight sets a CPU weight. Older JVMs derive their processor count from it, at this scale.
func (n node) setWeight(cores int) error {
	units := int64(min(max(cores, 1), 256)) // the kernel's range
	if n.v2 {
		return n.set("cpu.weight", 39*units)
	}
	return n.set("cpu.shares", 1024*units)
}

// Tree is the parent cgroup of one worker's Groups. It is safe for concurrent use.
type Tree struct {
	node
	// returnFiles take a shim back to this process's cgroups after it has entered a Group to fork there. There are
	// none if it can clone directly into a Group, which only v2 allows.
	returnFiles []*os.File
	ownOOMScore int64         // this process's oom_score_adj
	created     chan struct{} // wakes Watch when a Group is created
	accounting  *Tree         // nil unless cpuacct is a hierarchy of its own; see Group.CountCPU

	mu     sync.Mutex
	locks  map[cgroup.Dir]*os.File
	groups map[string]*Group
	idle   []*Group // removed Groups whose cgroups can be reused, oldest first
	serial int      // names the cgroups
	supply supply   // the last measurement
}

// Open creates the Tree of a worker, and kills anything that a previous supervisor left in it. id must be
// unique on the host. The error explains each controller that is unavailable, and the Tree is nil if all are.
func Open(id string) (*Tree, error) {
	base := node{dirs: map[string]cgroup.Dir{}}
	var missing error
	for _, controller := range []string{Memory, CPU, PIDs} {
		dir, v2, err := delegated(controller)
		missing = errors.Join(missing, err)
		if err == nil {
			base.dirs[controller], base.v2 = dir, v2
		}
	}
	if len(base.dirs) == 0 {
		return nil, missing
	}
	t := newTree(base, id)
	err := t.prepare()
	if err == nil && t.v2 {
		err = t.chooseEntry()
	}
	if err != nil {
		t.Close()
		return nil, err
	}
	t.accounting = t.openAccounting(id)
	return t, missing
}

func newTree(base node, id string) *Tree {
	return &Tree{
		node:        base.child(fmt.Sprintf("%s%.8x", treePrefix, sha256.Sum256([]byte(id)))),
		ownOOMScore: readInt("/proc/self/oom_score_adj"), created: make(chan struct{}, 1),
		locks: map[cgroup.Dir]*os.File{}, groups: map[string]*Group{},
	}
}

// prepare creates the Tree's cgroups. It first kills and removes what a previous supervisor has left in them.
func (t *Tree) prepare() error {
	for _, dir := range t.uniqueDirs() {
		if err := t.prepareBase(dir.Parent()); err != nil {
			return err
		}
	}
	t.kill()
	t.remove()
	for _, dir := range t.uniqueDirs() {
		for _, left := range children(dir, "x-") { // their processes cannot be killed, so avoid their names
			n, _ := strconv.Atoi(strings.TrimPrefix(filepath.Base(string(left)), "x-"))
			t.serial = max(t.serial, n)
		}
		removeAbandoned(dir.Parent())
	}
	return t.configure()
}

// prepareBase prepares the cgroup in which the Tree is created. With v2, the daemons move to a child, because a cgroup
// with processes cannot enable controllers for its children. With v1, it opens the file through which a shim returns
// to base after starting a process in a Group.
func (t *Tree) prepareBase(base cgroup.Dir) error {
	if t.v2 {
		pids, err := movable(base)
		if err != nil {
			return err
		}
		return vacate(base, pids)
	}
	tasks, err := base.Open("tasks", os.O_WRONLY)
	t.returnFiles = append(t.returnFiles, tasks)
	return err
}

// configure creates the Tree's directories if necessary, and sets the limits of all Groups together.
func (t *Tree) configure() error {
	for _, dir := range t.uniqueDirs() {
		if err := t.createLocked(dir); err != nil {
			return err
		}
	}
	var err error
	if t.v2 {
		// The default weights already give SupervisorCgroup as much CPU time as all Groups together.
		dir, enable := t.uniqueDirs()[0], "+"+strings.Join(slices.Sorted(maps.Keys(t.dirs)), " +")
		err = errors.Join(dir.Parent().Write(cgroupSubtree, enable), dir.Write(cgroupSubtree, enable))
	} else {
		_ = t.set("memory.use_hierarchy", 1) // fails if it is inherited
		// The Tree competes with each thread of the daemons, and weighs as much as one thread per CPU.
		err = t.setWeight(runtime.NumCPU())
	}
	t.supply = t.measure()
	// All Groups together leave an eighth of the process IDs to the rest of the host.
	return errors.Join(err, t.set("pids.max", t.supply.tasks.total/8*7))
}

// createLocked creates dir and takes a shared lock on it, so that another supervisor does not remove it as abandoned.
// It repeats that until the directory that it has locked is the one that exists.
func (t *Tree) createLocked(dir cgroup.Dir) error {
	for {
		held, _ := t.locks[dir].Stat() // nil if dir is not locked yet
		if now, err := os.Stat(string(dir)); err == nil && os.SameFile(held, now) {
			return nil
		}
		_ = t.locks[dir].Close()
		err := mkdir(dir, 0o711) // other users must not be able to lock it
		if err != nil {
			return err
		}
		t.locks[dir], err = lock(dir, unix.LOCK_SH)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
}

func lock(dir cgroup.Dir, how int) (*os.File, error) {
	f, err := os.Open(string(dir))
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), how); err != nil {
		return nil, errors.Join(fmt.Errorf("lock cgroup %s: %w", dir, err), f.Close())
	}
	return f, nil
}

// removeAbandoned removes the empty cgroups of supervisors that were killed.
func removeAbandoned(base cgroup.Dir) {
	for _, dir := range children(base, treePrefix) {
		if f, err := lock(dir, unix.LOCK_EX|unix.LOCK_NB); err == nil {
			for _, group := range append(children(dir, ""), dir) {
				_ = unix.Rmdir(string(group)) // EBUSY while in use
			}
			_ = f.Close()
		}
	}
}

func children(dir cgroup.Dir, prefix string) (dirs []cgroup.Dir) {
	entries, _ := os.ReadDir(string(dir))
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), prefix) {
			dirs = append(dirs, dir.Child(e.Name()))
		}
	}
	return dirs
}

func mkdir(dir cgroup.Dir, mode fs.FileMode) error {
	if err := os.Mkdir(string(dir), mode); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create cgroup: %w", err)
	}
	return nil
}

// Resume sets all limits again for a new agent. When its unit stops, systemd removes empty cgroups, and the
// unit disables the v2 controllers, because systemd could not start the next agent otherwise.
func (t *Tree) Resume(agentPID int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if base := t.uniqueDirs()[0].Parent(); t.v2 {
		if pids, _ := base.PIDs(); slices.Contains(pids, agentPID) {
			if err := vacate(base, []int{agentPID}); err != nil {
				return err
			}
		}
	}
	t.dropIdle(0)
	for _, g := range t.groups {
		// Enabling the controller again starts the counters at 0. Older pages stay charged to an ancestor.
		if _, enabled := g.dirs[Memory].Int("memory.current"); t.v2 && t.Has(Memory) && !enabled {
			g.mu.Lock()
			g.recountAt, g.undercounts = time.Now(), true
			g.mu.Unlock()
		}
	}
	err := t.configure()
	for _, g := range t.groups {
		err = errors.Join(err, ignoreMissing(g.configure())) // its process may have exited
	}
	return err
}

// Close removes the Tree, unless it still has processes.
func (t *Tree) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dropIdle(0)
	t.remove()
	if t.accounting != nil {
		t.accounting.Close()
	}
	for _, f := range slices.AppendSeq(t.returnFiles, maps.Values(t.locks)) {
		_ = f.Close()
	}
}

// Members lists the processes in the Group for key, which may not exist.
func (t *Tree) Members(key string) []int {
	t.mu.Lock()
	g := t.groups[key]
	t.mu.Unlock()
	if g == nil {
		return nil
	}
	return g.pids()
}

// GroupFinder returns a function that names the cgroup of a process's Group, or returns "" if it is in none.
// It needs no Tree, so the agent can use it.
func GroupFinder() func(pid int) string {
	pattern := regexp.MustCompile(`.*/` + treePrefix + `[0-9a-f]+/x-\d+`)
	find := func(pid int) string {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)) // the process may have exited
		return string(pattern.Find(text))
	}
	own := find(os.Getpid()) // the worker may itself be a job
	return func(pid int) string {
		if name := find(pid); name != own {
			return name
		}
		return ""
	}
}

// Create creates the Group for key. It reuses the cgroup of a removed Group with the same limits if there is one. The
// caller must call Remove.
func (t *Tree) Create(key string, spec Spec) (*Group, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.supply.at) > 4*minPoll {
		t.supply = t.measure()
	}
	g := newGroup(t, key, spec, t.supply)
	sameLimits := func(old *Group) bool { return old.spec == g.spec && old.maxTasks == g.maxTasks }
	if i := slices.IndexFunc(t.idle, sameLimits); i >= 0 {
		g.takeOver(t.idle[i], minFreeMemory(t.supply.memory)/16)
		t.idle = slices.Delete(t.idle, i, i+1)
	} else {
		t.serial++
		if err := g.create(t.child(fmt.Sprint("x-", t.serial))); err != nil {
			g.destroy()
			return nil, fmt.Errorf("set up cgroup of %s: %w", key, err)
		}
	}
	t.groups[key] = g
	select {
	case t.created <- struct{}{}:
	default:
	}
	return g, nil
}

// dropIdle deletes the cgroups that await reuse, except for the newest keep. The caller holds mu.
func (t *Tree) dropIdle(keep int) {
	for ; len(t.idle) > keep; t.idle = t.idle[1:] {
		t.idle[0].destroy()
	}
}

// ignoreMissing ignores the error for a control file that does not exist.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
