package raftnode

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/raftnode/failover"
)

func TestSimFailover_KilledLeader(t *testing.T) {
	for _, c := range []struct {
		preset  string
		masters int
		kills   int
	}{{PresetLAN, 3, 1}, {PresetLAN, 5, 2}, {PresetFast, 3, 1}, {PresetWAN, 3, 1}, {PresetWAN, 5, 2}} {
		t.Run(fmt.Sprintf("%d masters, %s", c.masters, c.preset), func(t *testing.T) {
			simulate(t, func(t *testing.T, seed int64) {
				r := newFailoverRig(t, seed, c.masters, c.preset)
				defer r.stop()
				for range c.kills {
					r.propose("before")
					lead := r.settle()
					term := lead.node.Term()
					r.kill(lead)
					next, took := r.elected(r.standbys(lead), 10*time.Second)
					t.Logf("elected after %s", took)
					if took > 10*time.Millisecond {
						t.Errorf("elected after %s, want at most 10ms", took)
					}
					if got := next.node.Term(); got != term+1 {
						t.Errorf("term: got %d, want %d", got, term+1)
					}
					r.close(lead)
					r.propose("after")
				}
				r.converge()
			})
		})
	}
}

func TestSimFailover_UsesPooledConnections(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetWAN)
		defer r.stop()
		const way = 40 * time.Millisecond
		r.net.SetLatency(way, 0)
		time.Sleep(2 * failover.PingInterval)
		lead := r.settle()
		r.kill(lead)
		// The budget covers the disconnect, both port probes, the request with its dial, and the
		// vote.
		if next, took := r.elected(r.standbys(lead), 10*time.Second); took > (1+2+2+2+2)*way+time.Millisecond {
			t.Errorf("%s elected after %s", next.id, took)
		} else {
			t.Logf("%s elected after %s", next.id, took)
		}
		r.close(lead)
		r.propose("after")
	})
}

func TestSimFailover_ElectsNewestLog(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		behind, ahead := r.standbys(lead)[0], r.standbys(lead)[1]
		release := make(chan struct{})
		r.setDisk(func(m *member, _ string) error {
			if m == behind {
				<-release
			}
			return nil
		})
		for i := range 5 {
			r.propose(fmt.Sprintf("missed by %s %d", behind.id, i))
		}
		if behind.node.LastIndex() >= ahead.node.LastIndex() {
			t.Fatalf("%s is not behind: %d, %d", behind.id, behind.node.LastIndex(), ahead.node.LastIndex())
		}
		want := ahead.node.LastIndex()
		r.kill(lead)
		r.setDisk(nil)
		close(release)
		next, took := r.elected(r.standbys(lead), 10*time.Second)
		if next != ahead || took > 10*time.Millisecond {
			t.Errorf("got %s after %s, want %s within 10ms", next.id, took, ahead.id)
		}
		r.close(lead)
		r.propose("after")
		r.converge()
		if got := behind.node.CommitIndex(); got < want {
			t.Errorf("commit index: got %d, want at least %d", got, want)
		}
	})
}

func TestSimFailover_SkipsCandidateWithHungDisk(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 5, PresetLAN)
		defer r.stop()
		r.propose("before")
		lead := r.settle()
		first := r.standbys(lead)[0] // equal logs: the lowest id
		release := make(chan struct{})
		r.setDisk(func(m *member, _ string) error {
			if m == first {
				<-release
			}
			return nil
		})
		r.kill(lead)
		next, took := r.elected(r.standbys(lead), 10*time.Second)
		t.Logf("%s elected after %s", next.id, took)
		if next == first || took > 300*time.Millisecond {
			t.Errorf("got %s after %s, want another than %s within 300ms", next.id, took, first.id)
		}
		r.setDisk(nil)
		close(release)
		r.close(lead)
		r.propose("after")
		r.converge()
	})
}

