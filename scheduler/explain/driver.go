package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// queuedDriver completes out for a driver that waits for a process.
func (x *Explainer) queuedDriver(d *model.Job, out api.Why) api.Why {
	since := model.WaitingSince(d)
	out.Waiting, out.AgeMs = true, max(0, x.v.Tick()-since)
	reasons := x.queued(d)
	reasons = slices.Concat(reasons, x.preemption(d, model.ProfileDefault, since, reasons), x.oversizedExecutors(d))
	reasons = x.withYield(d.ID, reasons)
	out.Remedy = x.remedy(d, reasons)
	return finish(out, reasons)
}

// placedDriver completes out for a driver that has a process. If it has applications, Wanted and Live count their
// executors.
func (x *Explainer) placedDriver(d *model.Job, out api.Why) api.Why {
	out.Wanted, out.Cores = 0, d.Spec.Profile.Cores
	var waiting, others []api.WhyReason
	apps := x.mergedApps(d)
	for _, a := range apps {
		app := x.Job(a)
		out.Live += app.Live
		out.Cores += app.Cores
		if out.Wanted == model.TargetUnlimited || app.Wanted == model.TargetUnlimited {
			out.Wanted = model.TargetUnlimited
		} else {
			out.Wanted += app.Wanted
		}
		if app.Waiting {
			if len(apps) > 1 {
				nameApplication(a.ID, app.Reasons)
			}
			out.Waiting, out.Remedy = true, cmp.Or(out.Remedy, app.Remedy)
			out.AgeMs = max(out.AgeMs, app.AgeMs)
			waiting = append(waiting, app.Reasons...)
		} else {
			others = append(others, app.Reasons...)
		}
		if len(waiting) >= maxReasons {
			break
		}
	}
	if len(apps) == 0 {
		out.Wanted, out.Live, others = 1, 1, x.oversizedExecutors(d)
	}
	return finish(out, slices.Concat(waiting, x.process(d), x.crashes(d), others, x.borrowedMemory(d)))
}

// mergedApps returns the active applications that form one job with a driver.
func (x *Explainer) mergedApps(d *model.Job) (apps []*model.Job) {
	x.v.DriverApps(d.ID, func(a *model.Job) bool {
		if a.Spec.MergedInto() != "" {
			apps = append(apps, a)
		}
		return true
	})
	return apps
}

// nameApplication says in the first of an application's reasons which one it is, because a driver can have several.
func nameApplication(id model.JobID, reasons []api.WhyReason) {
	if len(reasons) == 0 {
		return
	}
	if predicate, ok := strings.CutPrefix(reasons[0].Text, "the job "); ok {
		reasons[0].Text = fmt.Sprintf("application %s %s", id, predicate)
	} else {
		reasons[0].Text = fmt.Sprintf("for application %s, %s", id, reasons[0].Text)
	}
}

// crashes names the latest failure of a supervised driver or a service that has not been stable since.
func (x *Explainer) crashes(j *model.Job) []api.WhyReason {
	var last *model.Executor
	for _, e := range j.Finished {
		if e.Crashed() {
			last = e
		}
	}
	if last == nil {
		return nil
	}
	crashing := j.Crashing(x.v.Tick())
	if !crashing && x.v.Tick()-last.StateTick >= model.CrashingStableMs+j.Spec.Policy().Failure.DelayMaxMs {
		return nil
	}
	what := "failed"
	switch {
	case j.IsDriver() && crashing:
		what = fmt.Sprintf("keeps crashing, most recently in attempt %d", last.ID)
	case j.IsDriver():
		what = fmt.Sprintf("failed in attempt %d", last.ID)
	case crashing:
		what = "is the latest of several executors that have crashed"
	}
	reason := x.opt.Reader.Reason(api.OwnershipOf(j), last.Failure())
	return []api.WhyReason{x.processReason(api.WhyCrashing, last, what+": "+reason)}
}

