package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/proc"
)

// markVariable is set in every process of a demo. It must not start with HEARTH_, because workers
// strip those variables.
const markVariable = "DEMO_OF_HEARTH"

const pollInterval = 10 * time.Millisecond

// procID identifies a process that need not be a child of this one.
type procID proc.ID

func (p procID) alive() bool {
	s, err := proc.ReadStat(p.PID)
	return err == nil && procID(s.ID) == p && !s.Zombie()
}

// signal sends sig unless the process has exited.
func (p procID) signal(sig syscall.Signal) error {
	if err := proc.ID(p).Signal(sig); !proc.IsGone(err) {
		return err
	}
	return nil
}

// marks identify demo processes. A process matches if one of its arguments or environment entries
// equals a mark.
type marks []string

// processes returns all marked processes except the caller. It skips those that it may not signal,
// because another user can put a mark in a command line.
func (m marks) processes() []procID {
	pids, err := proc.PIDs()
	if err != nil {
		return nil
	}
	var out []procID
	for _, pid := range pids {
		s, err := proc.ReadStat(pid)
		if err != nil || s.Zombie() || pid == os.Getpid() {
			continue
		}
		marked := m.in(proc.Environ(pid)) || m.in(proc.Cmdline(pid))
		if marked && procID(s.ID).signal(0) == nil {
			out = append(out, procID(s.ID))
		}
	}
	return out
}

func (m marks) in(list []string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return slices.Contains(m, s) })
}

// awaitExit waits until no marked process is left. If ctx is done first, it kills them and returns
// an error.
func (m marks) awaitExit(ctx context.Context) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		left := m.processes()
		if len(left) == 0 {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			var errs []error
			for _, p := range left {
				errs = append(errs, p.signal(syscall.SIGKILL))
			}
			killed := fmt.Errorf("killed %d processes that were left over (first PID %d)", len(left), left[0].PID)
			return errors.Join(killed, errors.Join(errs...))
		}
	}
}
