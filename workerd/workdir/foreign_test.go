//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
)

// mover is Bob's job. It can rename $proj, a directory of his team's, but not read the files in it.
type mover struct {
	machine
	l   *Launcher
	o   *wire.LaunchRequest
	bob *Account
	env launch.Env
}

// newMover gives $proj to uid. Its file private/key has 1 MiB.
func newMover(t *testing.T, uid int) mover {
	m := newMachine(t)
	l := m.sandboxLauncher()
	m.run(nil, fmt.Sprintf(`mkdir -m 1777 local; mkdir -m 775 team; cd team; umask 077; mkdir -p proj/private
		head -c 1M /dev/zero >proj/private/key; echo secret | tee proj/0 >proj/ca.pem
		chown -R %d:100 .; chmod 2775 proj`, uid))
	l.Spark.Installed[0].DefaultLocalDirs = m.dir + "/local"
	o, req := m.prepareSandbox(l, "bob", 1)
	bob := m.account(l.Accounts, "bob")
	if err := errors.Join(l.RecordBlocks(o), l.Assign(o, bob, &req)); err != nil {
		t.Fatal(err)
	}
	env := launch.ParseEnv(append(req.Env, "cwd="+req.Dir, "tmp="+req.RunAs.Mounts.Tmp))
	m.run(nil, "cd "+env["tmp"]+"; chmod 711 .. ../..") // in place of a mount
	return mover{m, l, o, bob, env}
}

// asBob runs a script in which the job's variables are expanded.
func (m mover) asBob(script string) {
	m.Helper()
	m.env["proj"] = m.dir + "/team/proj"
	m.run(m.bob, os.Expand(script, func(name string) string { return m.env[name] }))
}

// wantFound checks how many files of that name exist on the machine.
func (m mover) wantFound(name string, count int) {
	m.Helper()
	m.run(nil, fmt.Sprintf("test $(find . -name %s | wc -l) = %d", name, count))
}

func TestForeignDirectory_IsNotRead(t *testing.T) {
	for _, uid := range []int{5001, 0} {
		t.Run(fmt.Sprint("UID ", uid), func(t *testing.T) {
			m := newMover(t, uid)
			m.asBob("test ! -r $proj/0; mv $proj $cwd/" + model.EventLogDir)
			log, err := m.l.Dir.OpenLog(m.o.Ref, api.LogEvents)
			if log.Close(); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("event log: got %v, want no such file", err)
			}
			if size := m.l.Dir.size(t.Context(), string(m.o.Ref.App)); size >= 1<<20 {
				t.Errorf("got the size %d, which includes her file", size)
			}
			m.asBob("cd $cwd; mv " + model.EventLogDir + " " + driverTLSDir)
			d := &DriverTLS{caBundle: func() []byte { return []byte("new") }}
			if err := d.Refresh(m.l.Dir, m.o.Ref); err == nil {
				t.Error("the worker has replaced her ca.pem")
			}
		})
	}
}

// Each clean-up succeeds, spares the colleague's files, and removes those of the job.
func TestForeignDirectory_IsSetAside(t *testing.T) {
	removeScratch := func(m mover) error { return m.l.Dir.removeScratch(m.o.Ref.App) }
	removeBlocks := func(m mover) error { return m.l.Dir.RemoveBlocks(LaunchOf(m.o.Ref.String())) }
	expire := func(m mover) error { return m.l.Dir.expireUserTemps(m.Context(), time.Now().AddDate(0, 1, 0)) }
	for name, c := range map[string]struct {
		dir     string
		cleanUp func(mover) error
	}{
		"TMPDIR":                    {"$TMPDIR", func(m mover) error { return m.l.Dir.RemoveTemp(LaunchOf(m.o.Ref.String())) }},
		"scratch":                   {"$HEARTH_LOCAL_DIRS", removeScratch},
		"local directory":           {"$SPARK_EXECUTOR_DIRS", removeScratch},
		"blocks":                    {"$SPARK_EXECUTOR_DIRS", removeBlocks},
		"blocks on the work volume": {"$cwd/../scratch/executor-0", removeBlocks},
		"old /tmp":                  {"$tmp", expire},
		"pruning": {"$cwd", func(m mover) error {
			_, err := m.l.Dir.removeApp(appDir{name: string(m.o.Ref.App)}, time.Now())
			return err
		}},
		"full volume": {"$cwd", func(m mover) error {
			x := &writer{dir: string(m.o.Ref.App), app: m.o.Ref.App}
			return m.l.Dir.empty(&gauge{roots: []string{m.l.Dir.path}}, x, func(string, *unix.Stat_t) bool { return false })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMover(t, 5001)
			m.asBob("mkdir -p " + c.dir + "/locked; cd " + c.dir + "; mv $proj .; touch locked/own; chmod 0 locked")
			if err := c.cleanUp(m); err != nil {
				t.Fatal(err)
			}
			m.wantFound("own", 0)
			if err := removeScratch(m); err != nil { // links what is set aside on other volumes
				t.Fatal(err)
			}
			m.run(nil, fmt.Sprintf("find -L %s/%s -name key | grep /uid5001-", m.l.Dir.path, dirtree.ForeignDir))
		})
	}
}

// Her file has the name of one of Bob's artifacts, and is newer than his job.
func TestForeignDirectory_SurvivesSelectiveRemovals(t *testing.T) {
	m := newMover(t, 5001)
	w, rel := m.l.Dir, m.o.Ref.String()
	m.o.Spec.Artifacts = []model.Artifact{{Name: "proj/private/key"}}
	err := errors.Join(w.StageArtifact(t.Context(), m.o, m.o.Spec.Artifacts[0], os.DevNull), w.PlaceArtifacts(m.o))
	if err != nil {
		t.Fatal(err)
	}
	m.run(nil, "rm -r "+m.env["cwd"]+"/proj")
	m.asBob("mv $proj $cwd")
	err = errors.Join(w.RemoveArtifacts(LaunchOf(rel)), dirtree.RemoveCreatedSince(w.root(), rel, time.Time{}))
	if err != nil {
		t.Fatal(err)
	}
	m.wantFound("key", 1)
}

// Users can see the name of an application's directory in SPARK_LOCAL_DIRS, and reuse it before a second clean-up.
func TestForeignDirectory_CannotPoseAsLocalDirectory(t *testing.T) {
	for _, uid := range []int{5001, 0} {
		t.Run(fmt.Sprint("UID ", uid), func(t *testing.T) {
			m := newMover(t, uid)
			dir := m.l.Dir.linkedDirs(m.o.Ref.App)[0]
			m.run(nil, "rm -r "+dir)
			m.asBob("mv $proj/private $proj/shm; mv $proj " + dir)
			if err := m.l.Dir.removeScratch(m.o.Ref.App); err != nil {
				t.Fatal(err)
			}
			m.run(nil, fmt.Sprintf("test -s %s/shm/key -a $(stat -c %%u %[1]s/shm) = %d", dir, uid))
		})
	}
}

func TestSandbox_SharedShmIsRemoved(t *testing.T) {
	m := newMover(t, 5001)
	shm, err := m.l.mkdirShm(m.o.Ref.App, m.bob)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(filepath.Dir(shm)) })
	m.asBob("cd " + shm + "; mkdir locked; touch locked/own; chmod 0 locked")
	if err := m.l.Dir.removeScratch(m.o.Ref.App); err != nil {
		t.Fatal(err)
	}
	m.run(nil, "test ! -e "+filepath.Dir(shm))
}
