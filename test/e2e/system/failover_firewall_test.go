//go:build e2e

package system

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

const (
	// The firewall rejects the standby for refusedFor and resets its connections every
	// refusedEvery.
	refusedFor   = 20 * time.Second
	refusedEvery = 2 * time.Second
	// unconfirmedLine is what the standby logs when its peers disagree.
	unconfirmedLine = "a majority has not confirmed its failure"
	// partitions is the number of times the leader is isolated.
	partitions = 3
)

// A firewall resets one standby's connections to both leader ports, so the leader looks dead to
// that standby. Without a majority to confirm it, no election starts.
func TestFailover_NoneWhenOneStandbyIsFirewalled(t *testing.T) {
	testtier.Nightly(t)
	testtier.Long(t)
	i := e2e.NewNetnsMasters(t)
	leader, before := i.AwaitHealthy(t)
	standby := i.Others(leader)[0]
	standby.Rules(t, fmt.Sprintf(`table inet e2e {
		chain out {
			type filter hook output priority 0;
			ip daddr %s tcp dport { 7070, 7071 } reject with tcp reset;
		};
	}`, leader.Addr))
	var broken time.Time
	times := 0
	e2e.Steady(t, refusedFor, "the leader is unchanged", func() string {
		if time.Since(broken) > refusedEvery {
			e2e.RunTool(t, "", "ip", "netns", "exec", standby.Space, "ss", "-K", "dst", leader.Addr)
			broken = time.Now()
			times++
		}
		for _, m := range i.Others(standby) {
			v, err := m.View(t)
			if err != nil {
				return err.Error()
			}
			if v.Staleness.Term != before.Staleness.Term || v.Staleness.Leader != before.Staleness.Leader {
				return fmt.Sprintf("%q leads term %d, was %q in term %d", v.Staleness.Leader, v.Staleness.Term,
					before.Staleness.Leader, before.Staleness.Term)
			}
		}
		return ""
	})
	suspicions := strings.Count(standby.ReadLog(t), unconfirmedLine)
	t.Logf("connections broken %d times, the standby suspected the leader %d times", times, suspicions)
	if suspicions == 0 {
		t.Errorf("the standby never logged %q; the fault had no effect", unconfirmedLine)
	}
	standby.Rules(t, "")
	if _, after := i.AwaitHealthy(t); after.Staleness.Term != before.Staleness.Term {
		t.Errorf("term %d in the end, was %d", after.Staleness.Term, before.Staleness.Term)
	}
}

// An isolated leader acknowledges nothing, is replaced, and becomes a follower when the partition
// heals.
func TestFailover_PartitionedLeader(t *testing.T) {
	testtier.Long(t)
	i := e2e.NewNetnsMasters(t)
	var took []time.Duration
	acknowledged := map[string]bool{}
	for n := range partitions {
		old, before := i.AwaitHealthy(t)
		rest := i.Others(old)
		name := func(side string) string { return fmt.Sprintf("%s-%d", side, n) }
		old.Rules(t, `table inet e2e {
			chain in {
				type filter hook input priority 0;
				iifname "eth0" drop;
			};
			chain out {
				type filter hook output priority 0;
				oifname "eth0" drop;
			};
		}`)
		cut := time.Now()
		refused := old.Begin(t, []*e2e.NetnsHost{old}, "submit", "--detach", "--timeout", "4s", "--name", name("cut-off"), "--", "true")
		rest[0].Hearth(t, rest, "submit", "--detach", "--timeout", "20s", "--name", name("served"), "--", "true").WantCode(t, 0)
		took = append(took, time.Since(cut))
		acknowledged[name("served")] = true
		if r := refused.Wait(t); r.Code == 0 {
			t.Errorf("the leader that was cut off acknowledged a submission: %s", r.Stdout)
		}
		old.Rules(t, "")
		_, after := i.AwaitHealthy(t)
		if after.Staleness.Term <= before.Staleness.Term {
			t.Errorf("term %d after the partition, was %d", after.Staleness.Term, before.Staleness.Term)
		}
	}
	e2e.ReportDelays(t, "partition to first successful submit", took)
	_, v := i.AwaitHealthy(t)
	for _, a := range v.Jobs {
		if !acknowledged[a.Name] {
			t.Errorf("%s (%s) exists but was never acknowledged", a.ID, a.Name)
		}
		delete(acknowledged, a.Name)
	}
	for name := range acknowledged {
		t.Errorf("%s was acknowledged and is lost", name)
	}
}
