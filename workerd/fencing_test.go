//go:build linux

package workerd

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/admin"
	"github.com/hearthd/hearth/workerd/state"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// lineCounter counts occurrences of text in a log.
type lineCounter struct {
	mu    sync.Mutex
	text  string
	count int
}

func (l *lineCounter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count += strings.Count(string(p), l.text)
	return len(p), nil
}

// threeSleepers starts three executors and returns their PIDs.
func threeSleepers(s *fakeSession) []int {
	var pids []int
	for i := range 3 {
		s.run(ref(i), "/bin/sleep", "1000")
	}
	for i := range 3 {
		pids = append(pids, s.reported(ref(i), model.ExecutorRunning).PID)
	}
	return pids
}

func TestFencing_LaggingMasterKillsNothing(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	rejections := &lineCounter{text: "request rejected"}
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Debug, Output: rejections})
	newLoggedRig(t, logger, leader.addr)
	s := leader.welcomedAt(7, 9000)
	pids := threeSleepers(s)
	killAll := func(s *fakeSession) {
		for i := range pids {
			s.kill(ref(i), 0)
		}
	}
	for i := range 100 {
		s.end <- nil // the master restarts
		stale := leader.welcomedAt(7, 8000)
		killAll(stale)
		stale.waitClosed()
		s = leader.welcomedAt(7, 9001+uint64(i))
		s.fence.ViewIndex = 8000
		killAll(s)
	}
	s.fence.ViewIndex = 9200
	s.roundTrip(ref(9))
	for i, pid := range pids {
		if !isRunning(pid) || s.report(ref(i)).State.Terminal() {
			t.Errorf("executor %d (process %d) was killed by a lagging master", i, pid)
		}
	}
	rejections.mu.Lock()
	defer rejections.mu.Unlock()
	if rejections.count != 1 {
		t.Errorf("rejections were logged %d times, want once", rejections.count)
	}
}

func TestFencing_IgnoresOldTerm(t *testing.T) {
	testtier.Real(t)
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	started := filepath.Join(t.TempDir(), "started")
	rnd := rand.New(rand.NewPCG(29, 29))
	flood := func(s *fakeSession) {
		for range 500 {
			fence := s.fence
			fence.Term = rnd.Uint64N(7)
			fence.ViewIndex = rnd.Uint64N(100_000)
			target := ref(rnd.IntN(10))
			if rnd.IntN(2) == 0 {
				s.send(wire.WorkerDown{Kill: &wire.KillRequest{Fence: fence, Ref: target, GraceMs: rnd.Int64N(1000), Reason: "old"}})
				continue
			}
			o := s.launch(target, "/bin/sh", "-c", "touch "+started+"; exec sleep 1000")
			o.Fence = fence
			s.send(wire.WorkerDown{Launch: o})
		}
	}
	check := func(when string, pids []int) {
		t.Helper()
		if _, err := os.Stat(started); err == nil {
			t.Errorf("%s: a request from an old term started a process", when)
		}
		now, err := proc.Scan()
		if err != nil {
			t.Fatal(err)
		}
		var running []int
		for _, p := range now {
			if !p.Dead() && slices.Contains(proc.Environ(p.PID), supervisor.EnvWorkerID+"="+string(r.worker.ID())) {
				running = append(running, p.PID)
			}
		}
		slices.Sort(running)
		slices.Sort(pids)
		if !slices.Equal(running, pids) {
			t.Errorf("%s: processes %v run, want %v", when, running, pids)
		}
	}
	s := leader.welcomed(7)
	pids := threeSleepers(s)
	flood(s)
	s.roundTrip(ref(20))
	check("in the session of term 7", pids)

	if _, err := r.control().Restart(t.Context(), admin.Handover{}); err != nil {
		t.Fatal(err)
	}
	_ = r.wait()
	r.start()
	old := leader.welcomed(6) // the deposed leader is the first to respond
	flood(old)
	old.waitClosed()
	s = leader.welcomed(7)
	flood(s)
	s.roundTrip(ref(21))
	check("after a restart", pids)
	s.kill(ref(0), time.Second)
	s.reported(ref(0), model.ExecutorKilled)
}

