//go:build linux

package workerd

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/hungfile"
	"github.com/hearthd/hearth/test/support/testtier"
)

// More launches block than the worker starts concurrently.
func TestLaunch_BlockedExecAffectsOnlyItself(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	newRig(t, leader.addr)
	s := leader.welcomed(3)
	program := hungfile.New(t, "#!/bin/sh\n")
	for i := range maxStartsInFlight {
		s.run(ref(i), program.Path)
	}
	for i := range maxStartsInFlight {
		s.reported(ref(i), model.ExecutorLaunching) // starts the leader's launch deadline
	}
	other := ref(maxStartsInFlight)
	s.run(other, "/bin/true")
	s.reported(other, model.ExecutorExited)
	for i := range maxStartsInFlight {
		s.kill(ref(i), time.Minute)
	}
	for i := range maxStartsInFlight {
		s.reported(ref(i), model.ExecutorKilled)
	}
}
