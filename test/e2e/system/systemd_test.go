//go:build e2e

package system

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// These tests install the deb and run its systemd units. They modify the machine, so
// "make -C test/e2e vm" runs them in a disposable VM.

const (
	// disposableMark appears on the VM's kernel command line.
	disposableMark = "hearth.disposable"
	// emulatedWithin is a timeout that allows for CPU emulation.
	emulatedWithin = time.Minute

	workerUnit = "hearth-worker"
	workerData = "/var/lib/hearth-worker"
)

// installScript configures one machine by hand, as deploy/README.md describes.
const installScript = `
dpkg -i hearth.deb
cd /etc/hearth
hearth operator ca init ca
hearth operator ca issue master/m --san 127.0.0.1 --out master-tls
hearth operator ca issue worker/w --san 127.0.0.1 --out worker-tls
hearth operator ca issue client/me
chown -R hearth-master: master-tls
cat >master.hcl <<END
tls { dir = "/etc/hearth/master-tls" }
access { tokens = "required" }
END
cat >worker.hcl <<END
tls { dir = "/etc/hearth/worker-tls" }
worker {
  masters  = ["127.0.0.1"]
  work_dir = "/var/lib/hearth-work"
  sandbox  = true
}
END
systemctl enable --now hearth-master hearth-worker
`

// removeScript cleans up for the next test.
const removeScript = `
dpkg --purge hearth
systemctl reset-failed
rm -rf /etc/hearth /var/lib/hearth-master /var/lib/hearth-worker /var/lib/hearth-work
`

// installation is a master and a worker from the package.
type installation struct{ env []string }

// useMachine skips the test outside the VM, and removes the package afterwards.
func useMachine(t *testing.T) {
	t.Helper()
	if line, _ := os.ReadFile("/proc/cmdline"); !slices.Contains(strings.Fields(string(line)), disposableMark) {
		testtier.Elsewhere(t, "-C test/e2e vm") // it installs packages and starts services
	}
	since := fmt.Sprintf("@%d", time.Now().Unix())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(asRoot(t, "journalctl -o cat -u 'hearth-*' --since "+since+" | tail -n 40"))
		}
		asRoot(t, removeScript)
	})
}

func install(t *testing.T) installation {
	t.Helper()
	useMachine(t)
	asRoot(t, installScript)
	in := installation{[]string{
		config.EnvMasters + "=127.0.0.1", config.EnvTLSDir + "=/etc/hearth/me",
		config.EnvTokenFile + "=/var/lib/hearth-master/operator.token",
	}}
	in.awaitWorker(t)
	return in
}

// asRoot runs a script that must succeed and returns its stdout.
func asRoot(t *testing.T, script string) string {
	t.Helper()
	return e2e.StartIn(t, "", "sh", "-ec", script).Wait(t).WantCode(t, 0).Stdout
}

func (in installation) run(t *testing.T, args ...string) e2e.Result {
	t.Helper()
	return e2e.StartHearth(t, in.env, "", args...).Wait(t)
}

func (in installation) awaitWorker(t *testing.T) {
	t.Helper()
	e2e.Eventually(t, emulatedWithin, "the worker is alive", func() string {
		if r := in.run(t, "worker", "list"); !strings.Contains(r.Stdout, string(model.WorkerAlive)) {
			return "not in: " + r.Stdout + r.Stderr
		}
		return ""
	})
}

// AwaitRunning waits until an executor is running and returns its process.
func (in installation) awaitRunning(t *testing.T, app model.JobID, id model.ExecutorID) e2e.Proc {
	t.Helper()
	var pid int
	e2e.Eventually(t, emulatedWithin, fmt.Sprintf("executor %d runs", id), func() string {
		var v api.JobView
		in.run(t, "job", "show", string(app), "-o", "json").Decode(t, &v)
		for _, e := range v.Executors {
			if e.ID == id && e.State == model.ExecutorRunning {
				pid = e.PID
				return ""
			}
		}
		return fmt.Sprintf("%+v", v.Executors)
	})
	return e2e.OpenProc(t, pid)
}

// touch returns a command that dirties mib MiB of memory.
func touch(mib int) string { return fmt.Sprintf("dd if=/dev/zero of=/dev/null count=1 bs=%dM", mib) }

func (in installation) complete(t *testing.T, memory, script string) e2e.Result {
	t.Helper()
	return in.run(t, "submit", "--private-dir", "--wait", "--enforce-memory", "--memory", memory, "--", "sh", "-ec", script)
}

