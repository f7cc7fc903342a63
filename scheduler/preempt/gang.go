package preempt

import (
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/scheduler/fairshare"
)

// earlierMembers is the holds and victims that are already chosen for a gang. The next member is weighed
// on top of their effect. Weighing them all again for each member would take quadratic time.
//
// It is zero except while buildClaim works on a gang.
type earlierMembers struct {
	draft
	effect   *fairshare.Effect
	isVictim map[*model.Executor]bool
	// nextVictim is the index of the first victim whose worker may have room for another member.
	nextVictim int
}

// add appends a part, which was weighed on top of the earlier members with the given effect.
func (m *earlierMembers) add(part draft, effect *fairshare.Effect) {
	m.effect = effect.Merge()
	m.holds = append(m.holds, part.holds...)
	m.victims = append(m.victims, part.victims...)
	for _, victim := range part.victims {
		m.isVictim[victim] = true
	}
}

// addMemberFunc returns a part of a claim with one more hold, and the victims that this needs. member
// counts the claim's holds from 0. If the part is empty, the function chooses the worker. Otherwise the
// hold must be on the worker of the part's other holds.
type addMemberFunc func(member int, part draft) (draft, bool)

// buildClaim returns a claim with a hold for each member of the request's gang, or false if one of them
// finds no place. A request without a gang has one member.
//
// The claim grows in parts, each on one worker. A part usually has one member.
func (s *Search) buildClaim(req *request, addMember addMemberFunc) (draft, bool) {
	if req.GangSize == 1 {
		const firstMember = 0
		return addMember(firstMember, draft{})
	}
	earlier := &req.earlier
	*earlier = earlierMembers{isVictim: make(map[*model.Executor]bool)}
	defer func() { *earlier = earlierMembers{} }()

	for len(earlier.holds) < req.GangSize {
		part, ok := addMember(len(earlier.holds), draft{})
		if !ok {
			return draft{}, false
		}
		// If the part splits a victim, it takes further members now. Once the part is added, the rest of
		// that victim's cores belong to its replacement.
		effect := s.weigh(req, part)
		for member := len(earlier.holds) + 1; member < req.GangSize && len(effect.Replacements) > 0; member++ {
			larger, ok := addMember(member, part)
			if !ok {
				break
			}
			part = larger
			effect = s.weigh(req, part)
		}
		earlier.add(part, effect)
	}

	// Judge the whole claim from scratch. A later part may have made an earlier victim unneeded or unfair.
	earlier.effect = nil
	claim, effect := s.weighAndPrune(req, earlier.draft)
	return claim, effect.Problem == fairshare.NoProblem
}
