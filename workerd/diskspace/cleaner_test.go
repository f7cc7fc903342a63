//go:build linux

package diskspace

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/purge"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

func newTestCleaner(w *workdir.Dir, apps Apps) *Cleaner {
	log := hclog.NewNullLogger()
	cache := python.NewCache(log, w, 0, apps.InUse)
	return NewCleaner(Config{Log: log, Dir: w, Temps: usertmp.New(w), Python: cache, Apps: apps})
}

type idleApps struct{ Apps }

func (idleApps) InUse(context.Context, model.JobID) bool { return false }

func (idleApps) Running(_ context.Context, ref model.ExecutorRef) bool { return ref.Executor == 0 }

func TestPrune_KeepsUnarchivedLogs(t *testing.T) {
	w := testhost.WorkDir(t)
	for n := range 2 {
		testhost.EndedApp(t, w, n, 1, time.Now(), time.Hour)
	}
	c := newTestCleaner(w, idleApps{})
	c.keep.Budget = 1
	c.AppsAwaitingArchive = func() map[model.JobID]bool { return map[model.JobID]bool{testhost.App(1): true} }
	c.prune(t.Context())
	if diff := cmp.Diff([]string{string(testhost.App(1))}, testhost.Entries(t, w.Path())); diff != "" {
		t.Errorf("directories (-want +got):\n%s", diff)
	}
}

func TestPrune_ExpiresTerminatedProcessesOfActiveApplication(t *testing.T) {
	const old = workdir.MaxKeptAge + time.Hour
	const running, expired, recent, failed, unarchived, justExited = 0, 1, 2, 3, 4, 5
	w := testhost.WorkDir(t)
	testhost.ActiveApp(t, w, old, old, workdir.MaxKeptAge-time.Hour, old, old, old)
	if err := w.RecordFailure(model.ExecutorRef{Job: testhost.App(1), Executor: failed}); err != nil {
		t.Fatal(err)
	}
	w.RecordExit(model.ExecutorRef{Job: testhost.App(1), Executor: justExited})
	c := newTestCleaner(w, idleApps{})
	c.AwaitsArchive = func(ref model.ExecutorRef) bool { return ref.Executor == unarchived }
	c.prune(t.Context())
	want := strings.Fields(fmt.Sprint(running, recent, failed, unarchived, justExited))
	if diff := cmp.Diff(want, testhost.ExecutorDirs(w, testhost.App(1))); diff != "" {
		t.Errorf("only executor %d should go (-want +got):\n%s", expired, diff)
	}
}

// Ann's job runs. Bob's and Carol's have exited. The volume has 100 units.
func TestUserTemp_FullVolume(t *testing.T) {
	testtier.Real(t)
	for name, c := range map[string]struct {
		before, fill, check string
		want                []model.JobID
	}{
		"writer":     {"", "mkdir -m 0 $ann/mounted; w 96 $ann/f", "test -d $ann/mounted -a ! -e $ann/f", []model.JobID{testhost.App(1)}},
		"idle owner": {"w 90 $bob/stdout; echo >$carol/f", "w 6 $ann/f", "test -d $bob -a ! -e $bob/stdout -a -s $ann/f -a -s $carol/f", nil},
	} {
		w, ref := testhost.SmallWorkDir(t), model.ExecutorRef{Job: testhost.App(1)}
		prelude := `w() { head -c ${1}00K /dev/zero >>$2; }; `
		for owner, uid := range map[string]int{"ann": 5001, "bob": 5002, "carol": 5003} {
			user := &account.Account{UID: uid}
			if err := w.CreateTemp(owner, user); err != nil {
				t.Fatal(err)
			}
			dir, err := usertmp.New(w).Use(owner, owner, user)
			if err == nil && owner != "ann" {
				err = w.RemoveTemp(workdir.LaunchOf(owner))
			}
			if err != nil {
				t.Fatal(err)
			}
			prelude += fmt.Sprintf("%s=%s/tmp; ", owner, dir)
		}
		dir, err := w.Create(ref, "ann")
		if err == nil {
			err = os.Chown(dir, 5001, -1)
		}
		if err != nil {
			t.Fatal(err)
		}
		jobs := &fakeJobs{running: map[model.ExecutorRef]int{ref: -1}}
		cleaner := newTestCleaner(w, jobs)
		for _, script := range []string{c.before, c.fill, c.check} {
			testhost.Sh(t, w.Path(), prelude+script)
			cleaner.checkVolumes(t.Context(), false)
		}
		if diff := cmp.Diff(c.want, jobs.stopped); diff != "" {
			t.Errorf("%s: stopped (-want +got):\n%s", name, diff)
		}
	}
}

