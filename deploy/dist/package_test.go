//go:build packages

package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	// packagesVariable names the output directory of "make -C deploy package".
	packagesVariable = "HEARTH_PACKAGES"
	// arm64Variable names the output directory of test/e2e/vm/image-arm64.sh.
	arm64Variable = "HEARTH_ARM64_VM"
)

// built returns the only package that matches pattern.
func built(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(os.Getenv(packagesVariable), pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s in %q: %v, %v, want one file: run make -C deploy package", pattern, os.Getenv(packagesVariable), found, err)
	}
	return found[0]
}

// command runs a program that must succeed and returns its output.
func command(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", argv, err, out)
	}
	return string(out)
}

// successor repacks deb with a higher version.
func successor(t *testing.T, deb string) string {
	t.Helper()
	dir := t.TempDir()
	next := filepath.Join(dir, "next.deb")
	tree := filepath.Join(dir, "tree")
	command(t, "dpkg-deb", "-R", deb, tree)
	command(t, "sed", "-i", "s/^Version: .*/Version: 999.0/", filepath.Join(tree, "DEBIAN", "control"))
	command(t, "dpkg-deb", "-Znone", "-b", tree, next)
	return next
}

// jobScript installs a cluster of one host as docs/operators/install.md does, and runs submitScript as Ann.
const jobScript = `
hearth cluster init /prod 127.0.0.1
hearth cluster install /prod/127.0.0.1.bundle
hearth cluster login /prod
hearth user add ann --out /ann.login
export HOME=/ann
hearth login /ann.login
` + submitScript

// submitScript runs a job, and a task under an executor.
const submitScript = `
hearth submit --private-dir --follow -- sh -c 'echo job $((6 * 7)) as $(id -un) on $(uname -m)'
hearth run --private-dir 'echo task $((6 * {})) as $(id -un) on $(uname -m)' ::: 9
`

// wantJobOutput checks the output of submitScript on a machine with the given GOARCH.
func wantJobOutput(t *testing.T, out, arch string) {
	t.Helper()
	wantLines(t, out, "job 42 as ann on "+kernelArch(arch), "task 54 as ann on "+kernelArch(arch))
}

func wantLines(t *testing.T, out string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !slices.Contains(strings.Split(out, "\n"), line) {
			t.Fatalf("want the line %q in:\n%s", line, out)
		}
	}
}

// kernelArch returns the name that uname and rpm have for a GOARCH.
func kernelArch(arch string) string {
	return map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[arch]
}

// packageManager holds the commands that manage the package on a machine.
type packageManager struct{ install, verify, upgrade, remove string }

func TestDeb_InstallRunUpgradeRemove(t *testing.T) {
	deb := built(t, "hearth_*_"+runtime.GOARCH+".deb")
	m := newMachine(t)
	m.put(t, deb, "/hearth.deb")
	m.put(t, successor(t, deb), "/next.deb")
	testLifeCycle(t, m, packageManager{
		install: "dpkg -i /hearth.deb",
		verify:  "dpkg --verify hearth",
		upgrade: "dpkg -i /next.deb",
		remove:  "dpkg -r hearth",
	})
	m.sh(t, "dpkg -P hearth && test -e /etc/hearth/secrets.key && test -d /var/lib/hearth-worker/supervisor")
}

func TestRPM_InstallRunUpgradeRemove(t *testing.T) {
	m := newMachine(t)
	m.put(t, built(t, "hearth-*."+kernelArch(runtime.GOARCH)+".rpm"), "/hearth.rpm")
	// The machine has useradd, but not from an rpm, so the commands need --nodeps.
	wantLines(t, m.sh(t, "rpm -qp --requires /hearth.rpm"), "shadow-utils")
	testLifeCycle(t, m, packageManager{
		install: "rpm --install --nodeps /hearth.rpm",
		verify:  "rpm --verify --nodeps hearth",
		// Like an upgrade, this passes 2 to the new package's scriptlets, and then 1 to the old one's.
		upgrade: "rpm --reinstall --nodeps /hearth.rpm",
		remove:  "rpm --erase hearth",
	})
}

// The playbook's own tests have only Debian hosts.
func TestRPM_AnsibleScriptInstallsOnce(t *testing.T) {
	m := newMachine(t)
	m.put(t, built(t, "hearth-*."+kernelArch(runtime.GOARCH)+".rpm"), "/hearth.rpm")
	m.put(t, "../ansible/roles/hearth/files/install-package.sh", "/install.sh")
	m.sh(t, "cat >/usr/sbin/rpm && chmod +x /usr/sbin/rpm", `[ "$1" != --upgrade ] || set -- "$@" --nodeps; exec /usr/bin/rpm "$@"`)
	m.sh(t, "sh /install.sh /hearth.rpm false true; test ! -e /usr/bin/hearth")
	m.sh(t, "sh /install.sh /hearth.rpm false false; hearth version")
	wantLines(t, m.sh(t, "sh /install.sh /hearth.rpm false false"), "hearth is current")
}

