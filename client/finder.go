package client

import (
	"context"
	crand "crypto/rand"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// Leader discovery limits.
const (
	// RetryFirst and RetryMax bound the backoff after all known masters have failed. Jitter
	// shortens each delay by up to half.
	RetryFirst = 20 * time.Millisecond
	RetryMax   = 400 * time.Millisecond
	// OverloadMax bounds the backoff at an overloaded master, unless that master asks for a longer one.
	OverloadMax = 4 * time.Second
	// MaxHintsInRow limits consecutive redirects, which breaks cycles of stale leader hints.
	MaxHintsInRow = 3
	// MaxSeeds is the maximum number of addresses in a LeaderFinder.
	MaxSeeds = 64
)

// LeaderFinder selects the next master to try. The caller reports the result of each attempt:
//
//	for {
//		addr := f.Next()
//		err := try(addr)
//		if err == nil { f.Reached(addr); … }
//		f.Failed(addr, err)
//		if err := f.Wait(ctx); err != nil { return err }
//	}
//
// It prefers the latest leader hint, then the last known leader, then all known masters in round
// robin order. It stays with a master that is overloaded, and backs off instead, because the other masters
// would only forward to the same leader. It is safe for concurrent use.
type LeaderFinder struct {
	mu      sync.Mutex
	rnd     *rand.Rand
	fixed   []string       // initial seeds; never evicted
	seeds   []string       // initial seeds, then discovered ones
	next    int            // round robin over seeds
	tried   int            // attempts in the current round
	backoff *retry.Backoff // advances once per failed round
	due     time.Duration  // delay before the next attempt
	leader  string         // last reached, "" once it failed
	hint    string         // follow this next
	hints   int            // followed in a row
	failed  string         // the last that failed
	// overloadPause is the least delay before each attempt. It is 0 unless the last attempt met an overload.
	overloadPause time.Duration
	// dead holds addresses that were unreachable on the last attempt.
	dead map[string]bool
}

// NewLeaderFinder returns a finder for the given gRPC addresses, shuffled to spread load over the
// masters. rnd may be nil.
func NewLeaderFinder(seeds []string, rnd *rand.Rand) *LeaderFinder {
	f := &LeaderFinder{rnd: rnd, backoff: retry.New(RetryFirst, RetryMax), dead: map[string]bool{}}
	if f.rnd == nil {
		f.rnd = newRand()
	}
	for _, s := range seeds {
		if s != "" && !slices.Contains(f.fixed, s) && len(f.fixed) < MaxSeeds {
			f.fixed = append(f.fixed, s)
		}
	}
	f.seeds = slices.Clone(f.fixed)
	f.rnd.Shuffle(len(f.seeds), func(i, j int) { f.seeds[i], f.seeds[j] = f.seeds[j], f.seeds[i] })
	return f
}

// AddSeeds adds discovered addresses. Beyond MaxSeeds it evicts the oldest discovered ones.
func (f *LeaderFinder) AddSeeds(addrs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range addrs {
		f.addLocked(a)
	}
}

func (f *LeaderFinder) addLocked(addr string) {
	if addr == "" || slices.Contains(f.seeds, addr) || len(f.fixed) >= MaxSeeds {
		return
	}
	if len(f.seeds) >= MaxSeeds {
		oldest := slices.IndexFunc(f.seeds, func(s string) bool { return !slices.Contains(f.fixed, s) })
		f.seeds = slices.Delete(f.seeds, oldest, oldest+1)
	}
	f.seeds = append(f.seeds, addr)
}

// Seeds lists the known addresses.
func (f *LeaderFinder) Seeds() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.seeds)
}

// Leader returns the presumed leader's address, or "" if there is none.
func (f *LeaderFinder) Leader() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hint != "" {
		return f.hint
	}
	return f.leader
}

// Next returns the address to try now, "" if none is known.
func (f *LeaderFinder) Next() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hint != "" {
		addr := f.hint
		f.hint = ""
		return addr
	}
	if f.leader != "" {
		return f.leader
	}
	if len(f.seeds) == 0 {
		f.due = f.backoff.Next()
		return ""
	}
	addr := f.turnLocked()
	if addr == f.failed && len(f.seeds) > 1 {
		addr = f.turnLocked() // skip the address that just failed
	}
	return addr
}

// turnLocked advances the round robin.
func (f *LeaderFinder) turnLocked() string {
	f.next %= len(f.seeds)
	addr := f.seeds[f.next]
	f.next++
	f.tried++
	if f.tried >= len(f.seeds) {
		f.tried, f.due = 0, f.backoff.Next()
	}
	return addr
}

// Reached records that addr serves as the leader.
func (f *LeaderFinder) Reached(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leader, f.hint, f.failed = addr, "", ""
	delete(f.dead, addr)
	f.hints, f.tried, f.due, f.overloadPause = 0, 0, 0, 0
	f.backoff.Reset()
}

// Hint records a leader address from a successful response. It only saves a forwarding hop, so
// addresses known to be unreachable are ignored.
func (f *LeaderFinder) Hint(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if addr == "" || addr == f.leader || f.dead[addr] {
		return
	}
	f.leader = addr
	f.addLocked(addr)
}

// Failed records a failed attempt at addr. If err has a leader hint, Next returns that address.
func (f *LeaderFinder) Failed(addr string, err error) {
	hint, ok := rpc.LeaderHint(err)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.backOffLocked(model.RetryAfter(err)) {
		f.leader = addr
		return
	}
	f.failed = addr
	if !rpc.FromService(err) {
		if len(f.dead) >= MaxSeeds {
			clear(f.dead)
		}
		f.dead[addr] = true
	}
	if f.leader == addr {
		f.leader = ""
	}
	if !ok || hint == addr || !errors.Is(err, model.ErrNotLeader) {
		return
	}
	f.addLocked(hint)
	if f.hints >= MaxHintsInRow {
		f.hints = 0
		return
	}
	f.hints++
	f.hint, f.leader = hint, ""
}

// backOffLocked sets the pause after a failure. retryAfter is the delay that an overloaded master has asked
// for, and 0 after any other failure. It reports whether to try the same master again, which is right until
// the pause has reached OverloadMax. By then the cause may be a limit of that master alone.
func (f *LeaderFinder) backOffLocked(retryAfter time.Duration) (stay bool) {
	if retryAfter == 0 {
		f.overloadPause = 0
		return false
	}
	stay = f.overloadPause < OverloadMax
	f.overloadPause = max(retryAfter, min(2*f.overloadPause, OverloadMax))
	return stay
}

// Wait backs off if a master is overloaded, or once every master has been tried and there is no hint to
// follow. It returns ctx.Err() if ctx is done.
func (f *LeaderFinder) Wait(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	pause := f.pause()
	if pause == 0 {
		return nil
	}
	return retry.Sleep(ctx, pause)
}

func (f *LeaderFinder) pause() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.overloadPause > 0 { // up to twice as long, so that clients that were refused together do not return together
		return retry.Jitter(2*f.overloadPause, 0.5, f.rnd.Int64N)
	}
	if f.hint != "" || f.due == 0 {
		return 0
	}
	d := f.due
	f.due = 0
	return retry.Jitter(d, 0.5, f.rnd.Int64N)
}

// newRand returns a generator with a 256-bit random seed, which is enough for unique request IDs.
func newRand() *rand.Rand {
	var seed [32]byte
	// crypto/rand.Read never returns an error.
	_, _ = crand.Read(seed[:])
	return rand.New(rand.NewChaCha8(seed))
}
