package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// errNoVote is normal for a master that was removed, or has yet to be promoted.
var errNoVote = errors.New("this master is not a voter")

// voter is a master that has confirmed the failure.
type voter struct {
	id   model.MasterID
	last LogEnd
}

// rankCandidates sorts voters by newest log, then by id, so that all of them choose the same
// candidate.
func rankCandidates(voters []voter) {
	slices.SortFunc(voters, func(a, b voter) int {
		switch {
		case a.last.newer(b.last):
			return -1
		case b.last.newer(a.last):
			return 1
		}
		return cmp.Compare(a.id, b.id)
	})
}

// attempt tracks the rounds spent on one leader failure.
type attempt struct {
	target suspect
	began  time.Time
	silent bool     // the leader is unresponsive but may still be running
	waited bool     // has already waited for another voter's election
	others []string // the dissenting voters' reasons in the last round
}

// evidence returns the log message for the takeover.
func (l *attempt) evidence() string {
	if l.silent {
		return "leader is unresponsive, confirmed by a majority; taking over"
	}
	return "leader process has exited, confirmed by a majority; taking over"
}

// handleDisconnect replaces the leader if its process has exited.
func (f *Monitor) handleDisconnect(ctx context.Context, target suspect) {
	if target.leader == "" || f.isExhausted(target) {
		return
	}
	l := &attempt{target: target, began: time.Now()}
	for range MaxRounds {
		if f.replica.raft.CurrentTerm() > target.term && f.awaitChange(ctx, target, f.times.election) {
			return
		}
		at := f.replica.Position()
		if at.State != raft.Follower || !at.lost(target) {
			return
		}
		if over := f.round(ctx, l, at); over {
			return
		}
		f.awaitChange(ctx, target, f.times.retry)
		if ctx.Err() != nil {
			return
		}
	}
	f.exhaust(target)
}

// awaitChange waits up to limit for a new leader or a change of the local state.
func (f *Monitor) awaitChange(ctx context.Context, target suspect, limit time.Duration) (changed bool) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		if at := f.replica.Position(); at.State != raft.Follower || !at.lost(target) {
			return true
		}
		select {
		case <-f.changed:
		case <-timer.C:
			return false
		case <-ctx.Done():
			return true
		}
	}
}

// portsRefuse reports whether both of the leader's ports refuse connections. An exiting process
// closes its sockets one at a time, so it probes again briefly if no connection is left.
func (f *Monitor) portsRefuse(ctx context.Context, target suspect) bool {
	for wait := firstReprobe; ; wait *= 2 {
		if f.ports.refused(ctx, target, f.tasks.Go) {
			return true
		}
		if open, _ := f.trans.InboundConns(target.leader); open > 0 || wait > lastReprobe {
			return false
		}
		if retry.Sleep(ctx, wait) != nil {
			return false
		}
		f.ports.invalidate(target.leader)
	}
}

