//go:build linux

package proc

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// ID identifies a process uniquely within one boot.
type ID struct {
	PID int `json:"pid"`
	// StartTicks is the start time in clock ticks since boot.
	StartTicks uint64 `json:"start_ticks"`
}

// Process states from proc_pid_stat(5).
const (
	StateRunning = 'R' // or waiting for a CPU
	StateZombie  = 'Z'
	StateDead    = 'X'
)

// Stat is a subset of /proc/PID/stat.
type Stat struct {
	ID
	PPID, PGID, SID int
	State           byte
	Threads         int
}

// Zombie reports whether the main thread has exited. Other threads may still run; see Dead.
func (s Stat) Zombie() bool { return s.State == StateZombie || s.State == StateDead }

// Dead reports whether every thread has exited.
func (s Stat) Dead() bool {
	lastThreadExited := s.State == StateZombie && s.Threads <= 1
	return s.State == StateDead || lastThreadExited
}

// IsGone reports whether err means that the process no longer exists.
func IsGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH)
}

// ReadStat reads /proc/PID/stat.
func ReadStat(pid int) (Stat, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return Stat{}, fmt.Errorf("read status of process %d: %w", pid, err)
	}
	return statOf(p)
}

func statOf(p procfs.Proc) (Stat, error) {
	s, err := p.Stat()
	if err != nil {
		return Stat{}, fmt.Errorf("read status of process %d: %w", p.PID, err)
	}
	return Stat{
		ID:   ID{PID: p.PID, StartTicks: s.Starttime},
		PPID: s.PPID, PGID: s.PGRP, SID: s.Session, State: s.State[0], Threads: s.NumThreads,
	}, nil
}

// Runnable reports whether no thread of a process sleeps or is stopped. It also returns true if the process is gone.
func Runnable(pid int) bool {
	threads, _ := procfs.AllThreads(pid)
	for _, thread := range threads {
		s, err := statOf(thread)
		if err == nil && s.State != StateRunning && !s.Zombie() {
			return false
		}
	}
	return true
}

// PIDs lists all visible processes.
func PIDs() ([]int, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	pids := make([]int, len(all))
	for i, p := range all {
		pids[i] = p.PID
	}
	return pids, nil
}

// Scan returns the status of every process that exists for the whole scan. It fails rather than
// skip an unreadable process, because callers treat a missing process as exited.
func Scan() ([]Stat, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("scan processes: %w", err)
	}
	stats := make([]Stat, 0, len(all))
	present := make(map[int]bool, len(all))
	for _, p := range all {
		s, err := statOf(p)
		if IsGone(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		stats = append(stats, s)
		present[s.PID] = true
	}
	// A parent may have exited after its child was read. Reread the child to get its new parent.
	for i, s := range stats {
		if s.PPID == 0 || present[s.PPID] {
			continue
		}
		switch fresh, err := ReadStat(s.PID); {
		case IsGone(err):
			stats[i].State = StateDead
		case err != nil:
			return nil, err
		default:
			stats[i] = fresh
		}
	}
	return stats, nil
}

// Environ returns the initial environment of a process. It returns nil if the process is exiting,
// belongs to another user or hangs in the kernel.
func Environ(pid int) []string { return readStrings(pid, "environ") }

// Cmdline returns the arguments of a process, or nil if they cannot be read.
func Cmdline(pid int) []string { return readStrings(pid, "cmdline") }

// readStrings reads a NUL-separated file. It bypasses procfs, which truncates at 1 MiB and could
// drop the variable that a caller is looking for. execve(2) bounds the size.
func readStrings(pid int, file string) []string {
	b := readWithin(path(pid, file), memoryReadTimeout)
	if len(b) == 0 {
		return nil
	}
	return strings.Split(strings.TrimRight(string(b), "\x00"), "\x00")
}

// memoryReadTimeout limits a read of a process's memory. That needs a lock, which the process may hold
// while it waits for a hung mount.
const memoryReadTimeout = 5 * time.Second

// overdue holds the names of the files with a read that has timed out and not yet returned.
var overdue sync.Map //nolint:gochecknoglobals // the blocked threads belong to the whole process

// readWithin returns a file's content, or nil after an error or timeout. A read cannot be canceled, so
// later calls return nil immediately until it has returned.
func readWithin(name string, timeout time.Duration) []byte {
	if _, blocked := overdue.Load(name); blocked {
		return nil
	}
	done := make(chan []byte, 1)
	go func() {
		b, err := os.ReadFile(name)
		if err != nil {
			b = nil
		}
		done <- b
	}()
	select {
	case b := <-done:
		return b
	case <-time.After(timeout):
	}
	overdue.Store(name, true)
	go func() {
		<-done
		overdue.Delete(name)
	}()
	return nil
}

// RunsAs reports whether a process exists and has the given real user ID.
func RunsAs(pid int, uid uint32) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	status, err := p.NewStatus()
	return err == nil && status.UIDs[0] == uint64(uid)
}

// Catches reports whether a process has installed a handler for sig.
func Catches(pid int, sig unix.Signal) bool {
	status, _ := os.ReadFile(path(pid, "status")) // a process that is gone has no handlers
	for line := range strings.Lines(string(status)) {
		if text, ok := strings.CutPrefix(line, "SigCgt:"); ok {
			mask, err := strconv.ParseUint(strings.TrimSpace(text), 16, 64)
			return err == nil && mask>>(sig-1)&1 == 1
		}
	}
	return false
}

// Executable returns the file that a process is running, for use with os.SameFile. It works even
// if the file has been deleted.
func Executable(pid int) (fs.FileInfo, error) {
	info, err := os.Stat(path(pid, "exe"))
	if err != nil {
		return nil, fmt.Errorf("find executable of process %d: %w", pid, err)
	}
	return info, nil
}

func path(pid int, file string) string { return "/proc/" + strconv.Itoa(pid) + "/" + file }

// Signal sends sig to the process. If it has been reaped or its PID was reused, nothing is sent
// and the error satisfies IsGone.
func (id ID) Signal(sig unix.Signal) error {
	// The pidfd pins the process that now has the PID while its start time is checked.
	fd, err := unix.PidfdOpen(id.PID, 0)
	if err != nil && !errors.Is(err, unix.ENOSYS) {
		return fmt.Errorf("open process %d: %w", id.PID, err)
	}
	havePidfd := err == nil
	if havePidfd {
		defer func() { _ = unix.Close(fd) }()
	}
	now, err := ReadStat(id.PID)
	if err != nil {
		return err
	}
	if now.ID != id {
		return fmt.Errorf("signal process %d: %w: PID was reused", id.PID, unix.ESRCH)
	}
	if havePidfd {
		err = unix.PidfdSendSignal(fd, sig, nil, 0)
	} else { // kernels before 5.3
		err = unix.Kill(id.PID, sig)
	}
	if err != nil {
		return fmt.Errorf("signal process %d: %w", id.PID, err)
	}
	return nil
}
