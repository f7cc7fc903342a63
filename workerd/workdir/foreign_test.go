//go:build linux

package workdir_test

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/workdir"
)

// Each clean-up succeeds, spares the colleague's files, and removes those of the job.
func TestForeignDirectory_IsSetAside(t *testing.T) {
	removeScratch := func(m testhost.Mover) error { return m.Worker.Dir.RemoveScratch(m.Request.Ref.Job) }
	removeBlocks := func(m testhost.Mover) error {
		return launcher.RemoveBlocks(m.Worker.Dir, workdir.LaunchOf(m.Request.Ref.String()))
	}
	expire := func(m testhost.Mover) error { return m.Worker.Temps.Expire(m.Context(), time.Now().AddDate(0, 1, 0)) }
	for name, c := range map[string]struct {
		dir     string
		cleanUp func(testhost.Mover) error
	}{
		"TMPDIR":                    {"$TMPDIR", func(m testhost.Mover) error { return m.Worker.Dir.RemoveTemp(workdir.LaunchOf(m.Request.Ref.String())) }},
		"scratch":                   {"$HEARTH_LOCAL_DIRS", removeScratch},
		"local directory":           {"$SPARK_EXECUTOR_DIRS", removeScratch},
		"blocks":                    {"$SPARK_EXECUTOR_DIRS", removeBlocks},
		"blocks on the work volume": {"$cwd/../scratch/executor-0", removeBlocks},
		"old /tmp":                  {"$tmp", expire},
		"pruning": {"$cwd", func(m testhost.Mover) error {
			_, err := workdir.RemoveApp(m.Worker.Dir, workdir.App{Name: string(m.Request.Ref.Job)}, time.Now())
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			testhost.NewMover(t, 5001).WantSetAside(c.dir, c.cleanUp)
		})
	}
}

// Her file has the name of one of Bob's artifacts, and is newer than his job.
func TestForeignDirectory_SurvivesSelectiveRemovals(t *testing.T) {
	m := testhost.NewMover(t, 5001)
	w, rel := m.Worker.Dir, m.Request.Ref.String()
	m.Request.Spec.Artifacts = []model.Artifact{{Name: "proj/private/key"}}
	stager := launcher.NewStager(w)
	err := errors.Join(stager.StageArtifact(t.Context(), m.Request, m.Request.Spec.Artifacts[0], os.DevNull), stager.PlaceArtifacts(m.Request))
	if err != nil {
		t.Fatal(err)
	}
	m.Sh(nil, "rm -r "+m.Env["cwd"]+"/proj")
	m.AsBob("mv $proj $cwd")
	err = errors.Join(launcher.RemoveArtifacts(w, workdir.LaunchOf(rel)), dirtree.RemoveCreatedSince(w.Root(), rel, time.Time{}))
	if err != nil {
		t.Fatal(err)
	}
	m.WantFound("key", 1)
}

// Users can see the name of an application's directory in SPARK_LOCAL_DIRS, and reuse it before a second clean-up.
func TestForeignDirectory_CannotPoseAsLocalDirectory(t *testing.T) {
	for _, uid := range []int{5001, 0} {
		t.Run(fmt.Sprint("UID ", uid), func(t *testing.T) {
			m := testhost.NewMover(t, uid)
			dir := m.Worker.Dir.LinkedDirs(m.Request.Ref.Job)[0]
			m.Sh(nil, "rm -r "+dir)
			m.AsBob("mv $proj/private $proj/shm; mv $proj " + dir)
			if err := m.Worker.Dir.RemoveScratch(m.Request.Ref.Job); err != nil {
				t.Fatal(err)
			}
			m.Sh(nil, fmt.Sprintf("test -s %s/shm/key -a $(stat -c %%u %[1]s/shm) = %d", dir, uid))
		})
	}
}
