package userserver

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/preempt"
	"github.com/hearthd/hearth/spark/connect"
)

// This file makes idle servers and their executors yield to waiting work. The leader chooses them by their
// last reports, and asks. A server that is still idle then refuses all calls, and the leader kills it.

const (
	// executorYieldAfter is Spark's default spark.dynamicAllocation.executorIdleTimeout. After it, only cached
	// or shuffle data keeps an executor.
	executorYieldAfter = time.Minute
	// If a process has not yielded yieldTimeout after it was asked, the leader chooses others. It may ask
	// that process again yieldRetry after the first request.
	yieldTimeout = 15 * time.Second
	yieldRetry   = time.Minute
)

// yieldAfter returns how long a server with sessions must be idle before one of its processes yields.
func (m *Manager) yieldAfter(process model.ExecutorRef) time.Duration {
	if model.IsDriver(process.Job) {
		return m.cfg.Connect.YieldAfter
	}
	return min(m.cfg.Connect.YieldAfter, executorYieldAfter)
}

// askToYield asks the idle processes whose resources the next waiting work needs to yield. History Servers
// and abandoned servers are not asked: it returns them, each with the reason for killing it.
func (m *Manager) askToYield(v *fsm.View) map[model.JobID]string {
	if !v.Settings().Preempts() {
		m.yieldToOwnServers(v)
	}
	y := m.Yield(v)
	if y == nil {
		return nil
	}
	waiter, chosen := y.Next()
	reason := yieldReason(waiter)
	kills := map[model.JobID]string{}
	for _, p := range chosen {
		d, _ := v.Job(p.Driver)
		if isHistoryServer(d) || m.abandoned(v, d) {
			kills[d.ID] = reason
		} else {
			m.activity.ask(p, reason, m.yieldAfter(p.Process))
		}
	}
	return kills
}

func yieldReason(waiter model.JobID) string {
	return "it was idle, and was stopped to make room for " + string(waiter)
}

// abandoned reports whether d is a placed Spark Connect server that has never been ready for a call, so that
// calls gave up on it long ago. Such a server gets no heartbeats, and cannot report that it is idle.
func (m *Manager) abandoned(v *fsm.View, d *model.Job) bool {
	attempt, placed := v.Attempt(d)
	if !placed || isHistoryServer(d) || readyForCalls(d, connectApp(v, d.ID)) {
		return false
	}
	timeout := m.cfg.Connect.StartTimeout + m.cfg.Connect.YieldAfter
	return m.msSince(attempt.PlacedTick) > timeout.Milliseconds()
}

// Yield returns a search among the idle servers and their executors, or nil if nothing can yield. It asks no
// server to yield, so `hearth why` also uses it, to tell waiting work what will make room.
func (m *Manager) Yield(v *fsm.View) *preempt.Yield {
	if !v.Settings().Preempts() {
		return nil
	}
	var yielded []model.ExecutorRef
	var candidates []yieldCandidate
	for _, d := range serverDrivers(v) {
		activity := m.activity.of(d.ID)
		switch {
		case activity.Yielded != "":
			yielded = append(yielded, d.Ref())
		case activity.Sessions > 0 && v.Settings().Queue(d.Spec.QueueName()).Protected:
			// In a queue that is not preemptible, open sessions keep their server and its executors.
		case activity.Idle > 0 || m.abandoned(v, d):
			candidates = append(candidates, m.yieldCandidates(v, d, activity)...)
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	// The smallest loss comes first and, among equal losses, the longest idle.
	slices.SortStableFunc(candidates, func(a, b yieldCandidate) int {
		return cmp.Or(cmp.Compare(a.loss, b.loss), cmp.Compare(b.idleFor, a.idleFor))
	})
	idle := make([]preempt.Idle, len(candidates))
	for i, c := range candidates {
		idle[i] = c.Idle
	}
	afterExits := sync.OnceValue(func() *fsm.Scheduling { return m.withoutStopping(v, yielded) })
	without := func(gone []model.ExecutorRef) preempt.View { return afterExits().Without(gone) }
	return preempt.NewYield(idle, without, preempt.Options{WorkerBlocked: m.deps.Leader.BlockedWorkers()})
}

// withoutStopping returns the scheduler's view once the servers that have yielded, and all processes that are
// being killed, have exited. No further server has to yield for the room that they free.
func (m *Manager) withoutStopping(v *fsm.View, yielded []model.ExecutorRef) *fsm.Scheduling {
	stopping := slices.Clone(yielded)
	v.AllExecutors(func(e *model.Executor) bool {
		if e.State == model.ExecutorKilling {
			stopping = append(stopping, e.Ref())
		}
		return true
	})
	return v.At(max(v.Tick(), m.deps.Node.ClusterTick())).Without(stopping)
}

// yieldLoss is what a user loses if an idle process yields, from least to most.
type yieldLoss int

const (
	lossAccepted   yieldLoss = iota // the process has been asked already, so choosing another could stop both
	lossOfExecutor                  // an executor of a server without sessions
	lossOfServer                    // a server without sessions
	lossOfCache                     // an executor of a server with sessions, and its cached and shuffle data
	lossOfSessions                  // a server with sessions
)

type yieldCandidate struct {
	preempt.Idle
	loss    yieldLoss
	idleFor time.Duration
}

// yieldCandidates returns the processes of an idle server that may yield: the server and its surplus executors.
func (m *Manager) yieldCandidates(v *fsm.View, d *model.Job, activity connect.Activity) (out []yieldCandidate) {
	add := func(process model.ExecutorRef, loss, lossWithSessions yieldLoss) {
		c := yieldCandidate{Idle: preempt.Idle{Process: process, Driver: d.ID}, loss: loss, idleFor: activity.Idle}
		if activity.Sessions > 0 {
			c.loss = lossWithSessions
			c.LeftMs = max(m.yieldAfter(process)-activity.Idle, 0).Milliseconds()
		}
		if since, asked := m.activity.sinceAsked(process, activity.Idle); asked {
			if since > yieldTimeout {
				return
			}
			c.loss = lossAccepted
		}
		out = append(out, c)
	}
	add(d.Ref(), lossOfServer, lossOfSessions)
	for _, executor := range surplusExecutors(v, d) {
		add(executor, lossOfExecutor, lossOfCache)
	}
	return out
}

// surplusExecutors returns the live executors that a server has beyond the number that it asks for. If one of
// the others yielded, the scheduler would replace it.
func surplusExecutors(v *fsm.View, d *model.Job) (surplus []model.ExecutorRef) {
	app := connectApp(v, d.ID)
	if app == nil {
		return nil
	}
	live := map[int]int{} // by resource profile
	spareCores := -model.UnmetCores(app, model.ProfileDefault)
	v.Executors(app.ID, func(e *model.Executor) bool {
		if !e.State.Live() {
			return true
		}
		live[e.Profile]++
		switch elastic := app.Profiles[e.Profile].Elastic(); {
		case elastic && e.Cores <= spareCores:
			spareCores -= e.Cores
			surplus = append(surplus, e.Ref())
		case !elastic && live[e.Profile] > model.Wanted(app, e.Profile):
			surplus = append(surplus, e.Ref())
		}
		return true
	})
	return surplus
}
