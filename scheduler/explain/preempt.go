package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
	"github.com/hearthd/hearth/scheduler/preempt"
)

// stopping explains the holds of a job.
func (x *Explainer) stopping(holds []model.Hold) []api.WhyReason {
	if len(holds) == 0 {
		return nil
	}
	r := api.WhyReason{Code: api.WhyPreempting, Resource: api.ResourceCores}
	var victims []*model.Executor
	seen := make(map[model.WorkerID]bool)
	for _, h := range holds {
		r.Have += int64(h.Cores)
		if seen[h.Worker] {
			continue
		}
		seen[h.Worker] = true
		r.Workers++
		if r.Workers <= maxNamed {
			r.WorkerIDs = append(r.WorkerIDs, h.Worker)
		}
		x.v.WorkerExecutors(h.Worker, func(e *model.Executor) bool {
			if e.PreemptTick > 0 {
				victims = append(victims, e)
				r.LeftMs = max(r.LeftMs, e.PreemptTick+x.settings.KillGraceMs-x.v.Tick())
			}
			return true
		})
	}
	r.Text = fmt.Sprintf("%s held for it on %s", isAre(int(r.Have), "core"), x.joinWorkers(r.WorkerIDs))
	if len(victims) > 0 {
		r.Text += fmt.Sprintf("; %s stopping (%s)", isAre(len(victims), "preempted executor"), textVictims(victims))
	}
	if r.LeftMs > 0 {
		r.Text += " and will exit within " + seconds(r.LeftMs)
	}
	return []api.WhyReason{r}
}

func textVictims(victims []*model.Executor) string {
	var names []string
	for _, e := range victims[:min(len(victims), maxNamed)] {
		names = append(names, e.Ref().String())
	}
	if more := len(victims) - len(names); more > 0 {
		return fmt.Sprintf("%s and %d more", joinIDs(names), more)
	}
	return joinIDs(names)
}

// prospect is the result of a search for a claim.
type prospect struct {
	victims []*model.Executor
	ok      bool
}

// preemption says when preemption will free the capacity that the reasons show as taken, or why it
// cannot. since is when the profile began to wait. The leader's own time starts later after a failover.
func (x *Explainer) preemption(j *model.Job, profile int, since int64, reasons []api.WhyReason) []api.WhyReason {
	d := new(fairshare.DemandOf(j, profile, x.settings))
	var holders []model.JobID
	for _, r := range reasons {
		if r.Code == api.WhyDriverHeadroom {
			return nil // only the exit of a driver helps
		}
		for _, h := range r.Holders {
			if r.Code == api.WhyBusy || r.Code == api.WhyGang || r.Code == api.WhyQueueCap {
				holders = append(holders, model.JobID(h.ID))
			}
		}
	}
	rival := slices.ContainsFunc(holders, func(id model.JobID) bool {
		holder, ok := x.v.Job(id)
		return ok && !holder.IsDriver() && holder.Tenant() != d.Tenant
	})
	no := func(text string) []api.WhyReason { return []api.WhyReason{{Code: api.WhyNoPreemption, Text: text}} }
	switch {
	case len(holders) == 0, !x.settings.Preempts() && !rival:
		return nil
	case !x.fair():
		return no("policy is fifo, so nothing is preempted (an operator can run `hearth settings set policy=fair`)")
	case !x.settings.Preempts():
		return no("preempt_after is 0, so nothing is preempted " +
			"(an operator can run `hearth settings set preempt_after=5s`)")
	case d.NotBefore > x.v.Tick():
		return no("the job cannot preempt for another " + seconds(d.NotBefore-x.v.Tick()) + " after repeated failures")
	case d.MaxProcesses == 0:
		return nil // its own limit or quarantine is among the reasons
	}
	p := x.prospectOf(j, d)
	if !p.ok {
		return append(x.reserved(d), no("the job cannot preempt: "+x.obstacles(d, holders))...)
	}
	r := api.WhyReason{Code: api.WhyPreempting, LeftMs: max(0, since+x.settings.PreemptAfterMs-x.v.Tick())}
	r.Text = "preemption is due"
	if r.LeftMs > 0 {
		r.Text = "preemption starts in " + seconds(r.LeftMs)
	}
	if len(p.victims) > 0 {
		r.Text += ", probably with " + textVictims(p.victims)
	}
	return []api.WhyReason{r}
}

