//go:build linux

package supervisor

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
)

// orphansAmong lists the processes whose HEARTH_WORKER_ID is workerID, excluding the caller and its
// ancestors. While no supervisor is running, these are the leftovers of one that was killed.
//
// It misses processes whose environment is unreadable or was overwritten.
func orphansAmong(procs []proc.Stat, workerID string) []proc.Stat {
	own := make(map[int]bool)
	parents := make(map[int]int, len(procs))
	for _, p := range procs {
		parents[p.PID] = p.PPID
	}
	for pid := os.Getpid(); pid > 0 && !own[pid]; pid = parents[pid] {
		own[pid] = true
	}
	var found []proc.Stat
	marker := EnvWorkerID + "=" + workerID
	for _, p := range procs {
		if !p.Dead() && !own[p.PID] && slices.Contains(proc.Environ(p.PID), marker) {
			found = append(found, p)
		}
	}
	return found
}

// KillOrphans sends SIGKILL to the worker's orphans and to each process in known whose PID, start
// time and boot ID still match. It blocks until they have exited or ctx is done, and returns those
// it signalled. It never signals a process group, because the group ID may have been reused.
func KillOrphans(ctx context.Context, workerID string, known []Proc) ([]Proc, error) {
	boot, err := BootID()
	if err != nil {
		return nil, err
	}
	var (
		killed []Proc
		seen   = make(map[proc.ID]bool)
	)
	tick := time.NewTicker(orphanPoll)
	defer tick.Stop()
	for {
		procs, err := proc.Scan()
		if err != nil {
			return killed, err
		}
		targets := orphansAmong(procs, workerID)
		for _, p := range procs {
			id := Proc{PID: p.PID, StartTicks: p.StartTicks, BootID: boot}
			if !p.Dead() && slices.Contains(known, id) && !slices.Contains(targets, p) {
				targets = append(targets, p)
			}
		}
		if len(targets) == 0 {
			return killed, nil
		}
		for _, p := range targets {
			if p.Signal(unix.SIGKILL) == nil && !seen[p.ID] {
				seen[p.ID] = true
				killed = append(killed, Proc{PID: p.PID, StartTicks: p.StartTicks, BootID: boot})
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return killed, fmt.Errorf("kill orphans of %s: %d still running, including PID %d: %w",
				workerID, len(targets), targets[0].PID, ctx.Err())
		}
	}
}

// KillStrays sends SIGKILL to the processes of a UID that descend from a supervisor, including those that it can
// attribute to no entry. If only Hearth uses the UID, set exclusive to include those that an earlier supervisor has
// left to init. It blocks until they have exited or ctx is done.
func KillStrays(ctx context.Context, supervisorPID, uid int, exclusive bool) error {
	tick := time.NewTicker(orphanPoll)
	defer tick.Stop()
	for emptyScans := 0; emptyScans < emptyScansForExit; {
		procs, err := proc.Scan()
		if err != nil {
			return err
		}
		strays := straysAmong(procs, supervisorPID, uint32(uid), exclusive) //nolint:gosec // ids have 32 bits
		for _, p := range strays {
			_ = p.Signal(unix.SIGKILL) // retried in the next round
		}
		if len(strays) == 0 && !mayHaveChildWithUID(supervisorPID, uint32(uid)) { //nolint:gosec // ids have 32 bits
			emptyScans++
			continue
		}
		emptyScans = 0
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("processes of UID %d are still running: %w", uid, ctx.Err())
		}
	}
	return nil
}

// straysAmong selects the live processes of uid that descend from the supervisor. If exclusive says that only Hearth
// uses the UID, it includes the children of init, which inherits the processes of a supervisor that was killed.
func straysAmong(procs []proc.Stat, supervisorPID int, uid uint32, exclusive bool) (strays []proc.Stat) {
	parents := make(map[int]int, len(procs))
	for _, p := range procs {
		parents[p.PID] = p.PPID
	}
	isBelow := func(pid int) bool {
		for range procs { // PID reuse could produce a cycle
			pid = parents[pid]
			if pid == 0 || pid == supervisorPID {
				return pid != 0
			}
		}
		return false
	}
	for _, p := range procs {
		if p.Dead() {
			continue
		}
		leftToInit := exclusive && p.PPID == 1 // once it is killed, the next scan finds its children there
		ours := leftToInit || isBelow(p.PID)
		if ours && proc.RunsAs(p.PID, uid) {
			strays = append(strays, p)
		}
	}
	return strays
}

// mayHaveChildWithUID reports whether the supervisor may have a child that runs as uid. It detects a process that
// escapes scans by forking and exiting in a loop. Each new copy is orphaned and so becomes a child of the supervisor,
// where it either has the UID or is already gone when it is checked.
func mayHaveChildWithUID(supervisorPID int, uid uint32) bool {
	children, _ := proc.Children(supervisorPID) // not every kernel lists them
	return slices.ContainsFunc(children, func(pid int) bool {
		if proc.RunsAs(pid, uid) {
			return true
		}
		_, err := proc.ReadStat(pid)
		return proc.IsGone(err)
	})
}

// ProcOf identifies the process that currently has the given PID.
func ProcOf(pid int) (Proc, error) {
	boot, err := BootID()
	if err != nil {
		return Proc{}, err
	}
	stat, err := proc.ReadStat(pid)
	if err != nil {
		return Proc{}, err
	}
	return Proc{PID: pid, StartTicks: stat.StartTicks, BootID: boot}, nil
}

// IsRunning reports whether p is still alive.
func IsRunning(p Proc) (bool, error) {
	boot, err := BootID()
	if err != nil {
		return false, err
	}
	if p.BootID != boot {
		return false, nil
	}
	now, err := proc.ReadStat(p.PID)
	if proc.IsGone(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return now.StartTicks == p.StartTicks && !now.Dead(), nil
}

// BootID returns the kernel's random ID for the current boot.
func BootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}
