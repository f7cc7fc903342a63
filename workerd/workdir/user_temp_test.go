//go:build linux

package workdir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testtier"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// sandboxLauncher returns a launcher whose processes get a /tmp of their owner's.
func (m machine) sandboxLauncher() *Launcher {
	m.Helper()
	l := m.launcher()
	l.Accounts.privateTemps = true
	return l
}

// prepareSandbox prepares the first Spark executor of an application.
func (m machine) prepareSandbox(l *Launcher, owner string, app int, classPath ...string) (*wire.LaunchRequest, supervisor.StartRequest) {
	m.Helper()
	u := m.account(l.Accounts, owner)
	o := &wire.LaunchRequest{Ref: model.ExecutorRef{App: appN(app)}, Owner: owner}
	o.Spec.Kind, o.Spec.Spark = model.KindSpark, &model.SparkSpec{ClassPath: classPath}
	if err := l.Dir.CreateTemp(o.Ref.String(), u); err != nil {
		m.Fatal(err)
	}
	req, err := l.Prepare(o, u, nil)
	if err != nil {
		m.Fatal(err)
	}
	return o, req
}

func (m machine) cleanUp(l *Launcher, o *wire.LaunchRequest) {
	m.Helper()
	if err := l.Dir.RemoveTemp(LaunchOf(o.Ref.String())); err != nil {
		m.Fatal(err)
	}
}

func TestUserTemp_OutlivesProcessAndStaysWithOwner(t *testing.T) {
	m := newMachine(t)
	l := m.sandboxLauncher()
	o, first := m.prepareSandbox(l, "ann", 1)
	anns := first.RunAs.Mounts
	m.run(nil, fmt.Sprintf("echo rows | tee %s/out >%s/out", anns.Tmp, anns.VarTmp))
	m.cleanUp(l, o)
	_, second := m.prepareSandbox(l, "ann", 2)
	m.run(nil, fmt.Sprintf("test -s %s/out -a -s %s/out", second.RunAs.Mounts.Tmp, second.RunAs.Mounts.VarTmp))

	// Ann leaves, and Eve gets her UID.
	m.run(nil, "sed -i 's/^ann:/eve:/' passwd; rm closed/data/uids/ann.json")
	_, eves := m.prepareSandbox(l, "eve", 3)
	if eves.RunAs.UID != first.RunAs.UID {
		t.Fatalf("Eve has the UID %d, want Ann's", eves.RunAs.UID)
	}
	m.run(nil, fmt.Sprintf("test ! -e %s/out -a ! -e %s/out", eves.RunAs.Mounts.Tmp, eves.RunAs.Mounts.VarTmp))
	m.run(m.account(l.Accounts, "eve"), fmt.Sprintf("test ! -r %s/out -a ! -r %s/out", anns.Tmp, anns.VarTmp))
}

func TestUserTemp_AgesOut(t *testing.T) {
	m := newMachine(t)
	l := m.sandboxLauncher()
	o, req := m.prepareSandbox(l, "ann", 1)
	tmp := req.RunAs.Mounts.Tmp
	m.run(nil, fmt.Sprintf(`echo keep >open/victim; cd %s; mkdir old read; mkdir -m 0 mounted closed
		touch old/part read/part-0 read/part-1 closed/file; touch -d '6 days' read/part-0; touch -d '9 years' future
		mkfifo pipe; ln -s %s/open link; ln -s %[2]s/open old/link; chown -hR 5001 *`, tmp, m.dir))
	expire := func(days int, want ...string) {
		t.Helper()
		if err := l.Dir.expireUserTemps(t.Context(), time.Now().AddDate(0, 0, days)); err != nil {
			t.Fatal(err)
		}
		rel, _ := filepath.Rel(l.Dir.path, tmp)
		if diff := cmp.Diff(want, slices.Sorted(slices.Values(l.Dir.names(rel)))); diff != "" {
			t.Errorf("after %d days (-want +got):\n%s", days, diff)
		}
	}
	expire(6, "closed", "future", "link", "mounted", "old", "pipe", "read")
	expire(8, "mounted", "pipe", "read")
	m.run(nil, "test -s open/victim -a -e "+tmp+"/read/part-1")
	expire(14, "mounted", "pipe")
	m.cleanUp(l, o)
	expire(14)
	if left := l.Dir.names(userTempsDir); len(left) > 0 {
		t.Errorf("got the entries %v after their owners have left", left)
	}
}

