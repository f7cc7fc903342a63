package gossip

import (
	"math"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/test/support/testtier"
)

// Peers may consider a restarted node dead before it can refute that. All rounds share one pool, so
// that stale state carries over.
func TestPool_ConvergesAfterMassRestart(t *testing.T) {
	testtier.Long(t)
	const agents, spread, limit = 50, 10 * time.Second, 60 * time.Second
	rounds := testtier.Scale(1, 50)
	names := simNames(agents)
	inBubble(t, 1, names, func(t *testing.T, p *simPool) {
		for _, name := range names {
			p.start(name, name)
		}
		p.awaitConverged(limit)
		worst := time.Duration(0)
		for range rounds {
			began := time.Now()
			for _, i := range p.rnd.Perm(agents) {
				p.crash(names[i])
				time.Sleep(time.Duration(p.rnd.Int63n(int64(spread / agents))))
				p.restart(names[i])
			}
			if took := time.Since(began); took > spread {
				t.Fatalf("the restart took %s, want at most %s", took, spread)
			}
			worst = max(worst, p.awaitConverged(limit))
		}
		t.Logf("slowest convergence: %s in %d rounds", worst, rounds)
	})
}

func TestPool_KeepsJoiningSeeds(t *testing.T) {
	if RejoinInterval > 15*time.Second {
		t.Errorf("seeds are contacted every %s, want 15 s at most", RejoinInterval)
	}
	inBubble(t, 1, []string{"seed", "a"}, func(t *testing.T, p *simPool) {
		p.seeds = []string{p.addr("seed")}
		p.start("a", "a")
		time.Sleep(time.Hour) // alone, with the seed down
		p.start("seed", "seed")
		took := p.awaitConverged(RejoinInterval + time.Second)
		t.Logf("together %s after the seed came up", took)
	})
}

const (
	starvedPoolSize = 10
	starvedNode     = "n05"
)

// falseFailure is a period during which viewer considered a healthy member failed.
type falseFailure struct {
	viewer, member string
	duration       time.Duration
}

// starveNode holds back the traffic of starvedNode for 95 % of each period while its timers keep
// running. It returns the false failures of other nodes, and fails the test if one is permanent.
func starveNode(t *testing.T, seed int64, period, duration time.Duration) []falseFailure {
	t.Helper()
	var failures []falseFailure
	names := simNames(starvedPoolSize)
	inBubble(t, seed, names, func(t *testing.T, p *simPool) {
		for _, name := range names {
			p.start(name, name)
		}
		p.awaitConverged(time.Minute)
		time.Sleep(10 * time.Second)
		p.record()
		for end := time.Now().Add(duration); time.Now().Before(end); {
			p.net.Pause(starvedNode)
			time.Sleep(period * 19 / 20)
			p.net.Resume(starvedNode)
			time.Sleep(period / 20)
		}
		time.Sleep(10 * time.Second) // Pending suspicions expire or are refuted.
		p.awaitConverged(time.Minute)
		synctest.Wait()
		since := map[[2]string]time.Time{}
		for _, ev := range p.takeEvents() {
			pair := [2]string{ev.viewer, ev.Member.ID}
			switch {
			case ev.Member.ID == starvedNode:
			case ev.Kind == MemberFailed:
				since[pair] = ev.at
			case ev.Kind == MemberJoin && !since[pair].IsZero():
				failures = append(failures, falseFailure{ev.viewer, ev.Member.ID, ev.at.Sub(since[pair])})
				delete(since, pair)
			}
		}
		for pair := range since {
			t.Errorf("%s still considers %s failed", pair[0], pair[1])
		}
	})
	return failures
}

// A 5 % CPU quota stalls a node for 95 ms at a time. That is shorter than a probe interval,
// so no probe fails. Longer stalls have random outcomes and are covered in stats_test.go.
func TestPool_ThrottledNodeCausesNoFalseFailures(t *testing.T) {
	for _, f := range starveNode(t, 2, 100*time.Millisecond, testtier.Scale(time.Minute, 5*time.Minute)) {
		t.Errorf("%s considered %s failed for %s", f.viewer, f.member, f.duration)
	}
}

