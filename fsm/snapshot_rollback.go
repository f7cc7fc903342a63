package fsm

import (
	"fmt"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
)

// This file derives the state after a restore or a quorum recovery. Both discard the end of the
// cluster's history, but workers and clients still remember the IDs and log indexes from that part.
// The counters therefore skip ahead.

const (
	// idGap is the minimum number of IDs that a rollback skips.
	idGap = 1_000_000
	// indexesPerID is the number of log indexes skipped for each ID.
	indexesPerID = 10
	// rollbackBatch is a copy-on-write generation that Apply never uses.
	rollbackBatch = math.MaxUint64
	// startAgain is the advice for a snapshot that only an empty cluster can take.
	startAgain = "to use this snapshot, stop all masters, move their data directories away, install them again, " +
		"restore it before anything else, and run `hearth worker rejoin` on each worker"
)

// Rollback holds the inputs of a restore or recovery that are not part of the state.
type Rollback struct {
	Wall int64 // ms since 1970
	Tick int64 // the cluster clock, or 0 if the cluster is stopped
	// SingletonLeaseMs is how long a singleton can run on a worker that has no session.
	SingletonLeaseMs int64
}

// LastEvent returns the newest audit line, which dates the state.
func (v *View) LastEvent() (model.AuditLine, bool) {
	lines := v.Audit(1)
	if len(lines) == 0 {
		return model.AuditLine{}, false
	}
	return lines[0], true
}

// Restored returns the state that replaces v when backup is restored.
// The cluster keeps its ID, masters, feature level, removals, and its tokens, groups, identities and secrets. If the
// backup is from another cluster, this one also takes over the last four from it, with its workers and its audit log.
// It does so only once. Restoring that backup again, as a client does after an interruption, is a plain rollback.
// Errors wrap model.ErrRejected.
func (v *View) Restored(backup *View, r Rollback) (*Snapshot, error) {
	takesOver, err := v.takesOver(backup)
	if err != nil {
		return nil, err
	}
	now := v.s
	if need := backup.FeatureLevel(); need > v.FeatureLevel() {
		return nil, fmt.Errorf("%w: this restore needs feature level %d, but the cluster is at level %d; "+
			"upgrade all masters, "+
			"then run `hearth operator upgrade finalize`", model.ErrRejected, need, v.FeatureLevel())
	}
	backup = v.convertedForRestore(backup, r.Wall)
	t := beginRollback(backup, v, r)
	if backup.FeatureLevel() < FeatureLevel2 && v.FeatureLevel() >= FeatureLevel2 {
		t.upgradeToLevel2()
	}
	t.rollBackSchedules(backup, v)
	t.meta.cluster, t.meta.featureLevel = now.meta.cluster, now.meta.featureLevel
	for _, m := range t.masters.collect(nil) {
		t.masters.remove([]byte(m.ID))
	}
	now.masters.walk(nil, func(m *model.Master) bool {
		t.masters.insert([]byte(m.ID), m.Clone())
		return true
	})
	settings := backup.Settings()
	if takesOver {
		t.meta.predecessor, t.meta.predecessorIndex = backup.Cluster().ID, backup.Index()
		t.dropTokens(func(tok *model.Token) bool {
			_, current := now.tokens.get([]byte(tok.ID))
			expired := tok.ExpiresWall != 0 && tok.ExpiresWall <= r.Wall
			answeredSince := tok.CreatedBy == model.SignOnCreator && v.signsOn(tok.Name)
			return current || expired || answeredSince || v.removedAfter(backup, tok.Name)
		})
		for _, id := range backup.Settings().Identities {
			if v.removedAfter(backup, id.User) {
				settings = settings.WithoutIdentity(id.User)
			}
		}
	} else { // nothing that was revoked, removed or deleted may return
		t.meta.predecessor, t.meta.predecessorIndex = now.meta.predecessor, now.meta.predecessorIndex
		settings.Groups, settings.Identities = nil, nil
		t.replaceAudit(now)
		t.dropTokens(func(*model.Token) bool { return true })
		for s := range backup.Secrets {
			t.secrets.remove(secretKey(s.Owner, s.Name))
		}
	}
	for s := range v.Secrets {
		own := *s
		t.putSecret(&own)
	}
	settings = withAccessOf(settings, v.Settings())
	if err := keepUnlinked(&settings, v, backup); err != nil {
		return nil, err
	}
	if err := t.checkSettings(&settings); err != nil {
		return nil, fmt.Errorf("%w: cannot add this cluster's groups to the backup: %w", model.ErrRejected, err)
	}
	t.meta.settings = &settings
	if err := t.keepUIDsOf(v); err != nil {
		return nil, err
	}
	t.repeatRemovals(v)
	t.keepEventsOf(v, backup)
	t.reportLostRuns(v, backup)
	t.keepDueSpansOf(v)
	now.tokens.walk(nil, func(tok *model.Token) bool {
		own := tok.Clone()
		if own.ExpiresTick != 0 {
			own.ExpiresTick += t.tick - max(now.tick, r.Tick)
		}
		t.tokens.insert([]byte(own.ID), own)
		return true
	})
	t.failUnconfirmedStarts(backup, v)
	return t.finishRollback()
}

