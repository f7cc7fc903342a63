package explain

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// limit is a limit on one resource, and its current usage.
type limit struct {
	code        api.WhyCode
	resource    string
	most, holds int64
	name        string      // display name, such as "user_cores for user ann"
	scope       model.Scope // empty for the application's own limit, which others cannot free up
}

// limits explains the limits that block an application: its own, then its user's and its queue's.
func (x *Explainer) limits(a *model.Job, n *need) []api.WhyReason {
	own := limit{
		code: api.WhyCoresMax, resource: api.ResourceCores, name: "the job's core limit",
		most: int64(model.CoresLimit(a, x.settings)), holds: int64(model.CoresCounted(a)),
	}
	if n.spark {
		own.name = "spark.cores.max"
	}
	if a.Spec.CoresMax == 0 {
		own.code, own.name = api.WhyDefaultCores, "default_cores"
	}
	if out := x.reached(&own, n); len(out) > 0 {
		if e := x.ending(a); len(e) > 0 {
			out[0].Never = false
			out = append(out, e...)
		}
		return out
	}
	return x.tenantLimits(a.Tenant(), n)
}

// tenantLimits explains the limits of a user and a queue that block a request.
func (x *Explainer) tenantLimits(t model.Tenant, n *need) (out []api.WhyReason) {
	check := func(code api.WhyCode, scope model.Scope, most model.Limit, cores, memory, of string) {
		allocated := x.v.Allocated(scope)
		out = slices.Concat(out,
			x.reached(&limit{code, api.ResourceCores, int64(most.Cores), int64(allocated.Cores), cores + of, scope}, n),
			x.reached(&limit{code, api.ResourceMemory, most.MemoryMiB, allocated.MemoryMiB, memory + of, scope}, n))
	}
	user, cores, memory := x.settings.UserLimit(t.User), model.SettingUserCores, model.SettingUserMemory
	if user.Cores != x.settings.UserCores {
		cores = model.OptionMaxCores
	}
	if user.MemoryMiB != x.settings.UserMemoryMiB {
		memory = model.OptionMaxMemory
	}
	check(api.WhyUserCap, model.UserScope(t.User), user, cores, memory, " for user "+t.User)
	check(api.WhyQueueCap, model.QueueScope(t.Queue), x.settings.Queue(t.Queue).Limit(),
		model.OptionMaxCores, model.OptionMaxMemory, " for queue "+t.Queue)
	return out
}

// limitHeadroom explains a Spark driver that scheduler.LeavesRoom holds back.
func (x *Explainer) limitHeadroom(d *model.Job) (out []api.WhyReason) {
	if !x.settings.DriverHeadroom || !d.Spec.SparkSubmit {
		return nil
	}
	check := func(scope model.Scope, most model.Limit, of string) {
		if !scheduler.LeavesRoom(most, x.v.AllocatedToDrivers(scope), &d.Spec) {
			out = append(out, api.WhyReason{
				Code: api.WhyDriverHeadroom,
				Text: "another driver would leave no room for Spark executors within the limit of " + of +
					": wait for a running job to finish, or raise the limit",
			})
		}
	}
	t := d.Tenant()
	check(model.UserScope(t.User), x.settings.UserLimit(t.User), "user "+t.User)
	check(model.QueueScope(t.Queue), x.settings.Queue(t.Queue).Limit(), "queue "+t.Queue)
	return out
}

// reached explains l if it leaves too little for the next driver, executor or gang.
func (x *Explainer) reached(l *limit, n *need) []api.WhyReason {
	step, left, fixed := n.amount(l.resource)*int64(max(n.gang, 1)), l.most-l.holds, l.scope == ""
	if l.most == 0 || left >= step {
		return nil
	}
	r := api.WhyReason{
		Code: l.code, Resource: l.resource, Need: step, Have: l.holds,
		Missing: step - left, Limit: l.most, Never: fixed || step > l.most,
	}
	if step > l.most {
		what := n.request(l.resource)
		if n.gang > 1 {
			what = fmt.Sprintf("%s for a gang of %s", quantity(l.resource, step), model.Plural(n.gang, n.what))
		}
		r.Text = fmt.Sprintf("the job needs %s; %s is %s", what, l.name, number(l.resource, l.most))
		return []api.WhyReason{r}
	}
	r.Text = fmt.Sprintf("%s of %s%s allocated, limited by %s",
		number(l.resource, l.holds), quantity(l.resource, l.most), isOrAre(l.most), l.name)
	if !fixed {
		x.holdersWithin(l).addTo(&r)
	}
	out := []api.WhyReason{r}
	if left > 0 && n.gang <= 1 {
		out = append(out, api.WhyReason{
			Code: api.WhyLeftOver, Resource: l.resource, Need: step, Have: left, Never: fixed,
			Text: fmt.Sprintf("the limit leaves only %s, but %s needs %s",
				quantity(l.resource, left), n.subject(), number(l.resource, step)),
		})
	}
	return out
}

// holdersWithin returns the jobs that use a user's or queue's limit.
func (x *Explainer) holdersWithin(l *limit) holders {
	if h, known := x.shares[l.name]; known {
		return h
	}
	amounts := make(map[model.JobID]int64)
	add := func(j *model.Job, cores int, memoryMiB int64) bool {
		if scopes := j.Tenant().Scopes(); slices.Contains(scopes[:], l.scope) {
			amounts[j.ID] = amountOf(model.Free{Cores: cores, MemoryMiB: memoryMiB}, l.resource)
		}
		return true
	}
	x.v.ActiveApps(func(a *model.Job) bool { return add(a, model.CoresCounted(a), a.MemoryGrantedMiB) })
	// These include the drivers that have only a hold, and so have not been granted anything.
	x.v.HoldingDrivers(func(d *model.Job) bool { return add(d, d.Spec.Profile.Cores, d.Spec.Profile.MemoryMiB) })
	x.shares[l.name] = x.newHolders(l.resource, amounts, l.most)
	return x.shares[l.name]
}

// ending reports terminating executors that still count against the application's limit.
func (x *Explainer) ending(a *model.Job) []api.WhyReason {
	r := api.WhyReason{Code: api.WhyEnding, Resource: api.ResourceCores}
	n, stuck := 0, 0
	x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
		if e.State.Live() || e.Leaving {
			return true
		}
		n++
		r.Have += int64(e.Cores)
		if e.State == model.ExecutorStuck {
			stuck++
		}
		if len(r.WorkerIDs) < maxNamed && !slices.Contains(r.WorkerIDs, e.Worker) {
			r.WorkerIDs = append(r.WorkerIDs, e.Worker)
		}
		return true
	})
	if n == 0 {
		return nil
	}
	r.Workers = len(r.WorkerIDs)
	r.Text = fmt.Sprintf("%s still used by %s", isAre(int(r.Have), "core"), model.Plural(n, "terminating executor"))
	if stuck > 0 {
		r.Text += fmt.Sprintf(", %d of them %s", stuck, model.ExecutorStuck)
	}
	return []api.WhyReason{r}
}
