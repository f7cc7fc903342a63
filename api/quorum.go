package api

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Quorum counts the voters that a master can reach, including itself.
type Quorum struct {
	Voters, Reachable int
	Unreachable       []string // IDs with addresses
}

// Quorum describes the voters. It is meaningful only while there is no leader.
func (v ClusterView) Quorum() Quorum {
	var q Quorum
	for _, m := range v.Masters {
		if !m.Voter {
			continue
		}
		q.Voters++
		if m.Healthy {
			q.Reachable++
		} else {
			q.Unreachable = append(q.Unreachable, fmt.Sprintf("%s at %s", m.ID, cmp.Or(m.GRPCAddr, m.RaftAddr)))
		}
	}
	return q
}

// Needed returns the number of voters that form a quorum.
func (q Quorum) Needed() int { return q.Voters/2 + 1 }

// CheckRemoval returns an error that wraps model.ErrRejected if the other masters have no quorum of
// live voters once id is removed.
func CheckRemoval(masters []MasterView, id model.MasterID) error {
	var rest Quorum
	for _, m := range masters {
		if m.ID == id || !m.Voter {
			continue
		}
		rest.Voters++
		if m.Alive {
			rest.Reachable++
		} else {
			rest.Unreachable = append(rest.Unreachable, fmt.Sprintf("%s at %s", m.ID, cmp.Or(m.GRPCAddr, m.RaftAddr)))
		}
	}
	switch {
	case rest.Voters == 0:
		return fmt.Errorf("%w: cannot remove %s: it is the last master that votes; add another first",
			model.ErrRejected, id)
	case rest.Reachable < rest.Needed():
		return fmt.Errorf("%w: cannot remove %s: the cluster would lose its quorum, "+
			"which needs %d of the other %d voters; first start or remove %s",
			model.ErrRejected, id, rest.Needed(), rest.Voters, strings.Join(rest.Unreachable, " and "))
	}
	return nil
}

// String explains why there is no leader and what to do.
func (q Quorum) String() string {
	if q.Voters == 0 {
		return "this master has not joined a cluster yet; check --join and --bootstrap-expect"
	}
	text := fmt.Sprintf("%d of %d voters reachable", q.Reachable, q.Voters)
	if len(q.Unreachable) > 0 {
		text += " (unreachable: " + strings.Join(q.Unreachable, ", ") + ")"
	}
	if need := q.Needed(); q.Reachable < need {
		return fmt.Sprintf("%s, but a quorum needs %d; start the missing masters or, if they are lost for good, "+
			"follow docs/operators/backup.md#recover-from-a-lost-quorum (hearth operator recover)", text, need)
	}
	return text + ", which is a quorum; if no election succeeds, check the masters' logs, disks and Raft ports"
}
