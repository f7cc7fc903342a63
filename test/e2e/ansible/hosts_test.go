//go:build e2e

package ansible

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
)

func TestMain(m *testing.M) { os.Exit(e2e.Main(m)) }

const (
	// guideNet is the guides' network, and testNet that of e2e.NewNamespaces.
	guideNet, testNet = "10.0.0.", "10.77.0."
	// scriptWithin allows for a first installation on an emulated CPU.
	scriptWithin = 20 * time.Minute
)

// site is an operator's machine and a network of hosts that have no internet.
type site struct {
	net      *e2e.NetnsMasters
	operator *e2e.NetnsHost
	inputs   string // has what "make -C test/e2e ansible-inputs" builds
	dir      string // on disk; has the hosts' files
	home     string // the operator's home, which also stands in for a clone
	env      []string
	unshare  map[int]int // by host, the process ID of its systemd's parent
}

// operatorSetup gives the operator a key, the files of a clone, and the downloads of an earlier run.
const operatorSetup = `
ssh-keygen -q -t ed25519 -N '' -f key
printf '%s\n' 'User admin' "IdentityFile $HOME/key" 'StrictHostKeyChecking no' 'UserKnownHostsFile /dev/null' \
	'LogLevel ERROR' >ssh.conf
mkdir -p deploy .cache/hearth/ansible
cp -r "$REPO/deploy/ansible" deploy
cp -r "$REPO/examples" "$INPUTS/dist" "$REPO/test/e2e/ansible/testdata/loop.py" .
for file in "$INPUTS"/downloads/pyspark-*; do ln "$file" ".cache/hearth/ansible/${file##*/py}"; done
for file in "$INPUTS"/downloads/uv-*; do
	ln "$file" ".cache/hearth/ansible/$(basename "$file" | cut -d- -f1,2)-$(uname -m).whl"
done
`

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{inputs: os.Getenv("HEARTH_E2E_ANSIBLE"), unshare: map[int]int{}}
	if s.inputs == "" || os.Getenv("HEARTH_E2E_ISOLATED") == "" {
		t.Fatal("run this test with make -C test/e2e ansible, or with make -C test/e2e vm")
	}
	var err error
	if s.dir, err = os.MkdirTemp(s.inputs, "run-"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e2e.RunTool(t, "", "rm", "-rf", "--one-file-system", s.dir) })
	s.net, s.home = e2e.NewNamespaces(t), filepath.Join(s.dir, "home")
	s.operator = s.net.AddHost(t, s.hub(), 100)
	s.env = []string{
		"HOME=" + s.home, "REPO=" + e2e.RepoPath("."), "INPUTS=" + s.inputs, "LC_ALL=C.UTF-8",
		"PATH=" + filepath.Dir(e2e.Binary) + ":" + e2e.PythonEnv(t, "ansible") + "/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"ANSIBLE_SSH_COMMON_ARGS=-F " + s.home + "/ssh.conf", "ANSIBLE_SSH_CONTROL_PATH_DIR=" + s.net.Dir,
	}
	e2e.RunTool(t, "", "mkdir", s.home)
	s.sh(t, operatorSetup)
	return s
}

func (s *site) hub() string { return s.net.Prefix + "hub" }

// try runs a script as the operator, and returns its output. In a script, "on N COMMAND" runs a command as root on
// host N.
func (s *site) try(t *testing.T, script string) (string, error) {
	t.Helper()
	const functions = `ssh() { command ssh -F ~/ssh.conf "$@"; }; scp() { command scp -F ~/ssh.conf "$@"; }
		on() { ssh -o ConnectTimeout=10 ` + testNet + `$1 "sudo bash -euc ${2@Q}"; }` + "\n"
	ctx, cancel := context.WithTimeout(context.Background(), scriptWithin)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--net=/run/netns/"+s.operator.Space,
		"bash", "-euo", "pipefail", "-c", functions+strings.ReplaceAll(script, guideNet, testNet))
	cmd.Dir, cmd.Env, cmd.WaitDelay = s.home, s.env, time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// sh is try for a script that must succeed.
func (s *site) sh(t *testing.T, script string) string {
	t.Helper()
	out, err := s.try(t, script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, tail(out))
	}
	return out
}

func tail(text string) string { return text[max(0, len(text)-8000):] }

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// personalize writes the files in which host n differs from the image.
func (s *site) personalize(t *testing.T, root string, n int) {
	t.Helper()
	write(t, root+"/etc/hostname", fmt.Sprintf("node%d\n", n))
	write(t, root+"/etc/hosts", fmt.Sprintf("127.0.0.1 localhost\n%s%d node%[2]d\n", testNet, n))
	// Each worker would spend a minute on a class archive. The cores leave room for two jobs on any machine.
	write(t, root+"/etc/systemd/system/hearth-worker.service.d/test.conf",
		"[Service]\nEnvironment=HEARTH_CONFIG_SPARK_CLASS_SHARING=false SPARK_WORKER_CORES=4\n")
	write(t, root+"/etc/ssh/authorized_keys", e2e.ReadText(t, s.home+"/key.pub"))
	write(t, root+"/etc/ssh/sshd_config.d/test.conf", "AuthorizedKeysFile /etc/ssh/authorized_keys\n")
}

// containerInit starts systemd over an overlay of the image. The machine's kernel settings and devices are out of
// its reach.
const containerInit = `
cd "$0"
mkdir work root
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
cd root
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 dev dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
exec env -i container=other setpriv --bounding-set -sys_module,-sys_time,-sys_rawio,-syslog /sbin/init
`

