package preempt

import (
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// widenHolds enlarges a claim for executors with unset or elastic cores, whose holds have the fewest cores.
// It gives them as many as the rules allow on the same workers, because an executor cannot grow later. If
// Ann fills a worker of 8 cores, Ben's hold grows from 1 core to 4.
func (s *Search) widenHolds(req *request, narrow draft) draft {
	mostCores, step := req.MaxTotalCores/len(narrow.holds), req.MinCores()
	if req.Size.Elastic() {
		app := s.trial.Job(req.Claimant)
		mostCores = min(mostCores, s.trial.Levels.CoresBelowLevel(app, model.CoresWithHolds(app)))
		req.spares = func(e *model.Executor) bool {
			if slices.Contains(narrow.victims, e) {
				return false
			}
			// It can get the other cores on any worker. A job that fell below its level would only claim them again.
			return s.neededForLevel(e) || s.couldWaitForTasksOf(req, e)
		}
	}
	widerSizes := req.Size.CoresWithin(mostCores)/step - 1
	widest := narrow
	// A binary search for the first size that fails. After a success it tries only larger sizes, so the
	// last success is the widest.
	sort.Search(widerSizes, func(i int) (tooWide bool) {
		wider, ok := s.claimOnSameWorkers(req, narrow.holds, (i+2)*step)
		if ok {
			widest = wider
		}
		return !ok
	})
	return widest
}

// neededForLevel reports whether a Spark job would be below its level without one of its executors.
func (s *Search) neededForLevel(e *model.Executor) bool {
	job := s.trial.Job(e.Job)
	return job.IsSparkApp() && e.State.Live() && model.CoresWithHolds(job)-e.Cores < s.trial.Levels.OfJob(job)
}

// claimOnSameWorkers returns a new claim with a hold of the given cores in the place of each old one.
func (s *Search) claimOnSameWorkers(req *request, old []model.Hold, cores int) (draft, bool) {
	return s.buildClaim(req, func(member int, part draft) (draft, bool) {
		id := old[member].Worker
		if len(part.holds) > 0 && part.holds[0].Worker != id {
			return draft{}, false // the member belongs to the next part
		}
		return s.addHold(req, part, id, cores)
	})
}

// addHoldsOnSplitVictim enlarges a claim that splits a victim. It adds holds on the cores that the victim's
// replacement would get, for as long as the claimant wants more and the rules allow it.
//
// Suppose that Ann's one executor fills a worker of 8 cores, and Ben wants four executors of 1 core. One
// claim with four holds restarts her executor once, with 4 cores. Four claims would restart it with 7, 6,
// 5 and 4.
func (s *Search) addHoldsOnSplitVictim(req *request, claim draft) draft {
	mostHolds := min(req.MaxProcesses, req.MaxTotalCores/req.Size.Cores)
	effect := s.trial.Weigh(&req.Demand, claim.holds, claim.victims)
	for len(effect.Replacements) > 0 && len(claim.holds) < mostHolds {
		hold := effect.Replacements[0].Hold
		onVictimsWorker := func(own model.Hold) bool { return own.Worker == hold.Worker }
		if !slices.ContainsFunc(claim.holds, onVictimsWorker) {
			// The victim was chosen to get under a limit, and its worker may not suit the claimant.
			hold = claim.holds[0]
		}
		hold.Profile = req.Profile
		hold.Cores = req.Size.Cores

		larger := claim.withHold(hold)
		effect = s.trial.Weigh(&req.Demand, larger.holds, larger.victims)
		if effect.Problem != fairshare.NoProblem || len(effect.UnneededVictims) > 0 {
			break
		}
		claim = larger
	}
	return claim
}