// awaitUnlinked waits up to limit for all connections from the leader to close.
func (f *Monitor) awaitUnlinked(ctx context.Context, leader model.MasterID, limit time.Duration) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		open, changed := f.trans.InboundConns(leader)
		if open == 0 {
			return true
		}
		select {
		case <-changed:
		case <-timer.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// round tries once to replace a leader that seems to have exited. It returns true if no further
// round is needed.
func (f *Monitor) round(ctx context.Context, l *attempt, at Position) (over bool) {
	target := l.target
	if !f.portsRefuse(ctx, target) {
		// If a connection is still open, the leader is alive. Otherwise it may be exiting or
		// restarting.
		open, _ := f.trans.InboundConns(target.leader)
		return open > 0
	}
	if !f.awaitUnlinked(ctx, target.leader, f.times.retry) {
		return true
	}
	return f.replace(ctx, l, at)
}

// replace asks the voters to confirm the failure, then starts an election unless a higher-ranked
// candidate does.
func (f *Monitor) replace(ctx context.Context, l *attempt, at Position) (over bool) {
	target := l.target
	found := time.Since(l.began)
	agreed, need, err := f.ask(ctx, l)
	if err != nil {
		// The configuration cannot change before the next contact with a leader.
		f.silence.exhaust(f.replica.raft.LastContact())
		if !errors.Is(err, errNoVote) {
			f.log.Warn("cannot confirm leader failure", "err", err)
		}
		return true
	}
	if len(agreed) < need {
		f.logNoQuorum(l, len(agreed), need)
		return false
	}
	rankCandidates(agreed)
	place := slices.IndexFunc(agreed, func(v voter) bool { return v.id == f.replica.id })
	if place > 0 {
		if f.awaitChange(ctx, target, time.Duration(place)*f.times.step) {
			return true
		}
		if !l.waited && f.anyBegun(ctx, l, agreed[:place]) {
			l.waited = true
			return f.awaitChange(ctx, target, f.times.election)
		}
	}
	if now := f.replica.Position(); now != at {
		return false // an election failed in the meantime
	}
	f.log.Info(l.evidence(), "leader", string(target.leader), "term", target.term,
		"agreed", len(agreed), "needed", need, "rank", place+1,
		"found_after", found.String(), "after", time.Since(l.began).String())
	if err := f.trans.StartElection(func() error { return f.replica.CanCampaign(at) }, f.times.retry); err != nil {
		f.log.Warn("failed to start election", "leader", string(target.leader), "term", target.term, "err", err)
	} else {
		f.onTakeover(l.silent)
	}
	return false
}

// anyBegun reports whether a higher-ranked voter has started an election. With a slow disk it may
// not have requested votes yet, and a second candidate would split the vote.
func (f *Monitor) anyBegun(ctx context.Context, l *attempt, ahead []voter) bool {
	ctx, cancel := context.WithTimeout(ctx, f.times.retry)
	defer cancel()
	replies := make(chan Response, len(ahead))
	for _, v := range ahead {
		f.tasks.Go(func() { replies <- f.askOne(ctx, v.id, f.request(l)) })
	}
	for range ahead {
		if r := <-replies; r.Begun {
			return true
		}
	}
	return false
}

// logNoQuorum logs, with a rate limit, that a majority did not confirm the failure.
func (f *Monitor) logNoQuorum(l *attempt, agreed, need int) {
	last, interval := &f.warned, disagreedInterval
	if l.silent {
		last, interval = &f.noted, silentInterval
	}
	f.mu.Lock()
	quiet := !last.IsZero() && time.Since(*last) < interval
	if !quiet {
		*last = time.Now()
	}
	f.mu.Unlock()
	if quiet {
		return
	}
	if l.silent {
		f.log.Info("leader is unresponsive, but a majority has not confirmed it",
			"leader", string(l.target.leader), "term", l.target.term, "agreed", agreed, "needed", need,
			"after", time.Since(l.began).String(), "others", strings.Join(l.others, "; "))
		return
	}
	f.log.Warn("leader refuses connections, but a majority has not confirmed its failure; "+
		"check the firewalls between the masters",
		"leader", string(l.target.leader), "term", l.target.term, "agreed", agreed, "needed", need)
}

// ask returns the voters that confirm the failure, including this node, and the quorum size. It
// waits for all responses, a grace period after a majority, or the timeout, whichever is first.
func (f *Monitor) ask(ctx context.Context, l *attempt) (agreed []voter, need int, err error) {
	voters, err := f.replica.Voters()
	if err != nil {
		return nil, 0, err
	}
	if !slices.Contains(voters, f.replica.id) {
		return nil, 0, errNoVote
	}
	if len(voters) > maxVoters {
		return nil, 0, fmt.Errorf("%w: there are more than %d voters", model.ErrRejected, maxVoters)
	}
	need = len(voters)/2 + 1
	agreed = []voter{{f.replica.id, f.replica.LastLog()}}
	ctx, cancel := context.WithTimeout(ctx, f.times.ask)
	defer cancel()
	replies := make(chan Response, len(voters))
	asked := 0
	for _, id := range voters {
		if id == f.replica.id || id == l.target.leader {
			continue
		}
		asked++
		f.tasks.Go(func() { replies <- f.askOne(ctx, id, f.request(l)) })
	}
	l.others = l.others[:0]
	var grace <-chan time.Time
	for range asked {
		select {
		case r := <-replies:
			if r.Gone {
				agreed = append(agreed, voter{r.ID, r.Last})
			} else {
				l.others = append(l.others, fmt.Sprintf("%s: %s", r.ID, r.Reason))
			}
		case <-grace:
			return agreed, need, nil
		case <-ctx.Done():
			return agreed, need, nil
		}
		if len(agreed) >= need && grace == nil {
			timer := time.NewTimer(f.times.grace)
			defer timer.Stop()
			grace = timer.C
		}
	}
	return agreed, need, nil
}

func (f *Monitor) request(l *attempt) Request {
	return Request{
		From: f.replica.id, Cluster: f.cluster(), Last: f.replica.LastLog(),
		Leader: l.target.leader, Term: l.target.term, Silent: l.silent,
	}
}

// askOne treats an error as disagreement.
func (f *Monitor) askOne(ctx context.Context, id model.MasterID, q Request) Response {
	reply, err := f.peers.AskLeaderGone(ctx, id, q)
	switch {
	case err != nil:
		f.log.Debug("leader failure request failed", "from", string(id), "err", err)
		return Response{ID: id, Reason: err.Error()}
	case reply.ID != id:
		f.log.Warn("unexpected master at a voter's address", "voter", string(id), "responder", string(reply.ID))
		return Response{ID: id, Reason: "unexpected master at this address"}
	case !reply.Gone:
		f.log.Debug("voter did not confirm leader failure", "voter", string(id), "reason", reply.Reason)
	}
	return reply
}
