//go:build linux

package reconcile

import (
	"context"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/state"
)

func TestTable_HandOverPendingFetch(t *testing.T) {
	request := launchOf(ref(0))
	request.Secret, request.SparkSecret = "open sesame", "for Spark"
	request.Spec.Artifacts = []model.Artifact{{URL: "http://files/x", Name: "x"}}
	waiting := func() (*Table, *[]state.Record) {
		var records []state.Record
		tab := testTable()
		tab.rec = memoryRecorder(&records)
		tab.Launch(request)
		if tab.Starting() != 0 {
			t.Fatal("a pending download counts as a start in flight")
		}
		tab.HandOver()
		if tab.Proceed(ref(0)) || tab.StartFailed(ref(0), context.Canceled, true) != nil {
			t.Fatal("launch started or failed after the handover")
		}
		return tab, &records
	}
	t.Run("resumes after an aborted restart", func(t *testing.T) {
		tab, _ := waiting()
		wantKinds(t, "cancel handover", tab.CancelHandOver(), EffectStart)
		if !tab.Proceed(ref(0)) {
			t.Error("launch does not proceed")
		}
	})
	t.Run("resumes with its secret after a restart", func(t *testing.T) {
		_, records := waiting()
		next := testTable()
		next.rec = memoryRecorder(records)
		next.Restore(*records)
		got := next.Attach(nil, start)
		wantKinds(t, "attached", got, EffectStart)
		if o := got[0].Launch; o.Secret != request.Secret || o.SparkSecret != request.SparkSecret || len(o.Spec.Artifacts) != 1 {
			t.Errorf("launch request = %+v", o)
		}
		crashed := testTable()
		crashed.Restore(*records)
		crashed.Attach(nil, start)
		if got := crashed.pendingReport(ref(0)); got.State != model.ExecutorLost {
			t.Errorf("state after a crash = %s, want LOST", got.State)
		}
	})
	t.Run("survives compaction", func(t *testing.T) {
		tab, _ := waiting()
		next := testTable()
		next.Restore(tab.Records())
		wantKinds(t, "attached", next.Attach(nil, start), EffectStart)
	})
	t.Run("killed during the handover", func(t *testing.T) {
		tab, records := waiting()
		tab.Kill(&wire.KillRequest{Ref: ref(0), Reason: "by ann"})
		next := testTable()
		next.Restore(*records)
		next.Attach(nil, start)
		if got := next.pendingReport(ref(0)); got.State != model.ExecutorKilled {
			t.Errorf("state = %s, want KILLED", got.State)
		}
	})
}

// The code bounds the free retries of a build that the host kills again and again.
func TestTable_HostShortageDuringLaunchIsLoss(t *testing.T) {
	tab := testTable()
	tab.Launch(launchOf(ref(0)))
	tab.StartFailed(ref(0), ErrHostOutOfMemory, IsWorkerFault(ErrHostOutOfMemory))
	got := tab.Inventory()[0]
	if got.State != model.ExecutorLost || got.ReasonCode != model.ReasonHostOutOfMemory || !got.NeverStarted {
		t.Errorf("got %+v, want a launch that was lost to the host's shortage", got)
	}
}