// The owner may launch a process between the listing of a full volume and the removal.
func TestUserTemp_InUseIsNotEmptied(t *testing.T) {
	m := newMachine(t)
	l := m.sandboxLauncher()
	_, req := m.prepareSandbox(l, "ann", 1)
	m.run(nil, "touch "+req.RunAs.Mounts.Tmp+"/out")
	rel, _ := filepath.Rel(l.Dir.path, req.RunAs.Mounts.Tmp)
	if err := l.Dir.emptyIdleUserTemp(rel); err != nil || len(l.Dir.names(rel)) != 1 {
		t.Errorf("got the entries %v and error %v, want the file to stay", l.Dir.names(rel), err)
	}
}

// Ann's job runs. Bob's and Carol's have exited. The volume has 100 units.
func TestUserTemp_FullVolume(t *testing.T) {
	testtier.Real(t)
	for name, c := range map[string]struct {
		before, fill, check string
		want                []model.AppID
	}{
		"writer":     {"", "mkdir -m 0 $ann/mounted; w 96 $ann/f", "test -d $ann/mounted -a ! -e $ann/f", []model.AppID{appN(1)}},
		"idle owner": {"w 90 $bob/stdout; echo >$carol/f", "w 6 $ann/f", "test -d $bob -a ! -e $bob/stdout -a -s $ann/f -a -s $carol/f", nil},
	} {
		w, ref := smallWorkDir(t), model.ExecutorRef{App: appN(1)}
		prelude := `w() { head -c ${1}00K /dev/zero >>$2; }; `
		for owner, uid := range map[string]int{"ann": 5001, "bob": 5002, "carol": 5003} {
			user := &Account{UID: uid}
			if err := w.CreateTemp(owner, user); err != nil {
				t.Fatal(err)
			}
			dir, err := w.useUserTemps(owner, owner, user)
			if err == nil && owner != "ann" {
				err = w.RemoveTemp(LaunchOf(owner))
			}
			if err != nil {
				t.Fatal(err)
			}
			prelude += fmt.Sprintf("%s=%s/tmp; ", owner, dir)
		}
		dir, err := w.create(ref, "ann")
		if err == nil {
			err = os.Chown(dir, 5001, -1)
		}
		if err != nil {
			t.Fatal(err)
		}
		jobs := &fakeJobs{running: map[model.ExecutorRef]int{ref: -1}}
		cleaner := NewCleaner(hclog.NewNullLogger(), w, 0, 0, jobs, nil, nil)
		for _, script := range []string{c.before, c.fill, c.check} {
			machine{T: t, dir: w.path}.run(nil, prelude+script)
			cleaner.checkVolumes(t.Context(), false)
		}
		if diff := cmp.Diff(c.want, jobs.stopped); diff != "" {
			t.Errorf("%s: stopped (-want +got):\n%s", name, diff)
		}
	}
}

func TestSandbox_KeepsInputsOfSpark(t *testing.T) {
	m := newMachine(t)
	_, req := m.prepareSandbox(m.sandboxLauncher(), "ann", 1, "/tmp/lib/a.jar", "/net/slow/b.jar")
	if keep := req.RunAs.Mounts.Keep; !slices.Contains(keep, "/tmp/lib/a.jar") || slices.Contains(keep, "/net/slow/b.jar") {
		t.Errorf("got the kept paths %v, want only the first jar among them", keep)
	}
}