func TestSimFailover_SlowDisksDoNotSplitVote(t *testing.T) {
	for _, write := range []time.Duration{2 * time.Millisecond, 8 * time.Millisecond, 20 * time.Millisecond} {
		for _, masters := range []int{3, 5} {
			t.Run(fmt.Sprintf("%d masters, %s", masters, write), func(t *testing.T) {
				simulate(t, func(t *testing.T, seed int64) {
					r := newFailoverRig(t, seed, masters, PresetLAN)
					defer r.stop()
					r.propose("before")
					lead := r.settle()
					term := lead.node.Term()
					r.setDisk(func(*member, string) error { time.Sleep(write); return nil })
					r.kill(lead)
					next, took := r.elected(r.standbys(lead), 10*time.Second)
					t.Logf("%s elected after %s", next.id, took)
					if got := next.node.Term(); got != term+1 || took > 4*write+20*time.Millisecond {
						t.Errorf("got term %d after %s, want %d within four writes", got, took, term+1)
					}
					r.close(lead)
					r.propose("after")
				})
			})
		}
	}
}

func TestSimFailover_IgnoresResetsSeenByOneStandby(t *testing.T) {
	for _, masters := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d masters", masters), func(t *testing.T) {
			simulate(t, func(t *testing.T, seed int64) {
				r := newFailoverRig(t, seed, masters, PresetLAN)
				defer r.stop()
				lead := r.settle()
				term := lead.node.Term()
				lonely := r.standbys(lead)[rand.New(rand.NewSource(seed)).Intn(masters-1)]
				r.net.Refuse(lead.host, lonely.host)
				for i := range 30 {
					r.propose(fmt.Sprintf("meanwhile %d", i))
					time.Sleep(time.Second)
				}
				r.unchanged(lead, term)
				if asked := r.asked.Load(); asked == 0 {
					t.Error("no failover request was sent, so the fault had no effect")
				}
				// One set of rounds for the disconnect and one for the timeout.
				if asked, most := r.asked.Load(), int64(2*failover.MaxRounds*(masters-2)); asked > most {
					t.Errorf("questions about one loss: got %d, want at most %d", asked, most)
				}
				r.net.Heal()
				r.converge()
				r.unchanged(lead, term)
			})
		})
	}
}

// An open connection shows that the leader is alive, even if its ports refuse.
func TestSimFailover_IgnoresConnectedLeader(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		term := lead.node.Term()
		r.closeListeners(lead)
		for range 10 {
			for _, m := range r.standbys(lead) {
				m.node.failover.ConnChanged(lead.id, false)
			}
			time.Sleep(300 * time.Millisecond)
		}
		if r.asked.Load() > 0 || r.tookOver() {
			t.Errorf("%d requests, took over: %v", r.asked.Load(), r.tookOver())
		}
		q := r.request(r.standbys(lead)[0], lead.id, term)
		if reply := r.standbys(lead)[1].node.LeaderGone(t.Context(), q); reply.Gone {
			t.Error("a standby with a connection agreed")
		}
		r.unchanged(lead, term)
	})
}

func TestSimFailover_IgnoresFlappingLink(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		term := lead.node.Term()
		flaky := r.standbys(lead)[int(seed)%2]
		rng := rand.New(rand.NewSource(seed))
		for i := range 60 {
			switch rng.Intn(3) {
			case 0:
				r.net.Refuse(lead.host, flaky.host)
			case 1:
				r.net.Partition(lead.host, flaky.host)
			case 2:
				r.net.Reset(lead.host, flaky.host)
			}
			time.Sleep(time.Second)
			r.net.Heal()
			r.propose(fmt.Sprintf("meanwhile %d", i))
			time.Sleep(time.Second)
		}
		r.unchanged(lead, term)
		if r.tookOver() {
			t.Error("unexpected fast failover")
		}
		r.converge()

		r.kill(lead) // fast failover must still work
		if next, took := r.elected(r.standbys(lead), 10*time.Second); took > 10*time.Millisecond {
			t.Errorf("%s elected after %s, want within 10ms", next.id, took)
		}
		r.close(lead)
	})
}

