package leader

import (
	"slices"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestClaimCommands_SplitsBetweenClaims(t *testing.T) {
	t.Parallel()
	small := model.Claim{Holds: make([]model.Hold, 1), Victims: make([]model.Victim, 1)}
	wave := slices.Repeat([]model.Claim{small}, maxPlacementsCmd+1)
	wave = append(wave, model.Claim{Holds: make([]model.Hold, model.MaxGang)}, small)
	var got []int
	for _, c := range claimCommands(wave) {
		got = append(got, len(c.GetPreempt().GetClaims()))
	}
	if want := []int{maxPlacementsCmd, 1, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("claims by command = %v, want %v", got, want)
	}
}
