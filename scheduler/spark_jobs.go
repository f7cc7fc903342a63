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
	// ForClusterMode is the user's level within the limits, less a core for each job in client mode. See Admission.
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
	apps    []*model.Job
	drivers model.Amount
}

func sparkJobsByTenant(v View) map[model.Tenant]sparkJobs {
	drivers := make(map[model.JobID]model.Amount)
	v.HoldingDrivers(func(d *model.Job) bool {
		drivers[d.ID] = d.Spec.Profile.Amount(d.Spec.Profile.Cores)
		return true
	})
	byTenant := make(map[model.Tenant]sparkJobs)
	v.ActiveApps(func(app *model.Job) bool {
		if app.IsSparkApp() && !app.ContextStopped {
			jobs := byTenant[app.Tenant()]
			jobs.apps = append(jobs.apps, app)
			jobs.drivers = jobs.drivers.Plus(1, drivers[app.Spec.Driver])
			byTenant[app.Tenant()] = jobs
		}
		return true
	})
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
		if app.Spec.Driver == "" {
			level.ForClusterMode.Cores--
		}
	}
	forExecutors := max(part.Cores-jobs.drivers.Cores, 0)
	level.JobCores = int(resource{}.fillEqually(int64(forExecutors), parties))
	return level
}

// guaranteed returns the jobs for whose smallest executors part has room beside the drivers. The first job is always
// among them, so that a notebook works even while its owner's drivers fill the level.
func (jobs sparkJobs) guaranteed(part model.Amount) (ids []model.JobID) {
	used := jobs.drivers
	for i, app := range slices.SortedFunc(slices.Values(jobs.apps), CompareSparkJobs) {
		size := app.Spec.Profile
		withApp := used.Plus(max(app.Spec.MinExecutors, 1), size.Amount(size.FewestCores()))
		if i == 0 || Ratio(withApp, part).Dominant <= 1 {
			used = withApp
			ids = append(ids, app.ID)
		}
	}
	return ids
}
