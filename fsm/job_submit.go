package fsm

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// maxTokenBytes bounds application tokens and executor secrets.
	maxTokenBytes = 128
	// Exit codes for killed and timed-out work, following the shell and timeout(1).
	exitKilled   = 130
	exitTimedOut = 124
)

func (t *tx) registerApp(c *replogv1.Command, p *replogv1.SubmitJob) Result {
	return t.registerAppSpec(c, codec.SpecFromProto(p.GetSpec()), p.GetToken())
}

// registerAppSpec validates, admits and adds an application of the caller. It takes ownership of spec.
func (t *tx) registerAppSpec(c *replogv1.Command, spec model.JobSpec, token string) Result {
	if err := spec.Validate(); err != nil {
		return reject(model.RejectInvalid, "%v", err)
	}
	if n := len(token); n == 0 || n > maxTokenBytes {
		return reject(model.RejectInvalid, "token: %d bytes, want 1 to %d", n, maxTokenBytes)
	}
	if ref, is := callingAttempt(c); is && spec.Driver == "" {
		spec.Driver, spec.Attempt = model.DriverID(ref.Job), int(ref.Executor)
	}
	if res, ok := t.driverMayRegister(c, spec); !ok {
		return res
	}
	if spec.Replace && spec.Driver != "" {
		return driverCannotReplace(spec.Driver)
	}
	if d, ok := t.findDriver(spec.Driver); ok {
		spec.Queue = cmp.Or(spec.Queue, d.Spec.Queue)
		spec.ScheduledTime, spec.TimeZone = d.Spec.ScheduledTime, d.Spec.TimeZone
	}
	if a, ok := t.sameSparkApp(c, spec); ok {
		return Result{Job: a.ID, Token: a.Token, Repeated: true}
	}
	t.requireDriversPython(&spec)
	t.inheritSecretProperties(&spec)
	if res, ok := t.admitAppSecrets(c, &spec); !ok {
		return res
	}
	if spec.MergedInto() != "" {
		spec.Notify = "" // its driver notifies for the whole job
	}
	if spec.Notify != "" && spec.Driver != "" {
		return reject(model.RejectInvalid, "notify: a job that driver %s submits cannot notify a webhook; "+
			"submit the driver with notify, and let it fail if the job does", spec.Driver)
	}
	if res, ok := t.admitNotify(spec.Notify); !ok {
		return res
	}
	spec.Profile = t.meta.settings.Allocation(spec.Profile)
	a := &model.Job{
		ID: model.AppIDFor(t.wall, t.meta.nextApp), Number: t.meta.nextApp,
		RequestID: c.GetRequestId(), Principal: c.GetPrincipal(), Token: model.Secret(token),
		Spec: spec, State: model.JobWaiting, Live: map[int]int{}, FinishedCount: map[model.Cause]int{},
		Profiles:   map[int]model.Profile{model.ProfileDefault: spec.Profile},
		Targets:    map[int]int{model.ProfileDefault: spec.Executors},
		Credential: c.GetCredential(), Verified: t.verified(c),
		SubmittedWall: t.wall, SubmittedTick: t.tick, ChangeIndex: t.index,
	}
	if res, ok := t.admitApp(a); !ok {
		return res
	}
	if d, ok := t.sparkDriverOf(&spec); ok {
		t.endStoppedContexts(d)
	}
	if d, ok := t.findDriver(spec.Driver); ok && a.EventLogApp() != "" {
		t.editDriver(d.Number).EventLogApp = a.ID
	}
	if spec.Kind == model.KindBatch {
		a.Batch = &model.BatchProgress{}
	}
	if spec.Policy().Gang {
		a.Batch.Gang = &model.Gang{}
	}
	if spec.Replace {
		if res, ok := t.admitReplacement(a.JobKey(), a.Tenant(), appDemand(a)); !ok {
			return res
		}
		a.Replaces, a.Replacing = t.replaceJobs(c, a.JobKey(), a.ID)
	}
	t.meta.nextApp++
	t.addApp(a)
	t.beginRun(runOfApp(a))
	t.auditLine(c, "register app", string(a.ID))
	t.auditSecrets(c, spec.Secrets, string(a.ID))
	return Result{Job: a.ID, Token: a.Token}
}

