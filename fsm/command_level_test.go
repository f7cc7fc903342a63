package fsm

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func raiseLevel(level uint32) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_RaiseFeatureLevel{RaiseFeatureLevel: &replogv1.RaiseFeatureLevel{Level: level}}}
}

func TestFeatureLevel_OnlyRises(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(raiseLevel(2))
	for _, level := range []uint32{2, 1, 0} {
		if res := w.must(raiseLevel(level)); !res.Repeated {
			t.Errorf("raise to %d at level 2: got %+v, want no effect", level, res)
		}
	}
	restored, err := ReadSnapshot(bytes.NewReader(w.snapshot()))
	if err != nil || restored.FeatureLevel() != 2 {
		t.Errorf("snapshot: got %v, %v; want level 2", restored, err)
	}
}

func TestFeatureLevel_RejectsCommandOfHigherLevel(t *testing.T) {
	t.Parallel()
	tx := begin(newState(), 1, 1)
	res := tx.apply(raiseLevel(3))
	if res.Rejection != model.RejectFeatureLevel || !strings.Contains(res.Text, "hearth operator upgrade finalize") || tx.meta.featureLevel != 1 {
		t.Errorf("got %+v and level %d, want a rejection that names the fix", res, tx.meta.featureLevel)
	}
}

func TestFeatureLevel_UnsupportedLevelStopsTheNode(t *testing.T) {
	t.Parallel()
	entry, err := EncodeBatch([]*replogv1.Command{raiseLevel(MaxFeatureLevel + 1)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := New().Apply(1, entry); !errors.Is(err, ErrBroken) {
		t.Errorf("apply: got %v, want ErrBroken", err)
	}

	newer := New()
	s := newer.cur.Load()
	s.meta.featureLevel = MaxFeatureLevel + 1
	s.hash = new(hasher).meta(&s.meta)
	var snapshot bytes.Buffer
	if _, err := newer.Snapshot().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if err := New().Restore(&snapshot); !errors.Is(err, ErrSnapshot) || !strings.Contains(err.Error(), "upgrade Hearth") {
		t.Errorf("restore: got %v, want ErrSnapshot and the fix", err)
	}
}

// Masters of level 1 stop on any other kind of command.
func TestFeatureLevel_NewKindsDeclareALevel(t *testing.T) {
	t.Parallel()
	known := strings.Fields(`raise_feature_level init_cluster register_master remove_master set_settings
		register_worker leave_worker mark_worker exclude_worker drain_workers undrain_workers stop_drained
		submit_job finish_app kill_job set_targets note_app create_token revoke_token record_audit remove_user
		place_executors kill_executors report_executors confirm_executors expire_executors expire_jobs preempt
		kill_drivers start_user_server set_secret delete_secrets sign_in link_user
		set_schedule change_schedule run_schedule rerun check_named_job`)
	added := samples()
	for _, name := range known {
		delete(added, name)
	}
	for name, c := range added {
		if level := minLevel(c); level <= BaseFeatureLevel || level >= MaxFeatureLevel { // TestMain adds one
			t.Errorf("%s has level %d: add a case to minLevel", name, level)
		}
	}
}
