package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// This file keeps two names from getting the same model.AllocatedUID. That UID is a short hash, so somebody who
// chooses their own name can search for one that collides with a colleague's, and a worker knows only the users who
// have run on it. A name therefore claims its UID with its first token, link or authenticated job. The claim outlasts
// the user's removal and every restore, because files on shared storage keep their owner.

func uidKey(user string) []byte { return numKey(uint64(model.AllocatedUID(user))) } //nolint:gosec // it is positive

// checkUID refuses a name whose UID another name has claimed.
func (t *tx) checkUID(user string) error {
	holder, claimed := t.uids.get(uidKey(user))
	if claimed && *holder != user {
		return reject(model.RejectNameTaken, "the name %s would get the same Unix UID as %s, who is or was a user, "+
			"so each could read the other's files: choose another name", user, *holder)
	}
	return nil
}

// claimUID records a name that has passed checkUID.
func (t *tx) claimUID(user string) {
	key := uidKey(user)
	if _, claimed := t.uids.get(key); !claimed && !t.meta.early {
		t.uids.insert(key, &user)
	}
}

// keepUIDsOf adds the claims of now to a restored backup. Errors wrap model.ErrRejected.
func (t *tx) keepUIDsOf(now *View) (err error) {
	now.s.uids.walk(nil, func(user *string) bool {
		holder, claimed := t.uids.get(uidKey(*user))
		if claimed && *holder != *user {
			err = fmt.Errorf("%w: this cluster's user %s has the same Unix UID as the snapshot's user %s: %s",
				model.ErrRejected, *user, *holder, startAgain)
			return false
		}
		t.claimUID(*user)
		return true
	})
	return err
}

func uidRecord(user *string) *replogv1.SnapshotRecord {
	return &replogv1.SnapshotRecord{Kind: &replogv1.SnapshotRecord_UidHolder{UidHolder: *user}}
}

func (b *builder) addUID(user string) error {
	if _, ok := b.t.uids.get(uidKey(user)); ok {
		return fmt.Errorf("UID of %q %w", user, errTwice)
	}
	b.t.claimUID(user)
	return nil
}