func (in installation) wantLimitsEnforced(t *testing.T) {
	t.Helper()
	in.complete(t, "32m", touch(64)).WantCode(t, 128+int(syscall.SIGKILL)).WantStderr(t, "memory limit of 32 MiB")
}

func TestSystemd_ExecutorMemoryLimit(t *testing.T) {
	in := install(t)
	worker := asRoot(t, "systemctl show -p MainPID "+workerUnit)
	in.complete(t, "256m", "head -c 20M /dev/zero; "+touch(250)).WantCode(t, 0)
	in.wantLimitsEnforced(t)
	if now := asRoot(t, "systemctl show -p MainPID "+workerUnit); now != worker {
		t.Errorf("the worker did not outlive the executor: %s, was %s", now, worker)
	}
	if left := asRoot(t, "find /sys/fs/cgroup -ignore_readdir_race -name 'x-*'"); left != "" {
		t.Errorf("cgroups of ended executors are left: %q", left)
	}
}

func TestSystemd_GreedyJobsHarmNobody(t *testing.T) {
	in := install(t)
	if out := in.run(t, "worker", "list", "-o", "wide").Stdout; strings.Contains(out, model.Capabilities()[model.CapabilityMemoryLimit]) {
		t.Fatal(out)
	}
	job := func(script string) e2e.Result {
		return in.run(t, "submit", "--private-dir", "--wait", "--memory", "64m", "--", "sh", "-ec", script)
	}
	app := in.run(t, "submit", "--private-dir", "--service", "--executors", "1", "--memory", "320m", "--",
		"sh", "-c", "dd if=/dev/zero bs=300M count=1 | while sleep 1; do :; done").App(t)
	neighbor := in.awaitRunning(t, app, 0)
	job(touch(200)).WantCode(t, 0)
	const hog = "for i in $(seq 24); do dd if=/dev/zero bs=200M count=1 | sleep 100 & done; wait" // more than the VM has
	job(hog).WantStderr(t, "was allocated 64 MiB; raise --memory")

	t.Cleanup(func() { asRoot(t, "systemctl revert "+workerUnit) })
	asRoot(t, "systemctl set-property --runtime "+workerUnit+" MemoryMax=800M TasksMax=300")
	job(hog).WantStderr(t, "was allocated 64 MiB; raise --memory")
	job("for i in $(seq 400); do sleep 100 & done; wait").WantStderr(t, "limit of 150 processes")
	if now := in.awaitRunning(t, app, 0); now.PID != neighbor.PID || !neighbor.Alive() {
		t.Error("the neighbor did not survive")
	}
}

func TestSystemd_TaskOOMIsReported(t *testing.T) {
	in := install(t)
	r := in.run(t, "run", "--private-dir", "-j", "1", "--enforce-memory", "--memory", "64m",
		"dd if=/dev/zero of=/dev/null count=1 status=none bs={}M && echo {}", ":::", "1", "128", "2")
	r.WantCode(t, 1).WantStderr(t, "memory limit of 64 MiB")
	if r.Stdout != "1\n2\n" {
		t.Errorf("the other tasks printed %q, want 1 and 2", r.Stdout)
	}
}

// If both units ran as one user, a task could read the operator token.
func TestSystemd_TaskCannotReadMasterSecrets(t *testing.T) {
	in := install(t)
	master := strings.TrimSpace(asRoot(t, "systemctl show --value -p MainPID hearth-master"))
	for _, file := range []string{
		"/etc/hearth/master-tls/key.pem", "/var/lib/hearth-master/operator.token",
	} {
		in.run(t, "run", "--private-dir", "cat", ":::", file).WantCode(t, 1).WantStderr(t, "Permission denied")
	}
	in.run(t, "run", "--private-dir", "cat", ":::", "/proc/"+master+"/environ").WantCode(t, 1).WantStderr(t, "No such file")
}

// as returns the installation as seen by a new submitter.
func (in installation) as(t *testing.T, name string) installation {
	t.Helper()
	token := filepath.Join(t.TempDir(), "token")
	in.run(t, "operator", "token", "create", "--role", "submitter", "--user", name, "--out", token).WantCode(t, 0)
	return installation{append(slices.Clone(in.env), config.EnvTokenFile+"="+token)}
}

