//go:build linux

package launcher_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/workdir"
)

func cachedFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "cached")
	if err := os.WriteFile(path, []byte("program"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func withArtifacts(ref model.ExecutorRef, kind model.Kind, list ...model.Artifact) *wire.LaunchRequest {
	o := &wire.LaunchRequest{Ref: ref}
	o.Spec.Kind, o.Spec.Artifacts, o.Spec.Command.Argv = kind, list, []string{"true"}
	return o
}

// place prepares the directory of o, in which each artifact has the content of cached.
func place(ctx context.Context, l *launcher.Launcher, s *launcher.Stager, u *account.Account, o *wire.LaunchRequest, cached string) (dir string, err error) {
	for _, x := range o.Spec.Artifacts {
		if err := s.StageArtifact(ctx, o, x, cached); err != nil {
			return "", err
		}
	}
	req, err := l.Prepare(o, u, nil)
	return req.Dir, errors.Join(err, l.Dir.CreateTemp(o.Ref.String(), u), s.PlaceArtifacts(o), l.Assign(o, u, &req))
}

func TestPlaceArtifacts_CopiesPerDriver(t *testing.T) {
	l, from, data := &launcher.Launcher{Dir: testhost.WorkDir(t)}, cachedFile(t), model.Artifact{Name: "data"}
	s := launcher.NewStager(l.Dir)
	o := withArtifacts(testhost.Ref(0), model.KindDriver, model.Artifact{Name: "bin/driver", Executable: true}, data)
	dir, err := place(t.Context(), l, s, nil, o, from)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]os.FileMode{"bin/driver": 0o700, "data": 0o600} {
		st, err := os.Stat(filepath.Join(dir, name))
		if err != nil || st.Mode().Perm() != want {
			t.Errorf("%s: %v, %v", name, st, err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "data"), []byte("changed"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(from); err != nil || string(got) != "program" {
		t.Errorf("the cache has %q, %v", got, err)
	}
	wantNothingStaged(t, l.Dir)
	for i, name := range []string{"../out", "/etc/out", "stdout", "data"} {
		if _, err := place(t.Context(), l, s, nil, withArtifacts(testhost.Ref(1+i), model.KindDriver, data, model.Artifact{Name: name}), from); err == nil {
			t.Errorf("%q was written", name)
		}
	}
}

func wantNothingStaged(t *testing.T, w *workdir.Dir) {
	t.Helper()
	if got := jobfile.Names(w.Root(), filepath.Join(string(testhost.App(1)), workdir.StagedDir)); len(got) > 0 {
		t.Errorf("got staged copies %q, want none", got)
	}
}

func TestPlaceArtifacts_ChangeReachesNoOtherJobOrLaterIndex(t *testing.T) {
	m := testhost.New(t)
	l, from := m.Launcher(), cachedFile(t)
	s := launcher.NewStager(l.Dir)
	ann, bob := m.Account(l.Accounts, "ann"), m.Account(l.Accounts, "bob")
	index := func(app int, id model.ExecutorID) string {
		o := withArtifacts(model.ExecutorRef{Job: testhost.App(app), Executor: id}, model.KindService, model.Artifact{Name: "data"})
		dir, err := place(t.Context(), l, s, ann, o, from)
		if err != nil {
			t.Fatal(err)
		}
		return dir + "/data"
	}
	first, otherJob := index(1, 0), index(2, 0)
	m.Sh(ann, "f="+first+"; test ! -w $f; chmod a+rx $f; ln $f $f.link; mv $f.link $f.moved") // as Spark does
	m.Sh(bob, "test ! -r "+first)
	m.Sh(ann, "test "+first+" -ef "+index(1, 1))
	m.Sh(ann, "f="+first+"; chmod u+w $f; printf changed >$f; chmod u-w $f")
	for _, path := range []string{otherJob, index(1, 2), index(3, 0)} {
		m.Sh(ann, "grep -x program "+path)
	}
}

func TestStageArtifact_LeavesNothingBehind(t *testing.T) {
	w, from, x := testhost.WorkDir(t), cachedFile(t), model.Artifact{Name: "data"}
	s := launcher.NewStager(w)
	o := withArtifacts(testhost.Ref(0), model.KindService, x)
	killed, kill := context.WithCancel(t.Context())
	kill()
	if err := s.StageArtifact(killed, o, x, from); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the copy to be canceled", err)
	}
	wantNothingStaged(t, w)
	if err := errors.Join(s.StageArtifact(t.Context(), o, x, from), w.RemoveScratch(testhost.App(1))); err != nil {
		t.Fatal(err)
	}
	wantNothingStaged(t, w)
}

func TestStageArtifact_RetryUsesCopyOfFailedLaunch(t *testing.T) {
	l, from, x := &launcher.Launcher{Dir: testhost.WorkDir(t)}, cachedFile(t), model.Artifact{Name: "data"}
	s := launcher.NewStager(l.Dir)
	if err := s.StageArtifact(t.Context(), withArtifacts(testhost.Ref(0), model.KindDriver, x), x, from); err != nil {
		t.Fatal(err)
	}
	if _, err := place(t.Context(), l, s, nil, withArtifacts(testhost.Ref(1), model.KindDriver, x), from); err != nil {
		t.Fatal(err)
	}
	wantNothingStaged(t, l.Dir)
}
