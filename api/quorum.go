package api

import (
	"cmp"
	"fmt"
	"strings"
)

// Quorum counts the voters that a master without a leader can reach, including itself.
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

// String explains why there is no leader and what to do.
func (q Quorum) String() string {
	if q.Voters == 0 {
		return "this master has not joined a cluster yet; check --join and --bootstrap-expect"
	}
	text := fmt.Sprintf("%d of %d voters reachable", q.Reachable, q.Voters)
	if len(q.Unreachable) > 0 {
		text += " (unreachable: " + strings.Join(q.Unreachable, ", ") + ")"
	}
	if need := q.Voters/2 + 1; q.Reachable < need {
		return fmt.Sprintf("%s, but a quorum needs %d; start the missing masters or, if they are lost for good, "+
			"follow docs/runbooks/lost-quorum.md (hearth operator recover)", text, need)
	}
	return text + ", which is a quorum; if no election succeeds, check the masters' logs, disks and Raft ports"
}
