package fsm

import (
	"strings"
	"sync"
)

// entry is a table record. It is immutable once its batch commits; later batches copy it on write.
type entry[T any] struct {
	rec   *T
	sum   Hash   // hash of the record's mutable part
	fixed Hash   // hash of its immutable part
	batch uint64 // the batch that made the entry and may still change rec
	gone  bool   // deleted by that same batch
}

// table is an immutable map from keys to records, in key order.
type table[T any] struct {
	tree *tree[*entry[T]]
	n    int
}

func newTable[T any]() table[T] { return table[T]{tree: newTree[*entry[T]]()} }

func (t table[T]) get(key []byte) (*T, bool) {
	e, ok := t.tree.get(key)
	if !ok {
		return nil, false
	}
	return e.rec, true
}

// walk visits the records whose keys begin with prefix, in key order, until
// visit returns false.
func (t table[T]) walk(prefix []byte, visit func(*T) bool) {
	t.tree.walkPrefix(prefix, func(_ string, e *entry[T]) bool { return visit(e.rec) })
}

// begin starts changing the table in tx. clone may be nil if records are never edited.
func (t table[T]) begin(tx *tx, clone func(*T) *T, hash func(*T) Hash) tableTx[T] {
	return tableTx[T]{base: t, n: t.n, batch: tx.batch, total: &tx.hash, clone: clone, hash: hash}
}

// tableTx changes a table within one batch.
type tableTx[T any] struct {
	base  table[T]
	own   *ordered[*entry[T]] // nil until the first write
	n     int
	batch uint64
	dirty []*entry[T]
	total *Hash
	clone func(*T) *T
	hash  func(*T) Hash
	// reindex, if set, maintains derived data. It is called with -1 for the old version of a
	// modified or removed record, and with 1 for the new version on commit.
	reindex func(rec *T, by int)
}

// now returns the table including uncommitted changes. The result is read-only.
func (t *tableTx[T]) now() *ordered[*entry[T]] {
	if t.own != nil {
		return t.own
	}
	return t.base.tree.m
}

func (t *tableTx[T]) writer() *ordered[*entry[T]] {
	if t.own == nil {
		t.own = t.base.tree.edit()
	}
	return t.own
}

// get returns the record for reading only.
func (t *tableTx[T]) get(key []byte) (*T, bool) {
	e, ok := t.now().Get(string(key))
	if !ok {
		return nil, false
	}
	return e.rec, true
}

// edit returns a record that this batch may change, and whether this is the
// first change in the batch. The key must be present.
func (t *tableTx[T]) edit(key []byte) (*T, bool) {
	e, ok := t.now().Get(string(key))
	if !ok {
		return nil, false
	}
	if e.batch == t.batch {
		return e.rec, false
	}
	own := &entry[T]{rec: t.clone(e.rec), sum: e.sum, fixed: e.fixed, batch: t.batch}
	t.writer().Set(string(key), own)
	t.dirty = append(t.dirty, own)
	if t.reindex != nil {
		t.reindex(e.rec, -1)
	}
	return own.rec, true
}

// insert adds a record under a new key. It uses Load, which skips the search for ascending keys.
func (t *tableTx[T]) insert(key []byte, rec *T) *entry[T] {
	own := &entry[T]{rec: rec, batch: t.batch}
	t.writer().Load(string(key), own)
	t.dirty = append(t.dirty, own)
	t.n++
	return own
}

// fix sets the hash of the part of a writable record that commit does not hash again.
func (t *tableTx[T]) fix(e *entry[T], sum Hash) {
	t.total.sub(e.fixed)
	e.fixed = sum
	t.total.add(sum)
}

// remove deletes a record that is present.
func (t *tableTx[T]) remove(key []byte) {
	e, ok := t.writer().Delete(string(key))
	if !ok {
		return
	}
	t.n--
	t.total.sub(e.sum)
	t.total.sub(e.fixed)
	if e.batch == t.batch {
		e.gone = true
	} else if t.reindex != nil {
		t.reindex(e.rec, -1)
	}
}

// walk visits the records whose keys begin with prefix, in key order, until
// visit returns false. The table must not be changed meanwhile.
func (t *tableTx[T]) walk(prefix []byte, visit func(*T) bool) {
	walkPrefix(t.now(), prefix, func(_ string, e *entry[T]) bool { return visit(e.rec) })
}

// collect returns the records whose keys begin with prefix. Unlike walk, it lets the caller modify
// the table while iterating.
func (t *tableTx[T]) collect(prefix []byte) []*T {
	var out []*T
	t.walk(prefix, func(rec *T) bool {
		out = append(out, rec)
		return true
	})
	return out
}