// Ann has a Unix account, and Bob has none.
func TestSystemd_UsersAreSeparated(t *testing.T) {
	in := install(t)
	asRoot(t, "useradd -m -U -G users -K HOME_MODE=0700 ann")
	ann, bob := in.as(t, "ann"), in.as(t, "bob")
	wantOutput := func(user installation, script, want string) {
		t.Helper()
		if got := user.run(t, "run", "--private-dir", script+" #", ":::", "1").WantCode(t, 0).Stdout; got != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
	wantOutput(ann, "id -Gn && cd && touch notes && pwd", "ann users\n/home/ann\n")
	wantOutput(bob, "id -un; grep CapPrm /proc/self/status", "bob\nCapPrm:\t0000000000000000\n")
	asRoot(t, "! id bob")

	service := []string{"submit", "--private-dir", "--service", "--executors", "1", "--", "sleep", "600"}
	victim := in.awaitRunning(t, ann.run(t, service...).App(t), 0)
	dir := strings.TrimSpace(asRoot(t, fmt.Sprintf("readlink /proc/%d/cwd", victim.PID)))
	for _, file := range []string{
		"/home/ann/notes", dir + "/stderr",
		"/etc/hearth/worker-tls/key.pem", "/etc/hearth/worker-tls/gossip.key", workerData + "/supervisor/supervisor.log",
	} {
		bob.run(t, "run", "--private-dir", "cat", ":::", file).WantCode(t, 1).WantStderr(t, "Permission denied")
	}
	wantOutput(ann, fmt.Sprintf("cat /proc/%d/comm; grep NoNewPrivs /proc/self/status; touch /tmp/ann /var/tmp/ann /dev/shm/ann", victim.PID),
		"sleep\nNoNewPrivs:\t1\n")
	wantOutput(bob, fmt.Sprintf("find /tmp /var/tmp /dev/shm -name ann; test ! -e /proc/%d", victim.PID), "")
	asRoot(t, "test ! -e /tmp/ann && ! grep hidepid /proc/mounts")
	bob.run(t, "run", "--private-dir", "kill -CONT", ":::", fmt.Sprint(victim.PID)).WantCode(t, 1).WantStderr(t, "not permitted")

	// A mount, as by autofs, must pass through the unit's namespace and Bob's.
	running := in.awaitRunning(t, bob.run(t, service...).App(t), 0)
	asRoot(t, fmt.Sprintf("mount -t tmpfs later /srv; grep ^later /proc/%d/mounts; umount /srv", running.PID))
	asRoot(t, fmt.Sprintf("useradd later && grep ^bob: /proc/%d/root/etc/passwd", running.PID))
	if out := in.run(t, "status").WantCode(t, 0).Stdout; strings.Contains(out, "ALARM") {
		t.Errorf("the packaged set-up raises an alarm:\n%s", out)
	}
}

func TestSystemd_DaemonizedChildIsKilled(t *testing.T) {
	in := install(t)
	// With a second executor running, only the cgroup identifies an orphan's executor.
	in.awaitRunning(t, in.run(t, "submit", "--private-dir", "--service", "--executors", "1", "--", "sleep", "600").App(t), 0)
	in.complete(t, "64m", `mkfifo up; (setsid env -i HIDDEN=1 sh -c 'echo >up; exec sleep 600' >/dev/null 2>&1 &); cat up`).WantCode(t, 0)
	if left := e2e.ScanProcs(map[string]bool{"HIDDEN=1": true}); len(left) > 0 {
		t.Errorf("left behind: %s", e2e.ListProcs(left))
	}
}

func TestSystemd_ExecutorsSurviveReloadAndUpgrade(t *testing.T) {
	in := install(t)
	app := in.run(t, "submit", "--enforce-memory", "--private-dir", "--service", "--executors", "1", "--", "sleep", "600").App(t)
	executor := in.awaitRunning(t, app, 0)
	for _, script := range []string{
		"systemctl reload " + workerUnit,
		"systemctl reload hearth-master",
		"systemctl restart hearth-master",
		"dpkg -i hearth.deb",
		"hearth worker stop --keep-executors --window 5m --data-dir " + workerData + "; systemctl start " + workerUnit,
		"systemctl reload " + workerUnit,
	} {
		t.Log(script)
		asRoot(t, script)
		in.awaitWorker(t)
		in.wantLimitsEnforced(t)
		if now := in.awaitRunning(t, app, 0); now.PID != executor.PID || !executor.Alive() {
			t.Fatalf("the executor is process %d, want %d alive", now.PID, executor.PID)
		}
		files, want := "memory.max cpu.weight pids.max", fmt.Sprintf("%d\n39\n4096\n", 512<<20)
		if _, err := os.Stat("/sys/fs/cgroup/memory"); err == nil {
			files, want = "memory.limit_in_bytes cpu.shares pids.max", fmt.Sprintf("%d\n1024\n4096\n", 512<<20)
		}
		const read = `for f in %s; do c=${f%%%%.*}; cd /sys/fs/cgroup; [ ! -d $c ] || cd $c
			cat .$(grep -m 1 -E "^0::|:$c[,:]" /proc/%d/cgroup | cut -d: -f3)/$f; done`
		if limit := asRoot(t, fmt.Sprintf(read, files, executor.PID)); limit != want {
			t.Fatalf("its limits are %q, want %q", limit, want)
		}
	}
	asRoot(t, "systemctl stop "+workerUnit)
	executor.AwaitEnd(t, e2e.GoneWithin)
}

func TestSystemd_WorkerRestartsAfterCrash(t *testing.T) {
	in := install(t)
	app := in.run(t, "submit", "--private-dir", "--service", "--executors", "1", "--", "sleep", "600").App(t)
	executor := in.awaitRunning(t, app, 0)
	for i, script := range []string{
		"systemctl kill --kill-who main -s KILL " + workerUnit,
		"pkill -KILL -u root -f 'hearth.* [s]upervisor'",
		"systemctl restart " + workerUnit,
	} {
		t.Log(script)
		asRoot(t, script)
		executor.AwaitEnd(t, e2e.GoneWithin)
		executor = in.awaitRunning(t, app, model.ExecutorID(i+1))
		in.wantLimitsEnforced(t)
	}
}

// Follows docs/operators/install.md for one host, and then uninstalls. The VM has no network, Java or Spark.
func TestSystemd_InstallGuide(t *testing.T) {
	useMachine(t)
	home := t.TempDir()
	in := installation{[]string{"HOME=" + home, "XDG_CONFIG_HOME=" + home}}
	asRoot(t, fmt.Sprintf("mkdir %s/dist && cp hearth.deb %[1]s/dist/hearth_0_amd64.deb && dpkg-deb -x hearth.deb %[1]s", home))
	guide := e2e.NewGuide("install.md")
	step := func(heading string) string {
		t.Helper()
		script := strings.ReplaceAll(strings.Join(guide.Blocks(t, heading), ""), "10.0.0.1 10.0.0.2 10.0.0.3", "127.0.0.1")
		return guide.Run(t, slices.Concat([]string{"env", "--chdir", home}, in.env), `PATH=$PATH:~/usr/bin; scp() { cp "$1" "$2" .; }`, script)
	}
	step("1. Describe the cluster")
	if out := step("2. Install each host"); !strings.Contains(out, "this host has joined prod") || strings.Contains(out, "cannot enforce") {
		t.Fatal("the host has not joined, or has no limits")
	}
	if strings.Contains(step("3. Log in"), "ALARM") {
		t.Error("the new cluster has an alarm")
	}
	guide.Report(t, "the first login")
	asRoot(t, "for unit in hearth-master hearth-worker; do systemctl is-enabled $unit; systemctl is-active $unit; done")
	in.wantLimitsEnforced(t)

	app := in.run(t, "submit", "--private-dir", "--service", "--executors", "1", "--", "sleep", "600").App(t)
	executor := in.awaitRunning(t, app, 0)
	const daemons = "systemctl show -p MainPID hearth-master hearth-worker"
	before := asRoot(t, daemons)
	t.Cleanup(func() { os.Remove("/usr/local/bin/uv") })
	asRoot(t, "ln -s /bin/true /usr/local/bin/uv")
	renew := e2e.DocBlocks(t, "certificates.md", "## Renew the certificates", "sh")[0]
	guide.Run(t, slices.Concat([]string{"env", "--chdir", home}, in.env), "PATH=$PATH:~/usr/bin", renew)
	if out := step("2. Install each host"); !strings.Contains(out, "master-tls, worker-tls, worker.hcl") {
		t.Error("want new certificates, and settings for uv")
	}
	if after := asRoot(t, daemons); after != before || !executor.Alive() {
		t.Errorf("got daemons %q, want %q and a live executor", after, before)
	}

	step("Uninstall from a host")
	executor.AwaitEnd(t, e2e.GoneWithin)
	e2e.Eventually(t, emulatedWithin, "nothing of Hearth is left", func() string { return asRoot(t, leftoversScript) })
}

// leftoversScript prints Hearth's files, accounts, running units and processes.
const leftoversScript = `
find /etc /usr/bin /usr/lib/systemd /usr/share/doc /var/lib /var/log -ignore_readdir_race -name 'hearth*' -prune -print
grep hearth /etc/passwd /etc/group || true
systemctl list-units --no-legend --state=active 'hearth*'
pgrep -a '^hearth' || true
`
