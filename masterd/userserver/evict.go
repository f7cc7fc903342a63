package userserver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/connect"
)

// This file makes a user's idle Spark Connect servers give way to a new server of the same user.

// ownYieldDelay is how long a new server waits before that counts as a lack of room.
const ownYieldDelay = 5 * time.Second

// evictionLoss is what a user loses with a server that runs no query, from least to most.
type evictionLoss int

const (
	lossOfNothing evictionLoss = iota
	lossOfIdleSessions
	lossOfStart // a notebook may be waiting for the server
)

// ChooseIdle returns the server that their user will miss least. Only a query or a stream protects a server, and a
// session does not, because its client may be dead. The error wraps model.ErrConflict if all are busy.
//
// It waits for the responses to the next heartbeats, because a query may have started since the last ones.
func (m *Manager) ChooseIdle(ctx context.Context, drivers []*model.Job) (model.JobID, error) {
	limit.TurnFrom(ctx).End() // other users' requests must not wait for these servers
	asked := time.Now()
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	type candidate struct {
		driver *model.Job
		loss   evictionLoss
		idle   time.Duration
	}
	var candidates []candidate
	var busy []string
	for _, d := range drivers {
		activity, known := m.freshActivity(ctx, d.ID, asked)
		c := candidate{driver: d, loss: lossOfNothing, idle: activity.Idle}
		switch {
		case !known, activity.Sessions > 0 && activity.Idle == 0:
			busy = append(busy, string(d.ID))
			continue
		case activity.Sessions > 0:
			c.loss = lossOfIdleSessions
		case activity.Idle == 0 && m.mayBeAwaited(d):
			c.loss = lossOfStart
		}
		candidates = append(candidates, c)
	}
	if len(candidates) == 0 {
		slices.Sort(busy)
		return "", fmt.Errorf("%w: these settings need another Spark Connect server, but a user can have only %d, "+
			"and yours are all busy with a query or a stream (%s): wait for one, or stop it with `hearth kill JOB`",
			model.ErrConflict, model.MaxConnectServers, strings.Join(busy, ", "))
	}
	return slices.MinFunc(candidates, func(a, b candidate) int {
		older := cmp.Compare(a.driver.Number, b.driver.Number)
		return cmp.Or(cmp.Compare(a.loss, b.loss), cmp.Compare(b.idle, a.idle), older)
	}).driver.ID, nil
}

// mayBeAwaited reports whether a server is new, and could start on this cluster.
func (m *Manager) mayBeAwaited(d *model.Job) bool {
	if m.msSince(d.SubmittedTick) > m.cfg.Connect.StartTimeout.Milliseconds() {
		return false
	}
	who := api.Reader{Principal: d.Principal, Role: model.RoleSubmitter}
	why, _ := m.deps.Why(m.deps.View(), who, string(d.ID)) // empty on error
	return !slices.ContainsFunc(why.Reasons, func(r api.WhyReason) bool { return r.Never })
}

// freshActivity waits for a report that arrives after asked, and returns false if ctx ends first. A server that takes
// no calls sends no reports, and has no sessions.
func (m *Manager) freshActivity(ctx context.Context, id model.JobID, asked time.Time) (connect.Activity, bool) {
	for m.ConnectCluster().Server(id).Addr != "" {
		if activity, ok := m.activity.since(id, asked); ok {
			return activity, true
		}
		if retry.Sleep(ctx, reportPoll) != nil {
			return connect.Activity{}, false
		}
	}
	return connect.Activity{}, true
}

// yieldToOwnServers asks a user's idle servers to yield to a new one that lacks room. It is for a cluster without
// preemption, where a notebook that changes its settings would otherwise wait for its old server's idle timeout.
func (m *Manager) yieldToOwnServers(v *fsm.View) {
	for _, d := range serverDrivers(v) {
		if !m.lacksRoom(v, d) || !m.mayBeAwaited(d) {
			continue
		}
		for _, s := range v.ConnectServers(model.QualifiedName(d.Principal, d.Verified)) {
			other, ok := v.Job(s.Driver)
			activity := m.activity.of(s.Driver)
			if ok && activity.Idle > 0 && activity.Sessions == 0 {
				process := preempt.Idle{Process: other.Ref(), Driver: other.ID}
				m.activity.ask(process, yieldReason(d.ID), m.cfg.Connect.YieldAfter)
			}
		}
	}
}

// lacksRoom reports whether a Spark Connect server, or its first executor, has waited for ownYieldDelay.
func (m *Manager) lacksRoom(v *fsm.View, d *model.Job) bool {
	if app := connectApp(v, d.ID); app != nil {
		return !readyForCalls(d, app) && m.msSince(app.SubmittedTick) > ownYieldDelay.Milliseconds()
	}
	return d.Connect && d.Queued() && m.msSince(d.SubmittedTick) > ownYieldDelay.Milliseconds()
}
