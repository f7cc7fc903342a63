package scheduler

import (
	"cmp"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
)

// SparkLevel is the third level of the division: it divides one user's level between that user's Spark jobs.
type SparkLevel struct {
	// JobCores is the water level of the jobs' executors. If Ann's level is 12 cores and her three jobs have a driver
	// each, it is 3.
	JobCores int
	// ForClusterMode is the user's level within the limits, less a core for each busy job in client mode.
	ForClusterMode model.Amount
}

// OfJob returns the SparkLevel.JobCores of a Spark application, or 0 if it is unknown.
func (ls Levels) OfJob(app *model.Job) int {
	tenant := app.Tenant()
	return ls[tenant.Queue].Spark[tenant.User].JobCores
}

// CoresBelowLevel returns how many cores take a Spark application from the given cores to its level. It returns
// math.MaxInt if the level is unknown, or leaves no room for an executor. It is only a hint for the size of the next
// executor, which should not be so large that another job immediately has to split it.
func (ls Levels) CoresBelowLevel(app *model.Job, cores int) int {
	below := ls.OfJob(app) - cores
	if below < app.Spec.Profile.FewestCores() {
		return math.MaxInt
	}
	return below
}

// CompareSparkJobs orders the Spark drivers or applications of one user: a notebook first, and then by submission.
func CompareSparkJobs(a, b *model.Job) int {
	switch {
	case a.IsNotebook() == b.IsNotebook():
		return cmp.Compare(a.Number, b.Number)
	case a.IsNotebook():
		return -1
	}
	return 1
}

// sparkJobs is the Spark applications of one tenant, and what their cluster-mode drivers hold.
type sparkJobs struct {
	apps    []*model.Job // oldest first
	drivers model.Amount
	slots   map[model.JobID]ownSlot // by application
	// urgent is the two cores for the next Urgent driver that has no application yet, if there is one.
	urgent model.Amount
}

func sparkJobsByTenant(v View) map[model.Tenant]sparkJobs {
	withoutApp := make(map[model.JobID]*model.Job)
	for d := range v.HoldingDrivers {
		withoutApp[d.ID] = d
	}
	for d := range v.WaitingDrivers {
		if Urgent(d) {
			withoutApp[d.ID] = d
		}
	}
	byTenant, slots := make(map[model.Tenant]sparkJobs), make(map[model.JobID]ownSlot)
	for app := range v.ActiveApps {
		if !app.IsSparkApp() || app.ContextStopped {
			continue
		}
		jobs := byTenant[app.Tenant()]
		jobs.apps, jobs.slots = append(jobs.apps, app), slots
		slots[app.ID] = slotOf(app)
		if d, ok := withoutApp[app.Spec.Driver]; ok {
			jobs.drivers = jobs.drivers.Plus(1, coresAndMemoryOf(d))
			slots[app.ID] = slotOf(d)
			delete(withoutApp, d.ID)
		}
		byTenant[app.Tenant()] = jobs
	}
	for _, d := range withoutApp {
		if Urgent(d) && usesExecutors(d) {
			jobs := byTenant[d.Tenant()]
			jobs.urgent = model.Amount{Cores: 2, MemoryMiB: max(jobs.urgent.MemoryMiB, 2*firstCore(d).MemoryMiB)}
			byTenant[d.Tenant()] = jobs
		}
	}
	return byTenant
}

// divide returns the level of the jobs. part is their user's level, within the limits.
func (jobs sparkJobs) divide(part model.Amount, settings model.Settings) SparkLevel {
	level := SparkLevel{ForClusterMode: part}
	var parties []*party
	for _, app := range jobs.apps {
		cores := 0
		for id, p := range app.Profiles {
			cores += targetOf(app, id) * cmp.Or(p.Cores, part.Cores)
		}
		cores = min(cores, cmp.Or(model.CoresLimit(app, settings), cores))
		parties = append(parties, &party{weight: 1, demand: model.Amount{Cores: cores}})
		if app.Spec.Driver == "" && cores > 0 {
			level.ForClusterMode.Cores--
		}
	}
	forExecutors := max(part.Cores-jobs.drivers.Cores, 0)
	level.JobCores = int(resource{}.fillEqually(int64(forExecutors), parties))
	return level
}

