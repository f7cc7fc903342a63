package raftnode

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"
)

// wantElectionRejected checks that m rejects a local TimeoutNow and one from each named master.
func (f *failoverRig) wantElectionRejected(m *member, names ...model.MasterID) {
	f.t.Helper()
	before := m.node.replica.Position()
	err := m.node.trans.StartElection(func() error { return m.node.replica.CanCampaign(before) }, time.Second)
	if !errors.Is(err, model.ErrRejected) {
		f.t.Errorf("%s local election as %+v: got %v, want a rejection", m.id, before, err)
	}
	for _, name := range names {
		err := f.sendTimeoutNow("stranger", "m9", name, m)
		if err == nil || !strings.Contains(err.Error(), "rejected") {
			f.t.Errorf("%s as %+v, TimeoutNow from %s: got %v, want a rejection", m.id, before, name, err)
		}
	}
	if now := m.node.replica.Position(); now != before {
		f.t.Errorf("%s: got %+v after TimeoutNow, want %+v as before", m.id, now, before)
	}
}

func TestSimTimeoutNow_OnlyVotingFollowersAccept(t *testing.T) {
	everybody := []model.MasterID{"m1", "m2", "m3", "m4", "m9"}
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 4, PresetLAN)
		defer r.stop()
		lead := r.settle()
		standby, demoted, removed := r.standbys(lead)[0], r.standbys(lead)[1], r.standbys(lead)[2]
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		// hashicorp/raft tells a server of its removal only if no append to it is in flight.
		r.converge()
		time.Sleep(10 * time.Millisecond)
		for _, m := range []*member{removed, demoted} {
			if err := lead.node.RemoveServer(ctx, m.id); err != nil {
				t.Fatal(err)
			}
		}
		if err := lead.node.AddNonvoter(ctx, demoted.id, demoted.addr); err != nil {
			t.Fatal(err)
		}
		r.propose("after the changes")
		eventually(t, "the non-voter has caught up", 10*time.Second, func() bool {
			return demoted.node.LastIndex() == lead.node.LastIndex()
		})
		term := lead.node.Term()

		r.wantElectionRejected(lead, everybody...)
		r.wantElectionRejected(demoted, everybody...)
		r.wantElectionRejected(removed, everybody...)
		var others []model.MasterID // only the leader may transfer leadership
		for _, id := range everybody {
			if id != lead.id {
				others = append(others, id)
			}
		}
		for _, name := range others {
			if err := r.sendTimeoutNow("stranger", "m9", name, standby); err == nil {
				t.Errorf("a standby accepted TimeoutNow from %s", name)
			}
		}
		time.Sleep(5 * time.Second)
		if now, leading := lead.node.LeaderState(); now != term || !leading {
			t.Errorf("the leader: got term %d, leading %v; want term %d as before", now, leading, term)
		}

		r.kill(lead) // one of two voters
		eventually(t, "a candidate", 10*time.Second, func() bool { return standby.node.replica.Position().State == raft.Candidate })
		r.wantElectionRejected(standby, everybody...)
		r.close(lead)
	})
}

func TestSimTimeoutNow_AcceptedFromLeader(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		standby := r.standbys(lead)[0]
		if err := r.sendTimeoutNow("stranger", "m9", lead.id, standby); err != nil {
			t.Fatal(err)
		}
		if next, took := r.elected([]*member{standby}, time.Second); took > 50*time.Millisecond {
			t.Errorf("%s elected after %s, want at most 50ms", next.id, took)
		}
		r.propose("after")
		r.converge()
	})
}

func TestSimStartElection_RechecksOnDelivery(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		slow, other := r.standbys(lead)[0], r.standbys(lead)[1]
		then := slow.node.replica.Position()
		release := make(chan struct{})
		r.setDisk(func(m *member, what string) error {
			if m == slow && what == "append to the log" {
				<-release
			}
			return nil
		})
		r.propose("keeps the slow one busy")
		outcome := make(chan error, 1)
		r.open.Go(func() {
			outcome <- slow.node.trans.StartElection(func() error { return slow.node.replica.CanCampaign(then) }, 10*time.Second)
		})
		synctest.Wait()
		if err := lead.node.TransferLeadership(t.Context(), other.id); err != nil {
			t.Fatal(err)
		}
		r.elected([]*member{other}, time.Second)
		term := other.node.Term()
		// Heartbeats do not wait for the disk. The first is sent after up to a fifth of the election timeout.
		eventually(t, "the slow master follows the new leader", time.Second, func() bool { return slow.node.Term() == term })
		r.setDisk(nil)
		close(release)
		if err := <-outcome; !errors.Is(err, model.ErrRejected) {
			t.Errorf("got %v, want a rejection: there is another leader", err)
		}
		r.converge()
		r.unchanged(other, term)
	})
}

func TestSimStartElection_TimesOutWhenRaftIsBusy(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		slow := r.standbys(lead)[0]
		term := lead.node.Term()
		release := make(chan struct{})
		r.setDisk(func(m *member, _ string) error {
			if m == slow {
				<-release
			}
			return nil
		})
		r.propose("keeps it busy")
		then := slow.node.replica.Position()
		began := time.Now()
		err := slow.node.trans.StartElection(func() error { return slow.node.replica.CanCampaign(then) }, 40*time.Millisecond)
		if took := time.Since(began); !errors.Is(err, transport.ErrBusy) || took > 100*time.Millisecond {
			t.Errorf("got %v after %s, want ErrBusy", err, took)
		}
		time.Sleep(5 * time.Second) // heartbeats must continue
		r.setDisk(nil)
		close(release)
		r.converge()
		r.unchanged(lead, term)
	})
}

func TestSimFailover_RemovedMasterLogsNoFailure(t *testing.T) {
	simulate(t, func(t *testing.T, seed int64) {
		r := newFailoverRig(t, seed, 3, PresetLAN)
		defer r.stop()
		lead := r.settle()
		// hashicorp/raft tells a server of its removal only if no append to it is in flight.
		r.converge()
		time.Sleep(10 * time.Millisecond)
		if err := lead.node.RemoveServer(testContext(t), r.standbys(lead)[0].id); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if n := strings.Count(r.logs.String(), "cannot confirm leader failure"); n > 0 {
			t.Errorf("got %d warnings, want none", n)
		}
	})
}
