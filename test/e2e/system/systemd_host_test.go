//go:build e2e

package system

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// TestSystemd_RealHost is the part of the VM's tests that make check-all runs. Its cases share one installation,
// because that is slow on an emulated CPU.
func TestSystemd_RealHost(t *testing.T) {
	in := install(t)
	t.Run("KilledCgroupIsNotReused", in.testKilledCgroup)
	t.Run("NeedrestartRestartsNothing", in.testNeedrestart)
	t.Run("LimitsWithoutClone3", in.testWithoutClone3)
	t.Run("WorkerThatCannotStartProcesses", in.testCannotStart)
}

// Each index leaves a daemon behind, so the supervisor kills its cgroup. Some kernels then kill any process that is
// cloned into that cgroup. Comparing the cgroups finds the reuse on the other kernels too.
func (in installation) testKilledCgroup(t *testing.T) {
	const indexes = 4
	r := in.run(t, "submit", "--private-dir", "--follow", "--retries", "0", "--executors", "1", "--completions", fmt.Sprint(indexes),
		"--", "sh", "-c", "grep -o -m 1 '/x-[0-9]*$' /proc/self/cgroup; setsid sleep 60 &").WantCode(t, 0)
	cgroups := map[string]bool{}
	for word := range strings.FieldsSeq(r.Stdout) {
		if strings.HasPrefix(word, "/x-") {
			cgroups[word] = true
		}
	}
	if len(cgroups) != indexes {
		t.Errorf("want %d different cgroups in:\n%s", indexes, r.Stdout)
	}
}

// updateScript replaces libc and Hearth as dpkg does, and runs needrestart as Ubuntu does afterwards. It must spare
// the unit that runs this test.
const updateScript = `
for file in /usr/lib/x86_64-linux-gnu/libc.so.6 /usr/bin/hearth; do cp -p $file $file.new; mv $file.new $file; done
echo '$nrconf{override_rc}{qr(^(payload|systemd-))} = 0;' >/etc/needrestart/conf.d/test.conf
needrestart -l -r a 2>&1
`

func (in installation) testNeedrestart(t *testing.T) {
	app := in.run(t, "submit", "--private-dir", "--service", "--executors", "1", "--", "sleep", "600").App(t)
	defer func() { in.run(t, "kill", string(app)).WantCode(t, 0) }()
	executor := in.awaitRunning(t, app, 0)
	asRoot(t, "systemd-run --unit bystander --service-type exec sleep 600")
	defer asRoot(t, "systemctl stop bystander")
	const daemons, bystander = "systemctl show -p MainPID hearth-master hearth-worker", "systemctl show -p MainPID bystander"
	daemonsBefore, bystanderBefore := asRoot(t, daemons), asRoot(t, bystander)

	out := asRoot(t, updateScript)
	if asRoot(t, bystander) == bystanderBefore {
		t.Errorf("needrestart has not restarted an ordinary service, so this test shows nothing:\n%s", out)
	}
	if now := asRoot(t, daemons); now != daemonsBefore || !executor.Alive() {
		t.Errorf("got the daemons %q, want %q and a live executor:\n%s", now, daemonsBefore, out)
	}
	if !strings.Contains(out, "systemctl restart hearth-worker.service") {
		t.Errorf("want the worker among the deferred restarts:\n%s", out)
	}
}

// restartWorkerWith adds settings to the worker's unit until the end of the test, and waits for its new session.
func (in installation) restartWorkerWith(t *testing.T, settings string) {
	t.Helper()
	const dir = "/run/systemd/system/" + workerUnit + ".service.d"
	t.Cleanup(func() { os.RemoveAll(dir) })
	asRoot(t, fmt.Sprintf("mkdir -p %s; echo '[Service]\n%s' >%[1]s/test.conf; systemctl daemon-reload; systemctl restart %[3]s",
		dir, settings, workerUnit))
	in.awaitWorker(t)
}

// systemd blocks clone3 in a unit that restricts namespaces, because a filter cannot read its flags.
func (in installation) testWithoutClone3(t *testing.T) {
	in.restartWorkerWith(t, "RestrictNamespaces=yes")
	in.complete(t, "64m", "grep '/x-[0-9]*$' /proc/self/cgroup").WantCode(t, 0)
	in.wantLimitsEnforced(t)
}

func (in installation) testCannotStart(t *testing.T) {
	in.restartWorkerWith(t, "SystemCallFilter=~socketpair:EPERM")
	const fault = "cannot start processes"
	hasFault := func(wrapped string) bool { return strings.Contains(strings.Join(strings.Fields(wrapped), " "), fault) }
	if out := in.run(t, "worker", "list").WantCode(t, 0); !hasFault(out.Stdout + out.Stderr) {
		t.Errorf("want %q as soon as the worker is listed:\n%s%s", fault, out.Stdout, out.Stderr)
	}
	app := in.run(t, "submit", "--private-dir", "--detach", "--retries", "0", "--", "true").App(t)
	e2e.Eventually(t, emulatedWithin, "the job waits, and says why", func() string {
		if out := in.run(t, "job", "show", string(app)).Stdout; !hasFault(out) {
			return out
		}
		return ""
	})
	in.restartWorkerWith(t, "")
	in.run(t, "wait", string(app)).WantCode(t, 0)
}
