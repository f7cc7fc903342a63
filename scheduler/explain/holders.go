package explain

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Size limits of the sentence that says who holds a resource.
const (
	maxNamedUsers = 4
	maxNameRunes  = 32
)

// listed returns the job under which `hearth job list` shows j. In cluster mode, that is an application's driver.
func (x *Explainer) listed(j *model.Job) *model.Job {
	if id := j.Spec.MergedInto(); id != "" {
		if d, ok := x.v.Job(id); ok {
			return d
		}
	}
	return j
}

// holderOf names a job that holds or wants an amount.
func (x *Explainer) holderOf(j *model.Job, amount int64) api.WhyHolder {
	j = x.listed(j)
	return api.WhyHolder{ID: string(j.ID), Name: j.Spec.Name, User: j.Tenant().User, Amount: amount}
}

// processes returns the processes that hold capacity on a worker. The first call visits those of all workers.
func (x *Explainer) processes(id model.WorkerID) []*model.Executor {
	if x.allocated == nil {
		x.allocated = make(map[model.WorkerID][]*model.Executor)
		for e := range x.v.HoldingExecutors {
			x.allocated[e.Worker] = append(x.allocated[e.Worker], e)
		}
	}
	return x.allocated[id]
}

// holders says which jobs have a resource.
type holders struct {
	largest []api.WhyHolder // at most maxNamed
	clause  string          // ends a reason, as in "; ann holds 8 cores (etl.py)"; empty if there is no holder
}

func (h holders) addTo(r *api.WhyReason) {
	r.Holders = h.largest
	r.Text += h.clause
}

// holdersOn returns the holders of a resource on the given workers.
func (x *Explainer) holdersOn(resource string, at []int) holders {
	amounts := make(map[model.JobID]int64)
	var offered int64
	for _, i := range at {
		w := &x.workers[i]
		excess := max(-amountOf(w.free, resource), 0) // an overbooked worker must not take a holder above 100%
		offered += amountOf(w.whole(), resource) + excess
		for _, e := range x.processes(w.rec.ID) {
			size := model.Free{Cores: e.Cores, MemoryMiB: e.MemoryMiB, Offered: e.Resources}
			amounts[e.Job] += amountOf(size, resource)
		}
	}
	return x.newHolders(resource, amounts, offered)
}

// driverHolders returns the placed drivers as holders of cores.
func (x *Explainer) driverHolders() holders {
	if x.drivers == nil {
		amounts := make(map[model.JobID]int64)
		for d := range x.v.HoldingDrivers {
			amounts[d.ID] = int64(d.Spec.Profile.Cores)
		}
		x.drivers = new(x.newHolders(api.ResourceCores, amounts, 0))
		x.drivers.clause = strings.Replace(x.drivers.clause, "; ", "; for drivers, ", 1)
	}
	return *x.drivers
}

// newHolders merges the amounts of each driver and its applications. The percentages refer to total.
func (x *Explainer) newHolders(resource string, amounts map[model.JobID]int64, total int64) holders {
	merged := make(map[string]api.WhyHolder)
	for id, n := range amounts {
		if j, ok := x.v.Job(id); ok && n > 0 {
			h := x.holderOf(j, n)
			h.Amount += merged[h.ID].Amount
			merged[h.ID] = h
		}
	}
	if len(merged) == 0 {
		return holders{}
	}
	var all []api.WhyHolder
	for _, h := range merged {
		if total > 0 {
			h.Percent = int(100 * h.Amount / total)
		}
		all = append(all, h)
	}
	slices.SortFunc(all, func(a, b api.WhyHolder) int {
		return cmp.Or(cmp.Compare(b.Amount, a.Amount), strings.Compare(a.ID, b.ID))
	})
	return holders{largest: all[:min(len(all), maxNamed)], clause: "; " + textHolders(all, resource)}
}

// textHolders sums up jobs by user, as in "ann holds 8 cores (etl.py and 2 more jobs) and bob 4 (train.py)". The
// largest job must come first.
func textHolders(all []api.WhyHolder, resource string) string {
	var users []string
	jobs, sums := make(map[string][]api.WhyHolder), make(map[string]int64)
	for _, h := range all {
		if jobs[h.User] == nil {
			users = append(users, h.User)
		}
		jobs[h.User] = append(jobs[h.User], h)
		sums[h.User] += h.Amount
	}
	slices.SortStableFunc(users, func(a, b string) int { return cmp.Compare(sums[b], sums[a]) })
	var others []string
	if len(users) > maxNamedUsers {
		users, others = users[:maxNamedUsers-1], users[maxNamedUsers-1:]
	}
	var parts []string
	for i, user := range users {
		amount := number(resource, sums[user])
		if i == 0 {
			amount = "holds " + quantity(resource, sums[user])
		}
		names := textName(jobs[user][0].Name)
		if more := len(jobs[user]) - 1; more == 1 {
			names += " and " + textName(jobs[user][1].Name)
		} else if more > 1 {
			names += " and " + model.Plural(more, "more job")
		}
		parts = append(parts, fmt.Sprintf("%s %s (%s)", textName(user), amount, names))
	}
	if len(others) > 0 {
		var sum int64
		for _, user := range others {
			sum += sums[user]
		}
		parts = append(parts, fmt.Sprintf("%d other users %s", len(others), number(resource, sum)))
	}
	return joinAnd(parts)
}

// textJob names a job as "ann's etl.py". Every reader may see a job's user and name; see api.Reader.Job.
func (x *Explainer) textJob(j *model.Job) string { return textHolder(x.holderOf(j, 0)) }

func textHolder(h api.WhyHolder) string { return textName(h.User) + "'s " + textName(h.Name) }

// textJobsOf names the job of the first process, and counts the other jobs.
func (x *Explainer) textJobsOf(processes []*model.Executor) (text string) {
	jobs := make(map[model.JobID]bool)
	for _, e := range processes {
		if j, ok := x.v.Job(e.Job); ok {
			jobs[x.listed(j).ID] = true
			text = cmp.Or(text, x.textJob(j))
		}
	}
	if len(jobs) > 1 {
		text += " and " + model.Plural(len(jobs)-1, "more job")
	}
	return text
}

var plainName = regexp.MustCompile(`^[\w.@/+-]+$`)

// textName shortens a name, and quotes it unless it is one plain word. Another user has chosen it, so it must neither
// pass for Hearth's advice nor control the reader's terminal.
func textName(name string) string {
	if runes := []rune(name); len(runes) > maxNameRunes {
		name = string(runes[:maxNameRunes-3]) + "..."
	}
	if plainName.MatchString(name) {
		return name
	}
	return strconv.Quote(strings.ReplaceAll(name, "`", "'"))
}
