//go:build e2e && spark

package spark

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// rigHost is a machine of the rig. It has its own network, host name, users, /etc, /var and /tmp.
// Its addr is the IP address that other hosts dial.
type rigHost struct {
	*e2e.NetnsHost
	name string // host1 to host3, or client; also the name of its daemons, and its worker's label "host"
	// public is the address or name that other hosts use, and private the address of eth0.
	public, private string
	hub, cable      string // the bridge's namespace, and the host's port on the bridge
	holder          int    // the process that keeps the mount namespace alive
	master, worker  *e2e.LoggedProcess
}

// boot creates the host's file system with testdata/host.sh. Test cleanup kills all its processes.
func (h *rigHost) boot(t *testing.T, installs []e2e.SparkInstall) {
	t.Helper()
	args := []string{"--mount", "--uts", "testdata/host.sh", h.name, t.TempDir(), e2e.Binary, e2e.RepoPath(".")}
	for _, s := range installs {
		args = append(args, s.Version, s.Home)
	}
	var stderr strings.Builder
	cmd := exec.Command("unshare", args...)
	cmd.Stderr = &stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if line, _ := bufio.NewReader(stdout).ReadString('\n'); line != "ready\n" {
		stdin.Close()
		err := cmd.Wait()
		t.Fatalf("set up %s: %v: %s%s", h.name, err, line, stderr.String())
	}
	h.holder = cmd.Process.Pid
	t.Cleanup(func() {
		h.PowerOff(t)
		stdin.Close()
		cmd.Wait()
	})
}

// as returns the prefix that runs a command on the host as a user, in that user's home directory.
func (h *rigHost) as(user string) []string {
	home := "/home/" + user
	if _, err := os.Stat(h.path(home)); err != nil {
		home = "/"
	}
	group := user
	if user == "hearth-master" {
		group = "hearth"
	}
	return []string{
		"nsenter", "--target", strconv.Itoa(h.holder), "--mount", "--uts", "--net=/run/netns/" + h.Space,
		"setpriv", "--reuid", user, "--regid", group, "--init-groups",
		"env", "--unset", "XDG_CONFIG_HOME", "--chdir", home, "HOME=" + home, "USER=" + user, "LOGNAME=" + user, "TMPDIR=/tmp",
		"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "JAVA_TOOL_OPTIONS=" + e2e.QuickJVM,
	}
}

// path returns the path at which the test process sees a file of the host.
func (h *rigHost) path(name string) string { return fmt.Sprintf("/proc/%d/root%s", h.holder, name) }

// shell runs a script that must succeed, and returns its stdout.
func (h *rigHost) shell(t testing.TB, user, script string) string {
	t.Helper()
	return e2e.StartIn(t, "", append(h.as(user), "bash", "-euo", "pipefail", "-c", script)...).Wait(t).WantCode(t, 0).Stdout
}

// write replaces the contents of a file. An existing file keeps its owner and mode.
func (h *rigHost) write(t testing.TB, name, text string) {
	t.Helper()
	if err := os.WriteFile(h.path(name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// startUnit runs the command of a systemd unit in deploy as that unit's user.
func (h *rigHost) startUnit(t *testing.T, name string) *e2e.LoggedProcess {
	t.Helper()
	unit := e2e.ReadText(t, e2e.RepoPath("deploy/"+name+".service"))
	setting := func(key string) string {
		return regexp.MustCompile(`(?m)^` + key + `=(.*)`).FindStringSubmatch(unit)[1]
	}
	p := e2e.StartLogged(t, h.name+" "+name, nil, slices.Concat(h.as(setting("User")), strings.Fields(setting("ExecStart")))...)
	t.Cleanup(func() {
		if at := e2e.CrashPattern.FindString(p.Log(t)); at != "" {
			t.Errorf("%s on %s: %s", name, h.name, at)
		}
	})
	return p
}

// StartMaster starts the master without waiting for it. Kill it with h.master.kill.
func (h *rigHost) startMaster(t *testing.T) {
	t.Helper()
	h.master = h.startUnit(t, "hearth-master")
}

// StartWorker starts the worker without waiting for it.
func (h *rigHost) startWorker(t *testing.T) {
	t.Helper()
	h.worker = h.startUnit(t, "hearth-worker")
}

// stopMaster sends SIGTERM and waits for a clean exit.
func (h *rigHost) stopMaster(t testing.TB) {
	t.Helper()
	if err := h.master.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatalf("stop the master on %s: %v", h.name, err)
	}
	h.master.Succeed(t)
}

// cut silently drops all packets between the host and the others. The host still sees a carrier.
func (h *rigHost) cut(t testing.TB) {
	t.Helper()
	e2e.RunTool(t, "", "ip", "-n", h.hub, "link", "set", h.cable, "nomaster")
}

// restore undoes cut.
func (h *rigHost) restore(t testing.TB) {
	t.Helper()
	e2e.RunTool(t, "", "ip", "-n", h.hub, "link", "set", h.cable, "master", "br0")
}

// address gives the host its number on the network. With NAT, as in a cloud, no interface has the
// public address, and no other host has a route to the private one.
func (h *rigHost) address(t testing.TB, kind addresses, number int) {
	t.Helper()
	h.Addr = fmt.Sprintf("10.0.0.%d", number)
	h.public, h.private = h.Addr, h.Addr
	commands := "addr add " + h.Addr + "/24 dev eth0"
	switch kind {
	case hostNames:
		h.public = h.name + ".example"
	case ipv6:
		h.Addr = fmt.Sprintf("fd00::%d", number)
		h.public, h.private = h.Addr, h.Addr
		commands = "addr add " + h.Addr + "/64 dev eth0 nodad"
	case behindNAT:
		h.private = fmt.Sprintf("172.31.%d.2", number)
		router := fmt.Sprintf("172.31.%d.1", number)
		commands = fmt.Sprintf("addr add %s/24 dev eth0\nroute add 10.0.0.0/24 via %s", h.private, router)
		e2e.RunTool(t, "", "ip", "-n", h.hub, "addr", "add", router+"/24", "dev", "br0")
		e2e.RunTool(t, fmt.Sprintf(`table ip %[3]s {
			chain in { type nat hook prerouting priority -100; ip daddr %[1]s dnat to %[2]s; }
			chain out { type nat hook postrouting priority 100; ip saddr %[2]s snat to %[1]s; }
		}`, h.Addr, h.private, h.name), "ip", "netns", "exec", h.hub, "nft", "-f", "-")
	}
	e2e.RunTool(t, "addr flush dev eth0 scope global\n"+commands+"\n", "ip", "-n", h.Space, "-batch", "-")
}