func TestSimFailover_ListenersCloseLast(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		for _, m := range r.standbys(lead) {
			r.net.Reset(lead.host, m.host)
		}
		time.Sleep(time.Millisecond)
		r.kill(lead)
		if next, took := r.elected(r.standbys(lead), 10*time.Second); took > 15*time.Millisecond {
			t.Errorf("%s elected after %s, want within 15ms", next.id, took)
		}
		r.close(lead)
	})
}

func TestSimFailover_LeaderRestartsBeforeProbe(t *testing.T) {
	for _, back := range []time.Duration{0, 300 * time.Microsecond, time.Millisecond, 3 * time.Millisecond, 20 * time.Millisecond} {
		t.Run(back.String(), func(t *testing.T) {
			simulate(t, func(t *testing.T, seed int64) {
				r := newFailoverRig(t, seed, 3, PresetLAN)
				defer r.stop()
				r.propose("before")
				lead := r.settle()
				term := lead.node.Term()
				r.kill(lead)
				time.Sleep(back)
				host := r.net.Restart(lead.host)
				r.listen(lead) // the new process listens before it does anything else
				raft, err := host.Listen(raftPort)
				if err != nil {
					t.Fatal(err)
				}
				r.open.Go(func() { acceptAll(raft) })
				next, took := r.elected(r.standbys(lead), 10*time.Second)
				if back == 0 && took < 300*time.Millisecond {
					t.Errorf("elected after %s although the ports were open", took)
				}
				if got := next.node.Term(); got > term+2 {
					t.Errorf("term: got %d, want at most %d", got, term+2)
				}
				r.close(lead)
				r.net.Crash(lead.host)
				r.net.Restart(lead.host)
				r.start(lead)
				r.propose("after")
				r.converge()
			})
		})
	}
}

func TestSimFailover_NotTriggeredByTransfer(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		for range 5 {
			r.propose("before")
			lead := r.settle()
			term := lead.node.Term()
			if err := lead.node.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatalf("hand over: %v", err)
			}
			next, took := r.elected(r.standbys(lead), time.Second)
			if got := next.node.Term(); got != term+1 || took > 100*time.Millisecond {
				t.Errorf("got term %d after %s, want %d", got, took, term+1)
			}
			r.kill(lead)
			r.revive(lead)
			r.settle()
			if got := next.node.Term(); got != term+1 {
				t.Errorf("term after the old leader has gone and come back: got %d, want %d", got, term+1)
			}
		}
		if r.tookOver() {
			t.Error("unexpected fast failover")
		}
	})
}

func TestSimFailover_RepeatedKills(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		rng := rand.New(rand.NewSource(seed))
		var took []time.Duration
		for i := range 10 {
			r.propose(fmt.Sprintf("round %d", i))
			lead := r.settle()
			r.net.SetLatency(time.Duration(50+rng.Intn(500))*time.Microsecond, 200*time.Microsecond)
			r.kill(lead)
			_, d := r.elected(r.standbys(lead), 10*time.Second)
			took = append(took, d)
			time.Sleep(time.Duration(rng.Intn(50)) * time.Millisecond)
			r.revive(lead)
		}
		r.propose("last")
		r.converge()
		slices.Sort(took)
		t.Logf("elected after %s", took)
		if slow := took[len(took)-1]; slow > 100*time.Millisecond {
			t.Errorf("slowest failover: %s, want at most 100ms", slow)
		}
	})
}

// elected waits for a leader among members and returns how long that took.
func (f *failoverRig) elected(among []*member, limit time.Duration) (*member, time.Duration) {
	f.t.Helper()
	began := time.Now()
	for time.Since(began) < limit {
		for _, m := range among {
			if _, leading := m.node.LeaderState(); leading {
				return m, time.Since(began)
			}
		}
		time.Sleep(100 * time.Microsecond)
	}
	f.t.Fatalf("no leader within %s", limit)
	return nil, 0
}

func (f *failoverRig) stop() {
	for _, m := range f.members {
		f.close(m)
		f.net.Crash(m.host)
	}
	f.open.Wait()
	time.Sleep(time.Minute)
}