// guaranteed returns the jobs whose smallest executors fit together in room. A notebook that runs a cell goes first,
// and then the oldest finite job, because only the end of a job frees its driver's core. Idle notebooks and streams are
// next, and then the other jobs by age. The first job may exceed room, and with allSlots so may each ownSlot's first.
// So may the streams, as far as their executors alone fit into the user's level.
func (jobs sparkJobs) guaranteed(room, level model.Amount, allSlots bool) (ids []model.JobID) {
	var busyNotebooks, idleNotebooks, streams, finite []*model.Job
	for _, app := range jobs.apps {
		switch {
		case jobs.slots[app.ID].notebook && targetOf(app, model.ProfileDefault) > 0:
			busyNotebooks = append(busyNotebooks, app)
		case jobs.slots[app.ID].notebook:
			idleNotebooks = append(idleNotebooks, app)
		case jobs.slots[app.ID].stream:
			streams = append(streams, app)
		default:
			finite = append(finite, app)
		}
	}
	oldest := min(len(finite), 1)
	var ofStreams model.Amount
	used, taken := jobs.urgent, make(map[ownSlot]bool)
	for _, app := range slices.Concat(busyNotebooks, finite[:oldest], idleNotebooks, streams, finite[oldest:]) {
		size := app.Spec.Profile
		smallest := model.Amount{}.Plus(max(app.Spec.MinExecutors, 1), size.Amount(size.FewestCores()))
		withApp, streamFits := used.Plus(1, smallest), false
		if jobs.slots[app.ID].stream {
			ofStreams = ofStreams.Plus(1, smallest)
			streamFits = Ratio(ofStreams, level).Dominant <= 1
		}
		hasSlot := allSlots && !taken[jobs.slots[app.ID]]
		if len(ids) == 0 || hasSlot || streamFits || Ratio(withApp, room).Dominant <= 1 {
			used, taken[jobs.slots[app.ID]] = withApp, true
			ids = append(ids, app.ID)
		}
	}
	return ids
}

func (jobs sparkJobs) slotsInUse() int {
	inUse := make(map[ownSlot]bool)
	for _, app := range jobs.apps {
		inUse[jobs.slots[app.ID]] = true
	}
	return len(inUse)
}

// executorLevel divides what a queue has beside its users' Spark drivers, which cannot be preempted.
//
// Suppose that Ann's twelve jobs fill 24 cores, and Ben starts one. Her drivers alone reach her level of 12, so ratios
// would leave her one core for tasks. The 11 cores beside the drivers have a level of 5, which five of her jobs keep.
//
// allSlots reports whether there is a core for each ownSlot in use. If there is not, Ann's notebook and her job must
// not keep two cores while Ben has none.
func executorLevel(q *party, spark map[model.Tenant]sparkJobs) (level model.Amount, allSlots bool) {
	capacity := cappedBy(q.level.Queue, q.limit, model.Amount{})
	var users []*party
	slots := 0
	for _, user := range q.members {
		jobs := spark[model.Tenant{Queue: q.name, User: user.name}]
		capacity = capacity.Plus(-1, jobs.drivers)
		users = append(users, &party{weight: 1, demand: user.demand.Plus(-1, jobs.drivers)})
		slots += jobs.slotsInUse()
	}
	return levelOf(capacity, users), slots <= capacity.Cores
}

// levelOf divides each resource of capacity equally between users. The result is at least 1.
func levelOf(capacity model.Amount, users []*party) (level model.Amount) {
	for _, r := range resourcesOf(capacity) {
		r.set(&level, max(r.fillEqually(r.of(capacity), users), 1))
	}
	return level
}

// cappedBy lowers the cores and the memory of an amount to what a limit leaves beside used.
func cappedBy(amount model.Amount, limit model.Limit, used model.Amount) model.Amount {
	cores, memoryMiB := limit.Left(used)
	amount.Cores, amount.MemoryMiB = min(amount.Cores, cores), min(amount.MemoryMiB, memoryMiB)
	return amount
}
