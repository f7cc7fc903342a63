package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

// This file lets views show a cluster-mode driver and its applications as one job. The index driverApps has an
// application that merges with its driver, for as long as it has a full record or one in the history.

func driverAppsPrefix(driver model.DriverID) []byte { return append([]byte(driver), 0) }

// afterDriverApps sorts right after all keys of a driver.
func afterDriverApps(driver model.DriverID) string { return string(driver) + "\x01" }

func driverAppsKey(driver model.DriverID, app model.JobID) []byte {
	return append(driverAppsPrefix(driver), historyKey(app)...)
}

// indexDriverApp must be called after either record of an application was added or removed. driver may be empty.
func (t *tx) indexDriverApp(driver model.DriverID, app model.JobID) {
	if driver == "" {
		return
	}
	_, full := t.findApp(app)
	_, inHistory := t.history.get(historyKey(app))
	if full || inHistory {
		t.driverApps.put(driverAppsKey(driver, app), app)
	} else {
		t.driverApps.remove(driverAppsKey(driver, app))
	}
}

// AppsOfDriver lists the applications of a driver's job that have a full record or one in the history, oldest
// first. The result is never nil.
func (v *View) AppsOfDriver(id model.DriverID) []model.JobID {
	apps := []model.JobID{}
	v.s.driverApps.tree.walkPrefix(driverAppsPrefix(id), func(_ string, app model.JobID) bool {
		apps = append(apps, app)
		return true
	})
	return apps
}

// LatestAppsOfDriver returns the last limit entries of AppsOfDriver, without visiting the others.
func (v *View) LatestAppsOfDriver(id model.DriverID, limit int) []model.JobID {
	apps, prefix := []model.JobID{}, string(driverAppsPrefix(id))
	v.s.driverApps.tree.m.Descend(afterDriverApps(id), func(key string, app model.JobID) bool {
		if len(apps) == limit || !strings.HasPrefix(key, prefix) {
			return false
		}
		apps = append(apps, app)
		return true
	})
	slices.Reverse(apps)
	return apps
}

// latestAppOf returns the last application of d's job, or nil if there is none with a full record.
func (t *tx) latestAppOf(d *model.Driver) (latest *model.Job) {
	t.driverApps.now().Descend(afterDriverApps(d.ID), func(_ string, id model.JobID) bool {
		if a, ok := t.findApp(id); ok && a.Spec.Driver == d.ID {
			latest = a
		}
		return false
	})
	return latest
}

// blameWindowMs is how long before a driver's failure an executor must have failed to be named as its cause.
const blameWindowMs = 60 * 1000

// JobReason returns the reason for the state of the job that d leads. A driver whose executors fail often says
// no more than "exit code 1", so the reason then begins with the first of those failures. a is the driver's
// latest application, and may be nil.
func JobReason(d *model.Driver, a *model.Job) string {
	failed := d.State == model.DriverFailed || d.State == model.DriverRelaunching
	if !failed || a == nil || len(d.Finished) == 0 {
		return d.Reason
	}
	attempt := d.Finished[len(d.Finished)-1]
	diagnosed := attempt.ReasonCode != "" || strings.Contains(d.Reason, string(a.ID))
	// Those who may read the driver's reason may not have access to another queue.
	related := a.Spec.Attempt == int(attempt.ID) && a.Spec.QueueName() == d.Spec.QueueName()
	if diagnosed || !related || attempt.Cause != model.CauseApp {
		return d.Reason
	}
	i := slices.IndexFunc(a.Finished, func(e *model.Executor) bool {
		shortlyBefore := e.StateTick <= attempt.StateTick && attempt.StateTick-e.StateTick <= blameWindowMs
		return e.Crashed() && shortlyBefore && !strings.Contains(e.Reason, diagnose.DriverLost)
	})
	if i < 0 {
		return d.Reason
	}
	e := a.Finished[i]
	// A driver may repeat the reason of its executor without the exit status.
	if _, detail, _ := strings.Cut(e.Failure(), ": "); strings.Contains(d.Reason, cmp.Or(detail, describe(e))) {
		return d.Reason
	}
	reason := fmt.Sprintf("executor %d failed: %s; then the driver failed: %s", e.ID, describe(e), d.Reason)
	return model.TrimReason(reason)
}

// checkAllDriverApps checks the driverApps index.
func (c *checker) checkAllDriverApps() {
	want := map[string]model.JobID{}
	add := func(driver model.DriverID, app model.JobID) bool {
		if driver != "" {
			want[string(driverAppsKey(driver, app))] = app
		}
		return true
	}
	c.s.apps.walk(nil, func(a *model.Job) bool { return add(a.Spec.MergedInto(), a.ID) })
	c.s.history.walk(nil, func(rec *model.HistoryRecord) bool { return add(rec.MergedInto(), rec.ID) })
	if len(want) != c.s.driverApps.n {
		c.bad("%d applications of drivers are on record, %d of them indexed", len(want), c.s.driverApps.n)
	}
	c.s.driverApps.tree.walk(func(key string, app model.JobID) bool {
		if want[key] != app {
			c.bad("application %s: stale entry in the index of its driver", app)
		}
		return true
	})
}
