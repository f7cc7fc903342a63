package preempt_test

import (
	"maps"
	"math"
	"reflect"
	"slices"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
)

// proof checks the steps of a cluster against the measure in DESIGN.md. It does not use package fairshare. A nil proof
// checks nothing.
type proof struct {
	division scheduler.Division
	measure  []float64
	// disturbed is set when the test has changed the demand or a worker, after which the measure starts anew.
	disturbed bool
}

// afterExits checks that the exits of victims and the passing of time have not raised the measure.
func (p *proof) afterExits(s *cluster) {
	if p == nil {
		return
	}
	division := scheduler.Divide(s.v().At(s.tick))
	measure := measureOf(s, division)
	if !p.disturbed && reflect.DeepEqual(division, p.division) && slices.Compare(measure, p.measure) > 0 {
		s.t.Fatalf("exits have raised the measure from %v to %v", p.measure, measure)
	}
	*p = proof{division: division, measure: measure}
}

// afterClaim checks a claim. One that lets a job grow on busy cores starts the measure anew, because those end a minute
// after the demand has changed.
func (p *proof) afterClaim(s *cluster, c model.Claim, before *fsm.View) {
	if p == nil {
		return
	}
	job, _ := before.Job(c.Claimant)
	if c.Kind != model.ClaimOverbook || model.CoresWithHolds(job) == 0 {
		p.afterDecision(s, len(c.Holds) > 0 || c.Kind == model.ClaimResize, c)
		return
	}
	if askedMs := s.tick - max(job.SubmittedTick, job.RaisedTick); askedMs >= s.v().Settings().ShareAfterMs() {
		s.t.Fatalf("%+v overbooks a worker %d ms after the job has asked", c, askedMs)
	}
	p.measure = measureOf(s, p.division)
}

// afterDecision checks a claim or a plan. Only a reservation, or the placement on a hold, may leave the measure alone.
func (p *proof) afterDecision(s *cluster, mustFall bool, decision any) {
	if p == nil {
		return
	}
	if !s.quick && !reflect.DeepEqual(scheduler.Divide(s.v().At(s.tick)), p.division) {
		s.t.Fatalf("%+v has changed the division", decision)
	}
	measure := measureOf(s, p.division)
	if change := slices.Compare(measure, p.measure); change > 0 || mustFall && change == 0 {
		s.t.Fatalf("%+v has changed the measure from %v to %v", decision, p.measure, measure)
	}
	p.measure = measure
}

// measureOf returns the measure as a list that is compared lexicographically. It negates the ranks, so that it falls.
func measureOf(s *cluster, division scheduler.Division) (measure []float64) {
	v, settings := s.v().At(s.tick), s.v().Settings()
	allocated, hasExecutor, shields := map[model.Tenant]model.Amount{}, map[model.Tenant]float64{}, map[int][]float64{}
	booked, small := map[int]map[model.WorkerID]bool{}, map[int]float64{}
	add := func(j *model.Job, worker model.WorkerID, amount model.Amount, shielded bool, reservedTick int64) {
		tenant := j.Tenant()
		priority := settings.Queue(tenant.Queue).Priority
		if booked[priority] == nil {
			booked[priority] = map[model.WorkerID]bool{}
		}
		booked[priority][worker] = true
		if amount.Cores < j.Spec.Profile.Cores {
			small[priority]++
		}
		allocated[tenant] = allocated[tenant].Plus(1, amount)
		if !j.IsDriver() {
			hasExecutor[tenant] = 1
		}
		if shielded {
			shields[priority] = append(shields[priority], float64(reservedTick))
		}
	}
	priorityOf := func(j *model.Job) int { return settings.Queue(j.Tenant().Queue).Priority }
	old, unserved, jobCores, lastAsked := map[int]float64{}, map[int]float64{}, map[int][]float64{}, int64(0)
	for j := range v.ActiveApps {
		lastAsked = max(lastAsked, j.SubmittedTick, j.RaisedTick)
		jobCores[priorityOf(j)] = append(jobCores[priorityOf(j)], -float64(model.CoresWithHolds(j)))
		if division.Guaranteed[j.ID] && model.CoresWithHolds(j) == 0 {
			unserved[priorityOf(j)]++
		}
	}
	for _, id := range s.drivers {
		if d := s.job(id); model.CoresWithHolds(d) == 0 {
			unserved[priorityOf(d)]++
		}
	}
	for e := range v.HoldingExecutors {
		if !e.State.Live() {
			continue
		}
		add(s.job(e.Job), e.Worker, e.Amount(), e.Shielded, e.ReservedTick)
		if e.PlacedTick < lastAsked {
			old[priorityOf(s.job(e.Job))]++
		}
	}
	for _, id := range v.Holders() {
		j := s.job(id)
		for _, h := range j.Holds {
			add(j, h.Worker, j.Profiles[h.Profile].Amount(h.Cores), h.ReservedTick > 0, h.ReservedTick)
		}
	}
	ranks := map[int][][3]float64{}
	for queue, level := range division.Levels {
		priority := settings.Queue(queue).Priority
		for _, user := range randomUsers {
			tenant := model.Tenant{Queue: queue, User: user}
			ratio := scheduler.Ratio(allocated[tenant], level.User)
			rank := [3]float64{-hasExecutor[tenant], -ratio.Dominant, -ratio.Cores}
			ranks[priority] = append(ranks[priority], rank)
		}
	}
	for _, priority := range slices.Backward(slices.Sorted(maps.Keys(ranks))) {
		slices.Sort(shields[priority])
		measure = slices.Concat(measure, []float64{old[priority]}, shields[priority], []float64{math.Inf(1), unserved[priority]})
		overbooked := 0
		for id := range booked[priority] {
			overbooked += max(-v.Room(id).Cores, 0)
		}
		measure = append(measure, float64(overbooked))
		slices.SortFunc(ranks[priority], func(a, b [3]float64) int { return slices.Compare(b[:], a[:]) })
		for _, rank := range ranks[priority] {
			measure = append(measure, rank[:]...)
		}
		slices.Sort(jobCores[priority])
		slices.Reverse(jobCores[priority])
		measure = append(measure, jobCores[priority]...)
		measure = append(measure, small[priority])
	}
	return measure
}
