package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// limit is a core limit and its current usage.
type limit struct {
	code        api.WhyCode
	most, holds int
	name        string // display name, such as "user_cores for user ann"
	fixed       bool   // other applications cannot free up this limit
	holders     func() []api.WhyHolder
}

// limits explains the core limits that block an application: its own, then its user's and its
// queue's.
func (x *Explainer) limits(a *model.App, n *need) []api.WhyReason {
	own := limit{code: api.WhyCoresMax, most: model.CoresLimit(a, x.settings), holds: model.CoresCounted(a), name: "the application's core limit", fixed: true}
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
	var out []api.WhyReason
	if most := x.settings.UserCores; most > 0 {
		user := model.AppUser(a)
		out = append(out, x.reached(&limit{
			code: api.WhyUserCap, most: most, holds: x.v.Held(model.UserAccount(user)).Cores, name: "user_cores for user " + user,
			holders: func() []api.WhyHolder {
				return x.holdingCores("user "+user, most, func(o *model.App) bool { return model.AppUser(o) == user })
			},
		}, n)...)
	}
	if len(x.settings.Queues) == 0 {
		return out
	}
	if q := x.settings.Queue(a.Spec.QueueName()); q.MaxCores > 0 {
		out = append(out, x.reached(&limit{
			code: api.WhyQueueCap, most: q.MaxCores, holds: x.v.Held(model.QueueAccount(q.Name)).Cores, name: "cap_cores for queue " + q.Name,
			holders: func() []api.WhyHolder {
				return x.holdingCores("queue "+q.Name, q.MaxCores, func(o *model.App) bool { return o.Spec.QueueName() == q.Name })
			},
		}, n)...)
	}
	return out
}

// reached explains l if it leaves too few cores for the next executor or gang.
func (x *Explainer) reached(l *limit, n *need) []api.WhyReason {
	step := n.cores * max(n.gang, 1)
	left := l.most - l.holds
	if l.most == 0 || left >= step {
		return nil
	}
	r := api.WhyReason{
		Code: l.code, Resource: api.ResourceCores, Need: int64(step), Have: int64(l.holds),
		Missing: int64(step - left), Limit: int64(l.most), Never: l.fixed || step > l.most,
	}
	if step > l.most {
		what := "per " + n.what
		if n.gang > 1 {
			what = fmt.Sprintf("for a gang of %s", count(int64(n.gang), n.what))
		}
		r.Text = fmt.Sprintf("needs %s %s; %s is %d", count(int64(step), "core"), what, l.name, l.most)
		return []api.WhyReason{r}
	}
	r.Text = fmt.Sprintf("%d of %s in use, limited by %s", l.holds, count(int64(l.most), "core"), l.name)
	if l.holders != nil {
		r.Holders = l.holders()
	}
	out := []api.WhyReason{r}
	if left > 0 && n.gang <= 1 {
		out = append(out, api.WhyReason{
			Code: api.WhyLeftOver, Resource: api.ResourceCores, Need: int64(step), Have: int64(left), Never: l.fixed,
			Text: fmt.Sprintf("%s can't be used: %s needs %d", count(int64(left), "core"), n.what, step),
		})
	}
	return out
}

// holdingCores returns the applications of a user or queue that hold the most cores.
func (x *Explainer) holdingCores(key string, most int, belongs func(*model.App) bool) []api.WhyHolder {
	if list, known := x.shares[key]; known {
		return list
	}
	list := []api.WhyHolder{}
	x.v.ActiveApps(func(o *model.App) bool {
		if n := model.CoresCounted(o); n > 0 && belongs(o) {
			list = append(list, api.WhyHolder{
				ID: string(o.ID), Name: o.Spec.Name, User: o.Spec.User, Amount: int64(n), Percent: 100 * n / most,
			})
		}
		return true
	})
	slices.SortFunc(list, func(a, b api.WhyHolder) int {
		return cmp.Or(cmp.Compare(b.Amount, a.Amount), strings.Compare(a.ID, b.ID))
	})
	list = list[:min(len(list), maxNamed)]
	x.shares[key] = list
	return list
}

// ending reports terminating executors that still count against the application's limit.
func (x *Explainer) ending(a *model.App) []api.WhyReason {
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
	r.Text = fmt.Sprintf("%s still held by %s", count(r.Have, "core"), count(int64(n), "terminating executor"))
	if stuck > 0 {
		r.Text += fmt.Sprintf(", %d of them %s", stuck, model.ExecutorStuck)
	}
	return []api.WhyReason{r}
}