func TestPool_BlockedUDPOnlyWarns(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	for name, c := range map[string]struct {
		blocked time.Duration
		drop    func(p *simPool)
	}{
		"all": {10 * time.Minute, func(p *simPool) { p.net.SetDatagramLoss(1) }},
		"those to and from one member": {testtier.Scale(3*time.Minute, 10*time.Minute), func(p *simPool) {
			for _, peer := range names[1:] {
				p.net.CutDatagrams("a", peer)
				p.net.CutDatagrams(peer, "a")
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 3, names, func(t *testing.T, p *simPool) {
				logs := map[string]*lockedBuffer{}
				p.logger = func(id string) hclog.Logger {
					logs[id] = &lockedBuffer{}
					return hclog.New(&hclog.LoggerOptions{Output: logs[id], Level: hclog.Warn})
				}
				for _, name := range names {
					p.start(name, name)
				}
				p.awaitConverged(time.Minute)
				p.record()
				time.Sleep(time.Second)
				p.takeEvents()
				c.drop(p)
				time.Sleep(c.blocked)
				if changes := p.takeEvents(); len(changes) > 1 {
					t.Errorf("%d membership changes, want at most 1: %v", len(changes), changes)
				}
				text := logs["a"].String()
				warnings := strings.Count(text, "open the gossip port for UDP")
				if minutes := int(c.blocked / time.Minute); warnings < minutes-1 || warnings > minutes {
					t.Errorf("%d warnings in %d minutes, want one each:\n%s", warnings, minutes, text)
				}
				for _, peer := range names[1:] {
					if want := peer + " at " + p.addr(peer); !strings.Contains(text, want) {
						t.Errorf("no warning names %q:\n%s", want, text)
					}
				}
				if others := strings.Count(text, "[WARN]") - warnings; others > 0 {
					t.Errorf("%d other warnings:\n%s", others, text)
				}
			})
		})
	}
}

func TestPool_ConvergesAfterSequentialFailures(t *testing.T) {
	const agents, limit = 9, 60 * time.Second
	runs := testtier.Scale(1, 50)
	names := simNames(agents)
	worst := time.Duration(0)
	for run := range runs {
		inBubble(t, int64(run), names, func(t *testing.T, p *simPool) {
			for _, name := range names {
				p.start(name, name)
			}
			p.awaitConverged(time.Minute)
			for _, i := range p.rnd.Perm(agents) {
				time.Sleep(10 * time.Minute / agents)
				p.crash(names[i])
			}
			for _, i := range p.rnd.Perm(agents) {
				time.Sleep(time.Duration(p.rnd.Int63n(int64(2 * time.Second))))
				p.restart(names[i])
			}
			worst = max(worst, p.awaitConverged(limit))
		})
	}
	t.Logf("slowest convergence: %s in %d runs", worst, runs)
}

func TestPool_BlockedReaderDoesNotBlockGossip(t *testing.T) {
	testtier.Long(t)
	const events, blocked = 10_000, 60 * time.Second
	names := simNames(3)
	inBubble(t, 7, names, func(t *testing.T, p *simPool) {
		for _, name := range names {
			p.start(name, name)
		}
		p.awaitConverged(time.Minute)
		reader := names[0]
		slow := p.nodes[reader]
		delete(p.nodes, reader) // leave its events unread
		p.record()
		p.nodes[reader] = slow
		began := time.Now()
		var talkers sync.WaitGroup
		for _, name := range names[1:] {
			talkers.Go(func() {
				n := p.nodes[name]
				tags := n.cfg.Tags
				for i := range events / (len(names) - 1) {
					tags.Incarnation = uint64(i + 2)
					if err := n.SetTags(tags); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		talkers.Wait()
		t.Logf("%d updates in %s", events, time.Since(began))
		time.Sleep(max(0, blocked-time.Since(began)))
		for _, n := range p.takeEvents() {
			if n.Kind == MemberFailed {
				t.Errorf("%s: %s calls %s failed", n.at.Format("04:05.000"), n.viewer, n.Member.ID)
			}
		}
		latest := map[string]Member{}
		for done := false; !done; {
			select {
			case ev := <-slow.Events():
				if ev.Kind == MemberFailed {
					t.Errorf("false failure of %s", ev.Member.ID)
				}
				latest[ev.Member.ID] = ev.Member
			case <-time.After(time.Second):
				done = true
			}
		}
		same(t, "latest events compared with Members", slow.Gossip, latest)
	})
}

// inLossyPool runs test with two nodes that lose 20 % of their UDP packets.
func inLossyPool(t *testing.T, test func(t *testing.T, p *simPool)) {
	t.Helper()
	inPool(t, clusterA, []string{"a", "b"}, func(t *testing.T, p *simPool) {
		p.record()
		p.net.SetDatagramLoss(0.2)
		test(t, p)
	})
}

// A probe that falls back to TCP must not leak a goroutine in memberlist. Probes in flight
// add a random number of goroutines, so the test compares minimums, which only a leak raises.
func TestPool_PacketLossLeaksNoGoroutines(t *testing.T) {
	inLossyPool(t, func(t *testing.T, _ *simPool) {
		idleGoroutines := func() int {
			fewest := math.MaxInt
			for range 100 {
				time.Sleep(330 * time.Millisecond)
				synctest.Wait()
				fewest = min(fewest, runtime.NumGoroutine())
			}
			return fewest
		}
		before := idleGoroutines()
		time.Sleep(testtier.Scale(5*time.Minute, 24*time.Hour))
		if after := idleGoroutines(); after > before+before/20 {
			t.Errorf("goroutines grew from %d to %d", before, after)
		}
	})
}
