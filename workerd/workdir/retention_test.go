//go:build linux

package workdir_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

func pruneApps(w *workdir.Dir, now time.Time, keep workdir.Retention, inUse func(model.JobID) bool) (int, error) {
	k, err := w.Prune(context.Background(), now, keep, inUse, allNeeded)
	return k.Removed, err
}

func noneInUse(model.JobID) bool { return false }

func allNeeded(model.ExecutorRef) bool { return true }

func budgetOnly(budget int64) workdir.Retention {
	return workdir.Retention{Age: 1000 * time.Hour, Budget: budget}
}

func TestPrune_OldestFirstOverBudget(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	for n := range 5 {
		testhost.EndedApp(t, w, n, 1, now, time.Duration(n)*time.Hour) // 0 is the newest
	}
	k, err := w.Prune(t.Context(), now, budgetOnly(3*testhost.MiB+testhost.MiB/2), noneInUse, allNeeded)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{string(testhost.App(0)), string(testhost.App(1)), string(testhost.App(2))}, testhost.Entries(t, w.Path())); diff != "" {
		t.Errorf("the three newest should be left (-want +got):\n%s", diff)
	}
	if k.Removed != 2 || k.Freed < 2*testhost.MiB || k.Ended < 3*testhost.MiB || k.Ended > 3*testhost.MiB+testhost.MiB/2 {
		t.Errorf("%+v: want two removed, two MiB freed, three left", k)
	}
}

func TestPrune_KeepsLargeOutputForTheAnnouncedTime(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	keep := workdir.Retention{Age: workdir.MaxKeptAge, Budget: 3 * testhost.MiB}
	testhost.EndedApp(t, w, 1, 4, now, 10*time.Minute)
	for n := 2; n <= 3; n++ {
		testhost.EndedApp(t, w, n, 1, now, time.Minute)
	}
	left, tooLarge := w.TimeLeft(t.Context(), now, keep, testhost.App(1))
	if left.Round(time.Second) != 50*time.Minute || !tooLarge {
		t.Fatalf("got %s and %t, want 50m and true", left, tooLarge)
	}
	for _, after := range []time.Duration{0, left - time.Second, left + time.Second} {
		if _, err := pruneApps(w, now.Add(after), keep, noneInUse); err != nil {
			t.Fatal(err)
		}
		if got := slices.Contains(testhost.Entries(t, w.Path()), string(testhost.App(1))); got != (after < left) {
			t.Errorf("after %s: got kept = %t, want the opposite", after, got)
		}
	}
}

func TestPrune_OversizedApplicationDisplacesNoOthers(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	testhost.EndedApp(t, w, 1, 1, now, 9*time.Hour)
	testhost.EndedApp(t, w, 2, 4, now, 2*time.Hour)
	testhost.EndedApp(t, w, 3, 4, now, time.Minute)
	if _, err := pruneApps(w, now, budgetOnly(3*testhost.MiB), noneInUse); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{string(testhost.App(1)), string(testhost.App(3))}, testhost.Entries(t, w.Path())); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTimeLeft_FollowsTheLimits(t *testing.T) {
	w := testhost.WorkDir(t)
	testhost.ActiveApp(t, w, make([]time.Duration, 40)...) // its scratch directory has not been removed yet
	for keep, want := range map[workdir.Retention]time.Duration{
		budgetOnly(0):                 0,
		budgetOnly(42 * testhost.MiB): 0,
		budgetOnly(39 * testhost.MiB): workdir.MinKeptAge,
		{Age: time.Minute, Budget: 1}: time.Minute,
	} {
		if got, tooLarge := w.TimeLeft(t.Context(), time.Now(), keep, testhost.App(1)); got != want || tooLarge != (want > 0) {
			t.Errorf("%+v: got %s and %t, want %s", keep, got, tooLarge, want)
		}
	}
}

func TestTimeLeft_CountsOtherUsers(t *testing.T) {
	w, keep := testhost.WorkDir(t), budgetOnly(3*testhost.MiB)
	testhost.OwnedApp(t, w, 1, 5001)
	if _, err := pruneApps(w, time.Now(), keep, noneInUse); err != nil {
		t.Fatal(err)
	}
	testhost.Sh(t, testhost.OwnedApp(t, w, 2, 5002), "head -c 1500K /dev/urandom >more")
	for n, want := range map[int]bool{1: false, 2: true} {
		if _, got := w.TimeLeft(t.Context(), time.Now(), keep, testhost.App(n)); got != want {
			t.Errorf("application %d: got too large = %t, want %t", n, got, want)
		}
	}
}

