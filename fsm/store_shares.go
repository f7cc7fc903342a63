package fsm

import (
	"encoding/binary"
	"slices"
)

// This file implements the accounting of the stores that all users share. See docs/internals/adr/0041-record-sizes.md.

// load is a number of records and their size in bytes.
type load struct {
	records int
	bytes   int64
}

// exceeds reports whether l is above a limit. A field of the limit that is zero allows any amount.
func (l load) exceeds(limit load) bool {
	tooMany := limit.records > 0 && l.records > limit.records
	tooLarge := limit.bytes > 0 && l.bytes > limit.bytes
	return tooMany || tooLarge
}

// ranking says how a store compares owners when all of them together have too much.
type ranking int

const (
	unranked ranking = iota // the store has limits only for each owner
	byRecords
	byBytes
)

// charged is an entry of shares. value leads to the record.
type charged[V any] struct {
	value V
	bytes int64
}

// holding is what one owner has in a store.
type holding struct {
	load
	rankKey string // the owner's key in shares.ranks
}

// shares indexes the records of one store by owner, and chooses which to evict. An owner is an ownerPrefix. Each
// record has an order key, which is unique for its owner: the record with the lowest is evicted first. Every
// operation takes O(log n). Like any index, shares is immutable and derived from the records, so a master that has
// restored a snapshot makes the same choices.
type shares[V any] struct {
	ranking ranking
	total   load
	entries index[charged[V]] // by owner and order key
	owners  index[holding]
	// ranks lists the owners, the one who has the most first. Of two who have the same, the one with the lower
	// order key comes first, so that no name is at a disadvantage.
	ranks index[string]
}

func newShares[V any](r ranking) shares[V] {
	return shares[V]{
		ranking: r, entries: newIndex[charged[V]](), owners: newIndex[holding](), ranks: newIndex[string](),
	}
}

func (s shares[V]) begin() sharesTx[V] {
	return sharesTx[V]{
		ranking: s.ranking, total: s.total,
		entries: s.entries.begin(), owners: s.owners.begin(), ranks: s.ranks.begin(),
	}
}

// sharesTx changes shares within one batch.
type sharesTx[V any] struct {
	ranking ranking
	total   load
	entries indexTx[charged[V]]
	owners  indexTx[holding]
	ranks   indexTx[string]
}

func (s *sharesTx[V]) commit() shares[V] {
	return shares[V]{
		ranking: s.ranking, total: s.total,
		entries: s.entries.commit(), owners: s.owners.commit(), ranks: s.ranks.commit(),
	}
}

func (s *sharesTx[V]) get(owner, order []byte) (charged[V], bool) {
	return s.entries.get(slices.Concat(owner, order))
}

// held returns what an owner has.
func (s *sharesTx[V]) held(owner []byte) load {
	h, _ := s.owners.get(owner)
	return h.load
}

// put adds a record of the given size, or replaces the one with the same keys.
func (s *sharesTx[V]) put(owner, order []byte, value V, size int64) {
	key, added := slices.Concat(owner, order), load{records: 1, bytes: size}
	if old, ok := s.entries.get(key); ok {
		added = load{bytes: size - old.bytes}
	}
	s.entries.put(key, charged[V]{value: value, bytes: size})
	s.add(owner, added)
}

// remove does nothing if there is no such record.
func (s *sharesTx[V]) remove(owner, order []byte) {
	key := slices.Concat(owner, order)
	if old, ok := s.entries.get(key); ok {
		s.entries.remove(key)
		s.add(owner, load{records: -1, bytes: -old.bytes})
	}
}

// add updates the totals and the rank of an owner whose entries have changed.
func (s *sharesTx[V]) add(owner []byte, change load) {
	h, known := s.owners.get(owner)
	if known && s.ranking != unranked {
		s.ranks.remove([]byte(h.rankKey))
	}
	h.records, h.bytes = h.records+change.records, h.bytes+change.bytes
	s.total.records, s.total.bytes = s.total.records+change.records, s.total.bytes+change.bytes
	if h.records == 0 {
		s.owners.remove(owner)
		return
	}
	if s.ranking != unranked {
		amount := h.bytes
		if s.ranking == byRecords {
			amount = int64(h.records)
		}
		order, _, _ := s.first(owner)
		h.rankKey = string(slices.Concat(descendingKey(amount), order, owner))
		s.ranks.put([]byte(h.rankKey), string(owner))
	}
	s.owners.put(owner, h)
}

// descendingKey sorts the highest number first.
func descendingKey(n int64) []byte { return binary.BigEndian.AppendUint64(nil, ^uint64(n)) }

// first returns the record that an owner would lose first, with its order key.
func (s *sharesTx[V]) first(owner []byte) (order []byte, value V, ok bool) {
	s.entries.walkPrefix(owner, func(key string, c charged[V]) bool {
		order, value, ok = []byte(key[len(owner):]), c.value, true
		return false
	})
	return order, value, ok
}

// firstOfLargest returns the first record of the owner who has the most. The store must have a ranking.
func (s *sharesTx[V]) firstOfLargest() (value V, ok bool) {
	if _, owner, found := s.ranks.first(); found {
		_, value, ok = s.first([]byte(owner))
	}
	return value, ok
}

// limitOwner calls evict for an owner's first records until the rest are within a limit. evict must remove the
// record from s, or shrink it.
func (s *sharesTx[V]) limitOwner(owner []byte, limit load, evict func(V)) {
	for s.held(owner).exceeds(limit) {
		_, value, _ := s.first(owner)
		evict(value)
	}
}

// clearOwner is like limitOwner, but evicts all of the owner's records.
func (s *sharesTx[V]) clearOwner(owner []byte, evict func(V)) {
	for _, value, ok := s.first(owner); ok; _, value, ok = s.first(owner) {
		evict(value)
	}
}

// sameShares reports whether two stores charge the same for the same keys, and rank their owners alike.
func sameShares[V any](a shares[V], b *sharesTx[V]) bool {
	sameSize := func(x, y charged[V]) bool { return x.bytes == y.bytes }
	entries, others := a.entries.tree.m, b.entries.now()
	sameEntry := slices.Equal(entries.Keys(), others.Keys()) &&
		slices.EqualFunc(entries.Values(), others.Values(), sameSize)
	sameOwners := sameEntries(a.owners, &b.owners) && sameEntries(a.ranks, &b.ranks)
	return a.total == b.total && sameEntry && sameOwners
}
