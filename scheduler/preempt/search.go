package preempt

import (
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// Search finds the claims of one wave. It is not safe for concurrent use.
type Search struct {
	v        View
	opt      Options
	settings model.Settings

	workers []worker        // the schedulable ones, in ID order
	tenants []*victimTenant // those with processes that could be victims
	// largestSparkJob has the cores of each tenant's largest Spark application at the start of the wave.
	largestSparkJob map[model.Tenant]int
	closed          Closures      // set by Review
	sparkApps       []model.JobID // the active ones
	// waits are those of the planner, or nil in a search that only answers a question.
	waits map[model.JobID]*wait

	// stage and toPause keep their zero values, except in a lookahead.
	stage   stage
	toPause []pause
	// wakeAt is the next tick at which a wave could find something else, although nothing has changed, or 0.
	wakeAt         int64
	hasOverbooking bool // some worker was overbooked at the start of the wave

	// What the claims of the wave have changed so far. A new field may need a copy in newLookahead.
	trial          *fairshare.Trial
	hasClaim       map[model.JobID]bool
	isVictim       map[*model.Executor]bool
	isStopped      map[*model.Executor]bool // the victims of claims that are made, and do not only pause them
	claimedDrivers claimedDrivers
	admission      *scheduler.Admission
	// withRoom lists the workers that had a core of room at the start, and then the worker of each victim.
	// It only grows, so a worker may be listed twice or have no room any more.
	withRoom []model.WorkerID

	// visits counts the workers and processes that were looked at but not weighed; see visitsPerStep.
	visits int

	// Caches, which are filled on first use.
	progress    map[progressKey]*progress
	fitsIfEmpty map[shape]bool                  // see fitsEmptyCluster
	headrooms   map[int]*scheduler.Headroom     // by the priority of the claimant
	newestFirst []*model.Executor               // all processes; see borrowersOf
	heights     map[*model.Executor]int         // see heightOf
	holders     map[model.WorkerID][]*model.Job // see holdersOn
	toOverbook  map[overbookKey][]*worker       // see holdOnBusyCores
	unions      unionCache
}

// NewSearch prepares a search. It visits every worker, job and process once.
func NewSearch(v View, opt Options) *Search {
	s := &Search{
		v:               v,
		opt:             opt,
		settings:        v.Settings(),
		trial:           fairshare.NewTrial(v),
		largestSparkJob: make(map[model.Tenant]int),
		hasClaim:        make(map[model.JobID]bool),
		isVictim:        make(map[*model.Executor]bool),
		isStopped:       make(map[*model.Executor]bool),
		claimedDrivers:  claimedDrivers{coresOn: make(map[model.WorkerID]int)},
		toOverbook:      make(map[overbookKey][]*worker),
		progress:        make(map[progressKey]*progress),
		fitsIfEmpty:     make(map[shape]bool),
		headrooms:       make(map[int]*scheduler.Headroom),
		unions:          make(unionCache),
		heights:         make(map[*model.Executor]int),
	}
	s.admission = scheduler.NewAdmission(v, s.trial.Levels)
	v.SchedulableWorkers(func(w *model.Worker, _ model.Usage) bool {
		s.workers = append(s.workers, worker{Worker: w, capacity: w.Offer.Amount()})
		cores := v.Room(w.ID).Cores
		s.hasOverbooking = s.hasOverbooking || cores < 0
		if cores > 0 {
			s.withRoom = append(s.withRoom, w.ID)
		}
		return true
	})
	s.tenants = s.listVictimTenants()
	return s
}

// For returns the victims of the next claim for a profile of a job, even if it has not waited for preempt_after yet.
// It does not add the claim to the wave. ok is false if no claim is allowed.
func (s *Search) For(job *model.Job, profile int) (victims []*model.Executor, ok bool) {
	req := s.claimableRequest(job, profile)
	found, ok := s.find(&req)
	return found.victims, ok
}

// Trial returns the cluster as the search sees it. The caller must not apply claims to it.
func (s *Search) Trial() *fairshare.Trial { return s.trial }

// wakeAtTick asks for a wave at a tick, unless that has passed.
func (s *Search) wakeAtTick(tick int64) {
	if tick > s.v.Tick() {
		s.wakeAt = sooner(s.wakeAt, tick)
	}
}

func (s *Search) queueOf(job *model.Job) model.Queue { return s.settings.Queue(job.Spec.QueueName()) }

// draft is a claim under construction. Its slices are replaced and never modified, so the search can try
// an addition on a copy and fall back to the original.
type draft struct {
	holds   []model.Hold
	victims []*model.Executor
}

// withHold returns a copy of the draft with one more hold.
func (d draft) withHold(hold model.Hold) draft {
	d.holds = append(slices.Clip(d.holds), hold)
	return d
}

// withVictim returns a copy of the draft with one more victim.
func (d draft) withVictim(victim *model.Executor) draft {
	d.victims = append(slices.Clip(d.victims), victim)
	return d
}

// findSparingStreams is findOnce, but stalls a stream for a claimant that has yet to start and has no other victim,
// because that claimant would never run.
func (s *Search) findSparingStreams(req *request) (draft, bool) {
	found, ok := s.findOnce(req)
	if ok || !req.IsStart || !s.trial.HasStreams() {
		return found, ok
	}
	req.MayStallStream = true
	req.limitSearchFailedAtCores, req.weighedMembers = 0, nil
	return s.findOnce(req)
}

// findOnce first finds the smallest claim that is of use, one process or one gang, and then enlarges it where that
// saves preemptions.
func (s *Search) findOnce(req *request) (draft, bool) {
	closures := s.closed.againstClaims(s.v, req.Claimant)
	req.barred = s.unions.addClosed(req.barred, closures)
	if req.MaxProcesses == 0 || s.v.Tick() < req.NotBefore {
		return draft{}, false
	}

	key := s.progressKey(req)
	prog := s.progress[key]
	if prog != nil && prog.failed {
		return draft{}, false
	}
	// A gang starts afresh, because a worker that was of no use to one gang may suit the next, whose
	// other members are elsewhere.
	if prog == nil || req.GangSize > 1 {
		prog = newProgress()
		s.progress[key] = prog
	}

	smallest, ok := s.smallestClaim(req, prog)
	if !ok {
		prog.failed = true
		return draft{}, false
	}
	if req.Size.Resizable() {
		return s.widenHolds(req, smallest), true
	}
	return s.addHoldsOnSplitVictim(req, smallest), true
}

// smallestClaim returns a claim for one process or one gang, with the fewest cores that it can start with.
func (s *Search) smallestClaim(req *request, prog *progress) (draft, bool) {
	if !s.fitsEmptyCluster(req) {
		return draft{}, false
	}
	var sparing *progress
	if req.failsCommands && req.GangSize > 1 {
		sparing = newProgress()
	}
	return s.buildClaim(req, func(_ int, part draft) (draft, bool) {
		switch {
		case len(part.holds) > 0:
			return s.addHold(req, part, part.holds[0].Worker, part.holds[0].Cores)
		case sparing != nil:
			return s.cheapestHoldSparingCommands(req, sparing, prog)
		}
		return s.cheapestHold(req, prog)
	})
}

// weigh judges a draft. For a gang, it does so on top of the members that are already chosen.
func (s *Search) weigh(req *request, d draft) *fairshare.Effect {
	return s.trial.WeighAfter(req.earlier.effect, &req.Demand, d.holds, d.victims)
}

// weighAndPrune weighs a draft, and drops the victims that it does not need until none is left. It returns
// the remaining draft and its effect.
func (s *Search) weighAndPrune(req *request, d draft) (draft, *fairshare.Effect) {
	for {
		effect := s.weigh(req, d)
		if len(effect.UnneededVictims) == 0 {
			return d, effect
		}
		unneeded := func(victim *model.Executor) bool { return effect.UnneededVictims[victim] }
		d.victims = slices.DeleteFunc(slices.Clone(d.victims), unneeded)
	}
}
