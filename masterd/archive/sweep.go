package archive

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const (
	checkInterval = 10 * time.Second
	// A sweep starts after sweepInterval, or after sweepBytes were written.
	sweepInterval = 5 * time.Minute
	sweepBytes    = 256 << 20
	sweepTimeout  = 30 * time.Minute
	// sweepPause is the least pause after a sweep, as a multiple of its duration, up to sweepInterval.
	sweepPause = 10
	// scanInterval is how often a sweep lists all shards, to find changes that no master has reported.
	scanInterval = 24 * time.Hour
	// probeName is the object that tests whether the store accepts writes.
	probeName = ".hearth-probe"
)

var errFull = errors.New("its volume is too small for the users' quotas, so logs are deleted early")

// Run checks the store, expires logs and copies those that this master lacks, until ctx is canceled.
func (s *Service) Run(ctx context.Context) error {
	defer s.stop()
	var earliest, next time.Time
	var swept role
	for retry.Sleep(ctx, checkInterval) == nil {
		began := time.Now()
		due := !began.Before(next)
		if s.needsProbe(due) {
			_ = s.put(ctx, []wire.ArchiveObject{{Name: probeName, Data: []byte("ok\n")}}) // raises or clears the alarm
		}
		current := s.role()
		urgent := current != swept || s.written.Load() > sweepBytes || s.Missing() != 0 || s.Problem() != nil
		wanted := due || urgent
		if !wanted || began.Before(earliest) {
			continue
		}
		s.written.Store(0)
		swept = current
		err := s.sweep(ctx)
		s.sweepErr.Store(&err)
		earliest = time.Now().Add(min(sweepPause*time.Since(began), sweepInterval))
		next = time.Now().Add(sweepInterval)
	}
	return nil
}

// role is what a sweep depends on in Raft.
type role struct {
	configuration uint64 // its log index; a new member may have logs that this master lacks
	sweepsShared  bool
}

func (s *Service) role() role {
	_, configuration, _ := s.Servers() // a sweep reports the error
	return role{configuration, s.shared() && s.Leading()}
}

// needsProbe reports whether to test the store with a write. A failing store is tested at every check.
// A private one is not tested before its first write, which creates its directory.
func (s *Service) needsProbe(sweepDue bool) bool {
	lastWrite := s.writeErr.Load()
	failing := lastWrite != nil && *lastWrite != nil
	inUse := s.shared() || lastWrite != nil
	return failing || (inUse && sweepDue)
}

// Problem returns the cause of api.AlarmLogArchive, or nil. It never blocks.
func (s *Service) Problem() error {
	for _, err := range []*error{s.writeErr.Load(), s.sweepErr.Load()} {
		if err != nil && *err != nil {
			return *err
		}
	}
	if time.Since(time.UnixMilli(s.refusedAt.Load())) < checkInterval {
		return errOverloaded
	}
	return nil
}

// Bytes returns the size of the archive at the last sweep. Only the leader sweeps a shared store.
func (s *Service) Bytes() int64 { return s.bytes.Load() }

// sweepState is what a pass leaves for the next one.
type sweepState struct {
	nextScan time.Time
	peers    map[model.MasterID]*peer
	// evicted has the most valuable entry that each account has lost. Repairs do not copy it back.
	evicted map[account]entry
}

// pass is a sweep or an evacuation. Only one runs at a time.
type pass struct {
	*Service
	*sweepState
	policy
	full      bool  // the budget has displaced logs that the quota allows
	removeErr error // the last failure to delete, which does not end the pass
	copied    int64 // the charge of the objects that it has copied
	trimmedAt int64 // copied at the last trim
}

