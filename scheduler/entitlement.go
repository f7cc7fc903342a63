package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Level is the fair level of one queue: the water level at which each resource is used up, if everyone gets their
// demand up to that level (weighted max-min fairness). On 12 cores, users who want 2, 20 and 20 have a level of 5.
// If a resource suffices for everyone, the level is what the others leave to the largest demand.
//
// A Level omits the named resources that suffice, so that idle GPUs count against nobody. It ignores the queue's own
// limit, which must not weaken the queue's claims below that limit.
type Level struct {
	Queue model.Amount          // the same per weight for all queues of one priority
	User  model.Amount          // the same for all users of the queue
	Spark map[string]SparkLevel // by user
}

// Levels has the Level of each queue, by name.
type Levels map[string]Level

// Ratio divides an allocation by one of the amounts of a Level. It leaves out the resources that the level omits.
func Ratio(allocated, level model.Amount) model.Share {
	ratio := model.Amount{Cores: allocated.Cores, MemoryMiB: allocated.MemoryMiB}.Share(level, 1)
	for name, n := range level.Resources {
		ratio.Dominant = max(ratio.Dominant, float64(allocated.Resources[name])/float64(n))
	}
	return ratio
}

// AtLevel returns the Ratio of an allocation that equals the level.
func AtLevel() model.Share { return model.Share{Dominant: 1, Cores: 1} }

// Ratios returns the ratio of a queue, and that of one of its users. Without a level for the queue, it returns shares
// of what is offered, which gives Dominant Resource Fairness.
func (ls Levels) Ratios(q model.Queue, ofQueue, ofUser, offered model.Amount) (queue, user model.Share) {
	if l, ok := ls[q.Name]; ok {
		return Ratio(ofQueue, l.Queue), Ratio(ofUser, l.User)
	}
	return ofQueue.Share(offered, q.Weight), ofUser.Share(offered, 1)
}

// Division is the fair division of the cluster. It depends on the workers, the settings and what jobs ask for, but not
// on what is running. No placement or preemption changes it, which the proof in preempt/DESIGN.md needs.
type Division struct {
	Levels Levels
	// Entitlements has the demand up to the level, within the limits, by model.QueueScope and model.MemberScope.
	Entitlements map[model.Scope]model.Amount
	// Guaranteed has the Spark applications for which their user's level has an executor. Ratios never take the last
	// executor of such an application.
	Guaranteed map[model.JobID]bool
}

// Divide divides each resource by priority, then between queues by weight, then equally between a queue's users, and
// then between a user's Spark jobs. It rounds down. It takes O(jobs log jobs + workers), plus at most maxFitChecks.
func Divide(v View) Division {
	settings, offered := v.Settings(), v.Offered()
	byPriority := make(map[int][]*party)
	users := demandByQueue(v)
	for _, name := range settings.QueueNames() {
		conf := settings.Queue(name)
		q := &party{name: name, weight: int64(conf.Weight), members: users[name], limit: conf.Limit()}
		for _, user := range q.members {
			q.demand = q.demand.Plus(1, user.demand)
		}
		q.demand = withinLimit(q.demand, conf.Limit())
		byPriority[conf.Priority] = append(byPriority[conf.Priority], q)
	}
	priorities := slices.Sorted(maps.Keys(byPriority))
	for _, r := range resourcesOf(offered) {
		left := r.of(offered)
		for _, priority := range slices.Backward(priorities) {
			left = r.divide(left, byPriority[priority])
		}
	}
	out := Division{Levels: Levels{}, Entitlements: map[model.Scope]model.Amount{}, Guaranteed: map[model.JobID]bool{}}
	spark := sparkJobsByTenant(v)
	for _, queues := range byPriority {
		for _, q := range queues {
			out.addQueue(q, spark, settings)
		}
	}
	return out
}

