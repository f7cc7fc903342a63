//go:build linux

package diskspace

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/workdir"
)

func TestReclaim_RemovesFilesBeforeLogs(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	testhost.EndedApp(t, w, 1, 3, now, time.Hour)
	app := filepath.Join(w.Path(), string(testhost.App(1)))
	failed := model.ExecutorRef{Job: testhost.App(1), Executor: 1}
	if err := errors.Join(w.RecordFailure(failed), syscall.Mkfifo(app+"/7", 0o600), os.Chmod(app+"/0", 0)); err != nil {
		t.Fatal(err)
	}
	exists := func(name string) bool { _, err := os.Lstat(filepath.Join(app, name)); return err == nil }
	check := func(keepLogs bool, want map[string]bool) {
		t.Helper()
		running := func(ref model.ExecutorRef) bool { return ref.Executor == 2 }
		cleaner := newTestCleaner(w, idleApps{})
		if err := cleaner.removeLeftovers(t.Context(), now, datadir.Space{Bytes: 1 << 40}, keepLogs, running, func() bool { return false }); err != nil {
			t.Fatal(err)
		}
		for name, kept := range want {
			if exists(name) != kept {
				t.Errorf("%s kept: got %t, want %t", name, !kept, kept)
			}
		}
	}
	check(true, map[string]bool{"1/data": false, "0/data": false, "0/stdout": true})
	check(false, map[string]bool{"0": false, "7": false, "1/stderr": true, "2/data": true})
}

func TestReclaim_SparesSmallUsers(t *testing.T) {
	w := testhost.WorkDir(t)
	small, large, many := testhost.OwnedApp(t, w, 0, 5001), testhost.OwnedApp(t, w, 1, 5002), testhost.OwnedApp(t, w, 2, 5003)
	testhost.Sh(t, many, "seq -f stdout.%g 100 | xargs touch; head -c 7M /dev/urandom >"+large+"/stdout")
	volume := datadir.Space{Bytes: 600 * testhost.MiB, Inodes: 6000}
	cleaner, running := newTestCleaner(w, idleApps{}), func(model.ExecutorRef) bool { return false }
	if err := cleaner.removeLeftovers(t.Context(), time.Now(), volume, false, running, func() bool { return false }); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{small: true, large: false, many: false} {
		if _, err := os.Stat(dir + "/stdout"); (err == nil) != want {
			t.Errorf("%s: got %v, want kept: %t", dir, err, want)
		}
	}
}

func TestReclaim_RemovesStagedArtifacts(t *testing.T) {
	w, x := testhost.WorkDir(t), model.Artifact{Name: "data"}
	stager, o := launcher.NewStager(w), &wire.LaunchRequest{Ref: testhost.Ref(0)}
	o.Spec.Kind, o.Spec.Artifacts = model.KindService, []model.Artifact{x}
	if err := stager.StageArtifact(t.Context(), o, x, os.DevNull); err != nil {
		t.Fatal(err)
	}
	cleaner, never := newTestCleaner(w, idleApps{}), func() bool { return false }
	if err := cleaner.removeLeftovers(t.Context(), time.Now(), datadir.Space{}, false, nil, never); err != nil {
		t.Fatal(err)
	}
	if got := jobfile.Names(w.Root(), filepath.Join(string(testhost.App(1)), workdir.StagedDir)); len(got) > 0 {
		t.Errorf("got staged copies %q, want none", got)
	}
	err := errors.Join(w.CreateTemp(o.Ref.String(), nil), stager.PlaceArtifacts(o))
	if !errors.Is(err, launcher.ErrReclaimed) {
		t.Errorf("got %v, want ErrReclaimed", err)
	}
}
