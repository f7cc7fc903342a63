//go:build linux

package host

import (
	"testing"
	"time"
)

func TestHost_CPUTime(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		files map[string]string
		want  time.Duration // 0 for an error
	}{
		"no quota": {map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.stat": "usage_usec 1"}, 8 * time.Second},
		"version 2": {map[string]string{
			"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.max": "200000 100000", "sys/fs/cgroup/a/cpu.stat": "usage_usec 3000000",
		}, 3 * time.Second},
		"version 1": {map[string]string{
			"proc/self/cgroup": "3:cpu,cpuacct:/a\n", "sys/fs/cgroup/cpu/a/cpu.cfs_quota_us": "200000",
			"sys/fs/cgroup/cpu/a/cpu.cfs_period_us": "100000", "sys/fs/cgroup/cpu/a/cpuacct.usage": "2000000000",
		}, 2 * time.Second},
		"cpuacct apart": {map[string]string{
			"proc/self/cgroup": "3:cpu:/a\n2:cpuacct:/a\n", "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "200000",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000", "sys/fs/cgroup/cpuacct/cpuacct.usage": "4000000000",
		}, 4 * time.Second},
		"cpuacct counts the machine": {map[string]string{
			"proc/self/cgroup": "3:cpu:/a\n2:cpuacct:/\n", "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "200000",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000", "sys/fs/cgroup/cpuacct/cpuacct.usage": "4000000000",
		}, 0},
	} {
		c.files["proc/stat"] = "cpu  400 100 200 9000 9000 50 50 9000 0 0\n" // idle, iowait and steal do not count
		got, err := Host{root: tree(t, c.files), cpus: 8}.CPUTime()
		if (err != nil) != (c.want == 0) || got != c.want {
			t.Errorf("%s: got %v and the error %v, want %v", name, got, err, c.want)
		}
	}
}

func TestHost_CPUTimeOfCpuset(t *testing.T) {
	t.Parallel()
	const stat = "cpu  700 0 0 0 0 0 0 0\ncpu0 100 0 0 0 0 0 0 0\ncpu1 200 0 0 0 0 0 0 0\ncpu2 400 0 0 0 0 0 0 0\n"
	h := Host{root: tree(t, map[string]string{"proc/stat": stat}), cpus: 2}
	h.mask.Set(0)
	h.mask.Set(2)
	if got, err := h.CPUTime(); err != nil || got != 5*time.Second {
		t.Errorf("got %v and the error %v, want the 5s of CPUs 0 and 2", got, err)
	}
}