// inPass waits for the pass that is running, and then runs work.
func (s *Service) inPass(ctx context.Context, work func(context.Context, *pass) error) error {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	select {
	case state := <-s.state:
		defer func() { s.state <- state }()
		return work(ctx, &pass{Service: s, sweepState: state, policy: s.currentPolicy(ctx)})
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Service) currentPolicy(ctx context.Context) policy {
	now := time.Now()
	expiredMs := now.Add(-s.Config.Retention).UnixMilli()
	if s.CatchUp(ctx) != nil {
		expiredMs = math.MinInt64 // a stale replica does not know which processes run
	}
	v := s.View()
	return policy{
		ArchiveLimits: s.limits(), expiredMs: expiredMs, quota: cmp.Or(s.Config.UserQuotaMiB<<20, math.MaxInt64),
		ranUntilMs: func(ref model.ExecutorRef) int64 {
			e, recorded := v.Executor(ref)
			switch {
			case !recorded:
				return 0
			case e.State.Terminal():
				return e.EndedWall
			}
			return now.UnixMilli()
		},
	}
}

// sweep judges this master's copy by itself, so it never deletes a chunk for one that only others have.
func (s *Service) sweep(ctx context.Context) error {
	return s.inPass(ctx, func(ctx context.Context, p *pass) error {
		if !s.shared() {
			return p.sweepOwnCopy(ctx)
		}
		return p.sweepSharedStore(ctx)
	})
}

func (p *pass) sweepOwnCopy(ctx context.Context) error {
	if err := p.trim(ctx); err != nil {
		p.missing.Store(unknown)
		return err
	}
	if err := p.repair(ctx); err != nil { // Missing shows it
		p.Log.Debug("failed to copy archived logs from other masters", "err", err)
	}
	return p.result()
}

func (p *pass) sweepSharedStore(ctx context.Context) error {
	if !p.Leading() {
		_, sequence := p.index.unsettled()
		p.index.settle(nil, sequence)
		p.bytes.Store(0)
		return nil
	}
	if err := p.followWriters(ctx); err != nil { // the next sweep or scan finds their writes
		p.Log.Debug("failed to ask other masters for their writes to the log archive", "err", err)
	}
	if err := p.trim(ctx); err != nil {
		return err
	}
	return p.result()
}

// result is the error of a sweep that has run to its end.
func (p *pass) result() error {
	if p.removeErr == nil && p.full {
		return errFull
	}
	return p.removeErr
}

// trim updates the inventory, and deletes what has expired or exceeds a quota or the budget.
func (p *pass) trim(ctx context.Context) error {
	p.trimmedAt = p.copied
	update := p.refresh
	if p.needsScan(ctx) {
		update = p.scan
	}
	if err := update(ctx); err != nil {
		return err
	}
	v := p.index.inventory
	excess, full := p.excess(v.used, p.store.budget(ctx, v.bytes))
	p.full = p.full || full
	if err := p.evict(ctx, excess); err != nil {
		return err
	}
	p.bytes.Store(v.bytes)
	return nil
}

// needsScan reports whether the inventory is absent, old or wrong.
func (p *pass) needsScan(ctx context.Context) bool {
	corrupt := p.corrupt.Swap(false)
	return corrupt || p.index.inventory == nil || time.Now().After(p.nextScan) || p.emptied(ctx)
}

// emptied lists any one shard, to notice that the store was erased or is not mounted.
func (p *pass) emptied(ctx context.Context) bool {
	for shard := range p.index.inventory.shards {
		objects, _ := p.objectsIn(ctx, shard) // the scan reports a failure
		return len(objects) == 0
	}
	return false
}

// scan builds a new inventory. It holds the names of one shard at a time.
func (p *pass) scan(ctx context.Context) error {
	p.nextScan = time.Time{} // in case it fails
	_, sequence := p.index.unsettled()
	v := newInventory()
	err := p.store.scan(ctx, func(shard string, names []string) {
		v.set(shard, p.prune(ctx, parseNames(names)))
	})
	if err != nil {
		return err
	}
	p.index.settle(v, sequence)
	p.nextScan = time.Now().Add(scanInterval)
	if !p.shared() { // this master may have lost objects that it had compared before
		clear(p.evicted)
		for _, other := range p.peers {
			other.cursor.Epoch = ""
		}
	}
	return nil
}

// refresh updates the summaries of the shards that were written to, or in which something has expired.
func (p *pass) refresh(ctx context.Context) error {
	shards, sequence := p.index.unsettled()
	for shard, sum := range p.index.inventory.shards {
		if sum.activeMs <= p.expiredMs {
			shards[shard] = true
		}
	}
	if err := p.resummarize(ctx, shards); err != nil {
		return err
	}
	p.index.settle(p.index.inventory, sequence)
	return nil
}

func (p *pass) resummarize(ctx context.Context, shards map[string]bool) error {
	for shard := range shards {
		objects, err := p.objectsIn(ctx, shard)
		if err != nil {
			return err
		}
		p.index.set(shard, p.prune(ctx, objects))
	}
	return nil
}

func (p *pass) objectsIn(ctx context.Context, shard string) ([]object, error) {
	names, err := p.store.ListObjects(ctx, shard)
	return parseNames(names), err
}

// prune deletes the objects of a shard that the policy does not keep, and summarizes the others.
func (p *pass) prune(ctx context.Context, objects []object) summary {
	entries := p.keep(objects)
	sum := summarize(entries)
	if len(entries) == len(objects) {
		return sum
	}
	kept := map[object]bool{}
	for _, e := range entries {
		kept[e.object] = true
	}
	var unwanted []string
	for _, o := range objects {
		if !kept[o] {
			unwanted = append(unwanted, o.String())
		}
	}
	if err := p.store.remove(ctx, unwanted); err != nil {
		p.removeErr = err
		sum.activeMs = math.MinInt64 // the next sweep tries again
	}
	return sum
}

// evict deletes the excess of each account. It first chooses all victims, because the deletion of a log's
// end changes the class of what precedes it.
func (p *pass) evict(ctx context.Context, excess map[account]int64) error {
	var names []string
	shards := map[string]bool{}
	for a, bytes := range excess {
		victims, err := p.victims(ctx, a, bytes)
		if err != nil {
			return err
		}
		for _, e := range victims {
			names = append(names, e.String())
			shards[e.shard()] = true
			p.evicted[a] = e // the last is the most valuable
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	if err := p.store.remove(ctx, names); err != nil {
		p.removeErr = err
	}
	return p.resummarize(ctx, shards)
}

// victims returns the least valuable bytes of an account. It lists the account's shards, oldest first,
// until the next one has only newer entries than it needs.
func (p *pass) victims(ctx context.Context, a account, bytes int64) ([]entry, error) {
	var victims []entry
	var found int64
	for _, next := range p.index.inventory.oldestFirst(a) {
		if found >= bytes && next.rankMs > victims[len(victims)-1].rankMs {
			break
		}
		objects, err := p.objectsIn(ctx, next.shard)
		if err != nil {
			return nil, err
		}
		for _, e := range p.keep(objects) {
			if e.class == a.class {
				victims = append(victims, e)
				found += e.charge()
			}
		}
		if found >= bytes {
			victims = leastValuable(victims, bytes)
		}
	}
	return leastValuable(victims, bytes), nil
}
