package fsm

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func TestInitCluster_OnlyOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.rejected(initCluster(""), model.RejectInvalid)
	w.must(initCluster("c1"))
	if got, want := w.v().Cluster(), (model.ClusterIdentity{ID: "c1", Epoch: 1, EpochID: 7}); got != want {
		t.Errorf("cluster = %v, want %v", got, want)
	}
	if res := w.must(initCluster("c1")); !res.Repeated {
		t.Error("duplicate InitCluster is not marked Repeated")
	}
	w.rejected(initCluster("c2"), model.RejectInitialised)
}

func TestMaster_RegisterUpdateRemove(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(regMaster("m1", "a:1"))
	hash := w.v().HashString()
	if res := w.must(regMaster("m1", "a:1")); !res.Repeated || w.v().HashString() != hash {
		t.Error("registering the same master again changed something")
	}
	w.must(regMaster("m1", "b:1"))
	if m, _ := w.v().Master("m1"); m.GRPCAddr != "b:1" || m.ChangeIndex != w.index {
		t.Errorf("master = %+v, want the new address", m)
	}
	w.rejected(regMaster("m 1", "a:1"), model.RejectInvalid)
	w.must(removeMaster("m1"))
	w.must(removeMaster("m1"))
	w.rejected(removeMaster("m2"), model.RejectUnknownMaster)
	w.rejected(regMaster("m1", "a:1"), model.RejectMasterRemoved)
	if lines := w.v().Audit(0); len(lines) != 3 || lines[0].Action != "remove master" {
		t.Errorf("audit = %+v, want three lines, the newest first", lines)
	}
}

func TestSetSettings_ByName(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(setting(model.SettingDefaultCores, "4"))
	w.must(setting(model.SettingSpreadOutApps, "false"))
	w.must(setting(model.SettingWorkerSelectionPolicy, "WORKER_ID"))
	want := model.DefaultSettings()
	want.SpreadOutApps, want.WorkerSelectionPolicy, want.DefaultCores = false, model.ByWorkerID, 4
	if got := w.v().Settings(); !got.Equal(want) {
		t.Errorf("settings = %+v, want %+v", got, want)
	}
	w.rejected(setting("color", "red"), model.RejectUnknownSetting)
	w.rejected(setting(model.SettingDefaultCores, "many"), model.RejectInvalid)
	w.rejected(setting(model.SettingDefaultCores, "-1"), model.RejectInvalid)
	w.rejected(setting(model.SettingSpreadOutApps, "perhaps"), model.RejectInvalid)
	w.rejected(setting(model.SettingWorkerSelectionPolicy, "BEST"), model.RejectInvalid)
}

func TestApply_InvalidEntry(t *testing.T) {
	t.Parallel()
	unknown := []byte{0xf2, 0x7f, 0x00} // field 2046, an empty message
	command := func(prefix ...byte) []byte {
		body := append(prefix, unknown...)
		return append([]byte{0x0a, byte(len(body))}, body...)
	}
	good, err := EncodeBatch([]*replogv1.Command{regMaster("m1", "a:1")})
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name  string
		index uint64
		entry []byte
		want  error
	}{
		{"undecodable", 5, []byte{0xff, 0xff}, ErrBroken},
		{"unknown command after a valid one", 5, append(append([]byte{}, good...), command()...), ErrBroken},
		{"empty command", 5, []byte{0x0a, 0x00}, ErrBroken},
		{"ignorable unknown command", 5, append(append([]byte{}, good...), command(0x38, 0x01)...), nil},
		{"an empty entry", 5, nil, nil},
		{"stale index", 0, good, ErrBroken},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			f := newChecked()
			_, err := f.Apply(tc.index, tc.entry)
			if !errors.Is(err, tc.want) {
				t.Fatalf("err = %v, want %v", err, tc.want)
			}
			_, applied := f.View().Master("m1")
			if want := tc.want == nil && len(tc.entry) > 0; applied != want {
				t.Errorf("the good command before it applied = %t, want %t", applied, want)
			}
		})
	}
}

