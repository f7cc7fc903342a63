//go:build linux

package workerd

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/recordlog"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/logship"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/session"
	"github.com/hearthd/hearth/workerd/state"
)

// batchAgent returns an agent with a real journal and no supervisor. The test drives its loop.
func batchAgent(t *testing.T) (*agent, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "journal")
	opened, err := state.OpenJournal(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = opened.Journal.Close() })
	rep := reconcile.NewReports(1)
	a := &agent{
		launcher: &launcher.Launcher{},
		log:      discardLogger(), fence: testFence(t, filepath.Join(t.TempDir(), "fence")), reports: rep, journal: opened.Journal,
		table: reconcile.NewTable(discardLogger(), opened.Journal, rep), supervisor: newSupervisorConn(discardLogger(), nil, "worker-1"),
		calls: make(chan func()), requests: make(chan wire.WorkerDown, maxQueuedRequests), done: make(chan struct{}), startSlots: make(chan struct{}, 1),
		leases: session.NewLeaseTracker(nil), shipper: &logship.Shipper{},
	}
	a.disks = disks{log: a.log, runCheck: func(diskCheck) error { return nil }, announce: a.announceOffer}
	a.backgroundCtx = t.Context()
	a.fence.SetIncarnation(1)
	return a, path
}

func launchesFrom(n int) (requests []wire.WorkerDown) {
	for i := range n {
		o := launchOf(model.ExecutorRef{Job: "app-20261130061500-0001", Executor: model.ExecutorID(i)})
		o.Fence = wire.Fence{Cluster: model.ClusterIdentity{ID: "c", EpochID: 1}, Term: 1, Incarnation: 1, ViewIndex: 1}
		requests = append(requests, wire.WorkerDown{Launch: o})
	}
	return requests
}

func journaled(t *testing.T, path string) int {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	records, err := countRecords(b)
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func TestBatch_JournalsBeforeStarting(t *testing.T) {
	a, path := batchAgent(t)
	const n = 10
	requests := launchesFrom(n)
	for _, d := range requests[1:] {
		a.requests <- d
	}
	a.batch(func() {
		a.handleRequest(requests[0])
		if got := journaled(t, path); got != 0 || len(a.effects) != 1 {
			t.Errorf("during the batch: %d records written and %d starts deferred, want 0 and 1", got, len(a.effects))
		}
	})
	if got := journaled(t, path); got != n {
		t.Errorf("%d launches are in the journal, want %d", got, n)
	}
	// Without a supervisor, each start job reports its executor as LOST.
	for a.reports.Len() < n {
		a.batch(<-a.calls)
	}
	a.background.Wait()
	if got := journaled(t, path); got != 2*n {
		t.Errorf("%d records after the failures, want %d", got, 2*n)
	}
}

func TestBatch_JournalFailureFailsLaunches(t *testing.T) {
	a, _ := batchAgent(t)
	if err := a.journal.Close(); err != nil {
		t.Fatal(err)
	}
	requests := launchesFrom(3)
	for _, d := range requests[1:] {
		a.requests <- d
	}
	a.batch(func() { a.handleRequest(requests[0]) })
	a.background.Wait() // would hang if a start job were running
	message, _ := a.reports.Peek(time.Now())
	for i, d := range requests {
		r := message.Executors[i]
		if r.Ref != d.Launch.Ref || r.State != model.ExecutorLost || r.Cause != model.CauseInfra {
			t.Errorf("launch %d is reported as %s (%s), want LOST", i, r.State, r.Cause)
		}
	}
}

func TestBatch_CallerWaitsForJournal(t *testing.T) {
	a, path := batchAgent(t)
	request := launchesFrom(1)[0]
	got := make(chan string, 1)
	go func() {
		err := a.do(t.Context(), func() { a.handleRequest(request) })
		b, readErr := os.ReadFile(path)
		records, decodeErr := countRecords(b)
		got <- fmt.Sprint(records, err, readErr, decodeErr)
	}()
	a.batch(<-a.calls)
	if s := <-got; s != "1 <nil> <nil> <nil>" {
		t.Errorf("journal after do returned: %s", s)
	}
	a.batch(<-a.calls) // the start that failed
	a.background.Wait()
}

func TestBatch_HandlesRequestsOfClosedSession(t *testing.T) {
	a, path := batchAgent(t)
	for _, d := range launchesFrom(2) {
		if err := a.Deliver(t.Context(), d); err != nil {
			t.Fatal(err)
		}
	}
	closed := make(chan struct{})
	go func() { a.Closed(); close(closed) }()
	a.batch(<-a.calls)
	<-closed
	if got := journaled(t, path); got != 2 || len(a.requests) != 0 {
		t.Errorf("%d launches journaled and %d requests queued, want 2 and 0", got, len(a.requests))
	}
	for a.reports.Len() < 2 {
		a.batch(<-a.calls)
	}
	a.background.Wait()
}

func TestBatch_StallBlocksSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := batchAgent(t)
		hang := make(chan struct{})
		over := make(chan struct{})
		go func() {
			defer close(over)
			a.batch(func() { <-hang })
			a.batch(<-a.calls) // the call from the blocked Deliver
		}()
		synctest.Wait()
		requests := launchesFrom(2)
		if err := a.Deliver(t.Context(), requests[0]); err != nil {
			t.Error(err)
		}
		time.Sleep(stallThreshold + time.Millisecond)
		taken := make(chan struct{})
		go func() {
			defer close(taken)
			if err := a.Deliver(t.Context(), requests[1]); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		select {
		case <-taken:
			t.Error("a stalled agent accepted a request")
		default:
		}
		close(hang)
		<-over
		<-taken
		for a.reports.Len() < 1 { // the first request joined the stalled batch
			a.batch(<-a.calls)
		}
		a.handleQueued()
		for a.reports.Len() < 2 {
			a.batch(<-a.calls)
		}
		a.background.Wait()
	})
}

func testFence(t *testing.T, path string) *state.Fence {
	t.Helper()
	f, err := state.OpenFence(path, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	f.SetIncarnation(7)
	return f
}

func launchOf(r model.ExecutorRef) *wire.LaunchRequest {
	return &wire.LaunchRequest{Ref: r, Spec: wire.LaunchSpec{Kind: model.KindService}, MemoryMiB: 512}
}

// countRecords counts journal records without state.OpenJournal, which would replace the file.
func countRecords(b []byte) (n int, err error) {
	_, err = recordlog.Scan(b, recordlog.Format{Header: "hearth-worker-journal 1\n", Limit: 4 << 20}, func(payload []byte) error {
		n++
		return json.Unmarshal(payload, new(state.Record))
	})
	return n, err
}

// A singleton that waits for a start slot may have been replaced by the time it gets one.
func TestStart_SkipsKilledLaunch(t *testing.T) {
	a, _ := batchAgent(t)
	launch := launchesFrom(1)[0]
	a.supervisor.client = struct{ Runner }{} // any use of it panics
	a.startSlots <- struct{}{}
	a.batch(func() { a.handleRequest(launch) })
	a.batch(func() {
		a.handleRequest(wire.WorkerDown{Kill: &wire.KillRequest{Fence: launch.Launch.Fence, Ref: launch.Launch.Ref}})
	})
	<-a.startSlots
	a.batch(<-a.calls)
	a.background.Wait()
	if got := a.table.Inventory(); len(got) != 1 || got[0].State != model.ExecutorKilled {
		t.Errorf("got %+v, want one KILLED executor", got)
	}
}
