package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// removeUser ends all that a user has in one step, so that neither a token nor a driver can replace what is
// already gone. The workers' sessions then purge the user's processes and files (ADR 0038).
func (t *tx) removeUser(c *replogv1.Command, p *replogv1.RemoveUser) error {
	user := p.GetName()
	if err := model.ValidTokenName(user); err != nil {
		return reject(model.RejectInvalid, "%v", err)
	}
	t.auditLine(c, "remove user", user)
	for _, tok := range t.tokens.collect(nil) {
		if tok.Name == user {
			t.revoke(c, tok)
		}
	}
	_ = t.deleteSecrets(c, &replogv1.DeleteSecrets{Owner: user, All: true}) // there may be none
	t.replaceSettings(t.meta.settings.WithoutIdentity(user))
	t.endGeneration(c, user, max(t.meta.lastGeneration+1, t.wall))
	for _, w := range t.workers.collect(nil) {
		t.changed(Change{Kind: ChangeWorker, Worker: w.ID}) // wakes its session
	}
	return nil
}

// endGeneration kills a user's work, removes their saved properties and their full records, and records the
// generation that follows. The history keeps its compact records, so that an operator can see what has run.
func (t *tx) endGeneration(c *replogv1.Command, user string, next int64) {
	reason := model.RemovedReason(user)
	for _, class := range []class{classDrivers, classApps} {
		for _, j := range t.jobs.collect(class.prefix()) {
			if j.Principal == user && !j.Stopped() {
				t.kill(c, j, reason)
			}
		}
	}
	t.removeConnectProperties(c, user)
	t.removeNamedJobsOf(user)
	// makeRoom evicts the jobs that were active, once their processes have exited.
	for _, owner := range [][]byte{ownerPrefix(user, true), ownerPrefix(user, false)} {
		t.pastSubmissions.clearOwner(owner, t.dropSubmission)
		for class := range classes {
			t.pastJobs[class].clearOwner(owner, t.evictJob)
		}
	}

	t.removals.remove([]byte(user))
	if t.removals.n >= model.MaxRemovals {
		byGeneration := func(a, b *model.Removal) int { return cmp.Compare(a.Generation, b.Generation) }
		t.removals.remove([]byte(slices.MinFunc(t.removals.collect(nil), byGeneration).User))
	}
	t.removals.insert([]byte(user), &model.Removal{
		User: user, Generation: next, LastApp: t.meta.nextApp - 1, LastDriver: t.meta.lastDriver,
	})
	t.meta.lastGeneration = max(t.meta.lastGeneration, next)
}

// repeatRemovals applies to a backup the removals that followed it. Otherwise a thief's work would return, and get
// the secrets that the user has stored since.
func (t *tx) repeatRemovals(now *View) {
	c := &replogv1.Command{Principal: principalMaster, Wall: t.wall}
	for r := range now.Removals {
		if old, ok := t.removals.get([]byte(r.User)); !ok || old.Generation < r.Generation {
			t.endGeneration(c, r.User, r.Generation)
			t.restartGangs()
			t.dropStaleHolds()
		}
	}
}

// removedSince is View.RemovedSince.
func (t *tx) removedSince(user string, work model.JobID) bool {
	r, ok := t.removals.get([]byte(user))
	return ok && r.Covers(work)
}

// checkNotRemoved rejects a request that a master authenticated before the removal of its user, and that reaches
// the log after it. A client can delay the body of a request.
func (t *tx) checkNotRemoved(c *replogv1.Command) error {
	r, ok := t.removals.get([]byte(c.GetPrincipal()))
	if !ok {
		return nil
	}
	_, tokenExists := t.tokens.get([]byte(c.GetCredential()))
	revoked := model.IsTokenID(c.GetCredential()) && !tokenExists
	attempt, isDriver := callingAttempt(c)
	removedDriver := isDriver && r.Covers(attempt.Job)
	if revoked || removedDriver {
		return reject(model.RejectNotOwner, "%s is no longer valid: %s", c.GetCredential(), model.RemovedReason(r.User))
	}
	return nil
}

func (b *builder) addRemoval(r *model.Removal) error {
	if _, ok := b.t.removals.get([]byte(r.User)); ok {
		return fmt.Errorf("removal of %q %w", r.User, errTwice)
	}
	b.t.removals.insert([]byte(r.User), r)
	return nil
}

func (c *checker) checkRemovals() {
	c.s.removals.walk(nil, func(r *model.Removal) bool {
		if r.Generation <= 0 || r.Generation > c.s.meta.lastGeneration {
			c.bad("removal of %q: generation %d, want 1 to %d", r.User, r.Generation, c.s.meta.lastGeneration)
		}
		return true
	})
}

// Removals visits the latest removal of each user until visit returns false.
func (v *View) Removals(visit func(*model.Removal) bool) { v.s.removals.walk(nil, visit) }

// Generation returns the generation that a user's latest removal has started, or 0 if the user was never removed.
func (v *View) Generation(user string) int64 {
	if r, ok := v.s.removals.get([]byte(user)); ok {
		return r.Generation
	}
	return 0
}

// LastGeneration returns that of the latest removal of any user, or 0.
func (v *View) LastGeneration() int64 { return v.s.meta.lastGeneration }

// RemovedSince reports whether user was removed after they submitted a job.
func (v *View) RemovedSince(user string, work model.JobID) bool {
	r, ok := v.s.removals.get([]byte(user))
	return ok && r.Covers(work)
}