// sameSparkApp finds the application that another master created for the same registration. It
// ignores terminated ones, because successive SparkContexts can send identical registrations.
func (t *tx) sameSparkApp(c *replogv1.Command, spec model.JobSpec) (*model.Job, bool) {
	if spec.Spark == nil {
		return nil, false
	}
	n, ok := t.spark.get(sparkKey(c.GetPrincipal(), c.GetCredential(), spec.Spark))
	if !ok {
		return nil, false
	}
	return t.apps.get(numKey(n))
}

func (t *tx) finishApp(c *replogv1.Command, p *replogv1.FinishApp) Result {
	state := model.JobState(p.GetState())
	if !state.Terminal() || state == model.JobKilled {
		return reject(model.RejectInvalid, "final application state must be %s, %s or %s, not %q",
			model.JobFinished, model.JobFailed, model.JobUnknown, p.GetState())
	}
	a, ok := t.findApp(model.JobID(p.GetApp()))
	if !ok {
		return reject(model.RejectUnknownJob, "application %q not found", p.GetApp())
	}
	byLeader := p.GetToken() == "" && c.GetRequestId() == "" && c.GetPrincipal() == principalMaster
	if !byLeader && !a.Token.Is(model.Secret(p.GetToken())) {
		return reject(model.RejectBadToken, "application %s: invalid application token", a.ID)
	}
	if res, over := alreadyEnded(a, state); over {
		return res
	}
	switch d, ok := t.sparkDriverOf(&a.Spec); {
	case a.ContextStopped:
		return Result{Job: a.ID, Repeated: true}
	case ok && byLeader && state == model.JobFailed:
		t.failApp(a, int(p.GetExitCode()), p.GetReason())
	case ok && !t.hasLaterContext(d, a) && state == model.JobFinished:
		t.stopContext(a, "the SparkContext was stopped")
	case ok && !t.hasLaterContext(d, a):
		t.stopContext(a, p.GetReason())
	default:
		t.endApp(a, state, int(p.GetExitCode()), p.GetReason())
	}
	t.auditLine(c, "finish app", string(a.ID))
	return Result{Job: a.ID}
}

func (t *tx) killApp(c *replogv1.Command, p *replogv1.KillJob) Result {
	a, ok := t.findAppOrEvicted(model.JobID(p.GetJob()))
	if !ok {
		return reject(model.RejectUnknownJob, "application %q not found", p.GetJob())
	}
	if res, ok := t.authorizeKill(c, a); !ok {
		return res
	}
	if res, over := alreadyEnded(a, model.JobKilled); over {
		return res
	}
	reason := cmp.Or(p.GetReason(), "killed")
	d, hasDriver := t.sparkDriverOf(&a.Spec)
	if hasDriver {
		if res, ok := t.authorizeDriverKill(c, d); !ok {
			return res
		}
	} else if a.Spec.Driver != "" && !t.mayManage(c, a.Principal, a.Verified) {
		// The driver would go on, or fail and be restarted, so this kill could start a process as its owner.
		return reject(model.RejectNotOwner,
			"application %s was submitted by %s; a group may kill it only with its driver: use `hearth kill %[2]s`",
			a.ID, a.Spec.Driver)
	}
	switch {
	case !hasDriver:
		t.endApp(a, model.JobKilled, exitKilled, reason)
	case d.State == model.DriverKilling && a.ContextStopped:
		return Result{Job: a.ID, Repeated: true}
	default:
		t.killContext(c, d, a, reason)
	}
	t.auditLine(c, "kill app", string(a.ID))
	return Result{Job: a.ID}
}

// noteApp quarantines an active application, or releases it if the reason is empty.
func (t *tx) noteApp(c *replogv1.Command, p *replogv1.NoteApp) Result {
	a, ok := t.findApp(model.JobID(p.GetApp()))
	switch {
	case !ok:
		return reject(model.RejectUnknownJob, "application %q not found", p.GetApp())
	case a.State.Terminal():
		return reject(model.RejectJobEnded, "application %s is already %s: %s", a.ID, a.State, a.Reason)
	}
	quarantined := p.GetReason() != ""
	if quarantined == a.Quarantined {
		own, _ := t.apps.edit(numKey(a.Number))
		own.Reason = model.TrimReason(p.GetReason())
		return Result{Job: a.ID, Repeated: true}
	}
	own := t.editApp(a.Number)
	own.Quarantined, own.Reason = quarantined, model.TrimReason(p.GetReason())
	t.auditLine(c, "note app", string(a.ID))
	return Result{Job: a.ID}
}

