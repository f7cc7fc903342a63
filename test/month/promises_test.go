//go:build month && linux

package month

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// retention is what the docs (manage-jobs.md, jobs.md, logs.md) promise for the history, uploads and logs. It does not
// come from the product, so that a changed default fails the test.
const retention = 7 * day

// promises holds the test's own record of what the cluster must still have.
type promises struct {
	t        *testing.T
	master   *master
	reported map[string]bool // see broken

	results map[model.JobID]result
	apps    map[model.JobID]bool // that are not in results yet
	logs    []*process           // by time of exit
	failed  []*process           // since the last clean-up
	coreMs  map[string]int64     // of terminated processes, by user
	uploads map[string]upload    // by digest
	audited []auditKey
}

type result struct {
	state   model.JobState
	errored bool
	at      time.Time
}

type upload struct {
	path string
	at   time.Time
}

// exists does not ask the store, which would count that as a use.
func (u upload) exists() bool {
	_, err := os.Stat(u.path)
	return err == nil
}

type auditKey struct {
	index             uint64
	principal, object string
}

func newPromises(t *testing.T, m *master) *promises {
	return &promises{
		t: t, master: m, reported: map[string]bool{}, results: map[model.JobID]result{}, apps: map[model.JobID]bool{},
		coreMs: map[string]int64{}, uploads: map[string]upload{},
	}
}

// broken reports the first failure of each kind.
func (p *promises) broken(format string, args ...any) {
	p.t.Helper()
	if p.reported[format] {
		return
	}
	p.reported[format] = true
	p.t.Errorf("day %d: "+format, append([]any{time.Since(p.master.began)/day + 1}, args...)...)
}

// terminated records the result of a driver, and of the applications that have ended by then.
func (p *promises) terminated(d *model.Job) {
	p.results[d.ID] = result{d.State, d.Errored, time.Now()}
	for id := range p.apps {
		if a, _ := p.master.View().Job(id); a.State.Terminal() {
			p.results[id] = result{a.State, a.Errored, time.UnixMilli(a.EndedWall)}
			delete(p.apps, id)
		}
	}
}

// used records the usage of a process that ends now.
func (p *promises) used(x *process) {
	x.ended = time.Now()
	p.coreMs[x.user] += int64(x.cores) * x.ended.Sub(x.started).Milliseconds()
}

// exited records a process whose output has been archived.
func (p *promises) exited(x *process, failed bool) {
	p.used(x)
	p.logs = append(p.logs, x)
	if failed {
		p.failed = append(p.failed, x)
	}
}

// checkAfterCleanUp checks what a clean-up could have removed.
func (p *promises) checkAfterCleanUp() {
	// Each log is read once, after the last clean-up that it must survive.
	for len(p.logs) > 0 && time.Since(p.logs[0].ended) > retention-cleanUpInterval {
		p.checkArchived(p.logs[0])
		p.logs = p.logs[1:]
	}
	for _, x := range p.failed {
		p.checkArchived(x)
		w, _ := p.master.View().Worker(x.worker)
		if _, err := os.Stat(x.stdout); err != nil && !w.State.Gone() {
			p.broken("the worker has lost the log of %s, which failed %s ago: %v", x.ref, time.Since(x.ended), err)
		}
	}
	p.failed = nil
	p.checkUploads()
}

func (p *promises) checkArchived(x *process) {
	var got []byte
	err := p.master.archive.Read(p.t.Context(), api.LogRequest{Ref: x.ref, Stream: api.LogStdout}, x.worker, func(c api.LogChunk) error {
		got = append(got, c.Data...)
		return nil
	})
	if err != nil || !bytes.Equal(got, x.output) {
		p.broken("archived log of %s, which exited %s ago: got %q and %v, want %q", x.ref, time.Since(x.ended), got, err, x.output)
	}
}

func (p *promises) checkUploads() {
	for _, u := range p.uploads {
		if time.Since(u.at) < retention && !u.exists() {
			p.broken("a file that was uploaded %s ago is gone", time.Since(u.at))
		}
	}
	for d := range p.master.View().ActiveDrivers {
		for _, a := range d.Spec.Artifacts {
			if !p.uploads[a.SHA256].exists() {
				p.broken("the upload of the %s driver %q is gone", driverstate.Of(d), d.Spec.Name)
			}
		}
	}
}

// checkDaily checks the history, the usage and the audit log.
func (p *promises) checkDaily(running []*process) {
	v := p.master.View()
	maps.DeleteFunc(p.results, func(_ model.JobID, r result) bool { return time.Since(r.at) > retention })
	for id, want := range p.results {
		if got, ok := v.HistoryRecord(id); !ok || got.State != want.state || got.Errored != want.errored {
			p.broken("history of %s, which terminated %s ago: got %+v, want %s", id, time.Since(want.at), got, want.state)
		}
	}

	want, got := maps.Clone(p.coreMs), map[string]int64{}
	for _, x := range running {
		want[x.user] += int64(x.cores) * time.Since(x.started).Milliseconds()
	}
	notMeasured := func(*model.Executor) (int64, int64) { return model.Unmeasured, model.Unmeasured }
	v.Ledger(0, p.master.tick(), time.Now().UnixMilli(), notMeasured, func(r model.UsageRecord) { got[r.User] += r.CoreMs })
	if diff := cmp.Diff(want, got); diff != "" {
		p.broken("core-milliseconds by user since day 1 (-want +got):\n%s", diff)
	}

	lines := v.Audit(0)
	for _, want := range p.audited {
		matches := func(l model.AuditLine) bool { return auditKey{l.Index, l.Principal, l.Object} == want }
		if !slices.ContainsFunc(lines, matches) {
			p.broken("the audit log has lost the change of %s by %s", want.object, want.principal)
		}
	}
}
