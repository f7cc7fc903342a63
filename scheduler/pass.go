package scheduler

import (
	"math"

	"github.com/hearthd/hearth/model"
)

// pass is the state of one scheduling pass.
type pass struct {
	ix       *Index
	view     View
	opt      Options
	placed   []model.Placement
	gangs    uint32 // placed so far
	users    map[string]int
	reserved reservation
}

// run serves waiters in order until capacity or demand is exhausted.
func (ps *pass) run() {
	for ps.ix.pool.Len() > 0 || ps.reserved.app != "" {
		g, shared := ps.ix.queue.next()
		if g == nil {
			return
		}
		w := g.head()
		if ps.held(w.claim) {
			g.skip()
			continue
		}
		var did outcome
		if shared || len(g.plan.shares) > 0 || ps.gangNeeds(w) > 0 {
			did = ps.turn(g, w)
		} else {
			did = ps.serve(g, w)
		}
		switch did {
		case passOver:
			return
		case servedBucket:
			g.drop() // free capacity only shrinks during a pass
		case served:
			g.skip()
		case servedOne:
		}
	}
}

// outcome is the result of serving a waiter.
type outcome int

const (
	served       outcome = iota // the waiter is done for this pass
	servedBucket                // the waiter's whole bucket is done for this pass
	servedOne                   // the waiter got one executor or gang and may be served again
	passOver
)

// held reports whether the application must be skipped in this pass. If not, it also reads c.excluded.
func (ps *pass) held(c *claim) bool {
	if c.asked == ps.ix.passes {
		return c.held
	}
	c.asked = ps.ix.passes
	if c.held = ps.opt.AppHeld != nil && ps.opt.AppHeld(c.app.ID); !c.held {
		c.excluded = ps.view.Excluded(c.app)
	}
	return c.held
}

// serve places as much of a waiter's demand as fits.
func (ps *pass) serve(g *group, w waiter) outcome {
	d, did, ok := ps.demand(g, w)
	if !ok {
		return did
	}
	room := math.MaxInt
	if ps.opt.MaxPlacements > 0 {
		room = ps.opt.MaxPlacements - len(ps.placed)
	}
	shares, did := ps.assign(&d, w, room, 0)
	if len(shares) == 0 {
		return did
	}
	now := &ps.ix.pool.now
	if len(ps.placed) > 0 && (now.cut || now.started > room) {
		return passOver
	}
	ps.ix.apps = append(ps.ix.apps, w.claim.app.ID)
	for _, s := range shares {
		share := ps.ix.pool.share(&d, s)
		for range share.Executors {
			if !ps.place(g, w, &d, &share, 0) {
				break // unreachable: assign applies the same fit check
			}
		}
		ps.ix.pool.reindex(share.at)
	}
	if ps.opt.MaxPlacements > 0 && (now.cut || len(ps.placed) >= ps.opt.MaxPlacements) {
		return passOver
	}
	return served
}

// turn places one executor for a waiter, or the rest of its gang. The first turn computes a full
// assignment, as serve does. Later turns consume it, skipping capacity taken in the meantime, and
// recompute it when it runs out.
func (ps *pass) turn(g *group, w waiter) outcome {
	if ps.opt.MaxPlacements > 0 && len(ps.placed) >= ps.opt.MaxPlacements {
		return passOver
	}
	for len(g.plan.shares) > 0 {
		if ps.placeNext(g, w, 0) {
			return servedOne
		}
	}
	d, did, ok := ps.demand(g, w)
	if !ok {
		return did
	}
	need := ps.gangNeeds(w)
	if need > 0 && ps.reserved.app == w.claim.app.ID {
		ps.lend()
		defer ps.retake()
	}
	shares, did := ps.assign(&d, w, math.MaxInt, need)
	if len(shares) == 0 {
		return did
	}
	ps.ix.apps = append(ps.ix.apps, w.claim.app.ID)
	g.plan.demand = d
	for _, s := range shares {
		g.plan.shares = append(g.plan.shares, ps.ix.pool.share(&d, s))
	}
	if need == 0 {
		ps.placeNext(g, w, 0)
		return servedOne
	}
	ps.gangs++
	for range need {
		ps.placeNext(g, w, ps.gangs)
	}
	return servedOne
}

