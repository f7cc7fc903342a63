package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file links a cluster-mode driver to the applications that its program registers. They end with its attempt.
// The index driverApps lets views show both as one job. It has an application that merges with its driver, for as
// long as that application has a full record or one in the history.

// callingAttempt returns the driver attempt whose certificate authenticated c, if any.
func callingAttempt(c *replogv1.Command) (model.ExecutorRef, bool) {
	if !model.IsDriver(model.JobID(c.GetCredential())) { // fast path: avoid allocating a parse error
		return model.ExecutorRef{}, false
	}
	ref, err := model.ParseExecutorRef(c.GetCredential())
	return ref, err == nil
}

// driverMayRegister allows only the current attempt of a RUNNING driver to register applications
// under that driver.
func (t *tx) driverMayRegister(c *replogv1.Command, spec *model.JobSpec) error {
	if ref, is := callingAttempt(c); is && ref != spec.Driver.Ref(spec.Attempt) {
		return reject(model.RejectAttempt, "%s cannot register an application for driver %q, attempt %d",
			ref, spec.Driver, spec.Attempt)
	}
	if spec.Driver == "" {
		return nil
	}
	d, ok := t.findJob(spec.Driver)
	switch {
	case !ok:
		return unknownJob(spec.Driver)
	case !t.mayManage(c, d.Principal, d.Verified): // killing the application can kill the driver
		return reject(model.RejectNotOwner,
			"driver %s belongs to %s; "+
				"%s may register applications only for their own drivers: "+
				"use the driver's own credentials", d.ID, d.Principal, t.callerName(c))
	case d.State.Terminal():
		return jobEnded(d)
	case d.Killing:
		return reject(model.RejectAttempt, "driver %s is being killed; attempt %d cannot register applications",
			d.ID, spec.Attempt)
	case spec.Attempt != d.Attempt || d.State != model.JobRunning:
		return reject(model.RejectAttempt, "driver %s is %s at attempt %d; attempt %d cannot register applications",
			d.ID, d.State, d.Attempt, spec.Attempt)
	}
	return nil
}

// appsOf returns the active applications that a job has registered. Only a driver has any.
func (t *tx) appsOf(d *model.Job) (apps []*model.Job) {
	t.activeChildren.walkPrefix(jobKey(d), func(_ string, row uint64) bool {
		if a, ok := t.jobs.get(numKey(row)); ok {
			apps = append(apps, a)
		}
		return true
	})
	return apps
}

// endAppsOf terminates a driver's active applications.
func (t *tx) endAppsOf(d *model.Job, end ending) {
	for _, a := range t.appsOf(d) {
		t.endJob(a, end)
	}
}

func driverAppsPrefix(driver model.JobID) []byte { return append([]byte(driver), 0) }

// afterDriverApps sorts right after all keys of a driver.
func afterDriverApps(driver model.JobID) string { return string(driver) + "\x01" }

func driverAppsKey(driver model.JobID, app model.JobID) []byte {
	return append(driverAppsPrefix(driver), rowKey(app)...)
}

// indexDriverApp makes driverApps agree with the records that an application has now. driver may be empty.
func (t *tx) indexDriverApp(driver model.JobID, app model.JobID) {
	if driver == "" {
		return
	}
	_, full := t.findApp(app)
	_, inHistory := t.history.get(rowKey(app))
	if full || inHistory {
		t.driverApps.put(driverAppsKey(driver, app), app)
	} else {
		t.driverApps.remove(driverAppsKey(driver, app))
	}
}

// AppsOfDriver lists the applications of a driver's job that have a full record or one in the history, oldest
// first. The result is never nil.
func (v *View) AppsOfDriver(id model.JobID) []model.JobID {
	apps := []model.JobID{}
	v.s.driverApps.tree.walkPrefix(driverAppsPrefix(id), func(_ string, app model.JobID) bool {
		apps = append(apps, app)
		return true
	})
	return apps
}

// LatestAppsOfDriver returns the last limit entries of AppsOfDriver, without visiting the others.
func (v *View) LatestAppsOfDriver(id model.JobID, limit int) []model.JobID {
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

// reasonOf is JobReason for a job of any kind.
func (t *tx) reasonOf(j *model.Job) string {
	var latest *model.Job
	if j.IsDriver() {
		t.driverApps.now().Descend(afterDriverApps(j.ID), func(_ string, id model.JobID) bool {
			if a, ok := t.findJob(id); ok && a.Spec.Driver == j.ID {
				latest = a
			}
			return false
		})
	}
	return JobReason(j, latest)
}

// blameWindowMs is how long before a driver's failure an executor must have failed to be named as its cause.
const blameWindowMs = 60 * 1000

// ListedID returns the ID by which users know a job, and by which messages name it. For the application of a
// cluster-mode job, that is the driver's.
func ListedID(j *model.Job) model.JobID { return cmp.Or(j.Spec.MergedInto(), j.ID) }

// JobReason returns the reason for the state of the job that d leads. A driver whose executors fail often says
// no more than "exit code 1", so the reason then begins with the first of those failures. a is the driver's
// latest application, and may be nil.
func JobReason(d *model.Job, a *model.Job) string {
	failed := d.State == model.JobFailed || d.Queued()
	if !failed || a == nil || len(d.Finished) == 0 {
		return d.Reason
	}
	attempt := d.Finished[len(d.Finished)-1]
	quotesApp := strings.Contains(d.Reason, appFailed) || strings.Contains(d.Reason, string(a.ID))
	diagnosed := attempt.ReasonCode != "" || quotesApp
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
	add := func(driver model.JobID, app model.JobID) bool {
		if driver != "" {
			want[string(driverAppsKey(driver, app))] = app
		}
		return true
	}
	c.s.jobs.walk(nil, func(a *model.Job) bool { return add(a.Spec.MergedInto(), a.ID) })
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
