package outlier

import (
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

func TestMayBeWorkersFault_IgnoresGreed(t *testing.T) {
	for code, want := range map[model.ReasonCode]bool{
		model.ReasonFilledVolume: false, model.ReasonOverLimit: false, model.ReasonHostOutOfMemory: true,
	} {
		if got := mayBeWorkersFault(fsm.Termination{Cause: code.Cause(), ReasonCode: code}); got != want {
			t.Errorf("%s: got %t, want %t", code, got, want)
		}
	}
}