// placeNext places the next executor of the group's plan. If that no longer fits, it discards the
// share and returns false.
func (ps *pass) placeNext(g *group, w waiter, gang uint32) bool {
	share := &g.plan.shares[0]
	ok := false
	if share.Cores <= ps.coresLeft(g, w.claim) {
		ok = ps.place(g, w, &g.plan.demand, share, gang)
		ps.ix.pool.reindex(share.at)
	}
	if share.Executors--; share.Executors == 0 || !ok {
		g.plan.shares = g.plan.shares[1:]
	}
	return ok
}

// assign selects workers for d. It returns no shares if fewer than need executors fit. did is
// meaningful only if there are no shares.
func (ps *pass) assign(d *Demand, w waiter, room, need int) (shares []share, did outcome) {
	shares, fits := ps.ix.pool.assign(d, room, w.claim.excluded, ps.opt.WorkerBlocked)
	if fits && need > ps.ix.pool.now.started && d.oneEach() && !d.SpreadOut {
		// Consolidation may have put all cores into too few executors for the gang.
		spread := *d
		spread.SpreadOut, spread.Wanted = true, d.Live+need
		return ps.assign(&spread, w, room, need)
	}
	switch {
	case !fits:
		did = servedBucket
	case need > ps.ix.pool.now.started:
		shares, did = nil, served
	}
	return shares, did
}

// demand returns the waiter's current demand. If a limit or the target allows no more executors, it
// returns false and the outcome.
func (ps *pass) demand(g *group, w waiter) (d Demand, did outcome, ok bool) {
	c := w.claim
	d = Demand{
		Profile: c.app.Profiles[w.profile], CoresLeft: ps.coresLeft(g, c), SpreadOut: ps.ix.settings.SpreadOutApps,
		Require: c.app.Spec.Require, Prefer: c.app.Spec.Prefer,
	}
	if len(d.Prefer) == 0 {
		d.Prefer = nil
	}
	if t := c.want(w.profile); t != nil {
		d.Live, d.Wanted = t.live, t.wanted
	}
	switch {
	case g.left() < d.step():
		return d, servedBucket, false // the queue cap applies to the whole bucket
	case d.CoresLeft < d.step(), d.Live >= d.Wanted:
		return d, served, false
	}
	return d, served, true
}

// coresLeft returns the cores remaining under the application, queue and user limits.
func (ps *pass) coresLeft(g *group, c *claim) int {
	left := min(c.left, g.left())
	if most := ps.ix.settings.UserCores; most > 0 {
		left = min(left, most-ps.userCores(c.app))
	}
	return left
}

// userCores returns the cores held by the application's user, including this pass's placements.
func (ps *pass) userCores(a *model.App) int {
	user := model.AppUser(a)
	n, known := ps.users[user]
	if !known {
		if ps.users == nil {
			ps.users = make(map[string]int)
		}
		n = ps.view.Held(model.UserAccount(user)).Cores
		ps.users[user] = n
	}
	return n
}

func (ps *pass) gangNeeds(w waiter) int {
	size := w.claim.app.Spec.MinExecutors
	if size <= 1 || w.profile != model.ProfileDefault {
		return 0
	}
	t := w.claim.want(w.profile)
	return max(min(size, t.wanted)-t.live, 0)
}

// place charges one executor to the pool and records its placement. gang is 0 outside a gang.
func (ps *pass) place(g *group, w waiter, d *Demand, share *Share, gang uint32) bool {
	ix := ps.ix
	addrs, ok := ix.pool.charge(share.at, share.Cores, &d.Profile)
	if !ok {
		return false
	}
	p := model.Placement{
		App: w.claim.app.ID, Profile: w.profile, Worker: share.Worker.ID, Incarnation: share.Worker.Incarnation,
		Cores: share.Cores, MemoryMiB: d.Profile.MemoryMiB, Resources: addrs, Gang: gang,
	}
	ps.placed = append(ps.placed, p)
	if n := len(ix.workers); n == 0 || ix.workers[n-1] != share.Worker.ID {
		ix.workers = append(ix.workers, share.Worker.ID)
	}
	w.claim.took(w.profile, share.Cores)
	g.used += share.Cores
	if ix.settings.UserCores > 0 {
		ps.users[model.AppUser(w.claim.app)] += share.Cores
	}
	return true
}
