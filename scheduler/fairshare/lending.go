package fairshare

import (
	"cmp"
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
)

// Seniority returns the tick that orders a process among reservations: that of its own, or of its placement.
func Seniority(e *model.Executor) int64 { return cmp.Or(e.ReservedTick, e.PlacedTick) }

// LendsTo reports whether a process is a borrower of the demand's reservation.
func (d *Demand) LendsTo(e *model.Executor) bool {
	return d.ReservedTick > 0 && Seniority(e) > d.ReservedTick && e.App != d.Claimant
}

// mayRecall is like fair for a borrower. The claimant counts neither its gain nor its own borrowers, so the
// size of a request cannot starve it. It does count older work, so reservations cannot accumulate.
func (tr *Trial) mayRecall(d *Demand, victim model.Tenant, after func(model.Scope) model.Amount) bool {
	gainer, loser := Rivals(d.Tenant, victim)
	left := after(loser)
	if !KeepsExecutor(left, tr.AllocatedToDrivers(loser)) {
		left = model.Amount{} // as fair would count it, when it claims the executor back
	}
	return gainer == loser || tr.atMost(d.Tenant, tr.Senior(d, gainer), victim, left)
}

// Senior returns what a scope holds besides the borrowers of a demand. As in fair, drivers alone do not count
// against an application.
func (tr *Trial) Senior(d *Demand, a model.Scope) model.Amount {
	s := tr.seniorTo(a, d.ReservedTick)
	if !s.executors && !model.IsDriver(d.Claimant) {
		return tr.gained[a]
	}
	return s.sum.Plus(1, tr.gained[a])
}

// senior sums the live processes of a scope up to a Seniority.
type senior struct {
	tick      int64
	sum       model.Amount
	executors bool // not only drivers
}

func (tr *Trial) seniorTo(a model.Scope, tick int64) senior {
	if tr.seniors == nil {
		tr.sumSeniors()
	}
	list := tr.seniors[a]
	if n := sort.Search(len(list), func(i int) bool { return list[i].tick > tick }); n > 0 {
		return list[n-1]
	}
	return senior{}
}

func (tr *Trial) sumSeniors() {
	tr.seniors = make(map[model.Scope][]senior)
	tr.state.HoldingExecutors(func(e *model.Executor) bool {
		if e.State.Live() {
			for _, a := range tr.Owner(e.App).Tenant.Scopes() {
				tr.seniors[a] = append(tr.seniors[a], senior{Seniority(e), e.Amount(), !model.IsDriver(e.App)})
			}
		}
		return true
	})
	for _, list := range tr.seniors {
		slices.SortFunc(list, func(a, b senior) int { return cmp.Compare(a.tick, b.tick) })
		for i := 1; i < len(list); i++ {
			list[i].sum, list[i].executors = list[i].sum.Plus(1, list[i-1].sum), list[i].executors || list[i-1].executors
		}
	}
}
