//go:build linux

package testcgroup

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/opencontainers/cgroups"
)

// Host maps each controller to a cgroup's directory.
type Host map[string]string

// New creates a Host without swap, or skips the test. Its processes must exit before the test's clean-up.
func New(t testing.TB, memoryMiB, processes int) Host {
	t.Helper()
	h := Host{}
	for _, controller := range []string{"memory", "cpu", "pids"} {
		own, err := cgroups.GetOwnCgroupPath(controller)
		if err == nil {
			h[controller], err = os.MkdirTemp(own, "hearth-test-")
		}
		if err != nil {
			t.Skipf("cannot create a v1 cgroup: %v", err)
		}
		t.Cleanup(func() {
			if err := cgroups.RemovePath(h[controller]); err != nil {
				t.Error(err)
			}
		})
	}
	if err := errors.Join(
		cgroups.WriteFile(h["memory"], "memory.limit_in_bytes", fmt.Sprint(memoryMiB, "M")),
		cgroups.WriteFile(h["memory"], "memory.swappiness", "0"),
		cgroups.WriteFile(h["cpu"], "cpu.shares", "4096"),
		cgroups.WriteFile(h["pids"], "pids.max", fmt.Sprint(processes)),
	); err != nil {
		t.Fatal(err)
	}
	return h
}

// Wrapper returns a command that enters the Host and executes its arguments.
func (h Host) Wrapper() []string {
	const script = `for d in "$1" "$2" "$3"; do echo 0 >"$d/tasks"; done; shift 3; exec "$@"`
	return []string{"sh", "-ec", script, "sh", h["memory"], h["cpu"], h["pids"]}
}
