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
	// unknown is the value of Missing while this master cannot tell.
	unknown = -1
	// listTimeout is how long another master may take to list a shard or its changes.
	listTimeout = 30 * time.Second
	// copyBatch is the number of objects that a repair writes together.
	copyBatch = 16
)

// peer is how far this master has compared its copy with another master's.
type peer struct {
	cursor  rpc.ArchiveCursor
	pending map[string]uint64 // the shards that are left to compare, with the other master's digests
	// compared is set once this master has had all of the other's objects.
	compared bool
}

// Missing returns how many objects of other masters this one lacked at its last sweep. It returns -1 if
// a master did not respond to that sweep, and while objects are being copied.
func (s *Service) Missing() int64 { return s.missing.Load() }

// updatePeers makes peers the other masters. A master that autopilot has removed stays one while it may have
// the only copy of an object, so that Missing does not become 0 because of its failure.
func (p *pass) updatePeers() error {
	servers, _, err := p.Servers()
	if len(servers) == 0 {
		return cmp.Or(err, model.ErrNoLeader)
	}
	members := map[model.MasterID]bool{}
	for _, server := range servers {
		members[server.ID] = true
		if server.ID != p.ID && p.peers[server.ID] == nil {
			p.peers[server.ID] = &peer{pending: map[string]uint64{}}
		}
	}
	maps.DeleteFunc(p.peers, func(id model.MasterID, other *peer) bool {
		record, registered := p.View().Master(id)
		mayReturn := registered && !record.Removed
		awaited := mayReturn && !other.compared && len(other.pending) > 0
		return !members[id] && !awaited
	})
	return nil
}

// changesOf returns another master's store, and what it has written since the last call.
func (p *pass) changesOf(ctx context.Context, id model.MasterID) (rpc.ObjectStore, rpc.ArchiveChanges, error) {
	from, err := p.Peer(id)
	if err != nil {
		return nil, rpc.ArchiveChanges{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	changes, err := from.ListChanges(ctx, p.peers[id].cursor)
	if err == nil {
		p.peers[id].cursor = changes.Next
	}
	return from, changes, err
}

// followWriters records the other masters' writes to a shared store as if they were this master's.
func (p *pass) followWriters(ctx context.Context) error {
	failure := p.updatePeers()
	for id := range p.peers {
		_, changes, err := p.changesOf(ctx, id)
		failure = errors.Join(failure, err)
		if changes.Restarted {
			p.nextScan = time.Time{}
			continue
		}
		for shard := range changes.Shards {
			p.index.recordWrite(shard)
		}
	}
	return failure
}

// repair copies the objects that this master lacks from all others, and sets Missing.
func (p *pass) repair(ctx context.Context) error {
	failure := p.updatePeers()
	failed := map[object]error{}
	for _, id := range slices.Sorted(maps.Keys(p.peers)) {
		if err := p.repairFrom(ctx, id, failed); err != nil {
			p.missing.Store(unknown) // the next master may take long
			failure = errors.Join(failure, fmt.Errorf("master %s: %w", id, err))
		}
	}
	if failure != nil || p.lostObjects() {
		p.missing.Store(unknown)
		return failure
	}
	p.missing.Store(int64(len(failed)))
	return anyError(failed)
}

// lostObjects reports whether this master may have lost objects since it compared its copy with another's.
func (p *pass) lostObjects() bool {
	for _, other := range p.peers {
		if other.cursor.Epoch == "" { // see scan
			return true
		}
	}
	return p.corrupt.Load()
}

// repairFrom compares the shards that another master has changed, and copies what this one lacks. It adds
// the objects that it cannot read to failed.
func (p *pass) repairFrom(ctx context.Context, id model.MasterID, failed map[object]error) error {
	from, changes, err := p.changesOf(ctx, id)
	if err != nil {
		return err
	}
	other := p.peers[id]
	maps.Copy(other.pending, changes.Shards)
	maps.DeleteFunc(other.pending, func(shard string, digest uint64) bool {
		return digest != 0 && digest == p.index.inventory.shards[shard].digest
	})
	for _, shard := range newestFirst(other.pending) {
		limited, cancel := context.WithTimeout(ctx, listTimeout)
		names, err := from.ListObjects(limited, shard)
		cancel()
		if err != nil {
			return err
		}
		complete, err := p.copyShard(ctx, from, shard, names, failed)
		if err != nil {
			return err
		}
		if complete {
			delete(other.pending, shard)
		}
	}
	if len(other.pending) == 0 {
		other.compared = true
		other.pending = map[string]uint64{} // frees the memory of a full comparison
	}
	return p.trimAfterCopies(ctx, 0)
}

// newestFirst orders shards so that a master with too little room copies few logs that it then deletes.
func newestFirst[V any](shards map[string]V) []string {
	return slices.SortedFunc(maps.Keys(shards), func(a, b string) int { return cmp.Compare(b, a) })
}

// copyShard copies those of another master's names that this one lacks and would keep. complete is false
// if it has added an object to failed.
func (p *pass) copyShard(
	ctx context.Context, from rpc.ObjectStore, shard string, names []string, failed map[object]error,
) (complete bool, err error) {
	wanted, err := p.lacking(ctx, shard, names)
	if err != nil {
		return false, err
	}
	complete = true
	for batch := range slices.Chunk(wanted, copyBatch) {
		p.missing.Store(unknown)
		var copies []wire.ArchiveObject
		for _, o := range batch {
			data, err := getObject(ctx, from, o)
			if err != nil {
				failed[o], complete = err, false
				continue
			}
			delete(failed, o)
			copies = append(copies, wire.ArchiveObject{Name: o.String(), Data: data})
			p.copied += o.charge()
		}
		if err := p.put(ctx, copies); err != nil {
			return false, err
		}
	}
	return complete, p.trimAfterCopies(ctx, sweepBytes)
}

// lacking returns the objects among names that this master does not have and would keep.
func (p *pass) lacking(ctx context.Context, shard string, names []string) ([]object, error) {
	own, err := p.store.ListObjects(ctx, shard)
	if err != nil {
		return nil, err
	}
	slices.Sort(own)
	names = slices.DeleteFunc(names, func(name string) bool {
		_, have := slices.BinarySearch(own, name)
		return have
	})
	if len(names) == 0 {
		return nil, nil
	}
	var wanted []object
	for _, e := range p.keep(parseNames(slices.Concat(own, names))) {
		_, have := slices.BinarySearch(own, e.String())
		lost, overQuota := p.evicted[e.account()]
		tooOld := overQuota && byValue(e, lost) <= 0
		if !have && !tooOld {
			wanted = append(wanted, e.object)
		}
	}
	return wanted, nil
}

// trimAfterCopies trims if more than bytes were copied since the last trim.
func (p *pass) trimAfterCopies(ctx context.Context, bytes int64) error {
	if p.copied-p.trimmedAt <= bytes {
		return nil
	}
	return p.trim(ctx)
}

func anyError(failed map[object]error) error {
	for _, err := range failed {
		return fmt.Errorf("cannot read %d objects: %w", len(failed), err)
	}
	return nil
}
