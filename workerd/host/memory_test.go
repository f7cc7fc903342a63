//go:build linux

package host

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// The worker offers 12 of 16 GiB while other processes use 9.
func TestMemoryMonitor_WarnsWhenOvercommitted(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	m := &MemoryMonitor{Log: hclog.New(&hclog.LoggerOptions{Output: &log}), TotalMiB: 16384, OfferedMiB: 12288}
	for range 3 {
		m.Check(9216, 0)
	}
	for _, part := range []string{
		"[WARN]", "total_mib=16384", "system_mib=4096", "offered_mib=12288", "granted_mib=0", "host_used_mib=9216", "host_free_mib=7168", "free_offer_mib=12288",
	} {
		if !strings.Contains(log.String(), part) {
			t.Errorf("%s is missing from:\n%s", part, log.String())
		}
	}
	if n := strings.Count(log.String(), "[WARN]"); n != 1 {
		t.Errorf("warned %d times, want once:\n%s", n, log.String())
	}
	m.Check(9216, 8192) // executors now account for the usage
	if m.warned || !strings.Contains(log.String(), "[INFO]") {
		t.Errorf("still short of memory:\n%s", log.String())
	}
}

func TestHost_UsedMemory(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"version 2": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/memory.max": "8589934592", "sys/fs/cgroup/a/memory.current": "3221225472",
			"sys/fs/cgroup/a/memory.stat": "anon 1\ninactive_file 1073741824\nactive_file 536870912\n",
		}, 1536},
		"version 1": {map[string]string{
			"proc/self/cgroup": "4:memory:/a\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes": "8589934592",
			"sys/fs/cgroup/memory/a/memory.usage_in_bytes": "3221225472",
			"sys/fs/cgroup/memory/a/memory.stat":           "active_file 1\ntotal_active_file 536870912\ntotal_inactive_file 536870912\n",
		}, 2048},
		"none": {map[string]string{}, 6144},
	} {
		c.files["proc/meminfo"] = "MemTotal: 16777216 kB\nMemAvailable: 10485760 kB\n"
		got, err := Host{root: tree(t, c.files), cpus: 1}.UsedMemory()
		if err != nil || got != c.want {
			t.Errorf("%s: %d MiB, %v; want %d", name, got, err, c.want)
		}
	}
	if _, err := (Host{root: tree(t, map[string]string{"proc/meminfo": meminfo16G})}).UsedMemory(); err == nil {
		t.Error("no error without MemAvailable")
	}
}
