package fsm

import (
	"fmt"
	"maps"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file implements the commands that only an application takes.

func (t *tx) finishApp(c *replogv1.Command, p *replogv1.FinishApp) (Result, error) {
	state := model.JobState(p.GetState())
	if !state.Terminal() || state == model.JobKilled {
		return Result{}, reject(model.RejectInvalid, "final application state must be %s, %s or %s, not %q",
			model.JobFinished, model.JobFailed, model.JobUnknown, p.GetState())
	}
	a, ok := t.findApp(model.JobID(p.GetApp()))
	if !ok {
		return Result{}, unknownApp(p.GetApp())
	}
	byLeader := p.GetToken() == "" && c.GetRequestId() == "" && c.GetPrincipal() == principalMaster
	if !byLeader && !a.Token.Is(model.Secret(p.GetToken())) {
		return Result{}, reject(model.RejectBadToken, "application %s: invalid application token", a.ID)
	}
	if a.State.Terminal() {
		return alreadyEnded(a, state)
	}
	switch d, ok := t.sparkDriverOf(&a.Spec); {
	case a.ContextStopped:
		return Result{Job: a.ID, Repeated: true}, nil
	case ok && byLeader && state == model.JobFailed:
		t.failApp(a, int(p.GetExitCode()), p.GetReason())
	case ok && !t.hasLaterContext(d, a) && state == model.JobFinished:
		t.stopContext(a, reasonContextStopped)
	case ok && !t.hasLaterContext(d, a):
		t.stopContext(a, p.GetReason())
	default:
		t.endJob(a, ending{state: state, exitCode: int(p.GetExitCode()), reason: p.GetReason()})
	}
	t.auditLine(c, "finish app", string(a.ID))
	return Result{Job: a.ID}, nil
}

// noteApp quarantines an active application, or releases it if the reason is empty.
func (t *tx) noteApp(c *replogv1.Command, p *replogv1.NoteApp) (Result, error) {
	a, ok := t.findApp(model.JobID(p.GetApp()))
	switch {
	case !ok:
		return Result{}, unknownApp(p.GetApp())
	case a.State.Terminal():
		return Result{}, jobEnded(a)
	}
	quarantined := p.GetReason() != ""
	if quarantined == a.Quarantined {
		own, _ := t.jobs.edit(jobKey(a))
		own.Reason = model.TrimReason(p.GetReason())
		return Result{Job: a.ID, Repeated: true}, nil
	}
	own := t.editJob(a)
	own.Quarantined, own.Reason = quarantined, model.TrimReason(p.GetReason())
	t.auditLine(c, "note app", string(a.ID))
	return Result{Job: a.ID}, nil
}

func (t *tx) setTargets(c *replogv1.Command, p *replogv1.SetTargets) (Result, error) {
	a, ok := t.findApp(model.JobID(p.GetApp()))
	if !ok {
		return Result{}, unknownApp(p.GetApp())
	}
	if !a.Token.Is(model.Secret(p.GetToken())) {
		return Result{}, reject(model.RejectBadToken, "application %s: invalid application token", a.ID)
	}
	if a.State.Terminal() {
		return Result{}, jobEnded(a)
	}
	if a.Gang() != nil {
		return Result{}, reject(model.RejectInvalid,
			"application %s: a gang job cannot be resized; submit another", a.ID)
	}
	added, err := t.newProfiles(a, p.GetProfiles())
	if err != nil {
		return Result{}, reject(model.RejectInvalid, "application %s: %v", a.ID, err)
	}
	targets, err := newTargets(a, added, p.GetTotals())
	if err != nil {
		return Result{}, reject(model.RejectInvalid, "application %s: %v", a.ID, err)
	}
	next := *a
	if p.GetSetExcluded() && !t.setExcluded(&next, p.GetExcluded()) {
		return Result{}, reject(model.RejectDoesNotFit,
			"application %s: cannot exclude these workers, because no other worker can run it", a.ID)
	}
	next.Profiles, next.Targets = maps.Clone(a.Profiles), targets
	maps.Copy(next.Profiles, added)
	t.dropIdleProfiles(&next)
	if size := model.SizeOf(&next.Profiles); len(added) > 0 && size > model.MaxProfilesBytes {
		return Result{}, reject(model.RejectInvalid,
			"application %s: its profiles would take %d KiB, and the limit is %d KiB; "+
				"use fewer profiles, or fewer resource names in each", a.ID, size>>10, model.MaxProfilesBytes>>10)
	}
	if err := t.checkSize(ownerOfJob(a), jobStatusBytes(&next)-jobStatusBytes(a), admittedWork); err != nil {
		return Result{}, err
	}
	app := t.editJob(a)
	changed := len(added) > 0
	for id, count := range targets {
		changed = changed || app.Targets[id] != count
		if count > app.Targets[id] {
			app.RaisedTick = t.tick
		}
	}
	if changed && app.Targets[model.ProfileDefault] == 0 {
		t.watchDowntime(app, true)
	}
	app.Profiles, app.Targets, app.Excluded = next.Profiles, next.Targets, next.Excluded
	if p.GetSetInBarrier() && app.IsSparkApp() {
		app.InBarrier, app.AwaitsBarrier = p.GetInBarrier(), p.GetAwaitsBarrier()
	}
	t.recordActivities(app, p.GetActivities())
	if changed && !app.Spec.Kind.HasDriver() { // a driver scales its application all the time
		t.auditLine(c, "set targets", string(app.ID))
	}
	hadPeer := app.Live[model.ProfileDefault] > 0
	for _, id := range p.GetKill() {
		t.killProcess(refOf(p.GetApp(), id), reasonReleased)
	}
	if app.Draining > 0 && hadPeer && app.Live[model.ProfileDefault] == 0 {
		app.PeerReleased = true
	}
	return Result{Job: app.ID}, nil
}

// newProfiles validates list and returns the new profiles. Profiles are immutable, so an existing
// ID is accepted only with identical resources.
func (t *tx) newProfiles(a *model.Job, list []*replogv1.NumberedProfile) (map[int]model.Profile, error) {
	added := make(map[int]model.Profile, len(list))
	for _, np := range list {
		id, prof := int(np.GetId()), codec.ProfileFromProto(np.GetProfile())
		if id < 0 {
			return nil, fmt.Errorf("%w: profile %d: ID must not be negative", model.ErrInvalid, id)
		}
		if err := prof.Validate(); err != nil {
			return nil, fmt.Errorf("profile %d: %w", id, err)
		}
		if prof.Elastic() {
			return nil, fmt.Errorf("%w: profile %d: only the default profile can have min_cores", model.ErrInvalid, id)
		}
		old, known := a.Profiles[id]
		if !known {
			old, known = added[id]
		}
		if known && !sameProfile(old, prof) {
			return nil, fmt.Errorf("%w: profile %d already exists with different resources", model.ErrInvalid, id)
		}
		if !known {
			added[id] = t.meta.settings.Allocation(prof)
		}
	}
	return added, nil
}

// sameProfile ignores the overhead, which depends on the settings at the time of the first request.
func sameProfile(a, b model.Profile) bool {
	if a.Cores != b.Cores || a.HeapMiB() != b.HeapMiB() || len(a.Resources) != len(b.Resources) {
		return false
	}
	for name, n := range a.Resources {
		if b.Resources[name] != n {
			return false
		}
	}
	return true
}

// newTargets validates totals and returns the application's targets with them applied. A total of 0
// for an unknown profile is ignored, because dropIdleProfiles may have removed it.
func newTargets(a *model.Job, added map[int]model.Profile, totals []*replogv1.ProfileCount) (map[int]int, error) {
	targets := maps.Clone(a.Targets)
	for _, n := range totals {
		id, count := int(n.GetId()), int(n.GetCount())
		_, known := a.Profiles[id]
		_, fresh := added[id]
		unlimited := count == model.TargetUnlimited && a.Spec.Kind.HasDriver()
		outOfRange := count < 0 || count > model.MaxExecutors
		switch {
		case !known && !fresh && count == 0:
		case !known && !fresh:
			return nil, fmt.Errorf("%w: unknown profile %d", model.ErrInvalid, id)
		case !unlimited && outOfRange:
			return nil, fmt.Errorf("%w: target %d of profile %d: must be between 0 and %d",
				model.ErrInvalid, count, id, model.MaxExecutors)
		default:
			targets[id] = count
		}
	}
	if n := profilesInUse(targets); n > model.MaxProfiles {
		return nil, fmt.Errorf("%w: %d profiles would be in use, the limit is %d; set the target of another to 0",
			model.ErrInvalid, n, model.MaxProfiles)
	}
	return targets, nil
}

// profilesInUse counts the default profile and those whose target is not 0.
func profilesInUse(targets map[int]int) int {
	n := 1
	for id, count := range targets {
		if id != model.ProfileDefault && count != 0 {
			n++
		}
	}
	return n
}

// dropIdleProfiles forgets the profiles without a target or executors once there are too many. A
// Spark application can define a new one for every stage.
func (t *tx) dropIdleProfiles(a *model.Job) {
	if len(a.Profiles) <= model.MaxProfiles {
		return
	}
	keep := map[int]bool{model.ProfileDefault: true}
	for _, h := range a.Holds {
		keep[h.Profile] = true
	}
	t.executors.walk(jobKey(a), func(e *model.Executor) bool {
		keep[e.Profile] = true
		return true
	})
	for id, count := range a.Targets {
		if count != 0 {
			keep[id] = true
		}
	}
	keepProfiles(a, keep)
}
