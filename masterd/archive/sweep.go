package archive

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
)

const (
	// passTimeout bounds a pass, including its wait for the previous one.
	passTimeout = 30 * time.Minute
	// scanInterval is how often a sweep lists all shards, to find changes that no master has reported.
	scanInterval = 24 * time.Hour
)

var errVolumeTooSmall = errors.New("its volume is too small for the users' quotas, so logs are deleted early")

// passState is what one pass leaves for the next.
type passState struct {
	nextScan time.Time // the zero value makes the next sweep scan
	peers    map[model.MasterID]*peerProgress
	// newestDeleted has the newest object that each quota group has lost for exceeding its limit. A repair
	// copies nothing that is as old. It would otherwise copy back what another master has not deleted yet.
	newestDeleted map[quotaGroup]keptObject
}

// pass is one sweep or one evacuation.
type pass struct {
	*Service
	*passState
	policy policy
	// volumeTooSmall is set once the capacity has left an owner less than the quota.
	volumeTooSmall bool
	// removeErr is the last failure to delete. It does not end the pass, so that one file cannot stop expiry.
	removeErr error
	// copiedSinceLimitCheck is how much the pass has copied from other masters since it last enforced the limits.
	copiedSinceLimitCheck int64
}

// runPass waits until no other pass is running, and then runs work as a new pass.
func (s *Service) runPass(ctx context.Context, work func(context.Context, *pass) error) error {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	select {
	case state := <-s.passLock:
		defer func() { s.passLock <- state }()
		return work(ctx, &pass{Service: s, passState: state, policy: s.currentPolicy(ctx)})
	case <-ctx.Done():
		return ctx.Err()
	}
}

// currentPolicy returns the retention rules as of now. If this master cannot catch up with the leader, the
// policy expires nothing, because a stale replica may not know that a silent process is still running.
func (s *Service) currentPolicy(ctx context.Context) policy {
	now := time.Now()
	expiryCutoffMs := now.Add(-s.Config.Retention).UnixMilli()
	if err := s.CatchUp(ctx); err != nil {
		expiryCutoffMs = math.MinInt64
	}
	view := s.View()
	return policy{
		tails:          tailBytesToKeep(),
		expiryCutoffMs: expiryCutoffMs,
		quota:          cmp.Or(s.Config.UserQuotaMiB<<20, math.MaxInt64), // a setting of 0 means unlimited
		ranUntilMs: func(ref model.ExecutorRef) int64 {
			process, recorded := view.Executor(ref)
			switch {
			case !recorded:
				return 0
			case process.State.Terminal():
				return process.EndedWall
			}
			return now.UnixMilli()
		},
	}
}

// sweep runs one sweep of this master's store. Its error becomes the cause of the alarm; see Problem.
func (s *Service) sweep(ctx context.Context) error {
	return s.runPass(ctx, func(ctx context.Context, p *pass) error {
		if s.sharesStore() {
			return p.sweepSharedStore(ctx)
		}
		return p.sweepPrivateStore(ctx)
	})
}

// sweepPrivateStore deletes what the policy does not keep, and then copies what only other masters have.
// Deletion looks only at this master's store, so a chunk is never dropped in favor of one that is elsewhere.
func (p *pass) sweepPrivateStore(ctx context.Context) error {
	if err := p.enforceLimits(ctx); err != nil {
		p.missingObjects.Store(missingUnknown)
		return err
	}
	// Another master's failure is no fault of this store, so it raises no alarm here.
	// It shows in the gauge of missing objects.
	if err := p.repair(ctx); err != nil {
		p.Log.Debug("failed to copy archived logs from other masters", "err", err)
	}
	return p.nonFatalErr()
}

// sweepSharedStore deletes what the policy does not keep, if this master is the leader. A standby drops its
// inventory instead, because it does not see the leader's deletions. It scans the store if it is elected.
func (p *pass) sweepSharedStore(ctx context.Context) error {
	if !p.Leading() {
		p.index.setInventory(nil, p.index.latestSequence())
		p.storedBytes.Store(0)
		return nil
	}
	if err := p.recordStandbyWrites(ctx); err != nil { // a later sweep or scan finds their writes
		p.Log.Debug("failed to ask other masters for their writes to the log archive", "err", err)
	}
	if err := p.enforceLimits(ctx); err != nil {
		return err
	}
	return p.nonFatalErr()
}

// nonFatalErr returns a problem that did not stop the sweep but needs an operator, or nil.
func (p *pass) nonFatalErr() error {
	if p.removeErr != nil {
		return p.removeErr
	}
	if p.volumeTooSmall {
		return errVolumeTooSmall
	}
	return nil
}

// enforceLimits deletes everything that this master's store should not hold, in two steps. It first brings
// the inventory up to date, which deletes the expired and redundant objects in each shard that it lists. The
// inventory then shows which quota groups exceed their part of the quota or of the store's capacity, and
// those lose their oldest objects.
func (p *pass) enforceLimits(ctx context.Context) error {
	p.copiedSinceLimitCheck = 0
	var err error
	if p.needsScan(ctx) {
		err = p.rebuildInventory(ctx)
	} else {
		err = p.updateInventory(ctx)
	}
	if err != nil {
		return err
	}

	inv := p.index.inventory
	capacity := p.store.capacity(ctx, inv.bytes)
	excess, volumeTooSmall := p.policy.bytesOverLimit(inv.chargedBytes, capacity)
	if volumeTooSmall {
		p.volumeTooSmall = true
	}
	if err := p.deleteExcess(ctx, excess); err != nil {
		return err
	}
	p.storedBytes.Store(inv.bytes)
	return nil
}

