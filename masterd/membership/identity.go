package membership

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
)

// Files in a master's data directory.
const (
	IdentityFile = datadir.MasterIdentity
	LockFile     = "lock"
)

// ErrInvalidIdentity means that IdentityFile is corrupt or incomplete. The repair depends on the caller.
var ErrInvalidIdentity = errors.New("invalid master identity")

// Promise is a master's durable commitment to join only the cluster that From bootstraps.
type Promise struct {
	From    model.MasterID        `json:"from"`
	Cluster model.ClusterIdentity `json:"cluster"`
	Members []model.MasterID      `json:"members"`
}

// identityRecord is the content of identity.json.
type identityRecord struct {
	ID      model.MasterID        `json:"id"`
	Cluster model.ClusterIdentity `json:"cluster"`
	Promise *Promise              `json:"promise,omitempty"`
	// NewerEpoch is the highest epoch seen on a peer. The master is fenced while it exceeds its own.
	NewerEpoch uint64 `json:"newer_epoch,omitempty"`
	// RemovedInEpoch is the epoch in which this master learned of its removal, or 0. A recovery on
	// this master starts a later one.
	RemovedInEpoch uint64 `json:"removed_in_epoch,omitempty"`
	// Seed derives the Ed25519 key that authenticates this master to its peers.
	Seed []byte `json:"seed"`
	// FeatureLevel is the highest level that the Raft log may use. It is absent at level 1.
	FeatureLevel uint32 `json:"feature_level,omitempty"`
}

// Identity holds a master's ID, signing key and cluster membership. It is safe for concurrent use.
// Changes are durable before a method returns.
type Identity struct {
	path string
	lock *datadir.Lock

	key ed25519.PrivateKey // immutable after OpenIdentity

	mu     sync.Mutex
	rec    identityRecord
	fenced chan struct{} // closed when Check first sees a newer epoch
}

// OpenIdentity locks the data directory and loads or creates the identity. It fails if another
// process holds the lock.
func OpenIdentity(dir string) (*Identity, error) {
	if err := datadir.CheckDaemon(dir, "master"); err != nil {
		return nil, err
	}
	if err := datadir.Claim(dir); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err := datadir.TryLock(filepath.Join(dir, LockFile))
	if errors.Is(err, datadir.ErrLocked) {
		return nil, fmt.Errorf("data directory %s is in use by %s: stop it, or give each master its own --data-dir",
			dir, proc.FileHolder(filepath.Join(dir, LockFile)))
	}
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	id := &Identity{path: filepath.Join(dir, IdentityFile), lock: lock, fenced: make(chan struct{})}
	if err := id.load(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return id, nil
}

func (i *Identity) load() error {
	err := statefile.Read(i.path, &i.rec)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		i.rec = identityRecord{ID: model.MasterID("master-" + randomHex(6))}
		return i.makeKey()
	case errors.Is(err, statefile.ErrCorrupt):
		return fmt.Errorf("%w: %w", ErrInvalidIdentity, err)
	case err != nil:
		return fmt.Errorf("master identity: %w", err)
	case i.rec.FeatureLevel > fsm.MaxFeatureLevel:
		return fmt.Errorf("%s: the cluster uses feature level %d, but this version supports up to %d; "+
			"a finalized upgrade cannot be rolled back, so run the newer version of Hearth",
			i.path, i.rec.FeatureLevel, fsm.MaxFeatureLevel)
	case i.rec.ID == "" || len(i.rec.Seed) != ed25519.SeedSize:
		return fmt.Errorf("%w: %s must hold a master ID and a %d-byte seed",
			ErrInvalidIdentity, i.path, ed25519.SeedSize)
	}
	i.key = ed25519.NewKeyFromSeed(i.rec.Seed)
	return nil
}

// makeKey generates and persists the signing key.
func (i *Identity) makeKey() error {
	i.rec.Seed = make([]byte, ed25519.SeedSize)
	_, _ = rand.Read(i.rec.Seed) // crypto/rand.Read never fails (Go 1.24)
	i.key = ed25519.NewKeyFromSeed(i.rec.Seed)
	return i.saveLocked()
}

// PublicKey returns the value for model.Master.Key.
func (i *Identity) PublicKey() string { return string(i.key.Public().(ed25519.PublicKey)) }

// Sign signs with this master's key.
func (i *Identity) Sign(statement []byte) []byte { return ed25519.Sign(i.key, statement) }

func (i *Identity) saveLocked() error {
	if err := statefile.Write(i.path, i.rec); err != nil {
		return fmt.Errorf("write identity: %w", err)
	}
	return nil
}

// ID returns the master's ID.
func (i *Identity) ID() model.MasterID {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.rec.ID
}

// Current returns the joined cluster, or else the promised one, or else the zero value.
func (i *Identity) Current() model.ClusterIdentity {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.rec.Cluster.IsZero() && i.rec.Promise != nil {
		return i.rec.Promise.Cluster
	}
	return i.rec.Cluster
}

// Joined returns the cluster this master belongs to, or the zero value before it has joined.
func (i *Identity) Joined() model.ClusterIdentity {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.rec.Cluster
}

