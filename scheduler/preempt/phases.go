package preempt

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// longPauseSearchIntervalMs is the time between two searches for pauses that run out of steps. Each starts from the
// beginning, and pauses last for minutes, so one in every wave would only delay the jobs that are starting.
const longPauseSearchIntervalMs = 30_000

// phases is what the phases of one wave share. After each phase, the trial of the search has exactly the claims that
// the wave has made so far.
type phases struct {
	planner *Planner
	search  *Search
	// The waits, as Planner.dueWaits returns them.
	due         map[model.Tenant][]*wait
	mayOverbook []*wait

	reservations []Reservation // those that go on
	claims       []model.Claim
	// reservationClaims start and end reservations. They follow all other claims in the wave.
	reservationClaims []model.Claim
	// unfinished is set if a phase ran out of steps, and the next wave should continue its search.
	unfinished bool
}

// runPhases returns the claims of one wave. An earlier phase has the first choice of room and victims. Each phase has
// its own budget of steps, so that none can starve the next. finished is false if another wave should follow soon.
func (p *Planner) runPhases(
	s *Search, due map[model.Tenant][]*wait, mayOverbook []*wait,
) (wave []model.Claim, finished bool) {
	s.waits = p.waits
	ph := &phases{planner: p, search: s, due: due, mayOverbook: mayOverbook}
	for _, phase := range []func(){
		ph.reviewReservations,
		ph.startWithoutLoss,
		ph.preempt,
		ph.grantReservations,
		ph.pauseAndResize,
	} {
		s.resetSteps()
		phase()
	}
	return slices.Concat(ph.claims, ph.reservationClaims), !ph.unfinished
}

// reviewReservations releases the reservations that are of no more use. It is first because it also closes workers,
// which every search must respect.
func (ph *phases) reviewReservations() {
	ph.reservations, ph.reservationClaims = ph.search.Review(ph.planner.withReservation())
}

// startWithoutLoss starts and grows Spark jobs on busy cores, and then starts others in place of paused executors that
// are ready. It precedes preempt, which would give those executors to jobs that merely grow.
func (ph *phases) startWithoutLoss() {
	s := ph.search
	ph.claims = append(ph.claims, s.overbook(ph.mayOverbook)...)
	ph.claims = append(ph.claims, s.startOnReadyVictims(s.dueStarts(ph.due))...)
	ph.unfinished = ph.unfinished || s.outOfSteps()
}

// preempt makes the ordinary claims of the work that has waited for preempt_after.
func (ph *phases) preempt() {
	claims, finished := ph.search.planClaims(ph.due)
	ph.claims = append(ph.claims, claims...)
	if !finished {
		ph.unfinished = true
		return
	}
	for _, w := range ph.planner.waits {
		w.searched = false // the next wave starts from the beginning
	}
}

// grantReservations follows the searches for claims, because only work that has found none gets a reservation.
func (ph *phases) grantReservations() {
	grants, overdueAt := ph.search.grantReservations(ph.due, ph.reservations)
	ph.reservationClaims = append(ph.reservationClaims, grants...)
	ph.search.wakeAtTick(overdueAt)
}

// pauseAndResize makes the claims that resize, pause and resume executors. It is last because the victims of the other
// phases may be enough.
func (ph *phases) pauseAndResize() {
	p, s := ph.planner, ph.search
	if s.v.Tick() < p.nextPauseSearchAt {
		s.wakeAtTick(p.nextPauseSearchAt)
		p.unsettled = true
		return
	}
	ahead := newLookahead(s, p.merges)
	finished := ahead.planPauses(ph.due)
	if !finished {
		p.nextPauseSearchAt = s.v.Tick() + longPauseSearchIntervalMs
	}
	ahead.resetSteps()
	ph.claims = append(ph.claims, ahead.planResizes()...)
	ph.claims = append(ph.claims, p.updatePauses(ahead, finished)...)

	p.merges = ahead.merges
	p.unsettled = ahead.unsettled || len(p.pauseNeededAt) > 0
	s.wakeAtTick(ahead.wakeAt)
}
