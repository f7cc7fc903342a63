//go:build linux

package supervisor

import (
	"time"

	"golang.org/x/sys/unix"
)

// Lease is the deadline for leased processes. It fences singletons on a partitioned worker. The
// supervisor enforces it, so it expires even if the agent is stopped, hung or restarting.
//
// Times are absolute CLOCK_BOOTTIME values (see SinceBoot), so neither a delayed message nor a
// system suspend extends a lease.
type Lease struct {
	// Leased processes get SIGTERM at TermAt and SIGKILL at KillAt.
	TermAt time.Duration `json:"term_at_ns"`
	KillAt time.Duration `json:"kill_at_ns"`
}

// SinceBoot reads CLOCK_BOOTTIME.
func SinceBoot() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		panic("supervisor: no CLOCK_BOOTTIME: " + err.Error()) // every kernel since 2.6.39 has it
	}
	return time.Duration(ts.Nano())
}

func (l Lease) check() error {
	if l.TermAt <= 0 || l.KillAt < l.TermAt {
		return invalid("lease with SIGTERM at %d and SIGKILL at %d", l.TermAt, l.KillAt)
	}
	return nil
}

// Due reports which signals are due at now, and the time until that changes.
func (l Lease) Due(now time.Duration) (term, kill bool, next time.Duration) {
	switch {
	case now >= l.KillAt:
		return true, true, leaseIdlePoll
	case now >= l.TermAt:
		return true, false, l.KillAt - now
	}
	return false, false, l.TermAt - now
}

// renew replaces the lease, even with a shorter one.
func (s *Server) renew(l Lease) error {
	if err := l.check(); err != nil {
		return err
	}
	s.mu.Lock()
	s.lease = l
	s.mu.Unlock()
	s.leaseChanged()
	return nil
}

func (s *Server) leaseChanged() {
	select {
	case s.leaseUpdated <- struct{}{}:
	default:
	}
}

// leaseValid reports whether the lease is valid. The caller holds mu.
func (s *Server) leaseValid() bool {
	term, _, _ := s.lease.Due(SinceBoot())
	return !term
}

// enforceLease kills leased processes when the lease expires. It runs until stop is closed.
func (s *Server) enforceLease(stop <-chan struct{}) {
	for {
		timer := time.NewTimer(s.checkLease(SinceBoot()))
		select {
		case <-s.leaseUpdated:
		case <-timer.C:
		case <-stop:
			timer.Stop()
			return
		}
		timer.Stop()
	}
}

// checkLease kills the leased processes (singletons) if the lease has expired, and returns the delay until the next
// check. now is on CLOCK_BOOTTIME. Go timers pause during suspend, so it polls while any process is leased.
func (s *Server) checkLease(now time.Duration) time.Duration {
	s.mu.Lock()
	expired, _, next := s.lease.Due(now)
	killAt := time.Now().Add(s.lease.KillAt - now)
	var leased []*entry
	for _, e := range s.entries {
		if e.leased && e.state != StateExited {
			leased = append(leased, e)
		}
	}
	for _, e := range leased {
		if expired && !e.leaseOver && !e.reaped {
			e.leaseOver = true
			s.log.Warn("lease expired; killing process", "key", e.key, "pid", e.proc.PID)
		}
	}
	s.mu.Unlock()
	if expired {
		for _, e := range leased {
			s.requestKill(e, killAt, killRequested) // repeated on every check, so that a suspend cannot delay SIGKILL
		}
	}
	if len(leased) == 0 {
		return leaseIdlePoll
	}
	return min(next, leasePoll)
}