// withAccessOf returns the settings of a backup with the groups and identities of now. For a person whom both know, the
// provider's answer in now is the later one.
func withAccessOf(backup, now model.Settings) model.Settings {
	merged := backup.WithGroupsOf(now)
	for _, id := range now.Identities {
		if was, ok := backup.IdentityOf(id.Issuer, id.Subject); ok && was.Linked {
			id.Linked = true
		}
		merged = merged.WithIdentities(id)
	}
	return merged
}

func (v *View) signsOn(user string) bool {
	_, ok := v.Settings().Identity(user)
	return ok
}

// removedAfter reports whether v has a removal of user that other lacks.
func (v *View) removedAfter(other *View, user string) bool {
	return v.Generation(user) > other.Generation(user)
}

// takesOver reports whether backup is the first that v gets from another cluster. It refuses any different one after
// that, because the two clusters' records of who has lost access cannot be merged.
func (v *View) takesOver(backup *View) (bool, error) {
	origin, taken := backup.Cluster().ID, v.s.meta.predecessorIndex
	switch {
	case origin == v.Cluster().ID && backup.Cluster().Epoch != v.Cluster().Epoch:
		return false, checkLostChanges(v, backup)
	case origin == v.Cluster().ID, origin == v.Predecessor() && backup.Index() == taken:
		return false, nil
	case v.Predecessor() != "":
		return false, fmt.Errorf("%w: this cluster was rebuilt from the snapshot of cluster %s at index %d, and takes "+
			"no second snapshot of another cluster, because removed users could regain access: %s",
			model.ErrRejected, v.Predecessor(), taken, startAgain)
	case backup.Predecessor() == v.Cluster().ID:
		return false, fmt.Errorf("%w: the snapshot is from cluster %s, which was rebuilt from this one, so users "+
			"that were removed here could regain access: %s", model.ErrRejected, origin, startAgain)
	}
	return true, checkEarlyUsers(v, backup)
}

// checkLostChanges refuses a backup from before a quorum recovery if it shows that the recovery has lost a user or a
// removal. A rollback keeps the current tokens and identities, whose holder would get the work that the backup has
// under that name.
func checkLostChanges(now, backup *View) error {
	holders := now.Settings().UserNames()
	for tok := range now.Tokens {
		holders = append(holders, tok.Name)
	}
	for r := range backup.Removals {
		if backup.removedAfter(now, r.User) && slices.Contains(holders, r.User) {
			return fmt.Errorf("%w: the snapshot records the removal of %s, which a quorum recovery has lost: "+
				"first run `hearth user remove %[2]s`", model.ErrRejected, r.User)
		}
	}
	for _, id := range now.Settings().Identities {
		was, _ := backup.Settings().IdentityOf(id.Issuer, id.Subject)
		if id.Linked || was.User == id.User {
			continue
		}
		if holder, ok := backup.s.uids.get(uidKey(id.User)); ok && *holder == id.User {
			return fmt.Errorf("%w: somebody signs in as %s, and the snapshot, which is from before a quorum recovery, "+
				"has another user of that name: if they are the same person, run `hearth user link %[2]s`; otherwise "+
				"run `hearth user remove %[2]s`, which also drops that user's jobs and schedules from the restore",
				model.ErrRejected, id.User)
		}
	}
	return nil
}

