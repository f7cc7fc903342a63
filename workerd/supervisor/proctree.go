//go:build linux

package supervisor

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
)

// The supervisor is a child subreaper, so every process of every entry remains its descendant.
// Finding an entry's processes means partitioning those descendants.

// descendants returns the supervisor's live descendants, parents before children. It scans every
// process on the host.
func (s *Server) descendants() ([]proc.Stat, error) {
	procs, err := s.scans.get()
	if err != nil {
		return nil, err
	}
	children := make(map[int][]proc.Stat)
	for _, p := range procs {
		children[p.PPID] = append(children[p.PPID], p)
	}
	var below []proc.Stat
	queue := []int{s.info.Proc.PID}
	// A scan is not atomic, so PID reuse could produce a cycle.
	seen := make(map[int]bool)
	for len(queue) > 0 {
		pid := queue[0]
		queue = queue[1:]
		if seen[pid] {
			continue
		}
		seen[pid] = true
		for _, p := range children[pid] {
			queue = append(queue, p.PID)
			if !p.Dead() {
				below = append(below, p)
			}
		}
	}
	return below, nil
}

// walkOrScan is like descendants, but cheaper for a small or quiet tree. It may miss a process that is reparented
// meanwhile.
func (s *Server) walkOrScan() ([]proc.Stat, error) {
	if below, ok := s.walker.Walk(s.info.Proc.PID, maxWalkedThreads); ok {
		return below, nil
	}
	return s.descendants() // too much of the tree has run, or the kernel does not list children
}

// members returns the live processes of e. It avoids a scan if e has only its main process.
func (s *Server) members(e *entry) ([]proc.Stat, error) {
	if main, ok := s.soleProcess(e); ok {
		return []proc.Stat{main}, nil
	}
	below, err := s.descendants()
	if err != nil {
		return nil, err
	}
	return s.groupByEntry(below)[e], nil
}

// groupByEntry assigns the supervisor's descendants to their entries, with unattributed ones under nil. below lists
// parents before children. A process belongs to its parent's entry. If the parent has none, because it is the
// supervisor or a shim, the first of these decides: being an entry's main process, the result of an earlier call,
// the process group, the cgroup, and the environment. The result is remembered in s.owned.
func (s *Server) groupByEntry(below []proc.Stat) map[*entry][]proc.Stat {
	s.mu.Lock()
	active := make([]*entry, 0, len(s.entries))
	mains := make(map[proc.ID]*entry, len(s.entries))
	byProcessGroup := make(map[int]*entry, len(s.entries))
	inCgroup := make(map[int]*entry)
	for _, e := range s.entries {
		if e.state != StateRunning {
			continue
		}
		active = append(active, e)
		mains[e.proc.id()] = e
		byProcessGroup[e.proc.PID] = e // the main process leads its group
	}
	known, shims := maps.Clone(s.owned), maps.Clone(s.shims)
	s.mu.Unlock()
	if s.cgroup != nil {
		for _, e := range active {
			for _, pid := range s.cgroup.Members(e.key) {
				inCgroup[pid] = e
			}
		}
	}

	groups := make(map[*entry][]proc.Stat)
	byPID := make(map[int]*entry, len(below))
	owned := make(map[proc.ID]*entry, len(below))
	for _, p := range below {
		e := byPID[p.PPID]
		if e == nil {
			e = cmp.Or(mains[p.ID], known[p.ID], byProcessGroup[p.PGID], inCgroup[p.PID])
		}
		if e == nil && shims[p.PID] == nil {
			e = byEnviron(p.PID, active)
		}
		groups[e] = append(groups[e], p)
		if e != nil {
			byPID[p.PID], owned[p.ID] = e, e
		}
	}
	s.mu.Lock()
	for id, e := range owned {
		if e.state == StateRunning {
			s.owned[id] = e
		}
	}
	s.mu.Unlock()
	return groups
}

// byEnviron returns the entry that a process names in its environment. Any process can forge that, so
// it must also run as the entry's user.
func byEnviron(pid int, active []*entry) *entry {
	id, err := identityOf(proc.Environ(pid))
	if err != nil {
		return nil
	}
	for _, e := range active {
		if e.id != id {
			continue
		}
		if e.user == nil || proc.RunsAs(pid, e.user.UID) {
			return e
		}
	}
	return nil
}

// sweep does periodic maintenance. It resumes stopped shims, records which entry owns each process
// while the ancestry is still visible, kills unattributed processes when no entry is active, retires
// idle shims, retries failed exit writes and rotates the log.
func (s *Server) sweep(stop <-chan struct{}) {
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		s.resumeShims()
		s.sweepProcesses()
		s.retireShims()
		s.saveExits()
		s.rotateOwnLog()
	}
}

