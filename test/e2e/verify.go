//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/e2e/history"
)

// CheckLimit bounds the linearizability check. A timeout fails the test.
const CheckLimit = 60 * time.Second

// Verify kills flappers, if set, and checks accounting, replica agreement and linearizability. The
// load must have stopped and all masters must be running.
func (c *Cluster) Verify(t *testing.T, e *Monitor, rec *history.Recorder, flappers model.JobID) {
	t.Helper()
	if flappers != "" {
		ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
		defer cancel()
		if err := c.Client.KillJob(ctx, flappers, "the load is over"); err != nil {
			t.Errorf("kill the flappers: %v", err)
		}
	}
	c.awaitAccounting(t, e)
	c.SameState(t)
	ops := rec.Operations()
	for n, m := range c.Masters {
		for _, line := range c.ReadReplica(t, e, m, rec, ReplicaClient+n, ops) {
			t.Errorf("%s: %s", m.Name, line)
		}
	}
	if err := history.Check(rec.Operations(), CheckLimit); err != nil {
		t.Error(err)
	}
	t.Log(summary(rec.Operations()))
}

// JobReader is one master's service, or a client.
type JobReader interface {
	Jobs(ctx context.Context, req api.JobsRequest) (api.JobsResponse, error)
	Job(ctx context.Context, req api.JobRequest) (api.JobView, error)
}

// AppRecords reads all pages of a list, and returns the applications that have a full record: it replaces a
// cluster-mode job with its applications. Its Staleness is that of the first page.
func AppRecords(ctx context.Context, master JobReader, req api.JobsRequest) (api.JobsResponse, error) {
	list, err := master.Jobs(ctx, req)
	for err == nil && list.NextPageToken != "" {
		var page api.JobsResponse
		req.PageToken = list.NextPageToken
		page, err = master.Jobs(ctx, req)
		list.Jobs, list.NextPageToken = append(list.Jobs, page.Jobs...), page.NextPageToken
	}
	if err != nil {
		return list, err
	}
	var apps []api.JobView
	for _, job := range list.Jobs {
		if job.Driver == nil {
			apps = append(apps, job)
			continue
		}
		driver, err := master.Job(ctx, api.JobRequest{ID: string(job.ID), RecordOnly: true}) // a row names only the latest
		if err != nil {
			return list, err
		}
		for _, id := range driver.Apps {
			app, err := master.Job(ctx, api.JobRequest{ID: string(id), RecordOnly: true})
			if err != nil {
				return list, err
			}
			if app.Active || req.IncludesTerminated() {
				apps = append(apps, app)
			}
		}
	}
	list.Jobs = slices.DeleteFunc(apps, func(app api.JobView) bool { return app.Evicted })
	return list, nil
}

// ReadReplica lists the applications in one master's replica, records them as reads, and returns
// any conflicts with acknowledged operations.
func (c *Cluster) ReadReplica(t *testing.T, e *Monitor, m *Node, rec *history.Recorder, number int, ops []history.Operation) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	called := rec.Now()
	r, err := AppRecords(ctx, rpc.ClusterClient(e.To(t, m)), api.JobsRequest{All: true})
	if err != nil {
		t.Fatalf("list the applications of %s: %v", m.Name, err)
	}
	returned := rec.Now()
	named, byID := map[string][]history.Held{}, map[string]api.JobView{}
	keys := map[string]string{} // by acknowledged id
	recorded := map[string]bool{}
	for _, op := range ops {
		recorded[op.Key] = true
		if op.Index > r.Staleness.AppliedIndex {
			t.Fatalf("%s has applied index %d; %s was acknowledged at %d", m.Name, r.Staleness.AppliedIndex, op.GotApp, op.Index)
		}
		if op.Kind == history.Register && op.Outcome == history.Done {
			keys[op.GotApp] = op.Key
		}
	}
	for _, a := range r.Jobs {
		byID[string(a.ID)] = a
		if recorded[a.Name] {
			named[a.Name] = append(named[a.Name], history.Held{App: string(a.ID), Ended: a.Terminal})
		}
	}
	for id, key := range keys {
		op := history.Operation{Client: number, Key: key, Kind: history.Read, App: id, Call: called, Return: returned, Outcome: history.Absent}
		if a, there := byID[id]; there {
			op.Outcome, op.GotTarget, op.GotEnded = history.Done, a.Target, a.Terminal
		}
		rec.Add(op)
	}
	return history.Compare(ops, named)
}

