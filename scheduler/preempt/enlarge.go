package preempt

import (
	"slices"
	"sort"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// widenHolds enlarges a claim for executors with unset cores, whose holds have one core each. It gives
// them as many cores as the rules allow on the same workers, because an executor cannot grow later. If
// Ann fills a worker of 8 cores, Ben's hold grows from 1 core to 4.
func (s *Search) widenHolds(req *request, narrow draft) draft {
	const fewestCores = 2
	mostCores := min(req.MaxTotalCores/len(narrow.holds), model.MaxCores)
	widest := narrow
	// A binary search for the first size that fails. After a success it tries only larger sizes, so the
	// last success is the widest.
	sort.Search(mostCores-fewestCores+1, func(i int) (tooWide bool) {
		wider, ok := s.claimOnSameWorkers(req, narrow.holds, fewestCores+i)
		if ok {
			widest = wider
		}
		return !ok
	})
	return widest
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
