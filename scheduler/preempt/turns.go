package preempt

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// turnMs is the longest time for which a reservation keeps the next one from starting. Reservations take
// turns, because concurrent ones preempt each other's work, which lengthens all waits.
const turnMs = 30 * 60 * 1000

// forgetGrantMs is how long the planner remembers a tenant's last reservation. Users and queues come and
// go, so Planner.lastReservedTick would otherwise grow for ever.
const forgetGrantMs = 24 * 3600 * 1000

// maxReservations bounds the stalled reservations of one tenant, each of which visits all workers in each wave.
const maxReservations = 8

// turnGroup is equal for the demands whose reservations take turns: those with the same priority, labels
// and named resources. A job that waits for GPUs thus does not delay one that needs only cores.
func (s *Search) turnGroup(demand *fairshare.Demand) string {
	priority := s.settings.Queue(demand.Tenant.Queue).Priority
	resourceNames := slices.Sorted(maps.Keys(demand.Size.Resources))
	return fmt.Sprint(priority, demand.Require, resourceNames)
}

// grantReservations returns the claims that start new reservations, for due work that found no claim in
// this wave. current has the existing reservations, oldest first. nextTurnAt is the tick at which a turn
// that keeps other work waiting ends or a reservation becomes overdue, or 0.
//
// If Ann and then Ben submit a large job, Ann gets a reservation. Ben gets his as soon as she has claimed
// or is stalled, and at the latest turnMs after hers began.
func (p *Planner) grantReservations(
	s *Search, due map[model.Tenant][]*wait, current []Reservation,
) (grants []model.Claim, nextTurnAt int64) {
	now := s.v.Tick()
	reserved := make(map[model.Tenant][]*Reservation)
	turnEndsAt := make(map[string]int64) // by turnGroup
	for i := range current {
		r := &current[i]
		if s.hasClaim[r.Claimant] {
			continue // it has just succeeded
		}
		reserved[r.Tenant] = append(reserved[r.Tenant], r)
		if overdueAt := r.ReservedTick + fairshare.OverdueMs; overdueAt > now {
			nextTurnAt = sooner(nextTurnAt, overdueAt)
		}
		if !r.Stalled {
			turnEndsAt[s.turnGroup(&r.Demand)] = r.ReservedTick + turnMs
		}
	}

	applicants := s.applicants(due, reserved)
	p.sortApplicants(s, applicants)
	for _, req := range applicants {
		group := s.turnGroup(&req.Demand)
		if turnEndsAt[group] > now {
			nextTurnAt = sooner(nextTurnAt, turnEndsAt[group])
			continue
		}
		grants = append(grants, model.Claim{Claimant: req.Claimant, Reserve: true})
		p.lastReservedTick[req.Tenant] = now
		req.ReservedTick = now
		if !s.isStalled(req) {
			turnEndsAt[group] = now + turnMs
		}
	}
	return grants, nextTurnAt
}

// applicants returns the requests that should get a reservation when it is their turn: for each tenant whose
// reservations are all stalled, the first waiting work of another shape or kind that cannot run.
//
// If Ann's job for the whole cluster waits for her driver to end, her next job of that size would wait just as long.
// But the driver's application has another shape, and so gets a reservation too.
func (s *Search) applicants(
	due map[model.Tenant][]*wait, reserved map[model.Tenant][]*Reservation,
) (applicants []*request) {
	for tenant, waits := range due {
		own := reserved[tenant]
		if len(own) >= maxReservations || slices.ContainsFunc(own, func(r *Reservation) bool { return !r.Stalled }) {
			continue
		}
		slices.SortFunc(waits, compareWaits)
		for _, w := range waits {
			if s.hasClaim[w.id] || w.reservedTick > 0 || !w.cannotRun {
				continue
			}
			req, ok := s.reservableRequest(w.id)
			// The kind counts, because shielded work restrains only reservations of its own kind.
			waitsAlike := func(r *Reservation) bool {
				return r.shape == req.shape() && s.trial.Job(r.Claimant).Spec.Kind == s.trial.Job(w.id).Spec.Kind
			}
			if ok && req.CannotRun && !slices.ContainsFunc(own, waitsAlike) {
				applicants = append(applicants, req)
				break
			}
		}
	}
	return applicants
}

// sortApplicants puts the work that has waited longest first. Work counts as submitted no earlier than
// its tenant's last reservation began, so that a backlog earns no extra turns.
//
// Suppose that Ann submits 20 jobs at 9:00, and Ben one at 9:01. Once one of hers has got a reservation
// at 9:05, the others count from 9:05, and Ben is next.
func (p *Planner) sortApplicants(s *Search, applicants []*request) {
	waitingSince := func(req *request) int64 {
		return max(s.trial.Job(req.Claimant).SubmittedTick, p.lastReservedTick[req.Tenant])
	}
	slices.SortFunc(applicants, func(a, b *request) int {
		return cmp.Or(
			cmp.Compare(waitingSince(a), waitingSince(b)),
			compareWaits(p.waits[a.Claimant], p.waits[b.Claimant]),
		)
	})
}
