//go:build linux

package workerd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

const startFault = "cannot start processes: "

func TestStartProbe_FaultIsInTheFirstOffer(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	r := &rig{t: t, logger: testLogger(t), cfg: rigConfig(t, leader.addr)}
	// The supervisor cannot open a directory as the output of the test process.
	if err := os.MkdirAll(filepath.Join(r.cfg.DataDir, probeKey+".stdout", "full"), 0o700); err != nil {
		t.Fatal(err)
	}
	r.start()
	t.Cleanup(r.stop)
	if got := leader.welcomed(3).hello.Offer.Fault; !strings.HasPrefix(got, startFault) {
		t.Errorf("got the fault %q, want the prefix %q", got, startFault)
	}
}

func TestStartProbe_LaterFaultCostsNoRetryAndEnds(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)

	// The supervisor reports the same reason for this job's own mistake, which must not disable the worker.
	s.run(ref(0), "/bin/true", strings.Repeat("x", 200<<10))
	s.reported(ref(0), model.ExecutorFailed)

	pid := r.worker.agent.supervisor.get().Info().Proc.PID
	var files unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &files); err != nil {
		t.Fatal(err)
	}
	allowFiles := func(n uint64) {
		if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: n, Max: files.Max}, nil); err != nil {
			t.Fatal(err)
		}
	}
	allowFiles(0)
	s.run(ref(1), "/bin/true")
	s = leader.welcomed(3)
	if got := s.hello.Offer.Fault; !strings.HasPrefix(got, startFault) || !strings.Contains(got, "too many open files") {
		t.Errorf("got the fault %q, want the prefix %q and the cause", got, startFault)
	}
	allowFiles(files.Cur)
	s.reported(ref(1), model.ExecutorLost)
	if got := leader.welcomed(3).hello.Offer.Fault; got != "" {
		t.Errorf("got the fault %q after the repair, want none", got)
	}
}
