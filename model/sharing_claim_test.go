package model_test

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestClaim_PreemptsOnlyIfAJobLosesCapacity(t *testing.T) {
	t.Parallel()
	one, two := make([]model.Victim, 1), make([]model.Victim, 2)
	for name, tc := range map[string]struct {
		claim model.Claim
		want  bool
	}{
		"preemption":  {model.Claim{Victims: two}, true},
		"shrinking":   {model.Claim{Kind: model.ClaimResize, Victims: one}, true},
		"merge":       {model.Claim{Kind: model.ClaimResize, Victims: two}, false},
		"pause":       {model.Claim{Kind: model.ClaimPause, Victims: one}, false},
		"resumption":  {model.Claim{Kind: model.ClaimResume, Victims: one}, false},
		"overbooking": {model.Claim{Kind: model.ClaimOverbook}, false},
	} {
		if got := tc.claim.Preempts(); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}