// testLifeCycle installs the package, runs a job, upgrades the package and removes it.
func testLifeCycle(t *testing.T, m *machine, manager packageManager) {
	m.sh(t, "mkdir -p /run/systemd/system")
	m.sh(t, manager.install)
	m.wantSystemctlCalls(t, "install", "daemon-reload")
	modes := m.sh(t, "stat -c '%a %U:%G %n' /etc/hearth /var/lib/hearth-* /usr/bin/hearth /usr/lib/systemd/system/hearth-*.service")
	want := `750 root:hearth /etc/hearth
700 hearth-master:hearth /var/lib/hearth-master
700 root:root /var/lib/hearth-worker
755 root:root /usr/bin/hearth
644 root:root /usr/lib/systemd/system/hearth-master.service
644 root:root /usr/lib/systemd/system/hearth-worker.service
`
	if diff := cmp.Diff(want, modes); diff != "" {
		t.Errorf("owners and modes (-want +got):\n%s", diff)
	}
	if out := m.sh(t, manager.verify+" 2>/dev/null"); out != "" {
		t.Errorf("%s:\n%s", manager.verify, out)
	}
	m.sh(t, "grep -q override_rc /etc/needrestart/conf.d/hearth.conf")
	m.sh(t, `test "$(id -Gn hearth-jobs)" = hearth-jobs`)
	m.sh(t, "getent passwd hearth-jobs | grep -q ':/nonexistent:/usr/sbin/nologin$'")
	m.sh(t, "test -s /usr/share/man/man1/hearth-worker-restart.1.gz && test -s /usr/share/man/man5/hearth.hcl.5.gz")
	m.sh(t, "bash -ec '. /usr/share/bash-completion/completions/hearth; complete -p hearth'")

	// Without this directory, hearth cluster install starts the daemons itself.
	m.sh(t, "rmdir /run/systemd/system")
	wantJobOutput(t, m.sh(t, jobScript), runtime.GOARCH)
	m.sh(t, "mkdir /run/systemd/system")
	m.sh(t, `test "$(stat -c '%a %U:%G' /etc/hearth/master.hcl)" = '640 root:hearth'`)

	// An upgrade keeps local configuration changes and does not stop executors.
	const wantEditAndData = "grep -q '^# edited' /etc/hearth/worker.hcl && test -d /var/lib/hearth-worker/supervisor"
	m.sh(t, "echo '# edited' >>/etc/hearth/worker.hcl")
	m.sh(t, manager.upgrade)
	m.wantSystemctlCalls(t, "upgrade", "daemon-reload", "reload hearth-worker")
	m.sh(t, wantEditAndData)
	m.sh(t, "hearth worker restart --config /etc/hearth/worker.hcl") // the unit's ExecReload
	wantLines(t, m.sh(t, "hearth submit --private-dir --follow -- echo upgraded"), "upgraded")

	m.sh(t, manager.remove)
	m.wantSystemctlCalls(t, "removal", "daemon-reload", "disable --now hearth-worker hearth-master")
	m.sh(t, wantEditAndData)
	if left := m.sh(t, "find /usr/bin /usr/lib/systemd /usr/share -name '*hearth*'"); left != "" {
		t.Errorf("removal has left:\n%s", left)
	}
}

func TestTarball_InstallsInHome(t *testing.T) {
	tarball, prefix := built(t, "hearth_*_linux_"+runtime.GOARCH+".tar.gz"), t.TempDir()
	command(t, "tar", "-xzf", tarball, "-C", prefix, "--strip-components=1")
	want := "hearth v" + strings.Split(filepath.Base(tarball), "_")[1] + " "
	if got := command(t, filepath.Join(prefix, "bin/hearth"), "version"); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want the prefix %q", got, want)
	}
	for _, name := range []string{
		"man/man1/hearth.1.gz", "doc/hearth/LICENSE", "doc/hearth/THIRD-PARTY-LICENSES", "hearth/hearth-worker.service", "hearth/needrestart.conf",
	} {
		command(t, "test", "-s", filepath.Join(prefix, "share", name))
	}
}

func TestSystemdUnits_Verify(t *testing.T) {
	m := newMachine(t)
	m.put(t, built(t, "hearth_*_"+runtime.GOARCH+".deb"), "/hearth.deb")
	m.sh(t, "dpkg -i /hearth.deb")
	out := m.sh(t, "systemd-analyze verify --man=no /usr/lib/systemd/system/hearth-master.service "+
		"/usr/lib/systemd/system/hearth-worker.service 2>&1 | grep hearth || true")
	if out != "" {
		t.Errorf("systemd-analyze verify:\n%s", out)
	}
}