// alreadyEnded handles a request to terminate a terminal application. Repeating its final state
// succeeds; any other state is rejected.
func alreadyEnded(a *model.Job, state model.JobState) (Result, bool) {
	switch {
	case !a.State.Terminal():
		return Result{}, false
	case a.State == state:
		return Result{Job: a.ID, Repeated: true}, true
	}
	return reject(model.RejectJobEnded, "application %s is already %s: %s", a.ID, a.State, a.Reason), true
}

func (t *tx) setTargets(c *replogv1.Command, p *replogv1.SetTargets) Result {
	a, ok := t.findApp(model.JobID(p.GetApp()))
	if !ok {
		return reject(model.RejectUnknownJob, "application %q not found", p.GetApp())
	}
	if !a.Token.Is(model.Secret(p.GetToken())) {
		return reject(model.RejectBadToken, "application %s: invalid application token", a.ID)
	}
	if a.State.Terminal() {
		return reject(model.RejectJobEnded, "application %s is already %s: %s", a.ID, a.State, a.Reason)
	}
	if a.Gang() != nil {
		return reject(model.RejectInvalid, "application %s: a gang job cannot be resized; submit another", a.ID)
	}
	added, err := t.newProfiles(a, p.GetProfiles())
	if err != nil {
		return reject(model.RejectInvalid, "application %s: %v", a.ID, err)
	}
	targets, err := newTargets(a, added, p.GetTotals())
	if err != nil {
		return reject(model.RejectInvalid, "application %s: %v", a.ID, err)
	}
	next := *a
	if p.GetSetExcluded() && !t.setExcluded(&next, p.GetExcluded()) {
		return reject(model.RejectDoesNotFit,
			"application %s: cannot exclude these workers, because no other worker can run it", a.ID)
	}
	next.Profiles, next.Targets = maps.Clone(a.Profiles), targets
	maps.Copy(next.Profiles, added)
	t.dropIdleProfiles(&next)
	if size := model.SizeOf(&next.Profiles); len(added) > 0 && size > model.MaxProfilesBytes {
		return reject(model.RejectInvalid, "application %s: its profiles would take %d KiB, and the limit is %d KiB; "+
			"use fewer profiles, or fewer resource names in each", a.ID, size>>10, model.MaxProfilesBytes>>10)
	}
	if res, ok := t.checkSize(ownerOfApp(a), appStatusBytes(&next)-appStatusBytes(a), admittedWork); !ok {
		return res
	}
	app := t.editApp(a.Number)
	changed := len(added) > 0
	for id, count := range targets {
		changed = changed || app.Targets[id] != count
	}
	if changed && app.Targets[model.ProfileDefault] == 0 {
		t.watchDowntime(runOfApp(app), true)
	}
	app.Profiles, app.Targets, app.Excluded = next.Profiles, next.Targets, next.Excluded
	if changed && !app.Spec.Kind.HasDriver() { // a driver scales its application all the time
		t.auditLine(c, "set targets", string(app.ID))
	}
	for _, id := range p.GetKill() {
		t.killProcess(refOf(p.GetApp(), id), "released by the driver")
	}
	return Result{Job: app.ID}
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
	t.executors.walk(numKey(a.Number), func(e *model.Executor) bool {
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

func (t *tx) expireJobs(p *replogv1.ExpireJobs) Result {
	for _, id := range p.GetJobs() {
		a, ok := t.findApp(model.JobID(id))
		if !ok {
			continue
		}
		t.expirePreemption(a)
		if t.due(a) {
			t.settle(a)
		} else if a.State.Terminal() && a.UnconfirmedUntil > 0 {
			t.idleEnded(t.editApp(a.Number))
		}
	}
	return Result{}
}

// due reports whether settling the application would change it.
func (t *tx) due(a *model.Job) bool {
	return appDue(a, t.tick, t.stableSince(a))
}

func appDue(a *model.Job, tick, stableSince int64) bool {
	if a.State.Terminal() {
		return false
	}
	if a.Overtime(tick) || retryDue(a, tick) {
		return true
	}
	for _, x := range a.Excluded {
		if x.UntilTick <= tick {
			return true
		}
	}
	for _, f := range a.Failures {
		if failureExpired(a, f, tick, stableSince) {
			return true
		}
	}
	return false
}

func (t *tx) settle(a *model.Job) {
	if a.Overtime(t.tick) {
		t.endApp(a, model.JobFailed, exitTimedOut, overtimeReason(a.Spec.MaxRuntimeMs, a.Finished))
		return
	}
	a = t.editApp(a.Number)
	t.refresh(a)
	if retryDue(a, t.tick) {
		t.releaseRetries(a)
	}
}
