package api

import (
	"strings"
	"testing"
)

func TestQuorum_ExplainsMissingLeader(t *testing.T) {
	up := MasterView{ID: "m1", Voter: true, Healthy: true}
	down := MasterView{ID: "m2", Voter: true, GRPCAddr: "b:7070"}
	nonVoter := MasterView{ID: "m3", Healthy: true}
	for want, masters := range map[string][]MasterView{
		"has not joined a cluster yet":                                              nil,
		"2 of 3 voters reachable (unreachable: m2 at b:7070), which is a quorum":    {up, up, down},
		"1 of 2 voters reachable (unreachable: m2 at b:7070), but a quorum needs 2": {up, down, nonVoter},
		"docs/operators/backup.md":                                                  {up, down, down},
	} {
		if got := (ClusterView{Masters: masters}).Quorum().String(); !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
