//go:build linux

package testhost

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/launcher"
)

// Mover is Bob's job. It can rename $proj, a directory of his team's, but not read the files in it.
type Mover struct {
	Machine
	Worker  *launcher.Launcher
	Request *wire.LaunchRequest
	Bob     *account.Account
	Env     launch.Env
}

// NewMover gives $proj to uid. Its file private/key has 1 MiB.
func NewMover(t *testing.T, uid int) Mover {
	m := New(t)
	l := m.SandboxLauncher()
	m.Sh(nil, fmt.Sprintf(`mkdir -m 1777 local; mkdir -m 775 team; cd team; umask 077; mkdir -p proj/private
		head -c 1M /dev/zero >proj/private/key; echo secret | tee proj/0 >proj/ca.pem
		chown -R %d:100 .; chmod 2775 proj`, uid))
	l.Spark.Installed[0].DefaultLocalDirs = m.Dir + "/local"
	o, req := m.PrepareSandbox(l, "bob", 1)
	bob := m.Account(l.Accounts, "bob")
	if err := errors.Join(l.RecordBlocks(o), l.Assign(o, bob, &req)); err != nil {
		t.Fatal(err)
	}
	env := launch.ParseEnv(append(req.Env, "cwd="+req.Dir, "tmp="+req.RunAs.Mounts.Tmp))
	m.Sh(nil, "cd "+env["tmp"]+"; chmod 711 .. ../..") // in place of a mount
	return Mover{m, l, o, bob, env}
}

// AsBob runs a script in which the job's variables are expanded.
func (m Mover) AsBob(script string) {
	m.Helper()
	m.Env["proj"] = m.Dir + "/team/proj"
	m.Sh(m.Bob, os.Expand(script, func(name string) string { return m.Env[name] }))
}

// WantFound checks how many files of that name exist on the machine.
func (m Mover) WantFound(name string, count int) {
	m.Helper()
	m.Sh(nil, fmt.Sprintf("test $(find . -name %s | wc -l) = %d", name, count))
}

// WantSetAside moves $proj into dir, next to a file of the job. cleanUp must then succeed, spare the colleague's
// files, and remove the job's.
func (m Mover) WantSetAside(dir string, cleanUp func(Mover) error) {
	m.Helper()
	m.AsBob("mkdir -p " + dir + "/locked; cd " + dir + "; mv $proj .; touch locked/own; chmod 0 locked")
	if err := cleanUp(m); err != nil {
		m.Fatal(err)
	}
	m.WantFound("own", 0)
	if err := m.Worker.Dir.RemoveScratch(m.Request.Ref.Job); err != nil { // links what is set aside on other volumes
		m.Fatal(err)
	}
	m.Sh(nil, fmt.Sprintf("find -L %s/%s -name key | grep /uid5001-", m.Worker.Dir.Path(), dirtree.ForeignDir))
}
