//go:build linux

package workerd

import (
	"net/http"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// singleton launches a command with the singleton disconnect policy.
func (s *fakeSession) singleton(r model.ExecutorRef, argv ...string) {
	o := s.launch(r, argv...)
	o.Spec.Disconnect = model.DisconnectSingleton
	s.send(wire.WorkerDown{Launch: o})
}

// ignoreTerm records SIGTERM in a file and keeps running. A signal interrupts wait, whereas a
// foreground command would delay the trap.
const ignoreTerm = `trap 'echo $$ > termed' TERM; echo $$ > ready; while :; do sleep 1000 & wait; done`

func TestSingleton_KilledOnPartition(t *testing.T) {
	testtier.Real(t)
	leader := newShortLeaseLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.singleton(ref(0), "/bin/sh", "-c", ignoreTerm)
	s.singleton(ref(1), "/bin/sleep", "1000")
	s.run(ref(2), "/bin/sleep", "1000")
	stubborn := s.reported(ref(0), model.ExecutorRunning).PID
	graceful := s.reported(ref(1), model.ExecutorRunning).PID
	kept := s.reported(ref(2), model.ExecutorRunning).PID
	dir := filepath.Join(r.cfg.DataDir, "work", string(app1), "0")
	pidIn(t, filepath.Join(dir, "ready"))

	leader.set(func() { leader.silent, leader.leads = true, false })
	cut := supervisor.SinceBoot() // later than the last acknowledged heartbeat
	waitExited(t, graceful)
	waitExited(t, stubborn)
	if took := supervisor.SinceBoot() - cut; took > shortLease {
		testtier.Timed(t).Errorf("singletons exited %s after the last ack, want within the lease", took)
	}
	pidIn(t, filepath.Join(dir, "termed"))
	if !isRunning(kept) {
		t.Error("an executor with the keep policy was killed")
	}
	leader.set(func() { leader.silent, leader.leads = false, true })
	s2 := leader.welcomed(3)
	for i := range 2 {
		if got := s2.reported(ref(i), model.ExecutorLost); got.Reason != reconcile.ReasonSingleton || got.Cause != model.CauseInfra {
			t.Errorf("report %+v", got)
		}
	}
	s2.singleton(ref(3), "/bin/sleep", "1000")
	s2.reported(ref(3), model.ExecutorRunning)
	s2.kill(ref(3), time.Second)
	s2.reported(ref(3), model.ExecutorKilled)
}

func TestSingleton_SurvivesFailover(t *testing.T) {
	testtier.Real(t)
	first, second := newShortLeaseLeader(t), newShortLeaseLeader(t)
	second.set(func() { second.leads, second.hint = false, first.addr })
	newRig(t, first.addr, second.addr)
	s := first.welcomed(3)
	s.singleton(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	// The leader hangs, so the worker must time out and find the next one.
	second.set(func() { second.leads, second.hint = true, "" })
	first.set(func() { first.silent, first.leads, first.hint = true, false, second.addr })
	s2 := second.welcomed(4)
	s2.run(ref(1), "/bin/sleep", "7") // outlast the first leader's lease
	s2.reported(ref(1), model.ExecutorExited)
	if !isRunning(pid) {
		t.Error("the failover killed a singleton")
	}
}

// The lease starts when a heartbeat is sent, because the leader starts counting before the ack
// arrives.
func TestSingleton_LateAcksDoNotRenew(t *testing.T) {
	testtier.Real(t)
	leader := newShortLeaseLeader(t)
	newRig(t, leader.addr)
	s := leader.welcomed(3)
	s.singleton(ref(0), "/bin/sleep", "1000")
	s.run(ref(1), "/bin/sleep", "1000")
	s.reported(ref(0), model.ExecutorRunning)
	kept := s.reported(ref(1), model.ExecutorRunning).PID
	// SIGTERM is due after 5 s. Raise the lag in two steps so that acks are never that far apart.
	leader.set(func() { leader.lag = 3 * time.Second })
	s.run(ref(2), "/bin/sleep", "5")
	s.reported(ref(2), model.ExecutorExited)
	if s.report(ref(0)).State != model.ExecutorRunning {
		t.Errorf("timely acks did not renew the lease: %+v", s.report(ref(0)))
	}
	leader.set(func() { leader.lag = 6 * time.Second })
	if got := s.reported(ref(0), model.ExecutorLost); got.Reason != reconcile.ReasonSingleton {
		t.Errorf("report %+v", got)
	}
	select {
	case <-s.gone:
		t.Error("test setup: the session closed")
	default:
	}
	if !isRunning(kept) {
		t.Error("an executor with the keep policy was killed")
	}
}

// The supervisor enforces the lease even if the worker process is suspended.
func TestSingleton_KilledWhileWorkerSuspended(t *testing.T) {
	testtier.Real(t)
	leader := newShortLeaseLeader(t)
	data := filepath.Join(t.TempDir(), "data")
	w := workerProcess(t, data, leader.addr)
	s := leader.welcomed(3)
	s.singleton(ref(0), "/bin/sh", "-c", ignoreTerm)
	s.run(ref(1), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	kept := s.reported(ref(1), model.ExecutorRunning).PID
	if err := w.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	stopped := supervisor.SinceBoot()
	waitExited(t, pid)
	if took := supervisor.SinceBoot() - stopped; took > shortLease {
		testtier.Timed(t).Errorf("the singleton exited %s after SIGSTOP, want within the lease", took)
	}
	if !isRunning(kept) {
		t.Error("an executor with the keep policy was killed")
	}
	if err := w.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	// An ack that was in flight may keep the session open. Otherwise the worker reconnects.
	eventually(t, "the exit is reported", func() bool {
		if len(leader.sessions) > 0 {
			s = leader.welcomed(3)
		}
		return s.report(ref(0)).State == model.ExecutorLost
	})
}

// The leader may have replaced the singleton during the partition. Its kill request comes after the
// Welcome, which renews the lease.
func TestSingleton_LaunchDoesNotOutliveLease(t *testing.T) {
	testtier.Real(t)
	script, download := []byte("#!/bin/sh\nexec sleep 1000\n"), make(chan struct{})
	url := startServer(t, func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-download:
			_, _ = w.Write(script)
		case <-r.Context().Done():
		}
	})
	leader := newShortLeaseLeader(t)
	newRig(t, leader.addr)
	s := leader.welcomed(3)
	o := s.launch(ref(0), "./bin/driver")
	o.Spec.Disconnect, o.Spec.Artifacts = model.DisconnectSingleton, []model.Artifact{artifactAt(url+"/driver", script)}
	s.send(wire.WorkerDown{Launch: o})
	s.reported(ref(0), model.ExecutorLaunching)
	s.singleton(ref(1), "/bin/sleep", "1000")
	running := s.reported(ref(1), model.ExecutorRunning).PID

	leader.set(func() { leader.silent, leader.leads = true, false })
	waitExited(t, running) // the lease has expired
	leader.set(func() { leader.silent, leader.leads = false, true })
	s2 := leader.welcomed(3)
	s2.run(ref(2), "/bin/true")
	s2.reported(ref(2), model.ExecutorExited) // the lease is renewed
	close(download)
	if got := s2.reported(ref(0), model.ExecutorLost); got.PID != 0 || got.Reason != reconcile.ReasonSingleton {
		t.Errorf("report %+v, want no process", got)
	}
}
