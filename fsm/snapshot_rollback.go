package fsm

import (
	"fmt"
	"math"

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
// Errors wrap model.ErrRejected.
func (v *View) Restored(backup *View, r Rollback) (*Snapshot, error) {
	if backup.Cluster().ID != v.Cluster().ID {
		if err := checkEarlySignIns(v, backup); err != nil {
			return nil, err
		}
	}
	now := v.s
	if need := backup.FeatureLevel(); need > v.FeatureLevel() {
		return nil, fmt.Errorf("%w: this restore needs feature level %d, but the cluster is at level %d; "+
			"upgrade all masters, "+
			"then run `hearth operator upgrade finalize`", model.ErrRejected, need, v.FeatureLevel())
	}
	t := beginRollback(backup, v, r)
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
	switch origin := backup.Cluster().ID; origin {
	case now.meta.cluster.ID, now.meta.predecessor:
		t.meta.predecessor = now.meta.predecessor
		settings.Groups, settings.Identities = nil, nil // removed members and users must not return
		t.replaceAudit(now)
		t.dropTokens(func(*model.Token) bool { return true }) // revoked tokens must not return
	default:
		t.meta.predecessor = origin
		t.dropTokens(func(tok *model.Token) bool {
			_, current := now.tokens.get([]byte(tok.ID))
			expired := tok.ExpiresWall != 0 && tok.ExpiresWall <= r.Wall
			return current || expired
		})
	}
	t.mergeSecrets(v, backup)
	settings = settings.WithGroupsOf(v.Settings())
	for _, id := range v.Settings().Identities {
		if _, inBackup := settings.IdentityOf(id.Issuer, id.Subject); id.Linked || !inBackup {
			settings = settings.WithIdentities(id)
		}
	}
	if res, ok := checkSettings(&settings); !ok {
		return nil, fmt.Errorf("%w: cannot add this cluster's groups to the backup: %w", model.ErrRejected, res.Err())
	}
	t.meta.settings = &settings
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
	return t.finishRollback()
}

// mergeSecrets keeps every change that users have made in this cluster. The other secrets follow the newest backup
// of the predecessor, because an operator cannot create them again, unlike tokens and groups.
//
// Only the first such backup brings tokens and groups, so those may include people who have left since. A later backup
// therefore brings no secret of a group, or of a user whom only one of the clusters has removed.
func (t *tx) mergeSecrets(now, backup *View) {
	again, seen := t.meta.predecessor == now.Predecessor(), uint64(0)
	if again {
		seen = now.s.meta.predecessorIndex
	}
	newer := backup.Cluster().ID == t.meta.predecessor && backup.Index() > seen
	t.meta.predecessorIndex = seen
	if newer {
		t.meta.predecessorIndex = backup.Index()
	}
	followsBackup := func(s *model.StoredSecret) bool {
		sameOwner := s.Group() == "" && now.Generation(s.Owner) == backup.Generation(s.Owner)
		if again {
			return newer && sameOwner
		}
		return newer
	}
	put := func(s model.StoredSecret, inherited bool) {
		s.Inherited = inherited
		t.putSecret(&s)
	}
	for s := range backup.Secrets {
		_, exists := now.Secret(s.Owner, s.Name)
		// One that an earlier restore has brought, and that is missing now, was deleted here.
		deletedHere := !exists && s.CreateIndex <= seen
		if followsBackup(s) && !deletedHere {
			put(*s, true)
		} else {
			t.secrets.remove(secretKey(s.Owner, s.Name))
		}
	}
	for s := range now.Secrets {
		if inherited := s.Inherited && again; !inherited || !followsBackup(s) {
			put(*s, inherited)
		}
	}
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
