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

// slot is the right to one reservation at a time. A tenant has two: one for the applications of its
// cluster-mode drivers, and one for its other work. With only one, Ann's large job could take it and wait
// for her driver to end, while that driver needs it to get an executor.
type slot struct {
	tenant       model.Tenant
	forDriverApp bool
}

// slotOf returns the slot that the reservation of a job would take.
func (s *Search) slotOf(id model.JobID) slot {
	job := s.trial.Job(id)
	return slot{tenant: job.Tenant(), forDriverApp: job.Spec.Driver != ""}
}

// turnGroup is equal for the demands whose reservations take turns: those with the same priority, labels
// and named resources. A job that waits for GPUs thus does not delay one that needs only cores.
func (s *Search) turnGroup(demand *fairshare.Demand) string {
	priority := s.settings.Queue(demand.Tenant.Queue).Priority
	resourceNames := slices.Sorted(maps.Keys(demand.Size.Resources))
	return fmt.Sprint(priority, demand.Require, resourceNames)
}

// grantReservations returns the claims that start new reservations, for due work that found no claim in
// this wave. current has the existing reservations, oldest first. nextTurnAt is the tick at which a turn
// that keeps other work waiting ends, or 0.
//
// If Ann and then Ben submit a large job, Ann gets a reservation. Ben gets his as soon as she has claimed
// or is stalled, and at the latest turnMs after hers began.
func (p *Planner) grantReservations(
	s *Search, due map[model.Tenant][]*wait, current []Reservation,
) (grants []model.Claim, nextTurnAt int64) {
	now := s.v.Tick()
	slotTaken := make(map[slot]bool)
	turnEndsAt := make(map[string]int64) // by turnGroup
	for i := range current {
		r := &current[i]
		if s.hasClaim[r.Claimant] {
			continue // it has just succeeded
		}
		slotTaken[s.slotOf(r.Claimant)] = true
		if !r.Stalled {
			turnEndsAt[s.turnGroup(&r.Demand)] = r.ReservedTick + turnMs
		}
	}

	applicants := s.applicants(due, slotTaken)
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

// applicants returns the requests that should get a reservation when it is their turn: for each free slot,
// the first waiting work that cannot run. It marks their slots as taken.
//
// If Ann has a shell that runs and wants more executors, and then two jobs that wait, her first job applies.
func (s *Search) applicants(due map[model.Tenant][]*wait, slotTaken map[slot]bool) (applicants []*request) {
	for _, waits := range due {
		slices.SortFunc(waits, compareWaits)
		for _, w := range waits {
			if s.hasClaim[w.id] || w.reservedTick > 0 || slotTaken[s.slotOf(w.id)] {
				continue
			}
			req, ok := s.reservableRequest(w.id)
			if !ok || !req.CannotRun {
				continue
			}
			slotTaken[s.slotOf(w.id)] = true
			applicants = append(applicants, req)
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
