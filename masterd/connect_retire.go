package masterd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/spark/connect"
)

// This file decides what becomes of a Spark Connect server when the cluster changes. The leader kills one that
// has no query to finish. Any other gets a connect.Notice, because only the server knows its queries.

const (
	// connectRetired starts the reason of a killed server that a waiting call may replace.
	connectRetired       = "retired: "
	connectCheckInterval = time.Second
	// connectCheckPauses is how many times longer than a slow check the leader waits for the next.
	connectCheckPauses = 10

	reasonDraining  = "its worker is draining"
	reasonNoRelease = "no worker in service has its Spark release"
)

// retireConnectServers is a leader loop that kills the servers which are stranded or have yielded.
func (m *Master) retireConnectServers(ctx context.Context) error {
	for pause := connectCheckInterval; (m.connectLis != nil || m.servesHistory()) && retry.Sleep(ctx, pause) == nil; {
		v, began := m.fsm.View(), time.Now()
		abandoned := m.askToYield(v)
		pause = max(connectCheckInterval, connectCheckPauses*time.Since(began))
		var kills []*replogv1.Command
		for _, d := range connectDrivers(v) {
			if reason := cmp.Or(m.activity.of(d.ID).Yielded, abandoned[d.ID], m.connectStranded(v, d)); reason != "" {
				kills = append(kills, &replogv1.Command{Principal: "master", Kind: &replogv1.Command_KillDriver{
					KillDriver: &replogv1.KillDriver{Driver: string(d.ID), Reason: connectRetired + reason},
				}})
			}
		}
		if len(kills) == 0 {
			continue
		}
		commit, cancel := context.WithTimeout(ctx, command.Timeout)
		if _, err := m.node.ProposeAll(commit, kills); err != nil && ctx.Err() == nil {
			m.log.Warn("cannot stop Spark Connect servers; retrying", "err", err)
		}
		cancel()
	}
	<-ctx.Done()
	return nil
}

// connectDrivers returns the drivers of all Connect and History Servers that are not being killed.
func connectDrivers(v *fsm.View) (drivers []*model.Driver) {
	v.UserServers(func(s *model.UserServer) bool {
		if d, ok := v.Driver(s.Driver); ok && d.State != model.DriverKilling {
			drivers = append(drivers, d)
		}
		return true
	})
	return drivers
}

// connectStranded returns why a server should be killed now, or "".
func (m *Master) connectStranded(v *fsm.View, d *model.Driver) string {
	if d.HistoryOf != "" {
		return m.historyStranded(v, d)
	}
	if d.State.Queued() {
		switch t := m.cfg.Spark.Connect.Servers; {
		case m.node.ClusterTick()-d.WaitingSince() > (t.StartTimeout + t.IdleTimeout).Milliseconds():
			return "it was not placed within the start and idle timeouts"
		case !offered(v, d.Spec.Require) && m.connectSpecChanged(v, d):
			return reasonNoRelease
		}
		return ""
	}
	app := connectApp(v, d.ID)
	reason := leaveReason(v, d, app)
	if app == nil || connect.AwaitsFirstExecutor(d, app) || reason == reasonNoRelease && app.CoresGranted == 0 {
		return reason
	}
	return ""
}

// connectSpecChanged reports whether a new server would need other workers than d.
func (m *Master) connectSpecChanged(v *fsm.View, d *model.Driver) bool {
	s, ok := v.UserServer(model.QualifiedName(d.Principal, d.Verified))
	if !ok {
		return false
	}
	spec, err := m.connectSpec(s.User, s.Properties)
	return err == nil && !maps.Equal(spec.Require, d.Spec.Require)
}

// leaveReason returns why a placed server should make way for a new one, or "". app may be nil.
func leaveReason(v *fsm.View, d *model.Driver, app *model.App) string {
	w, ok := v.Worker(d.Worker)
	if !ok {
		return ""
	}
	if app != nil {
		release := maps.Clone(app.Spec.Require)
		maps.DeleteFunc(release, func(label, _ string) bool {
			_, is := model.SparkRelease(label)
			return !is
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

// anyWorker reports whether a worker that is neither DEAD nor LEFT matches.
func anyWorker(v *fsm.View, match func(*model.Worker) bool) (found bool) {
	v.Workers(func(w *model.Worker) bool {
		found = !w.State.Gone() && match(w)
		return !found
	})
	return found
}

// offered reports whether a worker in service has the labels.
func offered(v *fsm.View, labels map[string]string) bool {
	return anyWorker(v, func(w *model.Worker) bool { return w.Drain == nil && model.HasLabels(w, labels) })
}

func (c connectCluster) Notices() map[model.DriverID]connect.Notice {
	leading := c.m.leader.Leading() // another master's replica may be stale
	v, notices := c.m.fsm.View(), map[model.DriverID]connect.Notice{}
	yields := c.m.activity.nextRound()
	for _, d := range connectDrivers(v) {
		var n connect.Notice
		if app := connectApp(v, d.ID); leading && app != nil {
			n = connect.Notice{Leave: leaveReason(v, d, app), FailJobs: c.starved(v, d, app), Yield: yields[d.ID]}
		}
		notices[d.ID] = n
	}
	return notices
}

// starved returns why a server would get no executor even if all other work ended, or "". It allows the start
// timeout for a worker to come back.
func (c connectCluster) starved(v *fsm.View, d *model.Driver, app *model.App) string {
	wanted := 0
	for profile := range app.Profiles {
		wanted += model.Wanted(app, profile)
	}
	if wanted == 0 || app.CoresGranted > 0 {
		return ""
	}
	why, err := c.m.views.Why(v, api.Reader{Principal: d.Principal, Role: model.RoleSubmitter}, string(app.ID))
	if err != nil || why.AgeMs < c.m.cfg.Spark.Connect.Servers.StartTimeout.Milliseconds() {
		return ""
	}
	// Why.Never assumes that drains end, and that the server frees what it holds.
	own := map[string]int64{api.ResourceCores: int64(d.Spec.Cores), api.ResourceMemory: d.Spec.MemoryMiB}
	overLimit := slices.ContainsFunc(why.Reasons, func(r api.WhyReason) bool {
		return (r.Code == api.WhyUserCap || r.Code == api.WhyQueueCap) && own[r.Resource]+r.Need > r.Limit
	})
	fits := anyWorker(v, func(w *model.Worker) bool {
		cores, memory := max(app.Spec.Profile.Cores, 1), app.Spec.Profile.MemoryMiB
		if w.ID == d.Worker {
			cores, memory = cores+d.Spec.Cores, memory+d.Spec.MemoryMiB
		}
		return w.Drain == nil && model.HasLabels(w, app.Spec.Require) && cores <= w.Offer.Cores && memory <= w.Offer.MemoryMiB
	})
	if why.Never || overLimit || !fits {
		return fmt.Sprintf("no executor can start: %s (see `hearth why %s`)", why.Text, d.ID)
	}
	return ""
}
