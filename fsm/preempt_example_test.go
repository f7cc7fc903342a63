package fsm

import (
	"fmt"
	"testing"

	"github.com/hearthd/hearth/model"
)

// This is the worked example of scheduler/preempt/DESIGN.md. Change both together.
func TestPreemption_ExampleOfTheDesignNotes(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 8)
	array := s.must(fromUser("ann", regApp(batchSpec(8, 100)))).Job
	s.expect(2, "ann", 8)

	service := serviceSpec(3)
	service.Profile.Cores = 2
	s.must(fromUser("ben", regApp(service)))
	s.expect(30, "ben", 4)
	s.expect(0, "ann", 4)

	cys := s.submit("cy", 4, 0)
	s.expect(10, "cy", 0)
	if s.app(cys).ReservedTick == 0 {
		t.Fatal("cy has no reservation")
	}

	// Ann's newest four were preempted, so her older work is executors 0 to 3.
	for id := range 4 {
		s.expect(5, "ann", 4)
		if s.victims != 4 {
			t.Fatalf("%d victims while there are %d borrowers, want only ben's 4", s.victims, id)
		}
		s.report1("w1", ended(array, id, model.ExecutorExited, model.CauseClean, 0, 0))
	}
	s.expect(60, "cy", 4)
	s.expect(0, "ann", 2)
	s.expect(0, "ben", 2)
	if s.victims != 9 {
		t.Errorf("%d victims, want 9: 4 for ben, 4 for cy and 1 for ann", s.victims)
	}
}

// Ann may lose two cores. If her newest executors were tried first, they would use that up and free no GPU.
func TestPreemption_TakesVictimsWithTheWantedGPUsFirst(t *testing.T) {
	t.Parallel()
	s := fairCluster(t, 1, 4)
	s.must(fromUser("ann", regApp(sized(serviceSpec(2), 512, 1))))
	s.expect(2, "ann", 2)
	s.must(fromUser("ann", regApp(serviceSpec(2))))
	s.expect(2, "ann", 4)
	for i := range 3 { // too small for ben, but with their GPUs his share is that of his cores
		s.must(regWorker(fmt.Sprint("w", i+2), 1, 1))
	}
	job := sized(batchSpec(1, 1), 512, 2)
	job.Profile.Cores = 2
	s.must(fromUser("ben", regApp(job)))
	s.expect(120, "ben", 2)
}
