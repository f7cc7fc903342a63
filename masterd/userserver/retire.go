package userserver

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file decides what becomes of a user server when the cluster changes. The leader kills a server that
// cannot have a query to finish. Any other gets a notice (notices.go), because only it knows its queries.

const (
	// retiredPrefix starts the kill reason of a server that a waiting request may replace.
	retiredPrefix = "retired: "
	// pauseFactor limits the leader's CPU time: a check that took 300 ms is followed by a pause of 3 s.
	pauseFactor = 10
	// historyQueueTimeout retires a History Server that is not placed. A page that still waits starts another.
	historyQueueTimeout = 30 * time.Minute
	// exitGrace is the time that a server which has stopped Spark gets to exit. A new leader starts it again.
	exitGrace = time.Minute

	reasonDraining  = "its worker is draining"
	reasonNoRelease = "no worker in service has its Spark release"
	reasonHungExit  = "it stopped Spark, but did not exit"
)

// Retire is the leader loop that kills the servers which are stranded, hang on exit, or have yielded to
// waiting work. It returns nil when ctx is canceled.
func (m *Manager) Retire(ctx context.Context) error {
	enabled := m.cfg.ServesConnect || m.cfg.ServesHistory
	pause := checkInterval
	var exitingSince map[model.JobID]time.Time
	for enabled && retry.Sleep(ctx, pause) == nil {
		v := m.deps.View()
		began := time.Now()
		yieldUnasked := m.askToYield(v)
		pause = max(checkInterval, pauseFactor*time.Since(began))

		var kills []*replogv1.Command
		stillExiting := map[model.JobID]time.Time{}
		for _, d := range serverDrivers(v) {
			reason := cmp.Or(m.activity.of(d.ID).Yielded, yieldUnasked[d.ID], m.strandedReason(v, d))
			if exiting(connectApp(v, d.ID)) {
				stillExiting[d.ID] = cmp.Or(exitingSince[d.ID], began)
				if began.Sub(stillExiting[d.ID]) >= exitGrace {
					reason = reasonHungExit
				}
			}
			if reason != "" {
				kills = append(kills, retireCommand(d.ID, reason))
			}
		}
		exitingSince = stillExiting
		if len(kills) == 0 {
			continue
		}
		commit, cancel := context.WithTimeout(ctx, command.Timeout)
		if _, err := m.deps.Node.ProposeAll(commit, kills); err != nil && ctx.Err() == nil {
			m.deps.Log.Warn("cannot stop user servers; retrying", "err", err)
		}
		cancel()
	}
	<-ctx.Done()
	return nil
}

func retireCommand(id model.JobID, reason string) *replogv1.Command {
	kill := &replogv1.KillJob{Job: string(id), Reason: retiredPrefix + reason}
	return &replogv1.Command{Principal: "master", Kind: &replogv1.Command_KillJob{KillJob: kill}}
}

// strandedReason returns why the leader should kill a server now, without asking it, or "".
func (m *Manager) strandedReason(v *fsm.View, d *model.Job) string {
	if isHistoryServer(d) {
		return m.historyStrandedReason(v, d)
	}
	return m.connectStrandedReason(v, d)
}

func (m *Manager) connectStrandedReason(v *fsm.View, d *model.Job) string {
	if d.Queued() {
		queueTimeout := m.cfg.Connect.StartTimeout + m.cfg.Connect.IdleTimeout
		switch {
		case m.msSince(model.WaitingSince(d)) > queueTimeout.Milliseconds():
			return "it was not placed within the start and idle timeouts"
		case !offered(v, d.Spec.Require) && m.replacementNeedsOtherWorkers(v, d):
			return reasonNoRelease
		}
		return ""
	}
	app := connectApp(v, d.ID)
	if exiting(app) {
		return "" // a kill would turn FINISHED into KILLED, so Retire waits for exitGrace
	}
	reason := leaveReason(v, d, app)
	if !readyForCalls(d, app) {
		return reason // it cannot be running a query
	}
	if reason == reasonNoRelease && app.CoresGranted == 0 {
		return reason // it has no executor and will get none, so its queries cannot finish
	}
	return ""
}

func (m *Manager) historyStrandedReason(v *fsm.View, d *model.Job) string {
	if d.Queued() {
		switch {
		case m.msSince(model.WaitingSince(d)) > historyQueueTimeout.Milliseconds():
			return "it was not placed within " + historyQueueTimeout.String()
		case !offered(v, d.Spec.Require):
			return reasonNoRelease
		}
		return ""
	}
	idle := m.activity.of(d.ID).Idle > 0
	owner := model.QualifiedName(d.Principal, d.Verified)
	if idle && v.CountHistoryServers(owner) >= model.MaxHistoryServers {
		return "it was idle, and its owner can have no more History Servers"
	}
	return leaveReason(v, d, nil)
}

// replacementNeedsOtherWorkers reports whether a new Spark Connect server of the same user would require
// other worker labels than d. If it would not, replacing a queued server does not help.
func (m *Manager) replacementNeedsOtherWorkers(v *fsm.View, d *model.Job) bool {
	for _, s := range v.ConnectServers(model.QualifiedName(d.Principal, d.Verified)) {
		if s.Driver == d.ID {
			spec, err := m.ConnectSpec(s.User, s.Properties)
			return err == nil && !maps.Equal(spec.Require, d.Spec.Require)
		}
	}
	return false
}

// leaveReason returns why a placed server should make way for a new one, or "". app may be nil.
func leaveReason(v *fsm.View, d, app *model.Job) string {
	w, ok := v.Worker(d.Worker)
	if !ok {
		return ""
	}
	if app != nil {
		release := maps.Clone(app.Spec.Require)
		maps.DeleteFunc(release, func(label, _ string) bool {
			_, isRelease := model.SparkRelease(label)
			return !isRelease
		})
		if !model.HasLabels(w, release) && !offered(v, release) {
			return reasonNoRelease
		}
	}
	if w.Drain != nil && !w.Drain.IdleOnly {
		return reasonDraining
	}
	return ""
}