// Promised returns the current promise, or nil.
func (i *Identity) Promised() *Promise {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.rec.Promise
}

// Check rejects an authenticated master of a different cluster or epoch. A newer epoch means that
// the cluster was recovered without this master, which is then fenced for good.
func (i *Identity) Check(peer model.ClusterIdentity, _ model.MasterID) error {
	local := i.Current()
	if local.IsZero() || peer.ID != local.ID || peer.Epoch <= local.Epoch {
		return local.Accepts(peer)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.rec.NewerEpoch > local.Epoch {
		return i.fencedLocked()
	}
	i.rec.NewerEpoch = peer.Epoch
	defer close(i.fenced)
	return errors.Join(i.fencedLocked(), i.saveLocked())
}

// Fenced returns a channel that is closed when this master learns of a newer epoch.
func (i *Identity) Fenced() <-chan struct{} { return i.fenced }

// Err returns an error if this master is fenced and must not run.
func (i *Identity) Err() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.fencedLocked()
}

func (i *Identity) fencedLocked() error {
	if i.rec.NewerEpoch <= i.rec.Cluster.Epoch {
		return nil
	}
	return fmt.Errorf("%w: this master is in epoch %d, but the cluster was recovered without it and is in epoch %d; "+
		"to rejoin, move %s aside and restart the master, "+
		"or, if the recovery was a mistake, run `hearth operator recover` on it",
		model.ErrStaleEpoch, i.rec.Cluster.Epoch, i.rec.NewerEpoch, filepath.Dir(i.path))
}

// Removed reports whether MarkRemoved was called in the current epoch.
func (i *Identity) Removed() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.rec.RemovedInEpoch != 0 && i.rec.RemovedInEpoch == i.rec.Cluster.Epoch
}

// MarkRemoved records that this master was removed from its cluster.
func (i *Identity) MarkRemoved() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.rec.RemovedInEpoch = i.rec.Cluster.Epoch
	return i.saveLocked()
}

// NextEpoch returns c with an epoch above any that this master has seen.
func (i *Identity) NextEpoch(c model.ClusterIdentity) model.ClusterIdentity {
	i.mu.Lock()
	defer i.mu.Unlock()
	c.Epoch = max(c.Epoch, i.rec.Cluster.Epoch, i.rec.NewerEpoch) + 1
	c.EpochID = NewCluster().EpochID
	return c
}

// errPromiseChanged means that a concurrent request replaced the promise first.
var errPromiseChanged = errors.New("the bootstrap promise changed concurrently")

// SwapPromise persists p if old, a result of Promised, is still current. Of two
// concurrent proposers only one succeeds. Repeating a promise writes nothing.
func (i *Identity) SwapPromise(old *Promise, p Promise) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.rec.Promise != old {
		return errPromiseChanged
	}
	if old != nil && old.From == p.From && old.Cluster == p.Cluster && slices.Equal(old.Members, p.Members) {
		return nil
	}
	i.rec.Promise = &p
	if err := i.saveLocked(); err != nil {
		i.rec.Promise = old
		return err
	}
	return nil
}

// Join persists the cluster identity. It fails if the master belongs to a different cluster.
func (i *Identity) Join(c model.ClusterIdentity) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.rec.Cluster == c {
		return nil
	}
	if err := i.rec.Cluster.Accepts(c); err != nil {
		return err
	}
	i.rec.Cluster = c
	i.rec.Promise = nil
	return i.saveLocked()
}

// FeatureLevel returns the level that a binary must support to open this data directory.
func (i *Identity) FeatureLevel() uint32 {
	i.mu.Lock()
	defer i.mu.Unlock()
	return max(i.rec.FeatureLevel, fsm.BaseFeatureLevel)
}

// RequireFeatureLevel makes binaries that do not support level refuse this data directory. Call it
// before the Raft log or a snapshot can use that level. It never lowers the level.
func (i *Identity) RequireFeatureLevel(level uint32) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	old := i.rec.FeatureLevel
	if level <= max(old, fsm.BaseFeatureLevel) {
		return nil
	}
	i.rec.FeatureLevel = level
	if err := i.saveLocked(); err != nil {
		i.rec.FeatureLevel = old
		return err
	}
	return nil
}

// ExcludeBaseLevel makes the versions that support only fsm.BaseFeatureLevel refuse this data directory. It does not
// raise the level of the cluster.
func (i *Identity) ExcludeBaseLevel() error { return i.RequireFeatureLevel(fsm.FeatureLevel2) }

// Close unlocks the data directory.
func (i *Identity) Close() error { return i.lock.Close() }

// randomHex returns n random bytes in hexadecimal.
func randomHex(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // crypto/rand.Read never fails (Go 1.24)
	return hex.EncodeToString(b)
}

// NewCluster generates a random cluster identity.
func NewCluster() model.ClusterIdentity {
	var b [8]byte
	_, _ = rand.Read(b[:])
	return model.ClusterIdentity{ID: "hearth-" + randomHex(8), Epoch: 1, EpochID: binary.BigEndian.Uint64(b[:])}
}
