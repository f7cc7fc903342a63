//go:build stats

package raftnode

import (
	"testing"

	"github.com/hearthd/hearth/test/support/leaktest"
)

// hashicorp/raft's randomized election timer keeps running during a takeover. If it fires at about
// the same time, the vote can split and the failover takes a second timeout.
func TestStatsFailover_SilentLeaderIsUsuallyReplacedInOneTimeout(t *testing.T) {
	const runs, want = 40, 32
	forEachSilentLeader(t, func(t *testing.T, run silentLeaderRun) {
		prompt := 0
		for seed := range int64(runs) {
			leaktest.Bubble(t, func(t *testing.T) {
				if run(t, seed) {
					prompt++
				}
			})
		}
		t.Logf("%d of %d failovers took one timeout and one term", prompt, runs)
		if prompt < want {
			t.Errorf("got %d, want at least %d", prompt, want)
		}
	})
}