func (x *Explainer) beginSearch() {
	if x.search == nil {
		x.search = preempt.NewSearch(x.v, preempt.Options{WorkerBlocked: x.opt.WorkerBlocked})
		x.prospects = make(map[string]prospect)
	}
}

func (x *Explainer) prospectOf(j *model.Job, d *fairshare.Demand) prospect {
	x.review()
	x.beginSearch()
	key := fmt.Sprint(d.Tenant, d.Size, d.Require, d.GangSize, d.ReservedTick, j.IsDriver(), j.Excluded)
	p, known := x.prospects[key]
	if !known {
		p.victims, p.ok = x.search.For(j, d.Profile)
		x.prospects[key] = p
	}
	return p
}

// obstacles says why none of the holders can be preempted.
func (x *Explainer) obstacles(d *fairshare.Demand, holders []model.JobID) string {
	var texts []string
	for _, id := range holders {
		if text := x.obstacle(d, id); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, ", and ")
}

func (x *Explainer) obstacle(d *fairshare.Demand, holder model.JobID) string {
	a, ok := x.v.Job(holder)
	if !ok || a.IsDriver() {
		return "drivers yield only to a higher priority"
	}
	t, q := d.Tenant, x.settings.Queue(a.Spec.QueueName())
	switch {
	case len(a.Live) == 0:
		return fmt.Sprintf("%s is already stopping", a.ID)
	case a.Tenant() == t:
		return fmt.Sprintf("user %s does not preempt their own work", t.User)
	case q.Protected:
		return fmt.Sprintf("queue %s is not preemptible", q.Name)
	case q.Priority > x.settings.Queue(t.Queue).Priority:
		return fmt.Sprintf("queue %s has a higher priority", q.Name)
	case q.Priority < x.settings.Queue(t.Queue).Priority:
		return fmt.Sprintf("stopping %s would not free enough on one worker", a.ID)
	case a.Batch != nil && model.BreaksGang(a, model.ProfileDefault, 1):
		return "the gang of a job yields only to a higher priority or an older reservation"
	case x.allShielded(a):
		return fmt.Sprintf("%s has preempted another queue for its reservation, "+
			"so it yields only to a higher priority or an older reservation", a.ID)
	}
	gainer, loser := "queue "+t.Queue, "queue "+q.Name
	if q.Name == t.Queue {
		gainer, loser = "user "+t.User, "user "+a.Tenant().User
	}
	if x.strandsDrivers(d, a) {
		return fmt.Sprintf("the drivers of %s need their last executor", loser)
	}
	return fmt.Sprintf("%s would be left with a smaller share than %s", loser, gainer)
}

// allShielded reports whether every live executor of a is fairshare.Shielded.
func (x *Explainer) allShielded(a *model.Job) bool {
	all := true
	x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
		all = fairshare.Shielded(a, e) || !e.State.Live()
		return all
	})
	return all
}

// strandsDrivers reports whether preempting any executor of a for d would leave its scope only drivers.
func (x *Explainer) strandsDrivers(d *fairshare.Demand, a *model.Job) bool {
	_, loser := fairshare.ComparedScopes(d.Tenant, a.Tenant())
	allocated, drivers := x.v.Allocated(loser), x.v.AllocatedToDrivers(loser)
	strands := drivers.Cores > 0
	x.v.ExecutorsOf(a.ID, func(e *model.Executor) bool {
		loss := model.Amount{Cores: e.Cores}
		if fairshare.Splits(a, e.Profile) {
			loss.Cores = min(e.Cores, max(d.Size.Cores, 1))
		}
		if e.State.Live() && fairshare.IncludesExecutor(allocated.Plus(-1, loss), drivers) {
			strands = false
		}
		return strands
	})
	return strands
}
