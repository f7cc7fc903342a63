//go:build linux

package state_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/reconcile"
	"github.com/hearthd/hearth/workerd/state"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// A power failure can truncate the journal anywhere and lose the supervisor's exit records.
// Recovery must not start anything, and earlier requests must be fenced off.
func TestJournal_PowerFailureStartsNothingTwice(t *testing.T) {
	whole := state.EncodeAll(t, state.SampleRecords())
	exit := supervisor.Exit{Code: 0, Time: time.Unix(1, 0).UTC()}
	exits := [][]supervisor.Entry{nil, {{Key: state.Ref(1).String(), State: supervisor.StateExited, Exit: &exit}}}
	for cut := len(state.JournalHeader); cut <= len(whole); cut++ {
		path := filepath.Join(t.TempDir(), "journal")
		// The length may have reached the disk without the content.
		if err := os.WriteFile(path, append(append([]byte{}, whole[:cut]...), make([]byte, cut%3)...), 0o600); err != nil {
			t.Fatal(err)
		}
		opened := state.Reopen(t, path)
		for _, known := range exits {
			rep := reconcile.NewReports(2)
			tab := reconcile.NewTable(hclog.NewNullLogger(), opened.Journal, rep)
			tab.Restore(opened.Records)
			for _, e := range tab.Attach(known, time.Unix(2, 0)) {
				if e.Kind == reconcile.EffectStart {
					t.Fatalf("cut at %d: %v is started again", cut, e.Ref)
				}
			}
			if n := tab.Live(); n != 0 {
				t.Fatalf("cut at %d: %d live executors without a process", cut, n)
			}
			for _, r := range tab.Inventory() {
				if !r.State.Terminal() {
					t.Fatalf("cut at %d: %v is reported as %s", cut, r.Ref, r.State)
				}
			}
		}
	}

	f := state.OpenTestFence(t, filepath.Join(t.TempDir(), "fence"))
	f.SetIncarnation(2)
	token := wire.Fence{Cluster: model.ClusterIdentity{ID: "c", EpochID: 1}, Term: 1, Incarnation: 1, ViewIndex: 1}
	if err := f.Admit(token); !errors.Is(err, state.ErrIncarnation) {
		t.Errorf("request from before the power failure: %v, want state.ErrIncarnation", err)
	}
}

func FuzzDecodeJournal(f *testing.F) {
	var b []byte
	b = append(b, state.JournalHeader...)
	f.Add(bytes.Clone(b))
	for _, r := range state.SampleRecords() {
		b, _ = state.AppendRecord(b, r)
	}
	f.Add(bytes.Clone(b))
	f.Add(b[:len(b)-3])
	f.Add([]byte("nonsense"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		records, valid, err := state.ScanJournal(b)
		if valid > len(b) || (err == nil && valid != len(b)) {
			t.Fatalf("valid to %d of %d, error %v", valid, len(b), err)
		}
		again := state.EncodeAll(t, records)
		records2, _, err := state.ScanJournal(again)
		if err != nil {
			t.Fatalf("decode re-encoded records: %v", err)
		}
		if diff := cmp.Diff(records, records2); diff != "" {
			t.Fatal(diff)
		}
		// Restoring any decodable journal must not panic.
		reports := reconcile.NewReports(1)
		tab := reconcile.NewTable(hclog.NewNullLogger(), nopRecorder{}, reports)
		tab.Restore(records)
		tab.Records()
	})
}

type nopRecorder struct{}

func (nopRecorder) Append(...state.Record) error { return nil }