// checkEarlyUsers refuses the backup of another cluster if a name means one person here and another in the backup, or
// if a person has two names. A rebuilt cluster is empty until the restore, so anybody could have taken a name, and left
// code on the workers that would run with the rightful user's secrets.
func checkEarlyUsers(now, backup *View) error {
	const orRemove = "reinstall the hosts and restore before you turn on single sign-on, or run " +
		"`hearth user remove %[2]s`, which also drops that user's access, jobs and schedules from the restore"
	old := backup.readOnly()
	for _, id := range now.Settings().Identities {
		known, isKnown := backup.Settings().IdentityOf(id.Issuer, id.Subject)
		switch {
		case isKnown && known.User == id.User:
			if err := checkNoGroupReturns(id, now.Settings(), backup.Settings()); err != nil {
				return err
			}
		case isKnown:
			return fmt.Errorf("%w: %s signs in to this cluster, but the backup knows that person as %s: "+
				"run `hearth user remove %[2]s`", model.ErrRejected, id.User, known.User)
		case backup.signsOn(id.User):
			return fmt.Errorf("%w: one person signs in here as %s, and another in the backup: "+orRemove,
				model.ErrRejected, id.User)
		case !id.Linked && old.nameWasUsed(id.User):
			return fmt.Errorf("%w: somebody has signed in here as %s, and the backup has a user of that name: "+
				"if they are the same person, run `hearth user link %[2]s`; otherwise "+orRemove,
				model.ErrRejected, id.User)
		}
	}
	for s := range now.Secrets {
		if backup.Settings().Unlinked(s.Owner) && !now.signsOn(s.Owner) {
			return fmt.Errorf("%w: %s has secrets here, but in the backup that name came from single sign-on, and may "+
				"be somebody else's: first delete them, or run `hearth user remove %[2]s`, which also drops that "+
				"user's access, jobs and schedules from the restore", model.ErrRejected, s.Owner)
		}
	}
	for tok := range now.Tokens {
		if backup.Settings().Unlinked(tok.Name) && !now.signsOn(tok.Name) {
			return fmt.Errorf("%w: %s has a token here, but in the backup that name came from single sign-on, and may "+
				"be somebody else's: first run `hearth operator token revoke %s`", model.ErrRejected, tok.Name, tok.ID)
		}
	}
	return nil
}

// checkNoGroupReturns refuses a backup that would add a person to a group after the provider has answered about them
// here. They may have left that group, and only the masters know which groups follow the provider.
func checkNoGroupReturns(id model.Identity, now, backup model.Settings) error {
	onlyLinked := id.Role == model.RoleNone && id.ConfirmedWall != 0
	for _, group := range backup.GroupsOf(id.User) {
		if !onlyLinked && !slices.Contains(now.GroupsOf(id.User), group) {
			return fmt.Errorf("%w: %s has signed in here, and the snapshot would add them to the group %s, which they "+
				"may have left: run `hearth group add %[3]s %[2]s` to allow that, and remove them after the restore "+
				"if they have left", model.ErrRejected, id.User, group)
		}
	}
	return nil
}

// keepUnlinked keeps a restore from giving a Unix account to work that had no right to it. Only its owner's unlinked
// identity denies that right, so the work that a backup brings must not outlive that identity. settings are those after
// the restore. Errors wrap model.ErrRejected.
func keepUnlinked(settings *model.Settings, now, backup *View) error {
	for _, was := range backup.Settings().Identities {
		if was.Linked || now.removedAfter(backup, was.User) { // repeatRemovals ends a removed user's work
			continue
		}
		id, ok := settings.Identity(was.User)
		if !ok { // a quorum recovery has lost the sign-in, and `user remove` refuses a name that has nothing
			return fmt.Errorf("%w: the snapshot has the user %s from single sign-on, whom this cluster does not know, "+
				"so their jobs could run under somebody else's Unix account: run `hearth user link %[2]s "+
				"--subject %q` and, unless the name is theirs, then `hearth user remove %[2]s` to drop those jobs",
				model.ErrRejected, was.User, was.Subject)
		}
		if id.Issuer != was.Issuer || id.Subject != was.Subject { // the link was not for whoever submitted the work
			id.Linked = false
			*settings = settings.WithIdentities(id)
		}
	}
	return nil
}

