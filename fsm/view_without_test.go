package fsm

import (
	"bytes"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestWithout_ChangesOnlyTheNewView(t *testing.T) {
	t.Parallel()
	w, id := withDriver()(t, false)
	w.launch(id, "w2")
	app := w.must(regApp(ofDriver(id, 1))).Job
	first := w.placed(app, "w1", 1)
	w.placed(app, "w1", 1)
	before, all := w.snapshot(), w.v().At(w.tick)
	fewer := all.Without([]model.ExecutorRef{{Job: app, Executor: model.ExecutorID(first)}})
	none := fewer.Without([]model.ExecutorRef{id.Ref(1)})
	for want, v := range map[int]*Scheduling{3: all, 2: fewer, 0: none} {
		if got, err := v.s.executors.n, v.s.checkInvariants(); got != want || err != nil {
			t.Errorf("got %d processes, error %v, want %d", got, err, want)
		}
	}
	if !bytes.Equal(before, w.snapshot()) {
		t.Error("the FSM has changed")
	}
}
