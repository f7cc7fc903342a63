package explain

import (
	"slices"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// This file explains a job that has not been submitted yet, such as the next run of a schedule. An obstacle is a
// reason for which the job would wait even if nothing else ran. It depends only on the settings, and on the workers'
// states and offers.

// unsubmitted returns the record that a job with target processes would have.
func (x *Explainer) unsubmitted(principal string, spec model.JobSpec, target int) *model.Job {
	spec.Profile = x.settings.Allocation(spec.Profile)
	return &model.Job{
		Principal: principal, Spec: spec, State: model.JobWaiting,
		Profiles: map[int]model.Profile{model.ProfileDefault: spec.Profile},
		Targets:  map[int]int{model.ProfileDefault: target},
	}
}

// AppObstacles returns the obstacles of an application that a principal would submit.
func (x *Explainer) AppObstacles(principal string, spec model.JobSpec) []string {
	a := x.unsubmitted(principal, spec, spec.Executors)
	var reasons []api.WhyReason
	for _, w := range wants(a) {
		n := needOf(a, w.profile)
		reasons = slices.Concat(reasons, x.unplaceable(n), onlyNever(x.limits(a, &n)))
	}
	return textsOf(reasons)
}

// DriverObstacles returns the obstacles of a driver that a principal would submit, including those of its Spark
// executors. coresMax and minExecutors are as in the model.JobSpec that the driver will register.
func (x *Explainer) DriverObstacles(principal string, spec model.JobSpec, coresMax, minExecutors int) []string {
	spec.ExecutorProfile = x.settings.Allocation(spec.ExecutorProfile)
	d := x.unsubmitted(principal, spec, 1)
	n := needOf(d, model.ProfileDefault)
	reasons := slices.Concat(x.unplaceable(n), onlyNever(x.tenantLimits(d.Tenant(), &n)))
	if len(reasons) == 0 {
		reasons = onlyNever(x.driverLimits(&n))
	}
	if len(reasons) > 0 || !spec.SparkSubmit || spec.ExecutorProfile.MemoryMiB == 0 {
		return textsOf(reasons)
	}

	app := model.JobSpec{
		Kind: model.KindSpark, User: spec.User, Queue: spec.Queue, Profile: spec.ExecutorProfile,
		Executors: model.TargetUnlimited, CoresMax: coresMax, MinExecutors: minExecutors,
	}
	app.Require = spec.ExecutorRequire
	if texts := x.AppObstacles(principal, app); len(texts) > 0 {
		return texts
	}
	executor := needOfExecutors(d)
	both := need{
		cores: n.cores + executor.cores, memoryMiB: n.memoryMiB + executor.memoryMiB, what: "driver with one executor",
	}
	return textsOf(onlyNever(slices.Concat(x.tenantLimits(d.Tenant(), &both), x.driverHeadroom(d, &n))))
}

// unplaceable explains why the workers that are in order could not take n, even if they were idle.
func (x *Explainer) unplaceable(n need) []api.WhyReason {
	f := *x.fit(n)
	all := f.eligible
	if len(all) == 0 {
		_, reasons := x.evaluate(&f, requester{})
		return reasons
	}
	f.eligible = slices.DeleteFunc(slices.Clone(all), func(i int) bool { return OutOfOrder(x.workers[i].rec) })
	if len(f.eligible) == 0 {
		return []api.WhyReason{x.unavailableReason(all, len(all))}
	}
	if r, ok := x.tooMany(&f); ok {
		return []api.WhyReason{r}
	}
	return nil
}

// OutOfOrder reports whether a worker accepts no placements for a reason other than its load, such as a drain.
func OutOfOrder(w *model.Worker) bool {
	return w.State != model.WorkerAlive || w.Offer.Fault != "" || w.SetAside()
}

func onlyNever(reasons []api.WhyReason) []api.WhyReason {
	return slices.DeleteFunc(reasons, func(r api.WhyReason) bool { return !r.Never })
}

func textsOf(reasons []api.WhyReason) (texts []string) {
	for _, r := range reasons {
		texts = append(texts, model.TrimReason(r.Text))
	}
	return texts
}
