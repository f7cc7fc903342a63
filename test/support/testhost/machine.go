//go:build linux

package testhost

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

// testUsers is the content of a directory service that ignores case.
const testUsers = `root:x:0:0::/root:/bin/sh
toor:x:0:0::/root:/bin/sh
operator:x:11:0::/root:/bin/sh
nfsnobody:x:65534:65534::/:/bin/sh
unchanged:x:4294967295:5000::/:/bin/sh
jobs:x:5000:5000::/:/bin/sh
jobs-alias:x:5000:5000::/:/bin/sh
ann:x:5001:100::/home/ann:/bin/sh
ann-alias:x:5001:100::/home/ann:/bin/sh
bob:x:5002:100::/home/bob:/bin/sh
`

// Machine is a root worker's host with a simulated name service.
type Machine struct {
	*testing.T
	Dir  string // root's; all users can traverse it
	Conf account.Config
}

// New returns a machine with the users ann (5001), bob (5002) and jobs (5000). It skips the test without root.
func New(t *testing.T) Machine {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	m := Machine{T: t, Dir: dir, Conf: account.Config{
		PerOwner: true, RunAs: "jobs", MinUID: 1000,
		DataDir: dir + "/closed/data", WorkDir: dir + "/new/work", Binary: "/bin/sh",
	}}
	m.Sh(nil, `chmod 711 . ..; mkdir -m 700 closed; mkdir -m 777 open; touch group; echo '`+testUsers+`' >passwd
		printf '#!/bin/sh\ncd %s; [ ! -e down ] || exit 1; grep -iE "^([^:]*:x:)?$2:" $1 || exit 2\n' "$PWD" >getent
		printf '#!/bin/sh\ncase $2 in ann) echo 100 7000;; *) echo 100;; esac\n' >id; chmod 755 getent id`)
	t.Setenv("PATH", dir+":/usr/bin:/bin")
	return m
}

// Sh runs a script that must succeed.
func (m Machine) Sh(u *account.Account, script string) {
	m.Helper()
	cmd := exec.CommandContext(m.Context(), "sh", "-exc", script)
	cmd.Dir = m.Dir
	u.Configure(cmd)
	if out, err := cmd.CombinedOutput(); err != nil {
		m.Fatalf("%v:\n%s", err, out)
	}
}

// Start returns the accounts of a worker that has just started.
func (m Machine) Start() *account.Accounts {
	m.Helper()
	a, err := m.Conf.Resolve(m.Context())
	if err != nil {
		m.Fatal(err)
	}
	return a
}

// Account returns the account of an owner.
func (m Machine) Account(a *account.Accounts, owner string) *account.Account {
	m.Helper()
	u, err := a.For(m.Context(), owner)
	if err != nil {
		m.Fatal(err)
	}
	return u
}

// Launcher returns the launcher of a worker with one Spark installation and the shuffle service.
func (m Machine) Launcher() *launcher.Launcher {
	m.Helper()
	a := m.Start()
	if err := a.MkdirTrusted(m.Conf.WorkDir); err != nil {
		m.Fatal(err)
	}
	w, err := workdir.Open(m.Conf.WorkDir)
	if err != nil {
		m.Fatal(err)
	}
	m.Cleanup(func() { _ = w.Close() })
	m.Sh(nil, "mkdir jars; touch jars/spark-core_2.13-4.3.0.jar")
	in := &launch.Installation{
		Home: m.Dir, Java: "/bin/sh", Scala: "2.13", Version: "4.3.0", Env: launch.Env{"SPARK_CONF_DIR": m.Dir},
	}
	return &launcher.Launcher{
		Dir: w, Accounts: a, Temps: usertmp.New(w),
		Spark:       launcher.Spark{Installed: []*launch.Installation{in}, ShuffleService: true},
		UsableRoots: func(roots []string) ([]string, error) { return roots, nil },
	}
}

// Prepare prepares the first Spark executor of an application, and returns its account and environment.
// PWD is its directory.
func (m Machine) Prepare(l *launcher.Launcher, owner string, app int) (*account.Account, launch.Env) {
	m.Helper()
	u := m.Account(l.Accounts, owner)
	o := &wire.LaunchRequest{Ref: model.ExecutorRef{Job: App(app)}}
	o.Spec.Kind, o.Spec.Spark = model.KindSpark, &model.SparkSpec{}
	req, err := l.Prepare(o, u, nil)
	if err == nil {
		err = errors.Join(l.Dir.CreateTemp(o.Ref.String(), u), l.Assign(o, u, &req))
	}
	if err != nil {
		m.Fatal(err)
	}
	return u, launch.ParseEnv(append(req.Env, "PWD="+req.Dir))
}

// SandboxLauncher returns a launcher whose processes get a /tmp of their owner's.
func (m Machine) SandboxLauncher() *launcher.Launcher {
	m.Helper()
	l := m.Launcher()
	err := l.Accounts.EnableSandbox()
	if _, sandboxed := l.Accounts.Sandbox(l.Accounts.Setup(), "", nil, nil); !sandboxed {
		m.Skipf("needs mount namespaces: %v", err)
	}
	return l
}

// PrepareSandbox prepares the first Spark executor of an application.
func (m Machine) PrepareSandbox(
	l *launcher.Launcher, owner string, app int, classPath ...string,
) (*wire.LaunchRequest, supervisor.StartRequest) {
	m.Helper()
	u := m.Account(l.Accounts, owner)
	o := &wire.LaunchRequest{Ref: model.ExecutorRef{Job: App(app)}, Owner: owner}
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
