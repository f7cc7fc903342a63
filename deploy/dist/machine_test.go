//go:build packages

package main

import (
	"bufio"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// machine is a throwaway overlay of the host file system, with its own mounts, network and processes. Its
// systemctl only records calls. It needs root.
type machine struct {
	pid string // of the unshare process that holds the namespaces
}

// machineInit is the machine's first process. When its stdin closes, it exits and the kernel kills all others.
const machineInit = `
mount -t tmpfs overlay "$0"
cd "$0"
mkdir upper work root
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
cd root
mount -t proc proc proc
mount -t sysfs sysfs sys
mount --rbind /dev dev
mount -t tmpfs shm dev/shm
mount -t tmpfs -o mode=755 run run
pivot_root . mnt
umount --lazy /mnt
ip link set lo up
echo ready
cat
`

// fakeSystemctl records its arguments and succeeds, so every unit appears active.
const fakeSystemctl = `#!/bin/sh
[ "$1" = is-active ] || echo "$@" >> /calls
`

func newMachine(t *testing.T) *machine {
	t.Helper()
	holder := exec.Command("unshare", "--mount", "--net", "--pid", "--fork", "sh", "-ec", machineInit, t.TempDir())
	holder.Stderr = os.Stderr
	in, err := holder.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		_ = holder.Wait()
	})
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatalf("cannot create a machine, which needs root: %q, %v", line, err)
	}
	m := &machine{pid: strconv.Itoa(holder.Process.Pid)}
	m.sh(t, "cat > /usr/bin/systemctl && chmod 755 /usr/bin/systemctl", fakeSystemctl)
	return m
}

// sh runs a script in the machine and fails the test if it fails.
func (m *machine) sh(t *testing.T, script string, stdin ...string) string {
	t.Helper()
	cmd := exec.Command("nsenter", "--target", m.pid, "--mount", "--net", "--pid=/proc/"+m.pid+"/ns/pid_for_children",
		"env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/admin", "DEBIAN_FRONTEND=noninteractive",
		"timeout", "--verbose", "3m", "sh", "-ec", script)
	cmd.Stdin = strings.NewReader(strings.Join(stdin, ""))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// wantSystemctlCalls checks the distinct calls since the last check, in sorted order. It ignores queries.
func (m *machine) wantSystemctlCalls(t *testing.T, step string, want ...string) {
	t.Helper()
	calls := strings.Split(strings.TrimSpace(m.sh(t, "touch /calls; cat /calls; rm /calls")), "\n")
	slices.Sort(calls)
	if diff := cmp.Diff(want, slices.Compact(calls)); diff != "" {
		t.Errorf("systemctl calls on %s (-want +got):\n%s", step, diff)
	}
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