// first returns the lowest key.
func (t *tableTx[T]) first() ([]byte, bool) {
	key, _, ok := t.now().Min()
	return []byte(key), ok
}

// commit hashes what has changed and returns the new table.
func (t *tableTx[T]) commit() table[T] {
	if t.own == nil {
		return t.base
	}
	for _, e := range t.dirty {
		if e.gone {
			continue
		}
		sum := t.hash(e.rec)
		t.total.sub(e.sum)
		t.total.add(sum)
		e.sum = sum
		if t.reindex != nil {
			t.reindex(e.rec, 1)
		}
	}
	return table[T]{tree: &tree[*entry[T]]{m: t.own}, n: t.n}
}

// index is an immutable ordered map that is derived from the tables: it is
// not hashed and not written to snapshots.
type index[V any] struct {
	tree *tree[V]
	n    int
}

func newIndex[V any]() index[V] { return index[V]{tree: newTree[V]()} }

func (x index[V]) begin() indexTx[V] { return indexTx[V]{base: x, n: x.n} }

// indexTx changes an index within one batch.
type indexTx[V any] struct {
	base index[V]
	own  *ordered[V] // nil until the first write
	n    int
}

func (x *indexTx[V]) now() *ordered[V] {
	if x.own != nil {
		return x.own
	}
	return x.base.tree.m
}

func (x *indexTx[V]) writer() *ordered[V] {
	if x.own == nil {
		x.own = x.base.tree.edit()
	}
	return x.own
}

func (x *indexTx[V]) get(key []byte) (V, bool) { return x.now().Get(string(key)) }

func (x *indexTx[V]) put(key []byte, v V) {
	if _, had := x.writer().Set(string(key), v); !had {
		x.n++
	}
}

// append is put for a key that is higher than all others.
func (x *indexTx[V]) append(key []byte, v V) {
	x.writer().Load(string(key), v)
	x.n++
}

func (x *indexTx[V]) remove(key []byte) {
	if _, had := x.writer().Delete(string(key)); had {
		x.n--
	}
}

// setIf puts an entry if present is set, and otherwise removes it. It leaves an entry alone that is already there,
// because a write copies nodes even if it changes nothing.
func (x *indexTx[V]) setIf(present bool, key []byte, v V) {
	switch _, indexed := x.get(key); {
	case present && !indexed:
		x.put(key, v)
	case !present && indexed:
		x.remove(key)
	}
}

// walkPrefix visits the keys that begin with prefix, in order, until visit
// returns false. The index must not be changed meanwhile.
func (x *indexTx[V]) walkPrefix(prefix []byte, visit func(key string, v V) bool) {
	walkPrefix(x.now(), prefix, visit)
}

// first returns the value with the lowest key.
func (x *indexTx[V]) first() ([]byte, V, bool) {
	key, v, ok := x.now().Min()
	return []byte(key), v, ok
}

func (x *indexTx[V]) commit() index[V] {
	if x.own == nil {
		return x.base
	}
	return index[V]{tree: &tree[V]{m: x.own}, n: x.n}
}

// treeDegree is the B-tree degree. Nodes are small because each log entry copies one node per level
// of every table it writes.
const treeDegree = 12

// tree is an immutable ordered map that is safe for concurrent reads. Copies share nodes until they
// are written.
type tree[V any] struct {
	copying sync.Mutex // Map.Copy writes to a field of the original that readers do not use
	m       *ordered[V]
}

func newTree[V any]() *tree[V] { return &tree[V]{m: newOrdered[V](treeDegree)} }

// edit returns a writable copy for use by one goroutine.
func (t *tree[V]) edit() *ordered[V] {
	t.copying.Lock()
	defer t.copying.Unlock()
	return t.m.Copy()
}

func (t *tree[V]) get(key []byte) (V, bool) { return t.m.Get(string(key)) }

// walk visits all keys in order until visit returns false.
func (t *tree[V]) walk(visit func(key string, v V) bool) { t.m.Scan(visit) }

// reverse visits all keys, the highest first, until visit returns false.
func (t *tree[V]) reverse(visit func(key string, v V) bool) { t.m.Reverse(visit) }

// walkPrefix visits the keys that begin with prefix, in order, until visit
// returns false.
func (t *tree[V]) walkPrefix(prefix []byte, visit func(key string, v V) bool) {
	walkPrefix(t.m, prefix, visit)
}

func walkPrefix[V any](m *ordered[V], prefix []byte, visit func(key string, v V) bool) {
	p := string(prefix)
	m.Ascend(p, func(key string, v V) bool { return strings.HasPrefix(key, p) && visit(key, v) })
}
