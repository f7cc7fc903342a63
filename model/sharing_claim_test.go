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
		"shrinking":   {model.Claim{Victims: one, Resize: true}, true},
		"merge":       {model.Claim{Victims: two, Resize: true}, false},
		"pause":       {model.Claim{Victims: one, Pause: true}, false},
		"resumption":  {model.Claim{Victims: one, Resume: true}, false},
		"overbooking": {model.Claim{Overbook: true}, false},
	} {
		if got := tc.claim.Preempts(); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}
