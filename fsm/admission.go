package fsm

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
)

// A submission needs access to its queue and room in its user's quota of waiting work. Admitted work
// is never checked again, so a relaunch cannot be refused.

// admitApp checks a new application, whose queue is already resolved.
func (t *tx) admitApp(a *model.App) (Result, bool) {
	tenant := a.Tenant()
	d, ofDriver := t.findDriver(a.Spec.Driver)
	if ofDriver {
		// Without TLS, a driver's process reports the worker's account rather than its owner.
		tenant.User = d.Tenant().User
	}
	if !ofDriver || tenant != d.Tenant() {
		if res, ok := t.checkQueue(tenant); !ok {
			return res, false
		}
	}
	// A driver that has started must not fail because its owner has queued more drivers.
	if ofDriver && !t.hasOpenApp(d) {
		return Result{}, true
	}
	return t.checkQuota(a.Tenant().User, appBytes(a), t.replacedBy(&a.Spec.ProcessSpec, a.JobKey()))
}

// hasOpenApp reports whether d has an active application other than a stopped SparkContext.
func (t *tx) hasOpenApp(d *model.Driver) (found bool) {
	t.byDriver.walkPrefix(numKey(d.Number), func(_ string, n uint64) bool {
		a, ok := t.apps.get(numKey(n))
		found = ok && !a.ContextStopped
		return !found
	})
	return found
}

func (t *tx) admitDriver(d *model.Driver) (Result, bool) {
	// Others must be able to read the past work of a user who has lost access to its queue.
	exempt := d.HistoryOf != "" && t.meta.settings.HasQueue(d.Tenant().Queue)
	if res, ok := t.checkQueue(d.Tenant()); !ok && !exempt {
		return res, false
	}
	return t.checkQuota(d.Tenant().User, driverBytes(d), t.replacedBy(&d.Spec.ProcessSpec, d.JobKey()))
}

// checkQueue rejects a submission to a queue that does not exist or does not list the user.
func (t *tx) checkQueue(tenant model.Tenant) (Result, bool) {
	s := t.meta.settings
	if !s.HasQueue(tenant.Queue) {
		return reject(model.RejectInvalid,
			"unknown queue %q (available: %s); omit it to use %s, or create it with `hearth queues set %[1]s`",
			tenant.Queue, strings.Join(s.QueueNames(), ", "), model.QueueDefault), false
	}
	if s.Admits(tenant.Queue, tenant.User) {
		return Result{}, true
	}
	open := slices.DeleteFunc(s.QueueNames(), func(name string) bool { return !s.Admits(name, tenant.User) })
	other := ""
	if len(open) > 0 {
		other = ", or use one of these queues: " + strings.Join(open, ", ")
	}
	return reject(model.RejectQueueAccess,
		"user %q may not submit to queue %s: ask an operator for access (`hearth queues set %[2]s --users`)%s",
		tenant.User, tenant.Queue, other), false
}

// checkQueuesKept rejects settings that lack the queue of a schedule, or of an active application or driver.
func (t *tx) checkQueuesKept(next *model.Settings) (Result, bool) {
	const examples = 3
	for _, q := range t.meta.settings.Queues {
		if next.HasQueue(q.Name) {
			continue
		}
		for _, j := range t.namedJobs.collect(nil) {
			if j.Schedule != nil && j.Queue == q.Name {
				return reject(model.RejectQueueInUse, "queue %s still has schedule %s of %s: "+
					"submit it to another queue, or remove it with `hearth schedule delete`",
					q.Name, j.Key.Name, j.Key.Owner), false
			}
		}
		var ids []string
		t.drivers.walk(nil, func(d *model.Driver) bool {
			if !d.State.Terminal() && d.Spec.Queue == q.Name {
				ids = append(ids, string(d.ID))
			}
			return true
		})
		t.apps.walk(nil, func(a *model.App) bool {
			if !a.State.Terminal() && a.Spec.Queue == q.Name {
				ids = append(ids, string(a.ID))
			}
			return true
		})
		if len(ids) == 0 {
			continue
		}
		return reject(model.RejectQueueInUse,
			"queue %s still has active work (%s): wait for it to finish or stop it with `hearth kill`",
			q.Name, model.JoinFirst(ids, examples)), false
	}
	return Result{}, true
}

// inBacklog reports whether a is active and has no executor. The cluster's capacity bounds the others.
func inBacklog(a *model.App) bool { return !a.State.Terminal() && a.CoresGranted == 0 }

