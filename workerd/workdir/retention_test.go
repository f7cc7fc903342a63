//go:build linux

package workdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/model"
)

func pruneApps(w *Dir, now time.Time, keep retention, inUse func(model.AppID) bool) (int, error) {
	k, err := w.prune(context.Background(), now, keep, inUse, allNeeded)
	return k.Removed, err
}

const mib = 1 << 20

func noneInUse(model.AppID) bool { return false }

func allNeeded(model.ExecutorRef) bool { return true }

// endedApp creates the directory of an application that finished age ago. Each executor has logs
// and a 1 MiB file.
func endedApp(t *testing.T, w *Dir, n, executors int, now time.Time, age time.Duration) {
	t.Helper()
	for i := range executors {
		dir, err := w.create(model.ExecutorRef{App: appN(n), Executor: model.ExecutorID(i)}, "")
		if err != nil {
			t.Fatal(err)
		}
		for name, size := range map[string]int{"data": mib, "stdout": 100, "stdout.1": 100, "stderr": 100, "stdout.txt": 1} {
			if err := os.WriteFile(filepath.Join(dir, name), bytes.Repeat([]byte("x"), size), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.removeScratch(appN(n)); err != nil {
		t.Fatal(err)
	}
	aged(t, w, n, now, age)
}

func aged(t *testing.T, w *Dir, n int, now time.Time, age time.Duration) {
	t.Helper()
	if err := os.Chtimes(filepath.Join(w.path, string(appN(n))), now.Add(-age), now.Add(-age)); err != nil {
		t.Fatal(err)
	}
}

func budgetOnly(budget int64) retention {
	return retention{apps: 1000, age: 1000 * time.Hour, budget: budget}
}

func TestPrune_OldestFirstOverBudget(t *testing.T) {
	w, now := testWorkDir(t), time.Now()
	for n := range 5 {
		endedApp(t, w, n, 1, now, time.Duration(n)*time.Hour) // 0 is the newest
	}
	k, err := w.prune(t.Context(), now, budgetOnly(3*mib+mib/2), noneInUse, allNeeded)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{string(appN(0)), string(appN(1)), string(appN(2))}, entries(t, w.path)); diff != "" {
		t.Errorf("the three newest should be left (-want +got):\n%s", diff)
	}
	if k.Removed != 2 || k.Freed < 2*mib || k.Ended < 3*mib || k.Ended > 3*mib+mib/2 {
		t.Errorf("%+v: want two removed, two MiB freed, three left", k)
	}
}

func TestPrune_KeepsLiveApplications(t *testing.T) {
	w, now := testWorkDir(t), time.Now()
	endedApp(t, w, 1, 3, now, 99*time.Hour)                                  // still in use
	if _, err := w.create(model.ExecutorRef{App: appN(2)}, ""); err != nil { // still has a scratch directory
		t.Fatal(err)
	}
	endedApp(t, w, 3, 1, now, time.Hour)
	k, err := w.prune(t.Context(), now, budgetOnly(mib), func(a model.AppID) bool { return a == appN(1) }, allNeeded)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{string(appN(1)), string(appN(2))}, entries(t, w.path)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if k.Live < 3*mib || k.Ended != 0 {
		t.Errorf("%+v: want the three MiB that are in use, and nothing else", k)
	}
}

func TestPrune_KeepsLastFailureLogs(t *testing.T) {
	w, now := testWorkDir(t), time.Now()
	endedApp(t, w, 1, 3, now, 50*time.Hour)
	for _, e := range []model.ExecutorID{0, 1} {
		if err := w.RecordFailure(model.ExecutorRef{App: appN(1), Executor: e}); err != nil {
			t.Fatal(err)
		}
	}
	aged(t, w, 1, now, 50*time.Hour)
	k, err := w.prune(t.Context(), now, budgetOnly(1), noneInUse, allNeeded)
	if err != nil {
		t.Fatal(err)
	}
	if k.Removed != 0 || k.Freed < 3*mib {
		t.Errorf("%+v: want the data removed and the directory kept", k)
	}
	app := filepath.Join(w.path, string(appN(1)))
	if diff := cmp.Diff([]string{markerFile, failureFile, "1"}, entries(t, app)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"stderr", "stdout", "stdout.1"}, entries(t, filepath.Join(app, "1"))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if info, err := os.Stat(app); err != nil || !info.ModTime().Equal(now.Add(-50*time.Hour).Truncate(0)) && now.Sub(info.ModTime()) < 49*time.Hour {
		t.Errorf("pruning changed the directory's mtime: %v", err)
	}
	if k, err = w.prune(t.Context(), now.Add(maxFailureAge+time.Minute), budgetOnly(1), noneInUse, allNeeded); err != nil || k.Removed != 1 {
		t.Errorf("%+v, error %v: want it gone after a day", k, err)
	}
}

func TestPrune_CorruptFailureRecord(t *testing.T) {
	for name, left := range map[string]string{"an empty file": "", "half a file": "\x00\x00\x00", "a path": "../../etc"} {
		t.Run(name, func(t *testing.T) {
			w, now := testWorkDir(t), time.Now()
			endedApp(t, w, 1, 12, now, time.Hour)
			if err := os.WriteFile(filepath.Join(w.path, string(appN(1)), failureFile), []byte(left), 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := w.prune(t.Context(), now, budgetOnly(1), noneInUse, allNeeded); err != nil {
				t.Fatal(err)
			}
			got := entries(t, filepath.Join(w.path, string(appN(1))))
			if diff := cmp.Diff([]string{markerFile, failureFile, "11"}, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestPrune_IgnoresSymlinksAndForeignFiles(t *testing.T) {
	w, now := testWorkDir(t), time.Now()
	outside := t.TempDir()
	precious := filepath.Join(outside, "precious")
	if err := os.WriteFile(precious, bytes.Repeat([]byte("x"), 4*mib), 0o600); err != nil {
		t.Fatal(err)
	}
	endedApp(t, w, 1, 1, now, time.Hour)
	dir := filepath.Join(w.path, string(appN(1)), "0")
	for link, to := range map[string]string{
		filepath.Join(dir, "link"):                          outside,
		filepath.Join(dir, "file"):                          precious,
		filepath.Join(w.path, string(appN(2))):              outside, // poses as an application directory
		filepath.Join(w.path, string(appN(1)), failureFile): precious,
	} {
		if err := os.Symlink(to, link); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range []string{string(appN(3)), "notes"} { // no marker; not an application ID
		if err := os.Mkdir(filepath.Join(w.path, d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if n := w.size(t.Context(), string(appN(1))); n > 2*mib {
		t.Errorf("size of %d bytes includes symlink targets", n)
	}
	aged(t, w, 1, now, time.Hour)
	if _, err := w.prune(t.Context(), now, budgetOnly(1), noneInUse, allNeeded); err != nil {
		t.Fatal(err)
	}
	got := entries(t, w.path)
	slices.Sort(got)
	if diff := cmp.Diff([]string{string(appN(2)), string(appN(3)), "notes"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if info, err := os.Stat(precious); err != nil || info.Size() != 4*mib {
		t.Errorf("symlink target was modified: %v", err)
	}
}

func TestPrune_ResumesInterruptedRemoval(t *testing.T) {
	w, now := testWorkDir(t), time.Now()
	endedApp(t, w, 1, 2, now, time.Hour)
	// An interrupted removal leaves the marker in place.
	if err := os.RemoveAll(filepath.Join(w.path, string(appN(1)), "0")); err != nil {
		t.Fatal(err)
	}
	aged(t, w, 1, now, time.Hour)
	if k, err := w.prune(t.Context(), now, budgetOnly(1), noneInUse, allNeeded); err != nil || k.Removed != 1 {
		t.Errorf("%+v, error %v: want the rest removed", k, err)
	}
	endedApp(t, w, 2, 2, now, time.Hour)
	if err := w.RecordFailure(model.ExecutorRef{App: appN(7)}); err != nil {
		t.Errorf("an application without a directory: %v", err)
	}
	if err := w.RecordFailure(model.ExecutorRef{App: "../x"}); err == nil {
		t.Error("a path out of the work directory is accepted")
	}
}

func entries(t *testing.T, dir string) []string {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, e := range list {
		if e.Name() != "lock" {
			out = append(out, e.Name())
		}
	}
	return out
}

func appN(n int) model.AppID { return model.AppID(fmt.Sprintf("app-20261130061500-%04d", n)) }

func TestPrune_CountAndAgeLimits(t *testing.T) {
	w := testWorkDir(t)
	now := time.Now()
	for i := range 6 {
		if _, err := w.create(model.ExecutorRef{App: appN(i)}, ""); err != nil {
			t.Fatal(err)
		}
		if i != 4 { // application 4 keeps its scratch directory
			if err := w.removeScratch(appN(i)); err != nil {
				t.Fatal(err)
			}
		}
		age := time.Duration(i) * time.Hour // 0 is the newest
		if err := os.Chtimes(filepath.Join(w.path, string(appN(i))), now.Add(-age), now.Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	foreign := filepath.Join(w.path, string(appN(9)))
	if err := os.Mkdir(foreign, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(foreign, now.Add(-time.Hour*99), now.Add(-time.Hour*99)); err != nil {
		t.Fatal(err)
	}
	inUse := func(a model.AppID) bool { return a == appN(3) }

	removed, err := pruneApps(w, now, retention{apps: 2, age: 100 * time.Hour}, inUse)
	if err != nil || removed != 2 {
		t.Errorf("removed %d, %v; want 2", removed, err)
	}
	want := []string{string(appN(0)), string(appN(1)), string(appN(3)), string(appN(4)), string(appN(9))}
	if diff := cmp.Diff(want, entries(t, w.path)); diff != "" {
		t.Errorf("count limit (-want +got):\n%s", diff)
	}
	if removed, err = pruneApps(w, now, retention{apps: 99, age: 30 * time.Minute}, inUse); err != nil || removed != 1 {
		t.Errorf("removed %d, %v; want 1", removed, err)
	}
	if slices.Contains(entries(t, w.path), string(appN(1))) {
		t.Error("expired directory was not removed")
	}
}

func TestRemoveScratch_SkipsForeignDirectories(t *testing.T) {
	w := testWorkDir(t)
	if _, err := w.create(ref(0), ""); err != nil {
		t.Fatal(err)
	}
	foreign := filepath.Join(w.path, string(appN(2)), scratchDir)
	if err := os.MkdirAll(foreign, 0o700); err != nil {
		t.Fatal(err)
	}
	apps, err := w.ScratchApps()
	if diff := cmp.Diff([]model.AppID{app1}, apps); diff != "" || err != nil {
		t.Errorf("applications with scratch: %v\n%s", err, diff)
	}
	for _, app := range []model.AppID{app1, appN(2), appN(3)} {
		if err := w.removeScratch(app); err != nil {
			t.Errorf("%s: %v", app, err)
		}
	}
	if err := w.removeScratch("../x"); err == nil {
		t.Error("a path was accepted as an application ID")
	}
	if diff := cmp.Diff([]string{markerFile, "0"}, entries(t, filepath.Join(w.path, string(app1)))); diff != "" {
		t.Errorf("remaining entries (-want +got):\n%s", diff)
	}
	if _, err := os.Stat(foreign); err != nil {
		t.Errorf("a foreign directory: %v", err)
	}
}

func TestDir_Locked(t *testing.T) {
	w := testWorkDir(t)
	if _, err := Open(w.path); err == nil {
		t.Error("opened a locked work directory")
	}
}

func TestReclaim_RemovesFilesBeforeLogs(t *testing.T) {
	w, now := testWorkDir(t), time.Now()
	endedApp(t, w, 1, 3, now, time.Hour)
	app := filepath.Join(w.path, string(appN(1)))
	failed := model.ExecutorRef{App: appN(1), Executor: 1}
	if err := errors.Join(w.RecordFailure(failed), syscall.Mkfifo(app+"/7", 0o600), os.Chmod(app+"/0", 0)); err != nil {
		t.Fatal(err)
	}
	exists := func(name string) bool { _, err := os.Lstat(filepath.Join(app, name)); return err == nil }
	check := func(keepLogs bool, want map[string]bool) {
		t.Helper()
		running := func(ref model.ExecutorRef) bool { return ref.Executor == 2 }
		if err := w.reclaim(t.Context(), now, datadir.Space{Bytes: 1 << 40}, keepLogs, running, func() bool { return false }); err != nil {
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

// ownedApp is endedApp for one executor of a user. A higher n is newer. It returns the executor's directory.
func ownedApp(t *testing.T, w *Dir, n, uid int) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	endedApp(t, w, n, 1, time.Now(), time.Hour-time.Duration(n)*time.Minute)
	dir := filepath.Join(w.path, string(appN(n)), "0")
	if err := os.Chown(dir, uid, uid); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestPrune_OwnerDisplacesOnlyOwnLogs(t *testing.T) {
	const ann, bob = 5001, 5002
	for name, c := range map[string]struct {
		keep   retention
		script string // runs in the directory of bob's running application, number 4
		want   []int
	}{
		"hard links":        {budgetOnly(6 * mib), "for i in 1 2 3 4 5 6 7; do ln data $i; done", []int{0, 1, 2, 3, 4}},
		"sparse file":       {budgetOnly(6 * mib), "truncate -s 1G big", []int{0, 1, 2, 3, 4}},
		"large file":        {budgetOnly(6 * mib), "head -c 7M /dev/urandom >big", []int{0, 4}},
		"temporary file":    {budgetOnly(6 * mib), "head -c 7M /dev/urandom >../../" + tempsDir, []int{0, 3, 4}},
		"finished usage":    {budgetOnly(4 * mib), "", []int{0, 3, 4}},
		"many applications": {retention{apps: 2, age: maxKeptAge}, "", []int{0, 3, 4}},
	} {
		w, dir := testWorkDir(t), ""
		for n, uid := range []int{ann, bob, bob, bob, bob} {
			dir = ownedApp(t, w, n, uid)
		}
		machine{T: t, dir: dir}.run(nil, c.script)
		if _, err := w.prune(t.Context(), time.Now(), c.keep, func(a model.AppID) bool { return a == appN(4) }, allNeeded); err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc([]int{0, 1, 2, 3, 4}, func(n int) bool { return len(w.names(string(appN(n)))) == 0 })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: kept applications %v, want %v", name, got, c.want)
		}
	}
}

func TestReclaim_SparesSmallUsers(t *testing.T) {
	w := testWorkDir(t)
	small, large, many := ownedApp(t, w, 0, 5001), ownedApp(t, w, 1, 5002), ownedApp(t, w, 2, 5003)
	machine{T: t, dir: many}.run(nil, "seq -f stdout.%g 100 | xargs touch; head -c 7M /dev/urandom >"+large+"/stdout")
	volume := datadir.Space{Bytes: 600 * mib, Inodes: 6000}
	if err := w.reclaim(t.Context(), time.Now(), volume, false, func(model.ExecutorRef) bool { return false }, func() bool { return false }); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{small: true, large: false, many: false} {
		if _, err := os.Stat(dir + "/stdout"); (err == nil) != want {
			t.Errorf("%s: got %v, want kept: %t", dir, err, want)
		}
	}
}

type idleApps struct{ Apps }

func (idleApps) InUse(context.Context, model.AppID) bool { return false }

func (idleApps) Running(_ context.Context, ref model.ExecutorRef) bool { return ref.Executor == 0 }

func TestPrune_KeepsUnarchivedLogs(t *testing.T) {
	w := testWorkDir(t)
	for n := range 2 {
		endedApp(t, w, n, 1, time.Now(), time.Hour)
	}
	c := NewCleaner(hclog.NewNullLogger(), w, 1, 0, idleApps{}, nil, nil)
	c.Held = func() map[model.AppID]bool { return map[model.AppID]bool{appN(1): true} }
	c.prune(t.Context())
	if diff := cmp.Diff([]string{string(appN(1))}, entries(t, w.path)); diff != "" {
		t.Errorf("directories (-want +got):\n%s", diff)
	}
}

// activeApp creates the directory of application 1, which still runs. Each executor has a 1 MiB file, and
// the age at its index.
func activeApp(t *testing.T, w *Dir, ages ...time.Duration) {
	t.Helper()
	for i, age := range ages {
		dir, err := w.create(model.ExecutorRef{App: appN(1), Executor: model.ExecutorID(i)}, "")
		if err != nil {
			t.Fatal(err)
		}
		then := time.Now().Add(-age)
		err = errors.Join(os.WriteFile(filepath.Join(dir, "data"), make([]byte, mib), 0o600), os.Chtimes(dir, then, then))
		if err != nil {
			t.Fatal(err)
		}
	}
}

func executorDirs(w *Dir, app model.AppID) []string {
	names := slices.DeleteFunc(w.names(string(app)), func(name string) bool { return name[0] < '0' || name[0] > '9' })
	slices.Sort(names)
	return names
}

func TestPrune_ExpiresTerminatedProcessesOfActiveApplication(t *testing.T) {
	const old = maxKeptAge + time.Hour
	const running, expired, recent, failed, unarchived, justExited = 0, 1, 2, 3, 4, 5
	w := testWorkDir(t)
	activeApp(t, w, old, old, maxKeptAge-time.Hour, old, old, old)
	if err := w.RecordFailure(model.ExecutorRef{App: appN(1), Executor: failed}); err != nil {
		t.Fatal(err)
	}
	w.RecordExit(model.ExecutorRef{App: appN(1), Executor: justExited})
	c := NewCleaner(hclog.NewNullLogger(), w, 0, 0, idleApps{}, nil, nil)
	c.Holds = func(ref model.ExecutorRef) bool { return ref.Executor == unarchived }
	c.prune(t.Context())
	want := strings.Fields(fmt.Sprint(running, recent, failed, unarchived, justExited))
	if diff := cmp.Diff(want, executorDirs(w, appN(1))); diff != "" {
		t.Errorf("only executor %d should go (-want +got):\n%s", expired, diff)
	}
}

func TestPrune_OldProcessesOfAStreamGoBeforeNewerApplications(t *testing.T) {
	w, now := testWorkDir(t), time.Now()
	activeApp(t, w, 90*time.Hour, 80*time.Hour, 70*time.Hour, time.Minute)
	endedApp(t, w, 2, 1, now, time.Hour)
	needed := func(ref model.ExecutorRef) bool { return ref.Executor == 0 }
	k, err := w.prune(t.Context(), now, budgetOnly(3*mib+mib/2), noneInUse, needed)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"0", "3"}, executorDirs(w, appN(1))); diff != "" {
		t.Errorf("executors of the stream (-want +got):\n%s", diff)
	}
	if k.Removed != 0 || k.Freed/mib != 2 || k.Live/mib != 2 || k.Ended/mib != 1 {
		t.Errorf("%+v: want no application removed, and 2 MiB freed, 2 live and 1 ended", k)
	}
}

func TestPrune_KeepsTodaysResultsOfAnActiveApplication(t *testing.T) {
	w := testWorkDir(t)
	activeApp(t, w, minProcessAge+time.Hour, minProcessAge-time.Hour)
	needed := func(model.ExecutorRef) bool { return false }
	if _, err := w.prune(t.Context(), time.Now(), budgetOnly(1), noneInUse, needed); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"1"}, executorDirs(w, appN(1))); diff != "" {
		t.Errorf("executors (-want +got):\n%s", diff)
	}
}