// account is the resources allocated on one worker.
type account struct {
	Cores     int
	MemoryMiB int64
	Executors int
}

// awaitAccounting waits until, on every replica, allocations match the live executors and those
// match the running processes.
func (c *Cluster) awaitAccounting(t *testing.T, e *Monitor) {
	t.Helper()
	Eventually(t, SettleWithin, "accounting is consistent on every master", func() string {
		for _, m := range c.Masters {
			if why := c.CheckAccounting(t, e, m); why != "" {
				return m.Name + ": " + why
			}
		}
		return ""
	})
}

// CheckAccounting compares the usage that m reports with its executors, and describes any difference.
func (c *Cluster) CheckAccounting(t *testing.T, e *Monitor, m *Node) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), RequestTimeout)
	defer cancel()
	svc := rpc.ClusterClient(e.To(t, m))
	workers, err := svc.Workers(ctx)
	if err != nil {
		return err.Error()
	}
	apps, err := AppRecords(ctx, svc, api.JobsRequest{All: true})
	if err != nil {
		return err.Error()
	}
	stated, derived := map[model.WorkerID]account{}, map[model.WorkerID]account{}
	largest := 0
	for _, w := range workers.Workers {
		if w.State != model.WorkerAlive {
			return fmt.Sprintf("%s is %s", w.ID, w.State)
		}
		largest = max(largest, w.Cores)
		stated[w.ID], derived[w.ID] = account{w.CoresAllocated, w.MemoryAllocatedMiB, w.Executors}, account{}
	}
	var known []int
	for _, a := range apps.Jobs {
		if a.ExecutorCores > largest {
			continue // never placed
		}
		v, err := svc.Job(ctx, api.JobRequest{ID: string(a.ID), RecordOnly: true})
		if err != nil {
			return err.Error()
		}
		for _, x := range LiveExecutors(v) {
			if x.State != model.ExecutorRunning {
				return fmt.Sprintf("%s/%d is %s", x.Job, x.ID, x.State)
			}
			d := derived[x.Worker]
			derived[x.Worker] = account{d.Cores + x.Cores, d.MemoryMiB + x.MemoryMiB, d.Executors + 1}
			known = append(known, x.PID)
		}
	}
	drivers, err := c.Client.Jobs(ctx, api.JobsRequest{State: model.JobRunning})
	if err != nil {
		return err.Error()
	}
	for _, job := range drivers.Jobs {
		x := job.Driver
		if x == nil || job.State != model.JobRunning || job.Killing {
			continue
		}
		d := derived[x.Worker]
		derived[x.Worker] = account{d.Cores + x.Cores, d.MemoryMiB + x.MemoryMiB, d.Executors + 1}
	}
	if diff := gocmp.Diff(derived, stated); diff != "" {
		return "resources (-live executors and drivers +allocated):\n" + diff
	}
	processes := ExecutorRoots(ScanProcs(c.Markers))
	slices.Sort(known)
	slices.Sort(processes)
	if diff := gocmp.Diff(known, processes); diff != "" {
		return "PIDs (-live executors +processes):\n" + diff
	}
	return ""
}

// ExecutorRoots returns the PIDs of the executor processes that are not children of another one.
// An orphan counts as a root.
func ExecutorRoots(procs []FoundProc) (pids []int) {
	for _, p := range procs {
		if p.App != "" && !slices.ContainsFunc(procs, func(o FoundProc) bool { return o.PID == p.Parent && o.App != "" }) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// summary counts the operations of a history.
func summary(ops []history.Operation) string {
	counts, keys := map[string]int{}, map[string]bool{}
	for _, op := range ops {
		counts[fmt.Sprintf("%s %s", op.Kind, op.Outcome)]++
		keys[op.Key] = true
	}
	text := fmt.Appendf(nil, "%d operations on %d applications:", len(ops), len(keys))
	for _, k := range slices.SortedFunc(maps.Keys(counts), cmp.Compare[string]) {
		text = fmt.Appendf(text, " %s %d;", k, counts[k])
	}
	return string(text)
}