func TestRPM_MatchesDeb(t *testing.T) {
	rpm := strings.Split(strings.TrimSpace(command(t, "rpm", "-qpl", built(t, "hearth-*."+kernelArch(runtime.GOARCH)+".rpm"))), "\n")
	var deb []string
	for line := range strings.Lines(command(t, "dpkg-deb", "-c", built(t, "hearth_*_"+runtime.GOARCH+".deb"))) {
		path := strings.TrimPrefix(strings.Fields(line)[5], ".")
		if strings.Contains(path, "/hearth") || !strings.HasSuffix(path, "/") { // an rpm lists only the directories it owns
			// Debian uses a different directory for zsh completions.
			deb = append(deb, strings.ReplaceAll(strings.TrimSuffix(path, "/"), "vendor-completions", "site-functions"))
		}
	}
	slices.Sort(rpm)
	slices.Sort(deb)
	if diff := cmp.Diff(deb, rpm); diff != "" {
		t.Errorf("files of the deb (-) and of the rpm (+):\n%s", diff)
	}
}

// Not every package is run, so each must have the binary of the one that is.
func TestPackages_HoldTheSameBinary(t *testing.T) {
	for _, arch := range []string{"amd64", "arm64"} {
		sum := func(script, pattern string) string {
			return command(t, "bash", "-eo", "pipefail", "-c", script+" | sha256sum", built(t, pattern))
		}
		want := sum(`tar -xzOf "$0" --wildcards '*/bin/hearth'`, "hearth_*_linux_"+arch+".tar.gz")
		for pattern, script := range map[string]string{
			"hearth_*_" + arch + ".deb":             `dpkg-deb --fsys-tarfile "$0" | tar -xO ./usr/bin/hearth`,
			"hearth-*." + kernelArch(arch) + ".rpm": `rpm2archive -n - <"$0" | tar -xO ./usr/bin/hearth`,
		} {
			if sum(script, pattern) != want {
				t.Errorf("%s and the tarball have different binaries", pattern)
			}
		}
		image, err := os.ReadFile(built(t, "hearth_*_"+arch+".oci.tar"))
		if err != nil {
			t.Fatal(err)
		}
		_, files := untar(t, imageLayer(t, image))
		if got := fmt.Sprintf("%x  -\n", sha256.Sum256(files["usr/bin/hearth"])); got != want {
			t.Errorf("the %s image and the tarball have different binaries", arch)
		}
	}
}

// arm64Init is the VM's first process. It installs the tarball, and adds the accounts that a package would.
// It keeps the kernel's default open file limits, 1024 and 4096, which a daemon must accept.
const arm64Init = `#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/usr/local/bin:/usr/bin:/bin HOME=/root
mkdir -p /proc /sys /dev /tmp /var/tmp /usr/local /root
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs dev /dev
mkdir /dev/shm
ip link set lo up
printf 'root:x:0:0::/root:\nhearth-master:x:900:900::/:\nhearth-jobs:x:901:901::/:\n' >/etc/passwd
printf 'root:x:0:\nhearth-master:x:900:\nhearth-jobs:x:901:\n' >/etc/group
echo 1 >/proc/sys/fs/protected_hardlinks
cp -r /hearth_*/* /usr/local
sh -e /job </dev/null 2>&1 | cat
tail /var/log/hearth/*
poweroff -f
`

// This boots a real kernel, because qemu-user 7.2 lacks PR_SET_CHILD_SUBREAPER and CLONE_PIDFD, which a worker needs.
func TestARM64_RunsJob(t *testing.T) {
	vm, dir := os.Getenv(arm64Variable), t.TempDir()
	command(t, "tar", "-xzf", built(t, "hearth_*_linux_arm64.tar.gz"), "-C", dir)
	for name, script := range map[string]string{"init": arm64Init, "job": jobScript} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	// The kernel unpacks concatenated archives in order.
	initrd := filepath.Join(t.TempDir(), "initrd")
	command(t, "sh", "-ec", `cp "$0/root.cpio" "$1"; cd "$2"; find * | cpio --quiet --create --format=newc >>"$1"`, vm, initrd, dir)
	out := command(t, "timeout", "--foreground", "8m",
		"qemu-system-aarch64", "-machine", "virt", "-cpu", "neoverse-n1", "-smp", "2", "-m", "4G",
		"-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio",
		"-kernel", filepath.Join(vm, "kernel"), "-initrd", initrd, "-append", "console=ttyAMA0 panic=-1 quiet")
	wantJobOutput(t, strings.ReplaceAll(out, "\r", ""), "arm64")
}
