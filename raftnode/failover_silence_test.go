package raftnode

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/raftnode/failover"
)

func TestSimFailover_SilentLeaderIsReplaced(t *testing.T) {
	forEachSilentLeader(t, func(t *testing.T, run silentLeaderRun) {
		simulate(t, func(t *testing.T, seed int64) { run(t, seed) })
	})
}

// silentLeaderRun silences a leader and checks that it is replaced, but not before the election
// timeout. It reports whether that took only one timeout and one term. It must run in a bubble.
type silentLeaderRun func(t *testing.T, seed int64) (prompt bool)

// forEachSilentLeader runs a subtest for each combination of preset, cluster size and fault.
func forEachSilentLeader(t *testing.T, test func(t *testing.T, run silentLeaderRun)) {
	for _, c := range []struct {
		preset  string
		masters int
		timeout time.Duration // as documented
	}{{PresetLAN, 3, time.Second}, {PresetLAN, 5, time.Second}, {PresetFast, 3, 50 * time.Millisecond}, {PresetWAN, 3, 2 * time.Second}} {
		timeout, _ := timeoutOf(c.preset)
		if timeout != c.timeout {
			t.Errorf("preset %s: got a timeout of %s, want %s", c.preset, timeout, c.timeout)
		}
		for how, fall := range map[string]func(r *failoverRig, lead *member){
			"partitioned":              func(r *failoverRig, lead *member) { r.net.Isolate(lead.host) },
			"powered off":              func(r *failoverRig, lead *member) { r.net.Isolate(lead.host); r.kill(lead) },
			"outbound packets dropped": func(r *failoverRig, lead *member) { r.cut(lead, r.standbys(lead)) },
		} {
			t.Run(fmt.Sprintf("%d masters, %s, %s", c.masters, c.preset, how), func(t *testing.T) {
				test(t, func(t *testing.T, seed int64) bool {
					r := newFailoverRig(t, seed, c.masters, c.preset)
					defer r.stop()
					r.propose("before")
					lead := r.settle()
					term := lead.node.Term()
					fall(r, lead)
					next, took := r.elected(r.standbys(lead), 10*time.Second)
					// The last heartbeat arrived up to a fifth of the timeout before the fault.
					if took < timeout*8/10 {
						t.Errorf("elected after %s, before the timeout of %s", took, timeout)
					}
					prompt := took <= timeout+20*time.Millisecond && next.node.Term() == term+1
					r.net.Heal()
					r.close(lead)
					r.propose("after")
					return prompt
				})
			})
		}
	}
}

// cut drops a member's packets to the others, in one direction.
func (f *failoverRig) cut(from *member, to []*member) {
	for _, m := range to {
		f.net.CutOneWay(from.host, m.host)
	}
}

func TestSimFailover_MinorityCannotDeposeLeader(t *testing.T) {
	for _, masters := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d masters", masters), func(t *testing.T) {
			simulate(t, func(t *testing.T, seed int64) {
				r := newFailoverRig(t, seed, masters, PresetLAN)
				defer r.stop()
				lead := r.settle()
				term := lead.node.Term()
				deaf := r.standbys(lead)[:(masters-1)/2]
				for range 20 {
					r.cut(lead, deaf)
					time.Sleep(time.Second)
					r.propose("meanwhile")
					r.net.Heal()
					time.Sleep(time.Second)
				}
				if r.asked.Load() == 0 {
					t.Error("no failover request was sent, so the fault had no effect")
				}
				if r.tookOver() {
					t.Error("unexpected fast failover")
				}
				r.converge()
				r.unchanged(lead, term)
			})
		})
	}
}

func TestSimFailover_VoterUsesLocalLastContact(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		term := lead.node.Term()
		asker, asked := r.standbys(lead)[0], r.standbys(lead)[1]
		q := r.request(asker, lead.id, term)
		q.Silent = true
		for range 100 {
			if reply := asked.node.LeaderGone(t.Context(), q); reply.Gone {
				t.Fatal("a standby that hears the leader agreed")
			}
			time.Sleep(7 * time.Millisecond)
		}
		r.unchanged(lead, term)

		// The other standby still has contact, so no election can start.
		r.cut(lead, []*member{asked})
		time.Sleep(960 * time.Millisecond)
		began := time.Now()
		reply := asked.node.LeaderGone(t.Context(), q)
		if !reply.Gone {
			t.Errorf("did not wait for the rest of the timeout after 960 ms: %s", reply.Reason)
		}
		if waited := time.Since(began); waited > 75*time.Millisecond {
			t.Errorf("it waited for %s", waited)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		r.net.Heal()
		time.Sleep(time.Second)
		if reply := asked.node.LeaderGone(ctx, q); reply.Gone {
			t.Error("it agreed although it hears the leader again")
		}
		r.unchanged(lead, term)
	})
}

// The standby with the older log starts an election that it cannot win. The other must still take
// over after one timeout, instead of up to three with Raft's own timers.
func TestSimFailover_NotDelayedByFailedElection(t *testing.T) {
	timeout, _ := timeoutOf(PresetLAN)
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		for range 8 {
			r.propose("before")
			lead := r.settle()
			term := lead.node.Term()
			older, newer := r.standbys(lead)[0], r.standbys(lead)[1]
			r.cut(lead, []*member{older})
			r.propose("on two of three")
			r.net.Isolate(lead.host)
			silent := time.Now()
			if err := older.node.trans.StartElection(func() error { return nil }, time.Second); err != nil {
				t.Fatal(err)
			}
			eventually(t, "both have left the leader's term", timeout/4, func() bool {
				return older.node.replica.Position().State == raft.Candidate && newer.node.replica.Position() == failover.Position{State: raft.Follower, Term: term + 1}
			})
			eventually(t, "another one leads", 5*time.Second, func() bool {
				_, leading := newer.node.LeaderState()
				return leading
			})
			// The monitor checks every quarter of the timeout.
			if took := time.Since(silent); took > timeout*5/4+20*time.Millisecond {
				t.Errorf("elected after %s, want about %s", took, timeout)
			}
			r.net.Heal()
		}
		r.converge()
	})
}