func TestPrune_KeepsLiveApplications(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	testhost.EndedApp(t, w, 1, 3, now, 99*time.Hour)                                 // still in use
	if _, err := w.Create(model.ExecutorRef{Job: testhost.App(2)}, ""); err != nil { // still has a scratch directory
		t.Fatal(err)
	}
	testhost.EndedApp(t, w, 3, 1, now, time.Hour)
	k, err := w.Prune(t.Context(), now, budgetOnly(testhost.MiB), func(a model.JobID) bool { return a == testhost.App(1) }, allNeeded)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{string(testhost.App(1)), string(testhost.App(2))}, testhost.Entries(t, w.Path())); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if k.Live < 3*testhost.MiB || k.Ended != 0 {
		t.Errorf("%+v: want the three MiB that are in use, and nothing else", k)
	}
}

func TestPrune_KeepsLastFailureLogs(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	testhost.EndedApp(t, w, 1, 3, now, 50*time.Hour)
	for _, e := range []model.ExecutorID{0, 1} {
		if err := w.RecordFailure(model.ExecutorRef{Job: testhost.App(1), Executor: e}); err != nil {
			t.Fatal(err)
		}
	}
	testhost.Aged(t, w, 1, now, 50*time.Hour)
	k, err := w.Prune(t.Context(), now, budgetOnly(1), noneInUse, allNeeded)
	if err != nil {
		t.Fatal(err)
	}
	if k.Removed != 0 || k.Freed < 3*testhost.MiB {
		t.Errorf("%+v: want the data removed and the directory kept", k)
	}
	app := filepath.Join(w.Path(), string(testhost.App(1)))
	if diff := cmp.Diff([]string{workdir.MarkerFile, workdir.FailureFile, "1"}, testhost.Entries(t, app)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"stderr", "stdout", "stdout.1"}, testhost.Entries(t, filepath.Join(app, "1"))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if info, err := os.Stat(app); err != nil || !info.ModTime().Equal(now.Add(-50*time.Hour).Truncate(0)) && now.Sub(info.ModTime()) < 49*time.Hour {
		t.Errorf("pruning changed the directory's mtime: %v", err)
	}
	if k, err = w.Prune(t.Context(), now.Add(workdir.MaxFailureAge+time.Minute), budgetOnly(1), noneInUse, allNeeded); err != nil || k.Removed != 1 {
		t.Errorf("%+v, error %v: want it gone after a day", k, err)
	}
}

