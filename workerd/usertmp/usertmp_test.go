//go:build linux

package usertmp_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/workdir"
)

func cleanUp(m testhost.Machine, l *launcher.Launcher, o *wire.LaunchRequest) {
	m.Helper()
	if err := l.Dir.RemoveTemp(workdir.LaunchOf(o.Ref.String())); err != nil {
		m.Fatal(err)
	}
}

func TestUserTemp_OutlivesProcessAndStaysWithOwner(t *testing.T) {
	m := testhost.New(t)
	l := m.SandboxLauncher()
	o, first := m.PrepareSandbox(l, "ann", 1)
	anns := first.RunAs.Mounts
	m.Sh(nil, fmt.Sprintf("echo rows | tee %s/out >%s/out", anns.Tmp, anns.VarTmp))
	cleanUp(m, l, o)
	_, second := m.PrepareSandbox(l, "ann", 2)
	m.Sh(nil, fmt.Sprintf("test -s %s/out -a -s %s/out", second.RunAs.Mounts.Tmp, second.RunAs.Mounts.VarTmp))

	// Ann leaves, and Eve gets her UID.
	m.Sh(nil, "sed -i 's/^ann:/eve:/' passwd; rm closed/data/uids/ann.json")
	_, eves := m.PrepareSandbox(l, "eve", 3)
	if eves.RunAs.UID != first.RunAs.UID {
		t.Fatalf("Eve has the UID %d, want Ann's", eves.RunAs.UID)
	}
	m.Sh(nil, fmt.Sprintf("test ! -e %s/out -a ! -e %s/out", eves.RunAs.Mounts.Tmp, eves.RunAs.Mounts.VarTmp))
	m.Sh(m.Account(l.Accounts, "eve"), fmt.Sprintf("test ! -r %s/out -a ! -r %s/out", anns.Tmp, anns.VarTmp))
}

func TestUserTemp_AgesOut(t *testing.T) {
	m := testhost.New(t)
	l := m.SandboxLauncher()
	o, req := m.PrepareSandbox(l, "ann", 1)
	tmp := req.RunAs.Mounts.Tmp
	m.Sh(nil, fmt.Sprintf(`echo keep >open/victim; cd %s; mkdir old read; mkdir -m 0 mounted closed
		touch old/part read/part-0 read/part-1 closed/file; touch -d '6 days' read/part-0; touch -d '9 years' future
		mkfifo pipe; ln -s %s/open link; ln -s %[2]s/open old/link; chown -hR 5001 *`, tmp, m.Dir))
	expire := func(days int, want ...string) {
		t.Helper()
		if err := l.Temps.Expire(t.Context(), time.Now().AddDate(0, 0, days)); err != nil {
			t.Fatal(err)
		}
		rel, _ := filepath.Rel(l.Dir.Path(), tmp)
		if diff := cmp.Diff(want, slices.Sorted(slices.Values(jobfile.Names(l.Dir.Root(), rel)))); diff != "" {
			t.Errorf("after %d days (-want +got):\n%s", days, diff)
		}
	}
	expire(6, "closed", "future", "link", "mounted", "old", "pipe", "read")
	expire(8, "mounted", "pipe", "read")
	m.Sh(nil, "test -s open/victim -a -e "+tmp+"/read/part-1")
	expire(14, "mounted", "pipe")
	cleanUp(m, l, o)
	expire(14)
	if left := jobfile.Names(l.Dir.Root(), workdir.UserTempsDir); len(left) > 0 {
		t.Errorf("got the entries %v after their owners have left", left)
	}
}

// The owner may launch a process between the listing of a full volume and the removal.
func TestUserTemp_InUseIsNotEmptied(t *testing.T) {
	m := testhost.New(t)
	l := m.SandboxLauncher()
	_, req := m.PrepareSandbox(l, "ann", 1)
	m.Sh(nil, "touch "+req.RunAs.Mounts.Tmp+"/out")
	rel, _ := filepath.Rel(l.Dir.Path(), req.RunAs.Mounts.Tmp)
	if err := l.Temps.EmptyIfIdle(rel); err != nil || len(jobfile.Names(l.Dir.Root(), rel)) != 1 {
		t.Errorf("got the entries %v and error %v, want the file to stay", jobfile.Names(l.Dir.Root(), rel), err)
	}
}
