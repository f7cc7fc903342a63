//go:build linux

package workerd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// measured waits for a sample with all values of the only process.
func (s *fakeSession) measured(t *testing.T) (stats wire.WorkerStats) {
	t.Helper()
	eventually(t, "a complete sample", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.stats == nil || len(s.stats.Processes) != 1 {
			return false
		}
		stats = *s.stats
		return stats.Processes[0].Used.MemoryMiB > 0 && stats.Processes[0].Used.DiskMiB >= 3
	})
	return stats
}

func TestWorker_SendsAndExportsStats(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	leader := newFakeLeader(t)
	r := newRig(t, leader.addr)
	s := leader.welcomed(3)
	launch := s.launch(ref(0), "/bin/sh", "-c", "head -c 3M /dev/urandom >f; exec sleep 1000")
	launch.Cores, launch.MemoryMiB = 2, 64
	s.send(wire.WorkerDown{Launch: launch})
	stats := s.measured(t)
	if stats.Fault != "" || stats.Host.MilliCores < 0 || stats.Host.MemoryMiB <= 0 || stats.DiskTotalMiB < stats.Host.DiskMiB {
		t.Errorf("got %+v, want all values of the host", stats)
	}

	status, err := r.control().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if e := status.Executors[0]; e.Cores != 2 || e.MemoryMiB != 64 || e.Used.MemoryMiB == nil || status.HostUsed.Cores == nil {
		t.Errorf("got the status %+v, want used beside allocated", status)
	}
	exported := func() bool {
		rec := httptest.NewRecorder()
		r.worker.agent.metrics.handler().ServeHTTP(rec, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		series := fmt.Sprintf(`hearth_worker_process_used_memory_bytes{app=%q,executor="0",user=""}`, ref(0).Job)
		return strings.Contains(rec.Body.String(), series)
	}
	if !exported() {
		t.Error("the metrics lack the process")
	}

	s.end <- nil
	s = leader.welcomed(4)
	s.measured(t)
	s.kill(ref(0), time.Second)
	if got, least := s.reported(ref(0), model.ExecutorKilled).UsedMemoryMiBMs, stats.Processes[0].UsedMemoryMiBMs; got <= least {
		t.Errorf("the exit report has %d MiB ms, want more than the %d of the sample", got, least)
	}
	if exported() {
		t.Error("the metrics have a process that has exited")
	}
}
