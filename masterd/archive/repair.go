package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/wire"
)

const (
	// missingUnknown is the value of Missing while this master cannot tell what it lacks.
	missingUnknown = -1
	// listTimeout is how long another master may take to list a shard or its changes.
	listTimeout = 30 * time.Second
	// copiesPerWrite is the number of copied objects that are written, and synced, together.
	copiesPerWrite = 16
)

// peerProgress is how far this master has compared its store with that of one other master, its peer.
type peerProgress struct {
	// cursor marks the last write that the peer has reported.
	cursor rpc.ArchiveCursor
	// pendingShards has the shards that are left to compare, with the peer's digest of each.
	pendingShards map[string]uint64
	// everCaughtUp is set once this master has had all of the peer's objects.
	everCaughtUp bool
}

// requireFullComparison makes the peer report all of its shards next time, as it does for an unknown cursor.
func (peer *peerProgress) requireFullComparison() { peer.cursor.Epoch = "" }

// awaitsFullComparison reports whether the peer has yet to report all of its shards.
func (peer *peerProgress) awaitsFullComparison() bool { return peer.cursor.Epoch == "" }

// unreadableObjects has the objects that a pass failed to fetch from another master, each with its error.
type unreadableObjects map[object]error

// err returns an error with their number and one of the causes, or nil if there are none.
func (u unreadableObjects) err() error {
	for _, err := range u {
		return fmt.Errorf("cannot read %d objects: %w", len(u), err)
	}
	return nil
}

// Missing returns how many objects of other masters this one lacked at its last sweep. It returns -1 if
// a master did not respond to that sweep, and while objects are being copied.
func (s *Service) Missing() int64 { return s.missingObjects.Load() }

// updatePeers adds the masters that have joined Raft to p.peers, and drops those that have left it.
func (p *pass) updatePeers() error {
	servers, _, err := p.Servers()
	if len(servers) == 0 {
		return cmp.Or(err, model.ErrNoLeader)
	}
	inRaft := map[model.MasterID]bool{}
	for _, server := range servers {
		inRaft[server.ID] = true
		if server.ID != p.ID && p.peers[server.ID] == nil {
			p.peers[server.ID] = &peerProgress{pendingShards: map[string]uint64{}}
		}
	}
	for id := range p.peers {
		if !inRaft[id] && !p.awaitsReturnOf(id) {
			delete(p.peers, id)
		}
	}
	return nil
}

// awaitsReturnOf reports whether to keep a peer that has left Raft. Autopilot removes a master that fails,
// but it may come back unless an operator has removed it too. If it failed before this master had copied its
// logs, it may have the only copies, and Missing must not drop to 0 just because it is gone.
func (p *pass) awaitsReturnOf(id model.MasterID) bool {
	record, registered := p.View().Master(id)
	mayReturn := registered && !record.Removed
	peer := p.peers[id]
	firstCopyUnfinished := !peer.everCaughtUp && len(peer.pendingShards) > 0
	return mayReturn && firstCopyUnfinished
}

