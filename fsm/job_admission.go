package fsm

import (
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// A submission needs access to its queue, and room in its user's two quotas: the number of waiting jobs, and the
// size of all active work. Only a user's commands are checked, so a relaunch cannot be refused.

// admitJob checks a new job, whose queue is already resolved.
func (t *tx) admitJob(j *model.Job) error {
	tenant := j.Tenant()
	// Others must be able to read the past work of a user who has lost access to its queue.
	hasAccess := j.HistoryOf != "" && t.meta.settings.HasQueue(tenant.Queue)
	d, ofDriver := t.findJob(j.Spec.Driver)
	if ofDriver {
		// Without TLS, a driver's process reports the worker's account rather than its owner.
		tenant.User = d.Tenant().User
		hasAccess = tenant == d.Tenant()
	}
	if err := t.checkQueue(tenant); err != nil && !hasAccess {
		return err
	}
	// A driver that has started must not fail because its owner has queued more drivers.
	if ofDriver && !t.hasOpenApp(d) {
		return t.checkSize(ownerOfJob(j), jobBytes(j), admittedWork)
	}
	return t.checkQuota(j)
}

// hasOpenApp reports whether d has an active application other than a stopped SparkContext.
func (t *tx) hasOpenApp(d *model.Job) (found bool) {
	t.activeChildren.walkPrefix(jobKey(d), func(_ string, n uint64) bool {
		a, ok := t.jobs.get(numKey(n))
		found = ok && !a.ContextStopped
		return !found
	})
	return found
}

// checkQueue rejects a submission to a queue that does not exist or does not list the user.
func (t *tx) checkQueue(tenant model.Tenant) error {
	s := t.meta.settings
	if !s.HasQueue(tenant.Queue) {
		return reject(model.RejectInvalid,
			"unknown queue %q (available: %s); omit it to use %s, or create it with `hearth queue set %[1]s`",
			tenant.Queue, strings.Join(s.QueueNames(), ", "), model.QueueDefault)
	}
	if s.Admits(tenant.Queue, tenant.User) {
		return nil
	}
	open := slices.DeleteFunc(s.QueueNames(), func(name string) bool { return !s.Admits(name, tenant.User) })
	other := ""
	if len(open) > 0 {
		other = ", or use one of these queues: " + strings.Join(open, ", ")
	}
	return reject(model.RejectQueueAccess,
		"user %q may not submit to queue %s: ask an operator for access (`hearth queue set %[2]s --users`)%s",
		tenant.User, tenant.Queue, other)
}

// checkQueuesKept rejects settings that lack the queue of a schedule, or of an active job.
func (t *tx) checkQueuesKept(next *model.Settings) error {
	const examples = 3
	for _, q := range t.meta.settings.Queues {
		if next.HasQueue(q.Name) {
			continue
		}
		for _, j := range t.namedJobs.collect(nil) {
			if j.Schedule != nil && j.Queue == q.Name {
				return reject(model.RejectQueueInUse, "queue %s still has schedule %s of %s: "+
					"submit it to another queue, or remove it with `hearth schedule delete`",
					q.Name, j.Key.Name, j.Key.Owner)
			}
		}
		var ids []string
		seen := map[model.JobID]bool{}
		t.jobs.walk(nil, func(a *model.Job) bool {
			id := ListedID(a)
			if !a.State.Terminal() && a.Spec.Queue == q.Name && !seen[id] {
				ids, seen[id] = append(ids, string(id)), true
			}
			return true
		})
		if len(ids) == 0 {
			continue
		}
		return reject(model.RejectQueueInUse,
			"queue %s still has active work (%s): wait for it to finish or stop it with `hearth kill`",
			q.Name, model.JoinFirst(ids, examples))
	}
	return nil
}

// inBacklog reports whether a job is active and has no process. The cluster's capacity bounds the others.
func inBacklog(a *model.Job) bool { return !a.State.Terminal() && a.CoresGranted == 0 }

const quotaFix = "or ask an operator to raise the limit with `hearth settings set`"

// checkQuota rejects a new job if it would exceed a quota of its user.
func (t *tx) checkQuota(j *model.Job) error {
	var replaced []model.JobID
	if j.Spec.Replace {
		replaced = t.unfinishedJobs(j.JobKey())
	}
	user := j.Tenant().User
	waiting, _ := t.backlogs.get([]byte(user))
	waiting -= t.countWaiting(user, replaced)
	if limit := t.meta.settings.UserWaiting; limit > 0 && waiting >= limit {
		return reject(model.RejectQuota, "user %q has %d waiting applications and drivers, and the limit is %s=%d: "+
			"wait for some to start, kill some, %s", user, waiting, model.SettingUserWaiting, limit, quotaFix)
	}
	if len(replaced) > 0 || isScheduledRun(j) {
		return t.checkSize(ownerOfJob(j), jobBytes(j), admittedWork)
	}
	return t.checkSize(ownerOfJob(j), jobBytes(j), newWork)
}

// isScheduledRun reports whether a schedule has started j. The jobs that such a driver submits inherit its
// ScheduledTime, but there can be any number of them.
func isScheduledRun(j *model.Job) bool { return j.Spec.ScheduledTime != "" && j.Spec.Driver == "" }

// countWaiting counts the jobs, and the applications of those that are drivers, that are in a user's backlog.
func (t *tx) countWaiting(user string, ids []model.JobID) (n int) {
	for _, id := range ids {
		j, _ := t.findJob(id)
		for _, part := range append(t.appsOf(j), j) {
			if inBacklog(part) && part.Tenant().User == user {
				n++
			}
		}
	}
	return n
}

// growth says on whose behalf a command grows the state.
type growth int

const (
	// newWork may fill three quarters of the limit, so that admittedWork does not fail because its owner has filled
	// the queue.
	newWork growth = iota
	// admittedWork is what a job or a schedule needs in order to go on: a driver's application, a profile, a
	// Python lock, a replacement or a run.
	admittedWork
)

// checkSize is the one check of every command that adds bytes to an owner's active work. owner is an ownerPrefix.
// A command that adds nothing is always accepted.
func (t *tx) checkSize(owner []byte, bytes int64, g growth) error {
	limitMiB := t.meta.settings.UserWaitingMiB
	limit, rule := limitMiB<<20, "the limit is"
	if g == newWork {
		limit, rule = limit-limit/4, "new work may fill three quarters of"
	}
	total := t.active.held(owner).bytes + bytes
	if bytes <= 0 || limit == 0 || total <= limit {
		return nil
	}
	return reject(model.RejectQuota, "the active jobs and schedules of user %q would take %d KiB of each master's "+
		"memory, and %s %s=%s: wait for jobs to end, kill some, delete schedules, %s",
		owner[:len(owner)-1], (total+1023)>>10, rule, model.SettingUserWaitingSize,
		model.FormatMemory(limitMiB), quotaFix)
}

// countWaitingJob adds j to its user's backlog, or removes it if by is -1. It ignores a job that is not inBacklog.
func (t *tx) countWaitingJob(j *model.Job, by int) {
	if !inBacklog(j) {
		return
	}
	user := []byte(j.Tenant().User)
	if n, _ := t.backlogs.get(user); n+by == 0 {
		t.backlogs.remove(user)
	} else {
		t.backlogs.put(user, n+by)
	}
}

// checkBacklogs verifies the backlog index against a full scan.
func (c *checker) checkBacklogs() {
	want := map[string]int{}
	c.s.jobs.walk(nil, func(a *model.Job) bool {
		if inBacklog(a) {
			want[a.Tenant().User]++
		}
		return true
	})
	if got := maps.Collect(c.s.backlogs.tree.walk); !maps.Equal(got, want) {
		c.bad("waiting work by user is %+v, recomputed %+v", got, want)
	}
}