// backlog sums one user's applications without executors and queued drivers.
type backlog struct {
	count int
	bytes int64 // of their encoded specs
}

func appBytes(a *model.App) int64 { return int64(proto.Size(codec.SpecToProto(a.Spec))) }

func driverBytes(d *model.Driver) int64 { return int64(proto.Size(codec.DriverSpecToProto(d.Spec))) }

// checkQuota rejects one more waiting spec of the given size if it would exceed the user's quota. The jobs
// that it replaces do not count.
func (t *tx) checkQuota(user string, bytes int64, replaced []model.AppID) (Result, bool) {
	b, _ := t.backlogs.get([]byte(user))
	discount := func(tenant model.Tenant, size int64) {
		if tenant.User == user {
			b.count, b.bytes = b.count-1, b.bytes-size
		}
	}
	apps := map[model.AppID]*model.App{} // a driver's application may have its name, and be listed too
	for _, id := range replaced {
		if a, ok := t.findApp(id); ok {
			apps[id] = a
		} else if d, ok := t.findDriver(model.DriverID(id)); ok {
			if d.State.Queued() {
				discount(d.Tenant(), driverBytes(d))
			}
			for _, a := range t.appsOf(d) {
				apps[a.ID] = a
			}
		}
	}
	for _, a := range apps {
		if inBacklog(a) {
			discount(a.Tenant(), appBytes(a))
		}
	}
	return b.admit(*t.meta.settings, user, bytes)
}

func (b backlog) admit(s model.Settings, user string, bytes int64) (Result, bool) {
	const fix = "wait for some to start, kill some, or ask an operator to raise the limit with `hearth settings set`"
	switch {
	case s.UserWaiting > 0 && b.count >= s.UserWaiting:
		return reject(model.RejectQuota, "user %q has %d waiting applications and drivers, and the limit is %s=%d: %s",
			user, b.count, model.SettingUserWaiting, s.UserWaiting, fix), false
	case s.UserWaitingMiB > 0 && b.bytes+bytes > s.UserWaitingMiB<<20:
		return reject(model.RejectQuota,
			"the waiting applications and drivers of user %q would take %d KiB, and the limit is %s=%s: %s", user,
			(b.bytes+bytes+1023)>>10, model.SettingUserWaitingSize, model.FormatMemory(s.UserWaitingMiB), fix), false
	}
	return Result{}, true
}

// countWaitingApp adds a to its user's backlog, or removes it if by is -1. It ignores an application
// that is not in the backlog, so call it before a leaves it.
func (t *tx) countWaitingApp(a *model.App, by int) {
	if inBacklog(a) {
		t.addBacklog(a.Tenant().User, by, appBytes(a))
	}
}

// enqueue adds a driver to the queue and to its owner's backlog.
func (t *tx) enqueue(d *model.Driver) {
	t.waiting.put(numKey(d.Number), struct{}{})
	t.addBacklog(d.Tenant().User, 1, driverBytes(d))
}

func (t *tx) dequeue(d *model.Driver) {
	t.waiting.remove(numKey(d.Number))
	t.addBacklog(d.Tenant().User, -1, driverBytes(d))
}

func (t *tx) addBacklog(user string, by int, bytes int64) {
	b, _ := t.backlogs.get([]byte(user))
	b.count, b.bytes = b.count+by, b.bytes+int64(by)*bytes
	if b == (backlog{}) {
		t.backlogs.remove([]byte(user))
	} else {
		t.backlogs.put([]byte(user), b)
	}
}

// checkBacklogs verifies the backlog index against a full scan.
func (c *checker) checkBacklogs() {
	want, got := map[string]backlog{}, map[string]backlog{}
	add := func(user string, bytes int64) { want[user] = backlog{want[user].count + 1, want[user].bytes + bytes} }
	c.s.apps.walk(nil, func(a *model.App) bool {
		if inBacklog(a) {
			add(a.Tenant().User, appBytes(a))
		}
		return true
	})
	c.s.drivers.walk(nil, func(d *model.Driver) bool {
		if d.State.Queued() {
			add(d.Tenant().User, driverBytes(d))
		}
		return true
	})
	c.s.backlogs.tree.walk(func(user string, b backlog) bool {
		got[user] = b
		return true
	})
	if !maps.Equal(got, want) {
		c.bad("waiting work by user is %+v, recomputed %+v", got, want)
	}
}