// fetchChanges asks another master which shards it has written to since the last call. It also returns that
// master's store, from which the caller can copy them.
func (p *pass) fetchChanges(ctx context.Context, id model.MasterID) (rpc.ObjectStore, rpc.ArchiveChanges, error) {
	source, err := p.Peer(id)
	if err != nil {
		return nil, rpc.ArchiveChanges{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	changes, err := source.ListChanges(ctx, p.peers[id].cursor)
	if err == nil {
		p.peers[id].cursor = changes.Next
	}
	return source, changes, err
}

// recordStandbyWrites asks the standbys which shards of the shared store they have written to, and marks
// those as changed. Every master writes to a shared store, but only the leader sweeps it.
func (p *pass) recordStandbyWrites(ctx context.Context) error {
	failures := p.updatePeers()
	for id := range p.peers {
		_, changes, err := p.fetchChanges(ctx, id)
		failures = errors.Join(failures, err)
		if changes.Restarted {
			p.nextScan = time.Time{} // the standby has forgotten its writes, so only a scan can find them
			continue
		}
		for shard := range changes.Shards {
			p.index.recordWrite(shard)
		}
	}
	return failures
}

// repair copies the objects that this master lacks from all other masters, and sets Missing. Operators rely
// on a 0 there before they replace the next master, so any doubt makes it unknown.
func (p *pass) repair(ctx context.Context) error {
	failures := p.updatePeers()
	unreadable := unreadableObjects{}
	for _, id := range slices.Sorted(maps.Keys(p.peers)) {
		if err := p.repairFrom(ctx, id, unreadable); err != nil {
			p.missingObjects.Store(missingUnknown) // already now, because the next master may take long
			failures = errors.Join(failures, fmt.Errorf("master %s: %w", id, err))
		}
	}
	if failures != nil || p.comparisonIsOutdated() {
		p.missingObjects.Store(missingUnknown)
		return failures
	}
	p.missingObjects.Store(int64(len(unreadable)))
	return unreadable.err()
}

// comparisonIsOutdated reports whether this master may have lost objects while the repair was running. Either
// a scan has rebuilt the inventory after some peer was compared, or a read has deleted a corrupt object.
func (p *pass) comparisonIsOutdated() bool {
	for _, peer := range p.peers {
		if peer.awaitsFullComparison() {
			return true
		}
	}
	return p.foundCorrupt.Load()
}

// repairFrom copies what this master lacks from one other master. It looks only at the shards which that
// master has written to, and lists only those whose digests differ. An object that it cannot fetch goes into
// unreadable, and its shard stays pending for the next repair.
func (p *pass) repairFrom(ctx context.Context, id model.MasterID, unreadable unreadableObjects) error {
	source, changes, err := p.fetchChanges(ctx, id)
	if err != nil {
		return err
	}
	peer := p.peers[id]
	maps.Copy(peer.pendingShards, changes.Shards)
	for shard, digest := range peer.pendingShards {
		identical := digest != unknownDigest && digest == p.index.inventory.shards[shard].digest
		if identical {
			delete(peer.pendingShards, shard)
		}
	}

	for _, shard := range newestShardsFirst(peer.pendingShards) {
		listCtx, cancel := context.WithTimeout(ctx, listTimeout)
		names, err := source.ListObjects(listCtx, shard)
		cancel()
		if err != nil {
			return err
		}
		complete, err := p.copyShard(ctx, source, shard, names, unreadable)
		if err != nil {
			return err
		}
		if complete {
			delete(peer.pendingShards, shard)
		}
	}
	if len(peer.pendingShards) == 0 {
		peer.everCaughtUp = true
		peer.pendingShards = map[string]uint64{} // an emptied map would keep the memory of a full comparison
	}
	return p.enforceLimitsIfCopied(ctx)
}

// newestShardsFirst returns the keys of shards in descending order. An ID contains the time of submission, so
// recent work comes first among drivers, and then among applications. A master with too little room thus
// copies few logs that it must then delete.
func newestShardsFirst[V any](shards map[string]V) []string {
	return slices.SortedFunc(maps.Keys(shards), func(a, b string) int { return cmp.Compare(b, a) })
}

// copyShard copies objects of one shard from another master. sourceNames is that master's listing of the
// shard. An object that cannot be fetched goes into unreadable and makes complete false, but the others are
// still copied. An error means that this master's own store has failed.
func (p *pass) copyShard(
	ctx context.Context, source rpc.ObjectStore, shard string, sourceNames []string, unreadable unreadableObjects,
) (complete bool, err error) {
	wanted, err := p.objectsToCopy(ctx, shard, sourceNames)
	if err != nil {
		return false, err
	}
	complete = true
	for batch := range slices.Chunk(wanted, copiesPerWrite) {
		p.missingObjects.Store(missingUnknown) // this master lacks objects that the last repair did not count
		var copies []wire.ArchiveObject
		for _, o := range batch {
			data, err := fetchObject(ctx, source, o)
			if err != nil {
				unreadable[o] = err
				complete = false
				continue
			}
			delete(unreadable, o) // in case another master has failed to provide it
			copies = append(copies, wire.ArchiveObject{Name: o.String(), Data: data})
			p.copiedSinceLimitCheck += o.chargedBytes()
		}
		if err := p.writeToStore(ctx, copies); err != nil {
			return false, err
		}
	}
	// The first copy of a large archive could otherwise fill the volume before anything is deleted.
	if p.copiedSinceLimitCheck > earlySweepBytes {
		return complete, p.enforceLimits(ctx)
	}
	return complete, nil
}

// objectsToCopy returns the objects in another master's listing of a shard that this master lacks. It omits
// those that its next sweep would delete again. It overwrites sourceNames.
func (p *pass) objectsToCopy(ctx context.Context, shard string, sourceNames []string) ([]object, error) {
	ownNames, err := p.store.ListObjects(ctx, shard)
	if err != nil {
		return nil, err
	}
	slices.Sort(ownNames)
	have := func(name string) bool {
		_, found := slices.BinarySearch(ownNames, name)
		return found
	}
	lacking := slices.DeleteFunc(sourceNames, have)
	if len(lacking) == 0 {
		return nil, nil
	}

	// Apply the policy to the shard as it would be after the copy: a chunk here may cover one there.
	merged := parseNames(slices.Concat(ownNames, lacking))
	var wanted []object
	for _, o := range p.policy.worthKeeping(merged) {
		newestDeleted, wasOverLimit := p.newestDeleted[o.quotaGroup()]
		tooOld := wasOverLimit && compareAge(o, newestDeleted) <= 0
		if !have(o.String()) && !tooOld {
			wanted = append(wanted, o.object)
		}
	}
	return wanted, nil
}

// enforceLimitsIfCopied enforces the limits again if the pass has copied anything since it last did.
func (p *pass) enforceLimitsIfCopied(ctx context.Context) error {
	if p.copiedSinceLimitCheck <= 0 {
		return nil
	}
	return p.enforceLimits(ctx)
}