// sweepProcesses records which entry each descendant belongs to, while its parent is still alive to tell, and forgets
// processes that have exited. If no entry is active, it kills the descendants that belong to none. It reads nothing
// from /proc while cgroups do that job.
func (s *Server) sweepProcesses() {
	if s.cgroupsTrackAllEntries() {
		s.forgetOwned()
		return
	}
	below, err := s.walkOrScan()
	if err != nil {
		s.log.Warn("failed to scan processes", "err", err)
		return
	}
	groups := s.groupByEntry(below)
	alive := make(map[proc.ID]bool)
	for _, procs := range groups {
		for _, p := range procs {
			alive[p.ID] = true
		}
	}
	s.mu.Lock()
	for id := range s.owned {
		if alive[id] {
			continue
		}
		// The walk misses a process that is reparented meanwhile.
		if now, err := proc.ReadStat(id.PID); err != nil || now.ID != id {
			delete(s.owned, id)
		}
	}
	active := 0
	for _, e := range s.entries {
		if e.state != StateExited {
			active++
		}
	}
	strays := slices.DeleteFunc(groups[nil], func(p proc.Stat) bool { return s.shims[p.PID] != nil })
	s.mu.Unlock()
	if active > 0 {
		return
	}
	for _, p := range strays {
		s.log.Warn("killing unattributed process", "pid", p.PID)
		_ = p.Signal(unix.SIGKILL) // retried on the next sweep
	}
}

// cgroupsTrackAllEntries reports whether entries are running, and each has a cgroup that lists its processes.
func (s *Server) cgroupsTrackAllEntries() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	running := false
	for _, e := range s.entries {
		if e.state != StateRunning {
			continue
		}
		if e.cgroup == nil {
			return false
		}
		running = true
	}
	return running
}

// forgetOwned forgets which entries own the processes that a scan has found, except for entries that are being killed.
func (s *Server) forgetOwned() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.owned, func(_ proc.ID, e *entry) bool { return !e.killing })
}

// saveExits retries writing the exits that could not be written to the exit log, for example on a full disk.
func (s *Server) saveExits() {
	s.mu.Lock()
	var unsaved []*entry
	for _, e := range s.entries {
		if e.unsaved {
			unsaved = append(unsaved, e)
		}
	}
	s.mu.Unlock()
	for _, e := range unsaved {
		s.mu.Lock()
		view := e.view()
		s.mu.Unlock()
		if s.exits.save(view) != nil {
			return // already logged by recordExit
		}
		s.mu.Lock()
		e.unsaved = false
		forgotten := s.entries[e.key] != e
		s.mu.Unlock()
		if forgotten { // the agent has deleted the entry during the write, which has added it to the log again
			_ = s.exits.forget(e.key) // at worst the exit is reported again
		}
	}
}

// Most executors are a single process. The kernel's children files confirm that in a few system
// calls, whereas a scan reads every process on the machine. The supervisor falls back to a scan if
// the kernel lacks those files or any other descendant exists.

// hasStrayChildren reports whether the supervisor has a child that is not an entry's main process or
// shim. The caller holds reapMu, so no child is spawned or reaped meanwhile.
//
// The supervisor is a subreaper, so it inherits whatever a main process leaves behind, even from
// another process group, session or namespace. If a main process has exited and there are no
// strays, its whole tree has exited.
func (s *Server) hasStrayChildren() (bool, error) {
	children, err := proc.Orphans(s.info.Proc.PID)
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(children, func(pid int) bool { return s.byPID[pid] == nil && s.shims[pid] == nil }), nil
}

// markTreesGone sets treeGone on entries whose main processes were just reaped, if the supervisor has inherited no
// process from them. That saves the scans that would otherwise confirm their exit. The caller holds reapMu.
func (s *Server) markTreesGone(ended []*entry) {
	if !s.hasChildrenFiles {
		return
	}
	stray, err := s.hasStrayChildren()
	if err != nil || stray {
		return // fall back to a scan
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range ended {
		e.treeGone = true
	}
}

// soleProcess returns the status of e's main process if that is definitely e's only live process: it has no
// children, and the supervisor has inherited no orphans. This costs a few system calls instead of a scan.
func (s *Server) soleProcess(e *entry) (main proc.Stat, ok bool) {
	s.mu.Lock()
	id, reaped := e.proc.id(), e.reaped
	s.mu.Unlock()
	if !s.hasChildrenFiles || reaped {
		return proc.Stat{}, false
	}
	if stray, err := s.strayCheck.get(); err != nil || stray {
		return proc.Stat{}, false
	}
	if children, err := proc.Children(id.PID); err != nil || len(children) > 0 {
		return proc.Stat{}, false
	}
	main, err := proc.ReadStat(id.PID) // read last, to confirm that the PID was not reused
	return main, err == nil && main.ID == id && !main.Dead()
}
