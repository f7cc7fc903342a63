package failover

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// marginDivisor sets the margin to a quarter of the election timeout. The margin is the skew
// allowed between voters, the delay that counts as a stall, and the extension after a stall.
const marginDivisor = 4

// silence measures the time without leader contact. It allows for local stalls: a paused or
// CPU-starved process may have heartbeats that it has not read yet.
type silence struct {
	limit time.Duration // the election timeout

	mu        sync.Mutex
	due       time.Time // when the next check is due
	stalledAt time.Time // when a local stall was last detected
	exhausted time.Time // the contact after which all rounds were used
}

func (s *silence) margin() time.Duration { return s.limit / marginDivisor }

func (s *silence) detectStallLocked(now time.Time) {
	if !s.due.IsZero() && now.Sub(s.due) > s.margin() {
		s.stalledAt = now
		s.due = now
	}
}

// deadlineLocked returns when a leader last contacted at last becomes unresponsive.
func (s *silence) deadlineLocked(last time.Time) time.Time {
	end := last.Add(s.limit)
	if again := s.stalledAt.Add(s.margin()); last.Before(s.stalledAt) && again.After(end) {
		return again
	}
	return end
}

// remaining returns the time until the leader becomes unresponsive, or 0.
func (s *silence) remaining(now, last time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.detectStallLocked(now)
	return max(0, s.deadlineLocked(last).Sub(now))
}

// why explains why the deadline has not passed.
func (s *silence) why(now, last time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last.Before(s.stalledAt) && s.stalledAt.Add(s.margin()).After(last.Add(s.limit)) {
		return fmt.Sprintf("this master was stalled until %s ago and has extended the deadline", now.Sub(s.stalledAt))
	}
	return fmt.Sprintf("this master had leader contact %s ago, within the election timeout", now.Sub(last))
}

// next schedules the next check and returns the delay. Checking at half the timeout is enough:
// even an undetected stall then leaves one margin to read pending heartbeats.
func (s *silence) next(now, last time.Time, follows bool) time.Duration {
	wait, half := s.remaining(now, last), s.limit/2
	switch {
	case !follows:
		wait = half
	case wait == 0:
		wait = s.margin()
	case wait > s.margin():
		wait = max(wait-half, s.margin())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due = now.Add(wait)
	return wait
}

// exhaust leaves this loss of contact to Raft's own timers.
func (s *silence) exhaust(last time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.exhausted = last
}

func (s *silence) isExhausted(last time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.exhausted.Equal(last)
}

// watchSilence signals Run when the leader is unresponsive, until ctx is done.
func (f *Monitor) watchSilence(ctx context.Context) {
	for {
		last := f.replica.raft.LastContact()
		left := f.silence.remaining(time.Now(), last) // also detects stalls
		follows := f.followed.get().leader != ""
		if left == 0 && !f.silence.isExhausted(last) && follows {
			notify(f.silent)
		}
		if retry.Sleep(ctx, f.silence.next(time.Now(), last, follows)) != nil {
			return
		}
	}
}

// handleSilence replaces a leader that a majority finds unresponsive. It continues after a failed
// election, because the first candidate may not have had the newest log.
func (f *Monitor) handleSilence(ctx context.Context) {
	target, last := f.followed.get(), f.replica.raft.LastContact()
	if target.leader == "" || last.IsZero() || f.silence.isExhausted(last) {
		return
	}
	l := &attempt{target: target, silent: true, began: time.Now()}
	for range MaxRounds {
		at := f.replica.Position()
		if at.State != raft.Follower || !at.lost(target) {
			return
		}
		if f.silence.remaining(time.Now(), f.replica.raft.LastContact()) > 0 {
			return // the leader has been in contact again
		}
		if f.replace(ctx, l, at) || f.awaitChange(ctx, target, f.times.retry) {
			return
		}
	}
	f.silence.exhaust(last)
}

// confirmSilence returns an error unless the leader is unresponsive here too. It waits up to one
// margin for the local deadline, because the sender may have lost contact slightly earlier.
func (f *Monitor) confirmSilence(ctx context.Context) error {
	left := f.silence.remaining(time.Now(), f.replica.raft.LastContact())
	if left > 0 && left <= f.silence.margin() && retry.Sleep(ctx, left) == nil {
		left = f.silence.remaining(time.Now(), f.replica.raft.LastContact())
	}
	if left > 0 {
		return fmt.Errorf("%w: %s", model.ErrRejected, f.silence.why(time.Now(), f.replica.raft.LastContact()))
	}
	return nil
}