// boot starts the hosts with these numbers in namespaces, and waits for their sshd.
func (s *site) boot(t *testing.T, numbers ...int) {
	t.Helper()
	for _, n := range numbers {
		if n > len(s.net.Masters) {
			s.net.AddHost(t, s.hub(), n)
		}
		dir := fmt.Sprintf("%s/node%d", s.dir, n)
		s.personalize(t, dir+"/upper", n)
		cmd := exec.Command("nsenter", fmt.Sprintf("--net=/run/netns/%sm%d", s.net.Prefix, n),
			"unshare", "--cgroup", "--mount", "--uts", "--ipc", "--pid", "--kill-child",
			"sh", "-ec", containerInit, dir, s.inputs+"/root")
		cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: newCgroup(t, fmt.Sprint(filepath.Base(s.dir), n))}
		s.start(t, cmd, n)
		s.unshare[n] = cmd.Process.Pid
	}
	for _, n := range numbers {
		s.awaitSSH(t, n)
	}
}

// newCgroup returns a descriptor of a new cgroup below this process's own, for one systemd to manage.
func newCgroup(t *testing.T, name string) int {
	t.Helper()
	mount := regexp.MustCompile(`(?m)^\S+ (\S+) cgroup2 `).FindStringSubmatch(e2e.ReadText(t, "/proc/mounts"))
	own := regexp.MustCompile(`(?m)^0::(.*)`).FindStringSubmatch(e2e.ReadText(t, "/proc/self/cgroup"))
	if mount == nil || own == nil {
		t.Fatal("systemd needs a mount of cgroup v2")
	}
	path := filepath.Join(mount[1], own[1], "hearth-ansible-"+name)
	e2e.RunTool(t, "", "mkdir", path)
	dir, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		dir.Close()
		e2e.Eventually(t, time.Minute, "the host's processes have exited", func() string { return removeCgroup(path) })
	})
	return int(dir.Fd())
}

// removeCgroup removes a cgroup and its children, or says why it cannot.
func removeCgroup(path string) string {
	var dirs []string
	_ = filepath.WalkDir(path, func(path string, d fs.DirEntry, err error) error { // Remove reports what is left
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return nil
	})
	for _, dir := range slices.Backward(dirs) {
		if err := os.Remove(dir); err != nil {
			return err.Error()
		}
	}
	return ""
}

// bootVM starts host n in QEMU, with the kernel that test/e2e/vm/image.sh has installed.
func (s *site) bootVM(t *testing.T, n int) {
	t.Helper()
	root, vm := s.dir+"/vm", os.Getenv("HEARTH_E2E_VM")
	e2e.RunTool(t, "", "cp", "-a", s.inputs+"/root/.", root)
	// On an emulated CPU, apt takes minutes for this.
	e2e.RunTool(t, "", "chroot", root, "env", "-i", "PATH=/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive",
		"sh", "-ec", "apt-get update -qq; apt-get install -qq python3 procps")
	s.personalize(t, root, n)
	write(t, root+"/etc/systemd/system/ssh.service.d/network.conf",
		fmt.Sprintf("[Service]\nExecStartPre=ip address replace %s%d/24 dev eth0\nExecStartPre=ip link set eth0 up\n", testNet, n))
	e2e.RunTool(t, "", "mkfs.ext4", "-q", "-d", root, root+".ext4", "16G")
	e2e.RunTool(t, "tuntap add tap0 mode tap\nlink set tap0 master br0 up\n", "ip", "-n", s.hub(), "-batch", "-")
	s.start(t, exec.Command("nsenter", "--net=/run/netns/"+s.hub(), "qemu-system-x86_64", "-accel", "tcg", "-smp", "2", "-m", "6G",
		"-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio", "-kernel", vm+"/kernel", "-initrd", vm+"/initrd",
		"-append", "root=/dev/vda rw console=ttyS0 panic=-1 quiet net.ifnames=0",
		"-drive", "file="+root+".ext4,format=raw,if=virtio,cache=unsafe",
		"-nic", "tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci"), n)
	s.awaitSSH(t, n)
}

// start runs the process of host n until the test ends.
func (s *site) start(t *testing.T, cmd *exec.Cmd, n int) {
	t.Helper()
	var console strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &console, &console, time.Minute
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := s.try(t, fmt.Sprintf(`on %d "journalctl -o cat -n 30 -u 'hearth-*'"`, n)) // it may be down
			t.Logf("=== node%d\n%s", n, journal)
		}
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(tail(console.String()))
		}
	})
}

func (s *site) awaitSSH(t *testing.T, n int) {
	t.Helper()
	e2e.Eventually(t, 5*time.Minute, fmt.Sprintf("node%d has booted", n), func() string {
		if out, err := s.try(t, fmt.Sprintf("on %d true || { sleep 1; false; }", n)); err != nil {
			return out + err.Error()
		}
		return ""
	})
}

// inside runs a command on a host of boot without SSH.
func (s *site) inside(t *testing.T, n int, command string) {
	t.Helper()
	pid := s.unshare[n]
	init := strings.TrimSpace(e2e.ReadText(t, fmt.Sprintf("/proc/%d/task/%[1]d/children", pid)))
	e2e.RunTool(t, "", "nsenter", "--all", "--target", init, "sh", "-ec", command)
}