func (j *fakeJobs) InUse(context.Context, model.JobID) bool { return true }

func TestCleaner_StopsPythonBuildThatFillsVolume(t *testing.T) {
	testtier.Real(t)
	for _, dir := range []string{"a/files", "a/tmp", "a.cache/files"} {
		w, neighbor := testhost.SmallWorkDir(t), model.ExecutorRef{Job: testhost.App(1)}
		if _, err := w.Create(neighbor, "ann"); err != nil {
			t.Fatal(err)
		}
		jobs := &fakeJobs{running: map[model.ExecutorRef]int{neighbor: -1}}
		cleaner := newTestCleaner(w, jobs)
		cleaner.python.Hold(model.ExecutorRef{Job: testhost.App(2)}, "python-envs/a", "python-envs/a.cache")
		for _, script := range []string{"mkdir -p python-envs/a/files $d", "head -c 9600K /dev/zero >$d/f"} {
			testhost.Sh(t, w.Path(), "d=python-envs/"+dir+"; "+script)
			cleaner.checkVolumes(t.Context(), false)
		}
		if !slices.Equal(jobs.stopped, []model.JobID{testhost.App(2)}) {
			t.Errorf("%s: stopped %v, want %s", dir, jobs.stopped, testhost.App(2))
		}
	}
}

func TestCleaner_SetsForeignDirectoryAside(t *testing.T) {
	testhost.NewMover(t, 5001).WantSetAside("$cwd", func(m testhost.Mover) error {
		w, app := m.Worker.Dir, m.Request.Ref.Job
		keepNothing := func(string, *unix.Stat_t) bool { return false }
		x := &writer{dir: string(app), app: app}
		return newTestCleaner(w, idleApps{}).empty(&gauge{roots: []string{w.Path()}}, x, keepNothing)
	})
}

func TestCleaner_DeletesForeignDirectoryAfterAMonth(t *testing.T) {
	for name, dir := range map[string]string{"work volume": "$HEARTH_LOCAL_DIRS", "other volume": "$SPARK_EXECUTOR_DIRS"} {
		t.Run(name, func(t *testing.T) {
			m := testhost.NewMover(t, 5001)
			w := m.Worker.Dir
			m.Sh(nil, "touch spared; ln -s $PWD team/proj/link; chown 5003 team/proj/private; touch -d 2001-01-01 team/proj")
			m.WantSetAside(dir, func(m testhost.Mover) error { return w.RemoveScratch(m.Request.Ref.Job) })
			m.Sh(nil, "mkdir system; ln -s $PWD/system "+w.Path()+"/.foreign/uid5002-PLANTED")
			cleanAt := func(now time.Time) {
				synctest.Test(t, func(t *testing.T) {
					time.Sleep(time.Until(now))
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					c := newTestCleaner(w, idleApps{})
					c.purger = purge.New(w, nil, nil, nil)
					c.runSlow(ctx)
				})
			}
			cleanAt(time.Now().AddDate(0, 0, 29))
			m.WantFound("key", 1)
			cleanAt(time.Now().AddDate(0, 0, 31))
			m.WantFound("key", 0)
			m.WantFound("spared", 1)
			m.Sh(nil, "test -d system")
			m.Sh(nil, `test -z "$(find local `+w.Path()+`/.foreign -mindepth 1)"`)
		})
	}
}