// needsScan reports whether the inventory must be rebuilt from a listing of the whole store, because it is
// wrong, absent or a day old. It resets foundCorrupt, so the caller must scan if the result is true.
func (p *pass) needsScan(ctx context.Context) bool {
	foundCorrupt := p.foundCorrupt.Swap(false)
	return foundCorrupt || p.index.inventory == nil || time.Now().After(p.nextScan) || p.storeLooksErased(ctx)
}

// storeLooksErased lists one arbitrary shard that the inventory knows, and reports whether its objects are
// gone. That is a cheap way to notice that the store was erased or its volume is not mounted.
func (p *pass) storeLooksErased(ctx context.Context) bool {
	for shard := range p.index.inventory.shards {
		objects, _ := p.listOwnShard(ctx, shard) // an error causes a scan, which reports it
		return len(objects) == 0
	}
	return false
}

// rebuildInventory scans the whole store, deletes the obsolete objects, and summarizes the others in a new
// inventory. It holds the names of only one shard at a time, because a store can have millions.
func (p *pass) rebuildInventory(ctx context.Context) error {
	p.nextScan = time.Time{} // if this scan fails, the next sweep repeats it
	// The scan may miss the writes that arrive while it runs, so their shards must stay stale.
	sequence := p.index.latestSequence()
	inv := newInventory()
	err := p.store.scan(ctx, func(shard string, names []string) {
		inv.set(shard, p.deleteObsolete(ctx, parseNames(names)))
	})
	if err != nil {
		return err
	}
	p.index.setInventory(inv, sequence)
	p.nextScan = time.Now().Add(scanInterval)

	// A private store may have lost objects since the last repair, so the next one starts from scratch.
	if !p.sharesStore() {
		clear(p.newestDeleted)
		for _, peer := range p.peers {
			peer.requireFullComparison()
		}
	}
	return nil
}

// updateInventory is the cheap alternative to rebuildInventory. It lists only the shards that were written
// to since the last sweep, and those whose summaries show that an object has expired.
func (p *pass) updateInventory(ctx context.Context) error {
	shards, sequence := p.index.staleShards()
	for shard, sum := range p.index.inventory.shards {
		if p.policy.hasExpired(sum.earliestActiveMs) {
			shards[shard] = true
		}
	}
	if err := p.refreshShards(ctx, shards); err != nil {
		return err
	}
	p.index.setInventory(p.index.inventory, sequence)
	return nil
}

// refreshShards lists each shard, deletes its obsolete objects, and replaces its summary in the inventory.
func (p *pass) refreshShards(ctx context.Context, shards map[string]bool) error {
	for shard := range shards {
		objects, err := p.listOwnShard(ctx, shard)
		if err != nil {
			return err
		}
		p.index.setSummary(shard, p.deleteObsolete(ctx, objects))
	}
	return nil
}

// listOwnShard returns the objects that this master's store has in a shard.
func (p *pass) listOwnShard(ctx context.Context, shard string) ([]object, error) {
	names, err := p.store.ListObjects(ctx, shard)
	return parseNames(names), err
}

// deleteObsolete takes all objects of one shard, and deletes those that are expired, redundant or too far
// from the end of their stream; see policy.worthKeeping. It returns the summary of the others.
func (p *pass) deleteObsolete(ctx context.Context, objects []object) summary {
	kept := p.policy.worthKeeping(objects)
	sum := summarize(kept)
	if len(kept) == len(objects) {
		return sum
	}
	isKept := map[object]bool{}
	for _, o := range kept {
		isKept[o.object] = true
	}
	var obsolete []string
	for _, o := range objects {
		if !isKept[o] {
			obsolete = append(obsolete, o.String())
		}
	}
	if err := p.store.remove(ctx, obsolete); err != nil {
		p.removeErr = err
		sum.earliestActiveMs = math.MinInt64 // the shard looks expired, so the next sweep lists it and tries again
	}
	return sum
}

// deleteExcess deletes the oldest objects of each quota group, until it has lost the given number of bytes.
//
// It chooses the objects of all quota groups before it deletes any. An object's class depends on its distance
// from the end of its stream, so a deletion could move other objects to another quota group.
func (p *pass) deleteExcess(ctx context.Context, excess map[quotaGroup]int64) error {
	var names []string
	changedShards := map[string]bool{}
	for group, bytes := range excess {
		oldest, err := p.findOldest(ctx, group, bytes)
		if err != nil {
			return err
		}
		for _, o := range oldest {
			names = append(names, o.String())
			changedShards[o.shard()] = true
			p.newestDeleted[group] = o // they are sorted, so the newest stays
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names) // so that the store sees each shard's names together, and can remove an emptied shard
	if err := p.store.remove(ctx, names); err != nil {
		p.removeErr = err
	}
	return p.refreshShards(ctx, changedShards)
}

// findOldest returns the oldest objects of a quota group that together count for at least bytes, oldest
// first. To list few shards, it begins with the shard that has the oldest object. It stops when it has enough,
// and even the oldest object of the next shard is newer than all that it has chosen.
func (p *pass) findOldest(ctx context.Context, group quotaGroup, bytes int64) ([]keptObject, error) {
	var chosen []keptObject // sorted once foundBytes has reached bytes
	var foundBytes int64
	for _, next := range p.index.inventory.shardsOldestFirst(group) {
		if foundBytes >= bytes && next.oldestMs > chosen[len(chosen)-1].ageFromMs {
			break
		}
		objects, err := p.listOwnShard(ctx, next.shard)
		if err != nil {
			return nil, err
		}
		for _, o := range p.policy.worthKeeping(objects) {
			if o.class == group.class { // a shard has only one owner
				chosen = append(chosen, o)
				foundBytes += o.chargedBytes()
			}
		}
		if foundBytes >= bytes {
			chosen = takeOldest(chosen, bytes)
		}
	}
	return takeOldest(chosen, bytes), nil
}