// Recovered returns v as the state of a cluster with a new epoch, whose only master is survivor.
// Errors wrap model.ErrRejected.
func (v *View) Recovered(survivor model.MasterID, cluster model.ClusterIdentity, r Rollback) (*Snapshot, error) {
	if m, ok := v.Master(survivor); ok && m.Removed {
		return nil, fmt.Errorf("%w: master %s was removed from the cluster; recover from another master",
			model.ErrRejected, survivor)
	}
	t := beginRollback(v, v, r)
	t.rollBackSchedules(v, nil)
	t.meta.cluster = cluster
	for _, m := range t.masters.collect(nil) {
		if m.ID != survivor && !m.Removed {
			own, _ := t.masters.edit([]byte(m.ID))
			own.Removed, own.ChangeIndex = true, t.index
		}
	}
	t.addAudit(&model.AuditLine{
		Index: t.index, Wall: r.Wall, Principal: principalMaster,
		Action: "recover cluster", Object: string(survivor), Outcome: model.AuditOK,
	})
	t.failUnconfirmedStarts(v, nil)
	return t.finishRollback()
}

// beginRollback starts a transaction on old in which all counters are ahead of both old and now.
func beginRollback(old, now *View, r Rollback) *tx {
	// The gap grows with time, so that two restores of one backup do not produce the same IDs.
	gap := uint64(idGap)
	if last, ok := old.LastEvent(); ok {
		gap += uint64(max(0, r.Wall-last.Wall) / 1000)
	}
	skip := func(a, b int64) int64 { return min(max(a, b)+int64(gap), maxExecutorID) }

	t := begin(old.s, max(old.Index(), now.Index())+gap*indexesPerID, rollbackBatch)
	t.tick, t.wall = max(old.Tick(), now.Tick(), r.Tick), r.Wall
	// A singleton that old does not know may be running. Its lease expires, or it is killed when its
	// worker reconnects.
	singletonsGone := t.tick + r.SingletonLeaseMs + model.DefaultKillGraceMs
	t.meta.nextApp = max(t.meta.nextApp, now.s.meta.nextApp) + gap
	t.meta.lastDriver = max(t.meta.lastDriver, now.s.meta.lastDriver) + gap
	t.meta.droppedEvents = now.s.meta.droppedEvents
	t.meta.lastEvent = max(t.meta.lastEvent, now.s.meta.lastEvent) + gap
	for j := range old.ActiveJobs {
		later, ok := now.Job(j.ID)
		if !ok {
			later = j
		}
		own := t.editJob(j)
		own.NextExecutor = model.ExecutorID(skip(int64(j.NextExecutor), int64(later.NextExecutor)))
		if j.Spec.Policy().Singleton {
			own.UnconfirmedUntil = max(own.UnconfirmedUntil, singletonsGone)
			own.BackoffUntil = max(own.BackoffUntil, singletonsGone)
		}
	}
	return t
}

func (t *tx) finishRollback() (*Snapshot, error) {
	t.makeRoom()
	s := t.commit()
	if err := s.checkInvariants(); err != nil {
		// Not wrapped: ErrBroken would stop a master whose own state is intact.
		return nil, fmt.Errorf("%w: the resulting state is invalid: %s", model.ErrRejected, err.Error())
	}
	return &Snapshot{s: s}, nil
}

func (t *tx) dropTokens(drop func(*model.Token) bool) {
	for _, tok := range t.tokens.collect(nil) {
		if drop(tok) {
			t.removeToken(tok.ID)
		}
	}
}

func (t *tx) replaceAudit(from *state) {
	for key, ok := t.audit.first(); ok; key, ok = t.audit.first() {
		t.dropAudit(key)
	}
	from.audit.walk(nil, func(l *model.AuditLine) bool {
		line := *l
		t.insertAudit(&line)
		return true
	})
}
