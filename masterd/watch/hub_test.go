package watch

import (
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

func TestHub_WatchWorker(t *testing.T) {
	h := NewHub()
	w, unwatch := h.WatchWorker("worker-a")
	defer unwatch()
	if _, all := w.Drain(nil); !all {
		t.Error("new watch did not request a full scan")
	}
	ref := model.ExecutorRef{Job: "app-20261130061500-0001", Executor: 3}
	h.Publish(7, []fsm.Change{
		{Kind: fsm.ChangeExecutor, Job: ref.Job, Executor: ref.Executor, Worker: "worker-a"},
		{Kind: fsm.ChangeExecutor, Job: ref.Job, Executor: 4, Worker: "worker-b"},
	})
	<-w.Notifier
	if refs, all := w.Drain(nil); all || len(refs) != 1 || refs[0] != ref {
		t.Errorf("got %v, all %v", refs, all)
	}
	h.Publish(8, []fsm.Change{{Kind: fsm.ChangeWorker, Worker: "worker-a"}})
	<-w.Notifier
	if refs, all := w.Drain(nil); all || len(refs) != 0 {
		t.Errorf("worker change: got %v, all %v", refs, all)
	}
	many := make([]fsm.Change, maxWatchedRefs+1)
	for i := range many {
		many[i] = fsm.Change{Kind: fsm.ChangeExecutor, Job: ref.Job, Executor: model.ExecutorID(i), Worker: "worker-a"}
	}
	h.Publish(9, many)
	if refs, all := w.Drain(nil); !all || len(refs) > maxWatchedRefs {
		t.Errorf("overflow: got %d refs, all %v", len(refs), all)
	}
	h.Publish(10, nil)
	if _, all := w.Drain(nil); !all {
		t.Error("snapshot restore did not request a full scan")
	}
}

func TestHub_WatchMasters(t *testing.T) {
	h := NewHub()
	p, unwatch := h.WatchMasters()
	woken := func() bool {
		select {
		case <-p:
			return true
		default:
			return false
		}
	}
	for _, kind := range []fsm.ChangeKind{fsm.ChangeWorker, fsm.ChangeJob, fsm.ChangeExecutor, fsm.ChangeMaster, fsm.ChangeCluster} {
		h.Publish(7, []fsm.Change{{Kind: kind}})
		if got, want := woken(), kind == fsm.ChangeMaster || kind == fsm.ChangeCluster; got != want {
			t.Errorf("a change of kind %d: woken is %v, want %v", kind, got, want)
		}
	}
	h.Publish(8, nil)
	if !woken() {
		t.Error("snapshot restore did not notify")
	}
	unwatch()
	h.Publish(9, nil)
	if woken() {
		t.Error("notified after the watch was canceled")
	}
}

func TestHub_WatchRecords(t *testing.T) {
	h := NewHub()
	r, unwatch := h.WatchRecords()
	defer unwatch()
	if got := r.Drain(); !got.All {
		t.Error("new watch did not request a full scan")
	}
	h.Publish(7, []fsm.Change{
		{Kind: fsm.ChangeExecutor, Job: "app-2", Worker: "worker-b"},
		{Kind: fsm.ChangeJob, Job: "app-1"},
		{Kind: fsm.ChangeExecutor, Job: "app-2", Executor: 1, Worker: "worker-a"},
	})
	<-r.Notifier
	got := r.Drain()
	if got.All || len(got.Jobs) != 2 || got.Jobs[0] != "app-1" || len(got.Workers) != 2 || got.Workers[0] != "worker-a" {
		t.Errorf("got %+v", got)
	}
	if got := r.Drain(); got.All || len(got.Jobs)+len(got.Workers) != 0 {
		t.Errorf("second Drain = %+v, want empty", got)
	}
}

func TestHub_WatchExecutors(t *testing.T) {
	h := NewHub()
	const app = model.JobID("app-20261130061500-0001")
	w, unwatch := h.WatchExecutors(app)
	defer unwatch()
	if _, all := w.Drain(nil); !all {
		t.Error("new watch did not request a full scan")
	}
	h.Publish(7, []fsm.Change{
		{Kind: fsm.ChangeExecutor, Job: app, Executor: 3, Worker: "worker-a"},
		{Kind: fsm.ChangeExecutor, Job: "app-20261130061500-0002", Executor: 4, Worker: "worker-a"},
	})
	<-w.Notifier
	if refs, all := w.Drain(nil); all || len(refs) != 1 || refs[0] != (model.ExecutorRef{Job: app, Executor: 3}) {
		t.Errorf("got %v, all %v", refs, all)
	}
	h.Publish(8, []fsm.Change{{Kind: fsm.ChangeJob, Job: app}})
	<-w.Notifier
	if refs, all := w.Drain(nil); all || len(refs) != 0 {
		t.Errorf("application change: got %v, all %v", refs, all)
	}
	h.Publish(9, nil)
	if _, all := w.Drain(nil); !all {
		t.Error("snapshot restore did not request a full scan")
	}
}
