package fsm

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// excludeWorker applies to all users if user is empty.
func excludeWorker(id, user string, lift bool) *replogv1.Command {
	x := codec.WorkerExclusionToProto(model.WorkerExclusion{
		ExclusionScope: model.ExclusionScope{AllUsers: user == "", User: user}, Confirmed: true,
		Trials: 1, Failures: 6, Users: 2, Latest: sampleApp, SinceTick: 1, UntilTick: 2,
	})
	return &replogv1.Command{Kind: &replogv1.Command_ExcludeWorker{ExcludeWorker: &replogv1.ExcludeWorker{Id: id, Exclusion: x, Lift: lift}}}
}

func TestExcludeWorker_SetLiftAndReject(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(2, 4)
	wants(t, "unknown worker", w.do(excludeWorker("w9", "", false))[0].Rejection, model.RejectUnknownWorker)
	for _, lift := range []bool{false, true} {
		wants(t, "first is repeated", w.must(excludeWorker("w1", "", lift)).Repeated, false)
		wants(t, "second is repeated", w.must(excludeWorker("w1", "", lift)).Repeated, true)
		_, _, schedulable := w.v().At(w.tick).SchedulableWorker("w1")
		wants(t, "schedulable", schedulable, lift)
	}
	for i := range model.MaxWorkerExclusions + 1 {
		w.must(excludeWorker("w1", fmt.Sprint(i), false))
	}
	wants(t, "beyond the limit", w.do(excludeWorker("w1", "ann", false))[0].Rejection, model.RejectTooMany)
	w.must(undrain("w1"))
	wants(t, "exclusions after undrain", w.v().At(w.tick).HasWorkerExclusions(), false)
}
