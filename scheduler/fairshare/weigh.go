package fairshare

import (
	"slices"

	"github.com/hearthd/hearth/model"
)

// Weigh judges a claim and returns its effect, without changing the trial. The victims must be
// distinct, and must not have exited. If the holds are only part of a gang, fairness is judged as if
// the claimant got the whole gang.
//
// For example, Ann fills a worker of 8 cores with executors of 1 core, and Ben asks for a hold of 2.
// With one victim, the problem is NoRoom. With two there is none, and with three, one is unneeded. A
// hold of 5 cores with five victims is Unfair, because Ann would keep only 3.
func (tr *Trial) Weigh(d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	return tr.WeighAfter(nil, d, holds, victims)
}

// WeighAfter judges one part of a claim: whether its victims may be stopped, whether its holds then fit
// workers and limits, and whether that is fair. If the effect has UnneededVictims, the last is still open.
//
// A gang is claimed part by part. earlier is the effect of the parts so far, or nil. Their holds and
// victims count but are not judged again, which keeps the cost of a gang linear. The caller must
// therefore Weigh the complete claim at the end.
func (tr *Trial) WeighAfter(earlier *Effect, d *Demand, holds []model.Hold, victims []*model.Executor) *Effect {
	tr.Steps += len(holds) + len(victims)
	ef := tr.newEffect(earlier, d)
	for _, hold := range holds {
		ef.charge(d.Tenant, hold.Worker, add, d.Size.Amount(hold.Cores))
	}
	gained := ef.gainOf(d, holds)
	ef.stop(victims)

	gangsAndSingles, strandsGangMember := ef.groupVictimsByGang(victims)
	ineligible := func(victim *model.Executor) bool { return !tr.Eligible(d, victim) }
	if strandsGangMember || slices.ContainsFunc(victims, ineligible) {
		ef.Problem = VictimExempt
		return ef
	}

	switch {
	case ef.anyWorkerShort(holds, model.Amount.Overdrawn):
		ef.Problem = NoRoom
	case !ef.withinLimits(d.Tenant):
		ef.Problem = OverLimit
	default:
		ef.findUnneededVictims(d, gangsAndSingles)
		if len(ef.UnneededVictims) > 0 {
			return ef // the caller drops them and weighs again, and only then is fairness judged
		}
		ef.replaceSplitVictims(victims)
	}

	// Fairness comes last, because a replacement counts towards what its tenant keeps. It is also judged
	// for a claim that does not fit yet, so that a search drops an unfair victim immediately.
	for _, victim := range victims {
		if ef.mayStop(d, gained, victim) {
			continue
		}
		if !gained.isMinClaim || !tr.MayRecall(d, victim) {
			ef.Problem = Unfair
			break
		}
		ef.Shields = true
	}
	return ef
}

func (tr *Trial) newEffect(earlier *Effect, d *Demand) *Effect {
	return &Effect{
		trial:       tr,
		demand:      d,
		earlier:     earlier,
		allocations: make(map[model.Scope]model.Amount),
		rooms:       make(map[model.WorkerID]model.Amount),
		losses:      make(map[jobProfile]loss),
	}
}

// gainOf returns what the claimant gains with the holds. The effect must have the holds but no victims
// yet, so that a negative room shows which resources the claim has to take from others.
func (ef *Effect) gainOf(d *Demand, holds []model.Hold) gain {
	membersWithoutHold := max(d.GangSize-len(holds), 0)
	amount := model.Amount{}.Plus(membersWithoutHold, d.MinProcess())
	for _, hold := range holds {
		amount = amount.Plus(1, d.Size.Amount(hold.Cores))
	}

	_, leftMiB := ef.leftUnderLimits(d.Tenant)
	workerLacksMemory := ef.anyWorkerShort(holds, func(room model.Amount) bool { return room.MemoryMiB < 0 })
	// A resource is idle if the claim needs no victim to get it.
	taken := model.Amount{Cores: amount.Cores}
	if leftMiB < 0 || workerLacksMemory {
		taken.MemoryMiB = amount.MemoryMiB
	}
	for name, n := range amount.Resources {
		if ef.anyWorkerShort(holds, func(room model.Amount) bool { return room.Resources[name] < 0 }) {
			taken = taken.Plus(1, model.Amount{Resources: map[string]int{name: n}})
		}
	}
	return gain{
		amount:      amount,
		withoutIdle: taken,
		isMinClaim:  amount.Cores == d.MinClaim().Cores,
		forDriver:   model.IsDriver(d.Claimant),
	}
}

// groupVictimsByGang puts the victims into groups that must be stopped or spared together. A gang that
// the claim takes below its minimum is one group, and every other victim is a group of its own.
//
// strandsMember is true if such a gang would keep an executor or a hold, which it could not use. From a
// gang that runs 5 executors and needs 4, a claim may take 1 or all 5, but not 2.
func (ef *Effect) groupVictimsByGang(victims []*model.Executor) (groups [][]*model.Executor, strandsMember bool) {
	groupOfGang := make(map[model.JobID]int) // index in groups
	for i, victim := range victims {
		job := ef.trial.Job(victim.Job)
		if !victim.State.Live() || !ef.breaksGang(job, victim) {
			groups = append(groups, victims[i:i+1])
			continue
		}
		keepsExecutor := ef.CountLiveVictims(victim.Job, victim.Profile) < job.Live[victim.Profile]
		if keepsExecutor || len(job.Holds) > 0 {
			return nil, true
		}
		if group, exists := groupOfGang[job.ID]; exists {
			groups[group] = append(groups[group], victim)
		} else {
			groupOfGang[job.ID] = len(groups)
			groups = append(groups, []*model.Executor{victim})
		}
	}
	return groups, false
}

// breaksGang reports whether the victim is a member of a gang that the claim takes below its minimum.
func (ef *Effect) breaksGang(job *model.Job, victim *model.Executor) bool {
	return model.BreaksGang(job, victim.Profile, ef.CountLiveVictims(victim.Job, victim.Profile))
}

// findUnneededVictims sets UnneededVictims. It restores each group of victims in turn, and stops it again
// if the claim then no longer fits. It begins with the last group, because a search adds the best first.
//
// For example, Ben needs 4 cores, and the search has chosen a victim with 1 and then one with 4. The
// second is enough, so the first is unneeded.
func (ef *Effect) findUnneededVictims(d *Demand, groups [][]*model.Executor) {
	ef.UnneededVictims = make(map[*model.Executor]bool)
	overfillsWorker := func(process *model.Executor) bool { return ef.Room(process.Worker).Overdrawn() }
	for _, group := range slices.Backward(groups) {
		ef.restore(group)
		needed := slices.ContainsFunc(group, overfillsWorker) || !ef.withinLimits(d.Tenant)
		if needed {
			ef.stop(group)
			continue
		}
		for _, victim := range group {
			ef.UnneededVictims[victim] = true
		}
	}
}
