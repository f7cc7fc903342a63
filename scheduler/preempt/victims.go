package preempt

import (
	"cmp"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// maxVictimsInQueue bounds the processes that one hold tries as victims to get under its queue's limit.
// The queue may have a process on every core of the cluster.
const maxVictimsInQueue = 256

// maxWeighedMembers bounds how many members of one gang a request weighs as victims, counting repeats. A
// gang with a member on every worker would otherwise be weighed whole once for each worker.
const maxWeighedMembers = 1 << 14

// addHold returns the draft d with one more hold on the given worker, and with the victims that this needs.
// It returns false if the worker does not suit the request, or if no allowed victims are enough.
func (s *Search) addHold(req *request, d draft, id model.WorkerID, cores int) (draft, bool) {
	w, ok := s.suitableWorker(req, id, cores)
	if !ok {
		return draft{}, false
	}
	d = d.withHold(model.Hold{Profile: req.Profile, Worker: id, Incarnation: w.Incarnation, Cores: cores})
	// The victims that the draft already has may be enough. If not, add some on the same worker.
	d, effect := s.weighAndPrune(req, d)
	if effect.Problem != fairshare.NoProblem {
		onWorker := s.possibleVictimsOn(req, d, id, effect.Room(id))
		d, effect = s.addVictims(req, d, effect, onWorker)
	}
	// Against the queue's limit, victims on any worker help. That search does not depend on this worker,
	// so the request remembers a failure and does not repeat it for the next one.
	failedBefore := req.limitSearchFailedAtCores == cores
	if effect.Problem == fairshare.OverLimit && !failedBefore {
		inQueue := s.possibleVictimsInQueue(req, d)
		s.commandsLast(inQueue)
		d, effect = s.addVictims(req, d, effect, inQueue)
		if effect.Problem != fairshare.NoProblem {
			req.limitSearchFailedAtCores = cores
		}
	}
	return d, effect.Problem == fairshare.NoProblem
}

// suitableWorker looks up a worker. It returns false unless a process of the request with so many cores
// could run there if the worker were empty.
func (s *Search) suitableWorker(req *request, id model.WorkerID, cores int) (*model.Worker, bool) {
	w, _, schedulable := s.v.SchedulableWorker(id)
	if !schedulable || req.avoids(id) || !model.HasLabels(w, req.Require) {
		return nil, false
	}
	if s.opt.WorkerBlocked != nil && s.opt.WorkerBlocked(id) {
		return nil, false
	}
	return w, w.Offer.Amount().Covers(req.Size.Amount(cores))
}

// canBeVictim reports whether a request may try a process as a victim. It must be eligible, and not be the
// victim of another claim in this wave or of an earlier member of the same gang.
func (s *Search) canBeVictim(req *request, process *model.Executor) bool {
	if req.spares != nil && req.spares(process) {
		return false
	}
	if !req.failsCommands && s.trial.FailsCommand(process) {
		return false
	}
	if s.awaitsTasksOf(req, process) || !s.passesPauseFilter(req, process) {
		return false
	}
	return !s.isVictim[process] && !req.earlier.isVictim[process] && s.trial.Eligible(&req.Demand, process)
}

// possibleVictimsOn returns the processes on a worker that a draft could add as victims, best first. room
// is the worker's room after the draft. It returns none if even all of them would not free enough.
func (s *Search) possibleVictimsOn(req *request, d draft, id model.WorkerID, room model.Amount) []*model.Executor {
	var possible []*model.Executor
	s.v.WorkerExecutors(id, func(process *model.Executor) bool {
		if s.canBeVictim(req, process) && !slices.Contains(d.victims, process) {
			possible = append(possible, process)
		}
		return true
	})
	for _, process := range possible {
		room = room.Plus(1, process.Amount())
	}
	if room.Overdrawn() {
		return nil
	}
	s.sortVictims(possible)
	if len(req.Size.Resources) > 0 { // one round for the named resources and one for the rest; see helps
		return slices.Repeat(possible, 2)
	}
	return possible
}

// possibleVictimsInQueue returns processes of the claimant's own queue, on any worker, that a draft could
// add as victims: those that are stopping anyway, then borrowers, then those of users with higher ratios.
//
// They help if the obstacle is the queue's limit and not a full worker. Suppose that a queue is limited to
// 4 cores, and Ann runs 1 core on each of four workers. Ben's executor of 2 cores fits anywhere, but only
// after two of hers have stopped, on two different workers.
func (s *Search) possibleVictimsInQueue(req *request, d draft) (possible []*model.Executor) {
	queue := req.Tenant.Queue
	sources := [][]*model.Executor{s.trial.Stopping, s.borrowersOf(req)}
	for _, t := range s.tenantsToPreempt(req, req.MinProcess()) {
		if t.tenant.Queue == queue {
			sources = append(sources, s.processesOf(t))
		}
	}
	listed := make(map[*model.Executor]bool) // a process may be in several sources
	for _, source := range sources {
		for _, process := range source {
			if len(possible) == maxVictimsInQueue {
				return possible
			}
			if listed[process] || !s.canBeVictim(req, process) {
				continue
			}
			if s.trial.Job(process.Job).Tenant().Queue == queue && !slices.Contains(d.victims, process) {
				possible = append(possible, process)
				listed[process] = true
			}
		}
	}
	return possible
}

// addVictims adds victims to a draft until it has no problem. It tries the possible ones in order, and skips
// those that do not help or that the rules refuse. It takes and returns a draft with its effect, which
// still has a problem if the victims were not enough.
//
// Suppose that Ben needs 4 cores, and the possible victims have 1, 4 and 2. The first is added but is not
// enough. The second is added, which makes the first unneeded. The third is never tried.
func (s *Search) addVictims(
	req *request, d draft, effect *fairshare.Effect, possible []*model.Executor,
) (draft, *fairshare.Effect) {
	first, firstEffect := d, effect
	for _, victim := range possible {
		if !s.helps(req, effect, victim) || slices.Contains(d.victims, victim) {
			continue
		}
		next, nextEffect, allowed := s.tryVictim(req, d, effect, victim)
		if !allowed && effect != firstEffect { // it may be allowed, and enough, without the victims before it
			next, nextEffect, allowed = s.tryVictim(req, first, firstEffect, victim)
			allowed = allowed && nextEffect.Problem == fairshare.NoProblem
		}
		if !allowed {
			continue
		}
		d, effect = next, nextEffect
		if effect.Problem == fairshare.NoProblem {
			break
		}
	}
	return d, effect
}

// helps reports whether stopping a process would free something that a draft with the given effect lacks.
func (s *Search) helps(req *request, effect *fairshare.Effect, process *model.Executor) bool {
	if effect.Problem == fairshare.OverLimit {
		tenant := s.trial.Job(process.Job).Tenant()
		if tenant.User == req.Tenant.User {
			// A stopping process does not help, or users could exceed their own limit by killing
			// processes that are slow to exit.
			return process.State.Live()
		}
		return tenant.Queue == req.Tenant.Queue
	}
	room := effect.Room(process.Worker)
	// Named resources come first. Suppose that Ben needs 2 cores and 2 GPUs, and Ann may lose 2 cores. Victims without
	// a GPU would use that up in vain.
	lacksNamed := false
	for name, n := range room.Resources {
		if n < 0 && len(process.Resources[name]) > 0 {
			return true
		}
		lacksNamed = lacksNamed || n < 0
	}
	return !lacksNamed && room.Overdrawn() // every process frees cores and memory
}

// tryVictim returns a draft with one more victim, and its new effect. If the victim's gang cannot run
// without it, the whole gang is added. Victims that are then no longer needed are dropped.
//
// allowed is false if a victim is exempt or the result is unfair. It is true if the draft merely needs more.
func (s *Search) tryVictim(
	req *request, d draft, effect *fairshare.Effect, victim *model.Executor,
) (next draft, nextEffect *fairshare.Effect, allowed bool) {
	job := s.trial.Job(victim.Job)
	breaksGang := victim.State.Live() &&
		model.BreaksGang(job, victim.Profile, effect.CountLiveVictims(victim.Job, victim.Profile)+1)
	if breaksGang && req.weighedMembers[job.ID] > maxWeighedMembers {
		return draft{}, nil, false
	}
	next = d.withVictim(victim)
	if breaksGang {
		next.victims = append(next.victims, s.restOfGang(req, d, victim)...)
		if req.weighedMembers == nil {
			req.weighedMembers = make(map[model.JobID]int)
		}
		req.weighedMembers[job.ID] += job.Live[victim.Profile]
	}
	next, nextEffect = s.weighAndPrune(req, next)
	if nextEffect.Problem == fairshare.VictimExempt || nextEffect.Problem == fairshare.Unfair {
		return draft{}, nil, false
	}
	return next, nextEffect, true
}

// restOfGang returns the other live members of a victim's gang, on any worker, that a draft could add.
func (s *Search) restOfGang(req *request, d draft, victim *model.Executor) (members []*model.Executor) {
	s.v.ExecutorsOf(victim.Job, func(other *model.Executor) bool {
		isMember := other != victim && other.Profile == victim.Profile && other.State.Live()
		if isMember && s.canBeVictim(req, other) && !slices.Contains(d.victims, other) {
			members = append(members, other)
		}
		return true
	})
	return members
}

// loss is what ends with a victim. Less is better.
type loss int

const (
	noLoss loss = iota // it is stopping anyway
	oneExecutor
	wholeGang
	wholeJob // it is a driver
	failedCommand
)

func (s *Search) lossOf(victim *model.Executor) loss {
	switch {
	case !victim.State.Live():
		return noLoss
	case s.trial.FailsCommand(victim):
		return failedCommand
	case model.IsDriver(victim.Job):
		return wholeJob
	case model.BreaksGang(s.trial.Job(victim.Job), victim.Profile, 1), s.trial.Job(victim.Job).InBarrier:
		return wholeGang
	}
	return oneExecutor
}

// heightOf returns the cores of a live Spark executor and of the older ones of its job, or 0 for any other process.
// Taking the highest first shrinks a tenant's jobs evenly, without sorting again after each claim. If one job has
// three executors of 4 cores and another has two, the heights are 12, 8, 4 and 8, 4.
func (s *Search) heightOf(process *model.Executor) int {
	if !process.State.Live() || !s.trial.Job(process.Job).IsSparkApp() {
		return 0
	}
	if s.heights[process] == 0 {
		cores := 0
		s.v.ExecutorsOf(process.Job, func(e *model.Executor) bool {
			if e.State.Live() {
				cores += e.Cores
				s.heights[e] = cores
			}
			return true
		})
	}
	return s.heights[process]
}

// sortVictims puts the best victim first. Each comparison breaks the ties of those before it.
func (s *Search) sortVictims(victims []*model.Executor) {
	standings := make(map[model.JobID]fairshare.Standing)
	for _, victim := range victims {
		if _, known := standings[victim.Job]; !known {
			standings[victim.Job] = s.trial.Standing(s.trial.Job(victim.Job).Tenant())
		}
	}
	slices.SortFunc(victims, func(a, b *model.Executor) int {
		return cmp.Or(
			cmp.Compare(s.lossOf(a), s.lossOf(b)),
			standings[b.Job].Compare(standings[a.Job]), // the lowest priority, and then the highest ratio
			cmp.Compare(s.heightOf(b), s.heightOf(a)),  // the largest Spark job
			cmp.Compare(b.PlacedTick, a.PlacedTick),    // the newest, which has the least work and data to lose
			b.Ref().Compare(a.Ref()),                   // the order must be deterministic
		)
	})
}
