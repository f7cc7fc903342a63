//go:build packages

package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// packagesVariable names the output directory of "make -C deploy package".
const packagesVariable = "HEARTH_PACKAGES"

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

// machine is a throwaway overlay of the host file system in a private mount namespace. Its
// systemctl only records calls.
type machine struct {
	holder *exec.Cmd
	in     *os.File // closing it stops the holder process
	root   string
	pid    string
}

// fakeSystemctl records its arguments and succeeds, so every unit appears active.
const fakeSystemctl = `#!/bin/sh
echo "$@" >> /calls
`

func newMachine(t *testing.T) *machine {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("overlays need root")
	}
	for _, tool := range []string{"dpkg-deb", "unshare", "nsenter", "chroot"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	m := &machine{root: t.TempDir()}
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	m.in = write
	m.holder = exec.Command("unshare", "--mount", "sh", "-ec", `mount -t tmpfs overlay "$0"
mkdir "$0/upper" "$0/work" "$0/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$0/upper,workdir=$0/work" "$0/root"
mount -t proc proc "$0/root/proc"
echo ready
exec cat`, m.root)
	m.holder.Stdin, m.holder.Stderr = read, os.Stderr
	out, err := m.holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := m.holder.Start(); err != nil {
		t.Fatal(err)
	}
	_ = read.Close() // inherited by the child
	t.Cleanup(func() {
		_ = m.in.Close()
		_ = m.holder.Wait()
	})
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Skipf("overlay mounts are not permitted: %q, %v", line, err)
	}
	m.pid = strconv.Itoa(m.holder.Process.Pid)
	m.sh(t, `mkdir -p /run/systemd/system && cat > /usr/bin/systemctl && chmod 755 /usr/bin/systemctl`, fakeSystemctl)
	return m
}

// sh runs a script in the overlay and fails the test if it fails.
func (m *machine) sh(t *testing.T, script string, stdin ...string) string {
	t.Helper()
	cmd := exec.Command("nsenter", "--mount", "--target", m.pid, "chroot", filepath.Join(m.root, "root"),
		"env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", script)
	cmd.Stdin = strings.NewReader(strings.Join(stdin, ""))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// systemctlCalls returns and clears the recorded systemctl calls.
func (m *machine) systemctlCalls(t *testing.T) []string {
	t.Helper()
	out := m.sh(t, "touch /calls; cat /calls; rm /calls")
	return strings.Split(strings.TrimSpace(out), "\n")
}

// put copies a file into the machine.
func (m *machine) put(t *testing.T, path, to string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	m.sh(t, "cat > "+to, string(data))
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

func TestDeb_InstallUpgradeRemove(t *testing.T) {
	deb := built(t, "hearth_*_"+runtime.GOARCH+".deb")
	m := newMachine(t)
	m.put(t, deb, "/hearth.deb")
	m.put(t, successor(t, deb), "/next.deb")

	m.sh(t, "dpkg -i /hearth.deb")
	if diff := cmp.Diff([]string{"daemon-reload"}, m.systemctlCalls(t)); diff != "" {
		t.Errorf("systemctl calls on install (-want +got):\n%s", diff)
	}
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
	m.sh(t, `test "$(id -Gn hearth-jobs)" = hearth-jobs`)
	m.sh(t, "getent passwd hearth-jobs | grep -q ':/nonexistent:/usr/sbin/nologin$' && dpkg --verify hearth && hearth version")
	m.sh(t, "test -s /usr/share/man/man1/hearth-worker-restart.1.gz && test -s /usr/share/man/man5/hearth.hcl.5.gz")
	m.sh(t, "bash -ec '. /usr/share/bash-completion/completions/hearth; complete -p hearth'")

	// An upgrade keeps local configuration changes and does not stop executors.
	m.sh(t, "hearth cluster init /prod 10.0.0.9 && hearth cluster install --no-start --bind 0.0.0.0 /prod/10.0.0.9.bundle")
	m.sh(t, `test "$(stat -c '%a %U:%G' /etc/hearth/master.hcl)" = '640 root:hearth'`)
	m.sh(t, "sed -i s/10.0.0.9/10.1.1.1/ /etc/hearth/worker.hcl && touch /var/lib/hearth-worker/identity && dpkg -i /next.deb")
	calls := m.systemctlCalls(t)
	for _, line := range calls {
		if strings.Contains(line, "stop") || strings.Contains(line, "restart") || strings.Contains(line, "kill") {
			t.Errorf("upgrade ran systemctl %q", line)
		}
	}
	if !slices.Contains(calls, "reload hearth-worker") {
		t.Errorf("upgrade ran systemctl %q, want a worker reload", calls)
	}
	m.sh(t, "grep -q 10.1.1.1 /etc/hearth/worker.hcl && test -e /var/lib/hearth-worker/identity")

	m.sh(t, "dpkg -r hearth")
	if calls := m.systemctlCalls(t); !slices.Contains(calls, "disable --now hearth-worker hearth-master") {
		t.Errorf("removal ran systemctl %q, want both units stopped", calls)
	}
	m.sh(t, "! test -e /usr/bin/hearth && grep -q 10.1.1.1 /etc/hearth/worker.hcl")
	m.sh(t, "dpkg -P hearth && test -e /etc/hearth/secrets.key && test -e /var/lib/hearth-worker/identity")
}

func TestTarball_InstallsInHome(t *testing.T) {
	tarball, prefix := built(t, "hearth_*_linux_"+runtime.GOARCH+".tar.gz"), t.TempDir()
	command(t, "tar", "-xzf", tarball, "-C", prefix, "--strip-components=1")
	want := "hearth v" + strings.Split(filepath.Base(tarball), "_")[1] + " "
	if got := command(t, filepath.Join(prefix, "bin/hearth"), "version"); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want the prefix %q", got, want)
	}
	for _, name := range []string{"man/man1/hearth.1.gz", "doc/hearth/LICENSE", "doc/hearth/THIRD-PARTY-LICENSES", "hearth/hearth-worker.service"} {
		command(t, "test", "-s", filepath.Join(prefix, "share", name))
	}
}

func TestSystemdUnits_Verify(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip(err)
	}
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
	for _, tool := range []string{"rpm", "dpkg-deb"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	arch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
	rpm := strings.Split(strings.TrimSpace(command(t, "rpm", "-qpl", built(t, "hearth-*."+arch+".rpm"))), "\n")
	var deb []string
	for line := range strings.Lines(command(t, "dpkg-deb", "-c", built(t, "hearth_*_"+runtime.GOARCH+".deb"))) {
		path := strings.TrimPrefix(strings.Fields(line)[5], ".")
		own := path == "/etc/hearth/" || strings.HasPrefix(path, "/var/lib/hearth")
		if own || !strings.HasSuffix(path, "/") { // an rpm lists only the directories it owns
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