// process reports a placed driver that is starting or terminating.
func (x *Explainer) process(d *model.Job) []api.WhyReason {
	e, ok := x.v.Attempt(d)
	if !ok {
		return nil
	}
	at := api.WhyReason{Workers: 1, WorkerIDs: []model.WorkerID{e.Worker}, Have: 1}
	switch e.State {
	case model.ExecutorPlaced, model.ExecutorLaunching:
		at.Code, at.Text = api.WhyStarting, fmt.Sprintf("the driver is starting on %s", x.workerText(e.Worker))
		if e.PreparesPython() {
			at.Text = fmt.Sprintf("the driver is %s on %s", e.Reason, x.workerText(e.Worker))
		}
	case model.ExecutorKilling, model.ExecutorStuck:
		at.Code = api.WhyEnding
		at.Text = fmt.Sprintf("the driver is terminating on %s (%s)", x.workerText(e.Worker), e.State)
	case model.ExecutorRunning, model.ExecutorDecommissioning,
		model.ExecutorExited, model.ExecutorFailed, model.ExecutorKilled, model.ExecutorLost:
		return nil
	}
	return []api.WhyReason{at}
}

func (x *Explainer) queued(d *model.Job) []api.WhyReason {
	var out []api.WhyReason
	if x.opt.NoLeader {
		out = append(out, api.WhyReason{Code: api.WhyNoLeader, Text: textNoLeader})
	}
	if left := d.BackoffUntil - x.v.Tick(); left > 0 {
		reason := x.storedReason(d)
		when := "the driver restarts in " + seconds(left)
		if d.Spec.Policy().Failure.DelayFirstMs > 0 {
			when = "the job waits for its next try in " + seconds(left) + x.clockTime(left)
		}
		out = append(out, api.WhyReason{
			Code: api.WhyBackoff, LeftMs: left, Text: when + ": " + cmp.Or(reason, "its previous attempt exited"),
		})
	}
	out = append(out, x.stopping(d.Holds)...)
	if len(out) > 0 {
		return out
	}
	ahead := x.waitingDrivers().ahead(d.ID)
	n := needOf(d, model.ProfileDefault)
	if reasons := x.tenantLimits(d.Tenant(), &n); len(reasons) > 0 {
		return reasons
	}
	if reasons := x.limitHeadroom(d); len(reasons) > 0 {
		return reasons
	}
	if reasons := x.driverLimits(&n); len(reasons) > 0 {
		return append(reasons, ahead...)
	}
	room, out := x.place(&n, x.requesterOf(d))
	if !room && !anyWithNever(out, true) {
		if sharing := x.overbooking(d, model.ProfileDefault); len(sharing) > 0 {
			return sharing
		}
	}
	switch headroom := x.driverHeadroom(d, &n); {
	case room && x.placedNext(d.ID):
		// Headroom need not bar it: a driver that is placed earlier in the pass may take the room in question.
		return out
	case len(headroom) > 0 && headroom[0].Never:
		return headroom
	case !anyWithNever(out, true) && x.refuses(d):
		return slices.Concat([]api.WhyReason{x.refusal(d)}, ahead)
	case len(headroom) > 0 && room:
		return append(headroom, ahead...)
	case len(headroom) > 0:
		return slices.Concat(headroom, out, ahead)
	case room:
		return x.next(d.ID, ahead, out)
	case anyWithNever(out, false):
		return append(out, ahead...)
	}
	return out
}

// driverLimits explains max_drivers and driver_share.
func (x *Explainer) driverLimits(n *need) []api.WhyReason {
	var out []api.WhyReason
	if most, placed := x.settings.MaxDrivers, x.v.PlacedDrivers(); most > 0 && placed >= most {
		out = append(out, api.WhyReason{
			Code: api.WhyMaxDrivers, Need: 1, Have: int64(placed),
			Missing: int64(placed - most + 1), Limit: int64(most),
			Text: fmt.Sprintf("%s placed; max_drivers is %d", isAre(placed, "driver"), most),
		})
	}
	if cores, most := x.v.DriverCores(); x.settings.DriverShareMilli > 0 && cores+n.cores > most {
		out = append(out, api.WhyReason{
			Code: api.WhyDriverShare, Resource: api.ResourceCores, Need: int64(n.cores), Have: int64(cores),
			Missing: int64(cores + n.cores - most), Limit: int64(most), Never: n.cores > most,
			Text: fmt.Sprintf("drivers use %d of the %s allowed by driver_share %s; this driver needs %d",
				cores, model.Plural(most, "core"), model.FormatShare(x.settings.DriverShareMilli), n.cores),
		})
	}
	if len(out) > 0 && !out[0].Never {
		x.driverHolders().addTo(&out[0])
	}
	return out
}