// addQueue records the results for a queue whose levels are set, and divides each user's part between Spark jobs.
func (d *Division) addQueue(q *party, spark map[model.Tenant]sparkJobs, settings model.Settings) {
	forUsers := levelOf(cappedBy(q.level.Queue, q.limit, model.Amount{}), q.members)
	forExecutors, slotsFitQueue := executorLevel(q, spark)
	q.level.Spark = make(map[string]SparkLevel, len(q.members))
	d.Levels[q.name] = q.level
	d.Entitlements[model.QueueScope(q.name)] = q.entitlement
	for _, user := range q.members {
		tenant := model.Tenant{Queue: q.name, User: user.name}
		d.Entitlements[model.MemberScope(tenant)] = user.entitlement
		jobs, limit := spark[tenant], settings.UserLimit(user.name)
		q.level.Spark[user.name] = jobs.divide(cappedBy(forUsers, limit, model.Amount{}), settings)
		allSlots := slotsFitQueue && limit.Allows(jobs.drivers, model.Amount{Cores: jobs.slotsInUse()})
		for _, id := range jobs.guaranteed(cappedBy(forExecutors, limit, jobs.drivers), q.level.User, allSlots) {
			d.Guaranteed[id] = true
		}
	}
}

// party is a queue, a user in a queue, or a Spark job.
type party struct {
	name                string
	weight              int64
	demand, entitlement model.Amount
	members             []*party    // of a queue
	level               Level       // of a queue
	limit               model.Limit // of a queue
}

// resource selects a part of a model.Amount: a named resource, or else memory, or else cores.
type resource struct {
	name   string
	memory bool
}

func resourcesOf(a model.Amount) []resource {
	all := []resource{{}, {memory: true}}
	for name := range a.Resources {
		all = append(all, resource{name: name})
	}
	return all
}

func (r resource) of(a model.Amount) int64 {
	switch {
	case r.name != "":
		return int64(a.Resources[r.name])
	case r.memory:
		return a.MemoryMiB
	}
	return int64(a.Cores)
}

// set does not modify the map of a, which other amounts may share.
func (r resource) set(a *model.Amount, n int64) {
	switch {
	case n == r.of(*a):
	case r.name != "":
		*a = a.Plus(1, model.Amount{Resources: map[string]int{r.name: int(n - r.of(*a))}})
	case r.memory:
		a.MemoryMiB = n
	default:
		a.Cores = int(n)
	}
}

// divide sets the levels and entitlements of the queues of one priority. It returns what they leave of capacity.
func (r resource) divide(capacity int64, queues []*party) (left int64) {
	left = capacity
	for _, q := range queues {
		left -= r.of(q.demand)
	}
	counts := r.name == "" || left < 0
	amount, weights := r.fill(capacity, queues)
	for _, q := range queues {
		level := amount * q.weight / weights
		if counts {
			r.set(&q.level.Queue, max(level, 1))
			r.set(&q.level.User, max(r.fillEqually(level, q.members), 1))
		}
		r.set(&q.entitlement, min(level, r.of(q.demand)))
		most := r.fillEqually(r.of(q.entitlement), q.members)
		for _, user := range q.members {
			r.set(&user.entitlement, min(most, r.of(user.demand)))
		}
	}
	return max(left, 0)
}

// fill satisfies the parties from the smallest demand per weight, until the next one wants more than its part of the
// rest or is the last. It returns that rest and the weights that share it, which are positive. It sorts parties.
func (r resource) fill(capacity int64, parties []*party) (rest, weights int64) {
	slices.SortFunc(parties, func(a, b *party) int {
		return cmp.Or(cmp.Compare(r.of(a.demand)*b.weight, r.of(b.demand)*a.weight), cmp.Compare(a.weight, b.weight))
	})
	for _, p := range parties {
		weights += p.weight
	}
	for _, p := range parties {
		if p.weight == weights || r.of(p.demand) > capacity*p.weight/weights {
			break
		}
		capacity -= r.of(p.demand)
		weights -= p.weight
	}
	return capacity, max(weights, 1)
}

// fillEqually returns the level of users or jobs, whose weights are 1.
func (r resource) fillEqually(capacity int64, users []*party) int64 {
	rest, n := r.fill(capacity, users)
	return rest / n
}

// withinLimit shrinks all resources of a demand by the factor that makes it fit a limit. It rounds up.
func withinLimit(demand model.Amount, limit model.Limit) model.Amount {
	most := model.Amount{Cores: limit.Cores, MemoryMiB: limit.MemoryMiB}
	excess := 1.0
	for _, r := range resourcesOf(most) {
		if r.of(most) > 0 {
			excess = max(excess, float64(r.of(demand))/float64(r.of(most)))
		}
	}
	const almostOne = 0.999 // a rounding error of the division must not add a core
	for _, r := range resourcesOf(demand) {
		r.set(&demand, int64(float64(r.of(demand))/excess+almostOne))
	}
	return demand
}
