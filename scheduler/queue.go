package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// queue buckets unmet executor demand by resource request. If the first waiter in a bucket does not
// fit, a pass skips the whole bucket.
type queue struct {
	claims map[model.JobID]*claim
	sizes  map[sizeKey]*bucket
	// groups holds the groups that have demand. byQueue and byUser select the fields of their keys.
	groups          map[model.Tenant]*group
	byQueue, byUser bool
	// byTenant is set if each tenant has its own buckets, so that its limits apply to a whole bucket.
	byTenant bool

	mark uint64 // generation, incremented by each full read
	now  []want // scratch for set
}

// claim is an application with unmet demand.
type claim struct {
	app       *model.Job
	wants     []want // by ascending profile
	left      int    // cores that it may still get; math.MaxInt = no limit
	cores     int    // of its live executors and holds
	inBackoff bool   // in backoff, and therefore in no bucket
	// skipped, excluded and scopes are valid in pass number asked; see pass.skipped.
	asked    uint64
	skipped  bool
	excluded map[model.WorkerID]bool
	scopes   scopes
	mark     uint64 // queue generation at the last update
}

// want returns the demand for a profile, or nil.
func (c *claim) want(profile int) *want {
	for i := range c.wants {
		if c.wants[i].profile == profile {
			return &c.wants[i]
		}
	}
	return nil
}

// took records an executor placed in this pass.
func (c *claim) took(profile, cores int) {
	if c.left != math.MaxInt {
		c.left -= cores
	}
	c.cores += cores
	w := c.want(profile)
	w.live++
	w.unmetCores -= cores
}

// want is the demand of a profile that is below its target.
type want struct {
	profile      int
	live, wanted int
	unmetCores   int // see model.UnmetCores; an elastic profile goes by this, and not by wanted
	bucket       *bucket
}

// sizeKey identifies a bucket: a tenant plus everything that determines which workers fit.
type sizeKey struct {
	cores     int
	memoryMiB int64
	resources string
	require   string // labels
	tenant    model.Tenant
	spark     bool   // only under model.PolicyFair; see group.sharing
	gang      uint64 // application number for a gang, which gets its own bucket
}

// bucket holds the waiters with the same sizeKey in FIFO order.
type bucket struct {
	waiting []waiter
	pos     int // next waiter to visit in this pass
	group   *group
	size    sizeKey // without the gang
}

// waiter is a bucket entry. Waiters are ordered by application number, then profile ID.
type waiter struct {
	number  uint64
	profile int
	claim   *claim
}

func (w waiter) compare(o waiter) int {
	return cmp.Or(cmp.Compare(w.number, o.number), cmp.Compare(w.profile, o.profile))
}

func newQueue(s model.Settings) *queue {
	fair := s.Policy == model.PolicyFair
	return &queue{
		byQueue: fair || len(s.Queues) > 0, byUser: fair, byTenant: needsScopes(&s),
		claims: make(map[model.JobID]*claim), sizes: make(map[sizeKey]*bucket), groups: make(map[model.Tenant]*group),
	}
}

func (q *queue) sizeOf(a *model.Job, profile int, p *model.Profile) sizeKey {
	k := sizeKey{
		cores: p.Cores, memoryMiB: p.MemoryMiB,
		resources: joined(p.Resources), require: joined(a.Spec.Require),
	}
	if p.Elastic() {
		k.cores, k.memoryMiB = p.MinCores, p.Smallest().MemoryMiB
	}
	k.spark = q.byUser && a.IsSparkApp()
	if q.byTenant {
		k.tenant = a.Tenant()
	}
	if profile == model.ProfileDefault && a.Spec.MinExecutors > 1 {
		k.gang = a.Number
	}
	return k
}

// joined encodes a map as a canonical string.
func joined[V any](m map[string]V) string {
	if len(m) == 0 {
		return ""
	}
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&b, "%q=%q,", name, fmt.Sprint(m[name]))
	}
	return b.String()
}

// wanting returns the profiles that are below target and fit in left cores, sorted by ID. The
// result is valid until the next call.
func (q *queue) wanting(a *model.Job, left int) []want {
	out := q.now[:0]
	for id, p := range a.Profiles {
		if left < p.FewestCores() || model.StartsOnHolds(a, id) {
			continue
		}
		if live, wanted := a.Live[id]+model.HoldCount(a, id), model.Wanted(a, id); live < wanted {
			out = append(out, want{
				profile: id, live: live, wanted: wanted,
				unmetCores: model.UnmetCores(a, id), bucket: q.bucket(a, id, &p),
			})
		}
	}
	if len(out) > 1 {
		slices.SortFunc(out, func(a, b want) int { return cmp.Compare(a.profile, b.profile) })
	}
	q.now = out
	return out
}

func (q *queue) bucket(a *model.Job, profile int, p *model.Profile) *bucket {
	key := q.sizeOf(a, profile, p)
	l := q.sizes[key]
	if l == nil {
		l = &bucket{group: q.group(key.tenant), size: key}
		l.size.gang = 0
		q.sizes[key] = l
	}
	return l
}

// set updates an application's demand. A blocked application is kept out of the buckets. blocked is
// called only if there is demand.
func (q *queue) set(a *model.Job, left int, blocked func() bool) {
	wants := q.wanting(a, left)
	inBackoff := len(wants) > 0 && blocked()
	c := q.claims[a.ID]
	if c != nil && c.inBackoff == inBackoff && slices.EqualFunc(c.wants, wants, func(x, y want) bool {
		return x.profile == y.profile && x.bucket == y.bucket
	}) {
		copy(c.wants, wants) // bucket positions are unchanged
		c.app, c.left, c.cores, c.mark = a, left, model.CoresWithHolds(a), q.mark
		return
	}
	q.remove(a.ID)
	if len(wants) == 0 {
		return
	}
	c = &claim{
		app: a, wants: slices.Clone(wants), left: left, cores: model.CoresWithHolds(a),
		inBackoff: inBackoff, mark: q.mark,
	}
	q.claims[a.ID] = c
	if !inBackoff {
		q.enter(c)
	}
}

func (q *queue) enter(c *claim) {
	for _, w := range c.wants {
		e := waiter{c.app.Number, w.profile, c}
		l := w.bucket
		if n := len(l.waiting); n == 0 || l.waiting[n-1].compare(e) < 0 {
			l.waiting = append(l.waiting, e) // the newest application comes last
			continue
		}
		i, _ := slices.BinarySearchFunc(l.waiting, e, waiter.compare)
		l.waiting = slices.Insert(l.waiting, i, e)
	}
}

// remove deletes an application if it is queued.
func (q *queue) remove(id model.JobID) {
	c := q.claims[id]
	if c == nil {
		return
	}
	delete(q.claims, id)
	if !c.inBackoff {
		q.leave(c)
	}
}

// sweep removes the claims that were not updated in the current generation.
func (q *queue) sweep() {
	for id, c := range q.claims {
		if c.mark != q.mark {
			q.remove(id)
		}
	}
}

func (q *queue) leave(c *claim) {
	for _, w := range c.wants {
		l := w.bucket
		i, found := slices.BinarySearchFunc(l.waiting, waiter{c.app.Number, w.profile, c}, waiter.compare)
		switch {
		case !found:
			panic(fmt.Sprintf("scheduler: application %s is missing from its bucket", c.app.ID))
		case i == 0: // common case: avoid shifting the slice
			l.waiting[0] = waiter{}
			l.waiting = l.waiting[1:]
		default:
			l.waiting = slices.Delete(l.waiting, i, i+1)
		}
	}
}

func (l *bucket) front() waiter { return l.waiting[l.pos] }
