package auth

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

// The gateway reports a closed connection even if it has not yet learned that the application ended.
func TestIsDenial_IgnoresLateRequests(t *testing.T) {
	for reason, want := range map[model.Rejection]bool{model.RejectJobEnded: false, model.RejectBadToken: true} {
		if got := IsDenial(&model.RejectedError{Reason: reason}); got != want {
			t.Errorf("%v: got %t, want %t", reason, got, want)
		}
	}
}