func TestPrune_CorruptFailureRecord(t *testing.T) {
	for name, left := range map[string]string{"an empty file": "", "half a file": "\x00\x00\x00", "a path": "../../etc"} {
		t.Run(name, func(t *testing.T) {
			w, now := testhost.WorkDir(t), time.Now()
			testhost.EndedApp(t, w, 1, 12, now, time.Hour)
			if err := os.WriteFile(filepath.Join(w.Path(), string(testhost.App(1)), workdir.FailureFile), []byte(left), 0o600); err != nil {
				t.Fatal(err)
			}
			testhost.Aged(t, w, 1, now, time.Hour)
			if _, err := w.Prune(t.Context(), now, budgetOnly(1), noneInUse, allNeeded); err != nil {
				t.Fatal(err)
			}
			got := testhost.Entries(t, filepath.Join(w.Path(), string(testhost.App(1))))
			if diff := cmp.Diff([]string{workdir.MarkerFile, workdir.FailureFile, "11"}, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestPrune_IgnoresSymlinksAndForeignFiles(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	outside := t.TempDir()
	precious := filepath.Join(outside, "precious")
	if err := os.WriteFile(precious, bytes.Repeat([]byte("x"), 4*testhost.MiB), 0o600); err != nil {
		t.Fatal(err)
	}
	testhost.EndedApp(t, w, 1, 1, now, time.Hour)
	dir := filepath.Join(w.Path(), string(testhost.App(1)), "0")
	for link, to := range map[string]string{
		filepath.Join(dir, "link"):                                            outside,
		filepath.Join(dir, "file"):                                            precious,
		filepath.Join(w.Path(), string(testhost.App(2))):                      outside, // poses as an application directory
		filepath.Join(w.Path(), string(testhost.App(1)), workdir.FailureFile): precious,
	} {
		if err := os.Symlink(to, link); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range []string{string(testhost.App(3)), "notes"} { // no marker; not an application ID
		if err := os.Mkdir(filepath.Join(w.Path(), d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if n := dirtree.Size(t.Context(), w.Root(), string(testhost.App(1)), 0); n > 2*testhost.MiB {
		t.Errorf("size of %d bytes includes symlink targets", n)
	}
	testhost.Aged(t, w, 1, now, time.Hour)
	if _, err := w.Prune(t.Context(), now, budgetOnly(1), noneInUse, allNeeded); err != nil {
		t.Fatal(err)
	}
	got := testhost.Entries(t, w.Path())
	slices.Sort(got)
	if diff := cmp.Diff([]string{string(testhost.App(2)), string(testhost.App(3)), "notes"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if info, err := os.Stat(precious); err != nil || info.Size() != 4*testhost.MiB {
		t.Errorf("symlink target was modified: %v", err)
	}
}

func TestPrune_ResumesInterruptedRemoval(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	testhost.EndedApp(t, w, 1, 2, now, time.Hour)
	// An interrupted removal leaves the marker in place.
	if err := os.RemoveAll(filepath.Join(w.Path(), string(testhost.App(1)), "0")); err != nil {
		t.Fatal(err)
	}
	testhost.Aged(t, w, 1, now, time.Hour)
	if k, err := w.Prune(t.Context(), now, budgetOnly(1), noneInUse, allNeeded); err != nil || k.Removed != 1 {
		t.Errorf("%+v, error %v: want the rest removed", k, err)
	}
	testhost.EndedApp(t, w, 2, 2, now, time.Hour)
	if err := w.RecordFailure(model.ExecutorRef{Job: testhost.App(7)}); err != nil {
		t.Errorf("an application without a directory: %v", err)
	}
	if err := w.RecordFailure(model.ExecutorRef{Job: "../x"}); err == nil {
		t.Error("a path out of the work directory is accepted")
	}
}

func TestPrune_AgeLimit(t *testing.T) {
	w := testhost.WorkDir(t)
	now := time.Now()
	for i := range 6 {
		if _, err := w.Create(model.ExecutorRef{Job: testhost.App(i)}, ""); err != nil {
			t.Fatal(err)
		}
		if i != 4 { // application 4 keeps its scratch directory
			if err := w.RemoveScratch(testhost.App(i)); err != nil {
				t.Fatal(err)
			}
		}
		age := time.Duration(i) * time.Hour // 0 is the newest
		if err := os.Chtimes(filepath.Join(w.Path(), string(testhost.App(i))), now.Add(-age), now.Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	foreign := filepath.Join(w.Path(), string(testhost.App(9)))
	if err := os.Mkdir(foreign, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(foreign, now.Add(-time.Hour*99), now.Add(-time.Hour*99)); err != nil {
		t.Fatal(err)
	}
	inUse := func(a model.JobID) bool { return a == testhost.App(3) }

	removed, err := pruneApps(w, now, workdir.Retention{Age: 90 * time.Minute}, inUse)
	if err != nil || removed != 2 {
		t.Errorf("removed %d, %v; want 2", removed, err)
	}
	want := []string{string(testhost.App(0)), string(testhost.App(1)), string(testhost.App(3)), string(testhost.App(4)), string(testhost.App(9))}
	if diff := cmp.Diff(want, testhost.Entries(t, w.Path())); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if removed, err = pruneApps(w, now, workdir.Retention{Age: 30 * time.Minute}, inUse); err != nil || removed != 1 {
		t.Errorf("removed %d, %v; want 1", removed, err)
	}
	if slices.Contains(testhost.Entries(t, w.Path()), string(testhost.App(1))) {
		t.Error("expired directory was not removed")
	}
}

func TestPrune_KeepsAllResultsOfASweep(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	for n := range 230 {
		dir, err := w.Create(model.ExecutorRef{Job: testhost.App(n)}, "")
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "result.txt"), []byte("1"), 0o600); err != nil {
			t.Fatal(err)
		}
		testhost.EndedApp(t, w, n, 0, now, 2*workdir.MinKeptAge)
	}
	keep := workdir.Retention{Age: workdir.MaxKeptAge, Budget: 20 << 30}
	if removed, err := pruneApps(w, now, keep, noneInUse); removed != 0 || err != nil {
		t.Errorf("removed %d, %v; want none", removed, err)
	}
}

func TestRemoveScratch_SkipsForeignDirectories(t *testing.T) {
	w := testhost.WorkDir(t)
	if _, err := w.Create(testhost.Ref(0), ""); err != nil {
		t.Fatal(err)
	}
	foreign := filepath.Join(w.Path(), string(testhost.App(2)), workdir.ScratchDir)
	if err := os.MkdirAll(foreign, 0o700); err != nil {
		t.Fatal(err)
	}
	apps, err := w.ScratchApps()
	if diff := cmp.Diff([]model.JobID{testhost.App(1)}, apps); diff != "" || err != nil {
		t.Errorf("applications with scratch: %v\n%s", err, diff)
	}
	for _, app := range []model.JobID{testhost.App(1), testhost.App(2), testhost.App(3)} {
		if err := w.RemoveScratch(app); err != nil {
			t.Errorf("%s: %v", app, err)
		}
	}
	if err := w.RemoveScratch("../x"); err == nil {
		t.Error("a path was accepted as an application ID")
	}
	if diff := cmp.Diff([]string{workdir.MarkerFile, "0"}, testhost.Entries(t, filepath.Join(w.Path(), string(testhost.App(1))))); diff != "" {
		t.Errorf("remaining entries (-want +got):\n%s", diff)
	}
	if _, err := os.Stat(foreign); err != nil {
		t.Errorf("a foreign directory: %v", err)
	}
}

func TestDir_Locked(t *testing.T) {
	w := testhost.WorkDir(t)
	if _, err := workdir.Open(w.Path()); err == nil {
		t.Error("opened a locked work directory")
	}
}

func TestPrune_OwnerDisplacesOnlyOwnLogs(t *testing.T) {
	const ann, bob = 5001, 5002
	for name, c := range map[string]struct {
		keep   workdir.Retention
		script string // runs in the directory of bob's running application, number 4
		want   []int
	}{
		"hard links":     {budgetOnly(6 * testhost.MiB), "for i in 1 2 3 4 5 6 7; do ln data $i; done", []int{0, 1, 2, 3, 4}},
		"sparse file":    {budgetOnly(6 * testhost.MiB), "truncate -s 1G big", []int{0, 1, 2, 3, 4}},
		"large file":     {budgetOnly(6 * testhost.MiB), "head -c 7M /dev/urandom >big", []int{0, 4}},
		"temporary file": {budgetOnly(6 * testhost.MiB), "head -c 7M /dev/urandom >../../" + workdir.TempsDir, []int{0, 3, 4}},
		"finished usage": {budgetOnly(4 * testhost.MiB), "", []int{0, 3, 4}},
	} {
		w, dir := testhost.WorkDir(t), ""
		for n, uid := range []int{ann, bob, bob, bob, bob} {
			dir = testhost.OwnedApp(t, w, n, uid)
		}
		testhost.Sh(t, dir, c.script)
		if _, err := w.Prune(t.Context(), time.Now(), c.keep, func(a model.JobID) bool { return a == testhost.App(4) }, allNeeded); err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc([]int{0, 1, 2, 3, 4}, func(n int) bool { return len(jobfile.Names(w.Root(), string(testhost.App(n)))) == 0 })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: kept applications %v, want %v", name, got, c.want)
		}
	}
}

func TestPrune_OldProcessesOfAStreamGoBeforeNewerApplications(t *testing.T) {
	w, now := testhost.WorkDir(t), time.Now()
	testhost.ActiveApp(t, w, 90*time.Hour, 80*time.Hour, 70*time.Hour, time.Minute)
	testhost.EndedApp(t, w, 2, 1, now, time.Hour)
	needed := func(ref model.ExecutorRef) bool { return ref.Executor == 0 }
	k, err := w.Prune(t.Context(), now, budgetOnly(3*testhost.MiB+testhost.MiB/2), noneInUse, needed)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"0", "3"}, testhost.ExecutorDirs(w, testhost.App(1))); diff != "" {
		t.Errorf("executors of the stream (-want +got):\n%s", diff)
	}
	if k.Removed != 0 || k.Freed/testhost.MiB != 2 || k.Live/testhost.MiB != 2 || k.Ended/testhost.MiB != 1 {
		t.Errorf("%+v: want no application removed, and 2 MiB freed, 2 live and 1 ended", k)
	}
}

func TestPrune_KeepsTodaysResultsOfAnActiveApplication(t *testing.T) {
	w := testhost.WorkDir(t)
	testhost.ActiveApp(t, w, workdir.MinProcessAge+time.Hour, workdir.MinProcessAge-time.Hour)
	needed := func(model.ExecutorRef) bool { return false }
	if _, err := w.Prune(t.Context(), time.Now(), budgetOnly(1), noneInUse, needed); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"1"}, testhost.ExecutorDirs(w, testhost.App(1))); diff != "" {
		t.Errorf("executors (-want +got):\n%s", diff)
	}
}

// A half-created application directory must not be mistaken for a foreign one.
func TestDir_ConcurrentCreate(t *testing.T) {
	w := testhost.WorkDir(t)
	for app := range 100 {
		var starts sync.WaitGroup
		for n := range 16 {
			starts.Go(func() {
				if _, err := w.Create(model.ExecutorRef{Job: testhost.App(app + 10), Executor: model.ExecutorID(n)}, ""); err != nil {
					t.Error(err)
				}
			})
		}
		starts.Wait()
	}
}
