//go:build linux

package workerd

import (
	"strconv"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// No purge request precedes the launch, as when a restarted worker resumes one.
func TestWorker_LaunchPurgesEarlierGeneration(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	newRig(t, leader.addr)
	s := leader.welcomed(3)
	launch := func(n int, owner string, generation int64, script string) {
		o := s.launch(ref(n), "/bin/sh", "-c", script)
		o.Owner, o.Generation = owner, generation
		s.send(wire.WorkerDown{Launch: o})
	}
	const stubborn = "trap '' TERM; exec sleep 1000"
	launch(0, "ann", 0, stubborn)
	launch(1, "bob", 0, "exec sleep 1000")
	thief, bob := s.reported(ref(0), model.ExecutorRunning).PID, s.reported(ref(1), model.ExecutorRunning).PID

	launch(2, "ann", 7, "! kill -0 "+strconv.Itoa(thief)+" && kill -0 "+strconv.Itoa(bob))
	s.reported(ref(2), model.ExecutorExited)
	s.reported(ref(0), model.ExecutorKilled)
}