func TestRejoin_RunningWorker(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	first, second := newFakeLeader(t), newFakeLeader(t)
	foreign := model.ClusterIdentity{ID: "hearth-b", Epoch: 4}
	reported := &lineCounter{text: "`hearth worker rejoin`"}
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Debug, Output: reported})
	second.set(func() { second.leads = false })
	r := newLoggedRig(t, logger, first.addr, second.addr)
	s := first.welcomed(7)
	s.run(ref(0), "/bin/sleep", "1000")
	pid := s.reported(ref(0), model.ExecutorRunning).PID
	for _, l := range []*fakeLeader{first, second} {
		l.set(func() { l.leads, l.cluster = true, foreign })
	}
	if _, err := r.control().Rejoin(t.Context(), clusterA1.ID); err == nil {
		t.Error("rejoin succeeded despite an open session")
	}
	s.end <- nil
	eventually(t, "both masters have rejected the worker repeatedly", func() bool {
		first.mu.Lock()
		defer first.mu.Unlock()
		second.mu.Lock()
		defer second.mu.Unlock()
		return first.rejections > 3 && second.rejections > 3
	})
	now, err := r.control().Status(t.Context())
	if err != nil || now.ForeignCluster != foreign.ID || now.Cluster != clusterA1.ID {
		t.Errorf("status %+v, %v", now, err)
	}
	reported.mu.Lock()
	if reported.count != 1 {
		t.Errorf("the rejoin hint was logged %d times, want once", reported.count)
	}
	reported.mu.Unlock()
	if !isRunning(pid) {
		t.Error("an executor was killed without a request")
	}
	if _, err := r.control().Rejoin(t.Context(), "another"); err == nil {
		t.Error("rejoin accepted the wrong cluster ID")
	}
	if _, err := state.OpenStopped(r.cfg.DataDir); err == nil {
		t.Error("the directory of a running worker was opened")
	}
	if _, err := r.control().Rejoin(t.Context(), clusterA1.ID); err != nil {
		t.Fatal(err)
	}
	var s2 *fakeSession
	select {
	case s2 = <-first.sessions:
	case s2 = <-second.sessions:
	case <-time.After(waitTimeout):
		t.Fatal("no session after the rejoin")
	}
	if h := s2.hello; !h.Cluster.IsZero() || h.HighestTerm != 0 || len(h.Inventory) != 1 || h.Inventory[0].PID != pid {
		t.Errorf("hello after the rejoin %+v", h)
	}
	s2.fence = wire.Fence{Cluster: foreign, Term: 1, Incarnation: s2.hello.Incarnation, ViewIndex: 5}
	s2.send(wire.WorkerDown{Welcome: &wire.WorkerWelcome{Fence: s2.fence, Leader: "m1", HeartbeatMs: 50, LeaseMs: s2.leader.lease.Milliseconds()}})
	s2.kill(ref(0), time.Second)
	s2.reported(ref(0), model.ExecutorKilled)
}

func TestRejoin_StoppedWorker(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	if _, err := state.OpenStopped(t.TempDir()); err == nil {
		t.Error("a directory without a worker was opened")
	}
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	leader.welcomed(7).roundTrip(ref(0))
	r.stop()
	st, err := state.OpenStopped(r.cfg.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	if st.Cluster() != clusterA1 {
		t.Errorf("cluster %s", st.Cluster())
	}
	if err := st.Forget(); err != nil {
		t.Fatal(err)
	}
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	r.start()
	if h := leader.welcomed(1).hello; !h.Cluster.IsZero() || h.HighestTerm != 0 || h.Worker != r.worker.ID() {
		t.Errorf("hello %+v", h)
	}
}
