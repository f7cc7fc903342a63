package raftnode

import (
	"context"
	"fmt"
	"math/rand"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/testtier"
)

func TestSimSlowDisk_CausesNoElection(t *testing.T) {
	testtier.Long(t)
	for name, c := range map[string]struct {
		delay    func(rng *rand.Rand) time.Duration
		during   time.Duration
		commands time.Duration // interval between commands
	}{
		"one write in a hundred takes 1 s": {func(rng *rand.Rand) time.Duration {
			if rng.Intn(100) == 0 {
				return time.Second
			}
			return time.Millisecond
		}, 10 * time.Minute, 500 * time.Millisecond},
		"every other write takes up to 2 s": {func(rng *rand.Rand) time.Duration {
			if rng.Intn(2) == 0 {
				return time.Duration(rng.Intn(2000)) * time.Millisecond
			}
			return time.Millisecond
		}, 2 * time.Minute, 200 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, seed int64) {
				during := c.during
				if seed > 0 {
					during = min(during, time.Minute) // only the first seed runs in full
				}
				r := newFailoverRig(t, seed, 3, PresetLAN)
				defer r.stop()
				lead := r.settle()
				term := lead.node.Term()
				var mu sync.Mutex
				rng := rand.New(rand.NewSource(seed))
				var slow int
				r.setDisk(func(*member, string) error {
					mu.Lock()
					d := c.delay(rng)
					if d > 100*time.Millisecond {
						slow++
					}
					mu.Unlock()
					time.Sleep(d)
					return nil
				})
				failed := r.load(during, c.commands)
				r.setDisk(nil)
				r.unchanged(lead, term)
				mu.Lock()
				met := slow // a write may still be in flight
				mu.Unlock()
				if failed > 0 || met == 0 {
					t.Errorf("%d commands failed, %d writes were slow", failed, met)
				}
				if r.tookOver() {
					t.Error("unexpected fast failover")
				}
				r.converge()
			})
		})
	}
}

// load proposes commands concurrently at a fixed rate and returns how many failed.
func (f *failoverRig) load(during, every time.Duration) (failed int) {
	lead := f.leader()
	var wait sync.WaitGroup
	var mu sync.Mutex
	for i := range int(during / every) {
		wait.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
			defer cancel()
			_, err := lead.node.Propose(ctx, command(fmt.Sprintf("load %d", i)))
			if err != nil {
				mu.Lock()
				failed++
				mu.Unlock()
			}
		})
		time.Sleep(every)
	}
	wait.Wait()
	return failed
}