func TestApply_MonotonicClock(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := regMaster("m1", "a:1")
	c.Tick = 5000
	w.must(c)
	c = regMaster("m2", "a:1")
	c.Tick = 4000
	w.must(c)
	if got := w.v().Tick(); got != 5000 {
		t.Errorf("tick = %d, want 5000", got)
	}
	for _, bad := range []func(*replogv1.Command){
		func(c *replogv1.Command) { c.Tick = -1 },
		func(c *replogv1.Command) { c.Tick = maxTick + 1 },
		func(c *replogv1.Command) { c.Wall = -1 },
		func(c *replogv1.Command) { c.Wall = maxWall + 1 },
		func(c *replogv1.Command) { c.RequestId = "two words" },
	} {
		c := regMaster("m3", "a:1")
		bad(c)
		w.rejected(c, model.RejectInvalid)
	}
}

func TestEncodeBatch_RejectsInvalid(t *testing.T) {
	t.Parallel()
	if _, err := EncodeBatch([]*replogv1.Command{{}}); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("a command without a kind: %v, want ErrInvalid", err)
	}
	if _, err := EncodeBatch([]*replogv1.Command{killJob("\xff")}); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("text that is not UTF-8: %v, want ErrInvalid", err)
	}
	if _, err := EncodeBatch([]*replogv1.Command{killJob(model.JobID(make([]byte, MaxEntryBytes)))}); !errors.Is(err, model.ErrTooLarge) {
		t.Errorf("a batch that is too big: %v, want ErrTooLarge", err)
	}
}

// InitCluster replaces the settings, so it must rebuild the held index.
func TestInitCluster_RebuildsUserUsage(t *testing.T) {
	t.Parallel()
	w := newWorld(t).withWorkers(1, 8)
	w.must(setting(model.SettingUserCores, "4"))
	app := w.must(regApp(taskSpec())).Job
	w.placed(app, "w1", 1)
	w.must(initCluster("c1")) // the state is checked after each entry
	w.must(setting(model.SettingUserCores, "1"))
	if v := w.must(place(placement(app, "w1", 1, 1))).Placements[0]; v.Rejection == model.RejectNone {
		t.Error("placement above user_cores was accepted")
	}
}

// keyed builds a registration whose public key is one repeated byte.
func keyed(id, addr, key string) *replogv1.Command {
	c := regMaster(id, addr)
	c.GetRegisterMaster().Master.Key = []byte(strings.Repeat(key, model.MasterKeyBytes))
	return c
}

// The first registered key is permanent, across snapshots and removal. A master that loses its key
// must rejoin under a new ID.
func TestRegisterMaster_KeyIsImmutable(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	is := func(id model.MasterID, addr, key string) {
		t.Helper()
		m, ok := w.v().Master(id)
		if !ok || m.GRPCAddr != addr || m.Key != strings.Repeat(key, model.MasterKeyBytes) {
			t.Fatalf("master %s is %+v, want it at %s with the key %q", id, m, addr, key)
		}
	}
	w.must(regMaster("m1", "a:1")) // key not yet known
	is("m1", "a:1", "")
	w.must(keyed("m1", "a:1", "k"))
	is("m1", "a:1", "k")

	hash := w.v().HashString()
	w.rejected(keyed("m1", "b:1", "x"), model.RejectInvalid)
	short := keyed("m1", "b:1", "k")
	short.GetRegisterMaster().Master.Key = []byte("short")
	w.rejected(short, model.RejectInvalid)
	if w.v().HashString() != hash {
		t.Error("a rejected registration changed something")
	}
	is("m1", "a:1", "k")

	w.must(keyed("m1", "b:1", "k")) // address change
	w.must(regMaster("m1", "c:1"))  // an empty key keeps the stored one
	is("m1", "c:1", "k")

	restored := New()
	if err := restored.Restore(bytes.NewReader(w.snapshot())); err != nil {
		t.Fatal(err)
	}
	w.f = restored
	w.rejected(keyed("m1", "c:1", "x"), model.RejectInvalid)

	w.must(removeMaster("m1"))
	w.rejected(keyed("m1", "c:1", "x"), model.RejectMasterRemoved)
	w.must(keyed("m2", "c:1", "x"))
	is("m2", "c:1", "x")
	if m, _ := w.v().Master("m1"); !m.Removed || m.Key != strings.Repeat("k", model.MasterKeyBytes) {
		t.Errorf("the removed master is %+v, want it removed and with its key", m)
	}
}
