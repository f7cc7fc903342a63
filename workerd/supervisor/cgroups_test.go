//go:build linux

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/cgroup"
	"github.com/hearthd/hearth/test/support/testcgroup"
	"github.com/hearthd/hearth/test/support/testtier"
)

// smallHost is a rig on a host with 256 MiB, of which the last 32 count as a shortage, and 400 process IDs.
type smallHost struct {
	*rig
	host testcgroup.Host
}

func newSmallHost(t *testing.T) smallHost {
	t.Helper()
	t.Parallel()
	host := testcgroup.New(t, 256, 400)
	return smallHost{newWrappedRig(t, host.Wrapper(), "GOMAXPROCS=2"), host}
}

// hold is a command that dirties memory and keeps it. It creates the file "held" once it has all of it.
func hold(mib int) string {
	return fmt.Sprintf("dd if=/dev/zero bs=%dM count=1 | { head -c 1 >/dev/null; touch held; sleep 60; }", mib)
}

const awaitGo = "touch waiting; until [ -e go ]; do sleep 0.05; done; "

func (h smallHost) allocate(key string, mib int64, script string, edits ...func(*StartRequest)) Started {
	h.t.Helper()
	req := h.request(key, script)
	req.MemoryMiB = mib
	for _, edit := range edits {
		edit(&req)
	}
	started, err := h.c.Start(h.ctx(), req)
	if err != nil {
		h.t.Fatal(err)
	}
	return started
}

func (h smallHost) release(key string) {
	h.t.Helper()
	if err := os.WriteFile(h.file(key, "go"), nil, 0o600); err != nil {
		h.t.Fatal(err)
	}
}

func (h smallHost) glob(controller, pattern string) []string {
	found, _ := filepath.Glob(filepath.Join(h.host[controller], "hearth-x-*", pattern))
	return found
}

func (h smallHost) group(controller, key string) cgroup.Dir {
	h.t.Helper()
	paths, err := cgroups.ParseCgroupFile(fmt.Sprintf("/proc/%d/cgroup", h.entry(key).Proc.PID))
	if err != nil {
		h.t.Fatal(err)
	}
	return cgroup.Dir(filepath.Join(cgroup.Mount, controller, paths[controller]))
}

func (h smallHost) wantUnharmed(keys ...string) {
	h.t.Helper()
	for _, key := range keys {
		h.kill(key, 0)
		if x := h.exit(key); !x.KillRequested || x.OOMKilled || x.TooManyProcesses > 0 {
			h.t.Errorf("%s: got %+v, want it to run until it is killed", key, x)
		}
	}
}

func TestLimits_ShortageKillsLargestExcess(t *testing.T) {
	testtier.Real(t)
	h := newSmallHost(t)
	const cache = "f=$(mktemp -p /var/tmp); exec 3>$f; rm $f; head -c 80M /dev/zero >&3; sync /dev/fd/3; " // /tmp may be a tmpfs
	h.allocate("hog/0", 8, hold(30)+" & "+hold(30))
	h.allocate("modest/0", 8, cache+hold(12))
	h.waitFiles("hog/0", "held")
	h.waitFiles("modest/0", "held")
	diff(t, "the hog, while memory is idle", h.entry("hog/0").State, StateRunning)
	h.allocate("large/0", 180, hold(152))
	if x := h.exit("hog/0"); !x.OOMKilled || x.OOMUsedMiB < 45 || x.MaxRSSMiB < x.OOMUsedMiB {
		t.Errorf("got %+v, want a kill for the memory of both processes", x)
	}
	h.waitFiles("large/0", "held")
	h.wantUnharmed("large/0", "modest/0")
}

// The kernel alone would choose the neighbor, because no process of these hogs is large.
func TestLimits_HogFasterThanPoll(t *testing.T) {
	testtier.Real(t)
	for name, script := range map[string]string{
		"processes": "for i in $(seq 20); do " + hold(10) + " & done; wait",
		"shmem":     `f=$(mktemp -p /dev/shm); exec >$f; rm $f; head -c 200M /dev/zero; sleep 60`,
	} {
		t.Run(name, func(t *testing.T) {
			h := newSmallHost(t)
			h.allocate("large/0", 125, hold(120))
			h.allocate("hog/0", 32, awaitGo+script)
			h.waitFiles("large/0", "held")
			hog := h.group("memory", "hog/0")
			// The supervisor's own size varies with the build, so no fixed limit shows that it has seen all 120 MiB.
			poll(t, "the hog's limit leaves the host 12 MiB", func() bool {
				limit, _ := hog.Int("memory.limit_in_bytes")
				others := cgroup.Dir(h.host["memory"]).Value("memory.stat", "total_rss") - hog.Value("memory.stat", "total_rss")
				return limit < min(122<<20, (256-12)<<20-others)
			})
			func() {
				signalIt(t, h.c.Info().Proc, unix.SIGSTOP)
				defer signalIt(t, h.c.Info().Proc, unix.SIGCONT)
				h.release("hog/0")
				poll(t, "the kernel stops the hog", func() bool { return hog.OOMKills(false) > 0 })
			}()
			if x := h.exit("hog/0"); !x.OOMKilled || x.OOMUsedMiB <= 32 {
				t.Errorf("got %+v, want a kill above the allocation", x)
			}
			h.wantUnharmed("large/0")
		})
	}
}

func TestLimits_HardLimit(t *testing.T) {
	testtier.Real(t)
	h := newSmallHost(t)
	limit := func(r *StartRequest) { r.MemoryLimitMiB = 16 }
	h.allocate("job/0", 8, hold(32), limit)
	h.allocate("tasks/0", 8, "! dd if=/dev/zero of=/dev/null bs=32M count=1", limit, func(r *StartRequest) { r.SurvivesOOM = true })
	diff(t, "limit", h.exit("job/0").OOMLimitMiB, int64(16))
	if x := h.exit("tasks/0"); x.OOMKilled || x.Code != 0 {
		t.Errorf("got %+v, want it to survive its child", x)
	}
}

func TestLimits_OnlyForkingJobsFail(t *testing.T) {
	testtier.Real(t)
	h := newSmallHost(t)
	forks := func(n int) string { return fmt.Sprintf("for i in $(seq %d); do sleep 60 & done; touch held; wait", n) }
	h.allocate("neighbor/0", 64, "while sleep 0.05; do :; done")
	h.allocate("hog/0", 128, forks(500))
	diff(t, "limit", h.exit("hog/0").TooManyProcesses, int64(200))

	// These are within their limits, but too many together.
	h.allocate("hog/1", 128, forks(180))
	h.waitFiles("hog/1", "held")
	h.allocate("hog/2", 128, forks(120))
	if x := h.exit("hog/1"); x.TooManyProcesses < 180 {
		t.Errorf("got %+v, want a kill for its processes", x)
	}
	h.wantUnharmed("neighbor/0", "hog/2")
}

func TestLimits_ApplyFromStartAndSurviveRestart(t *testing.T) {
	testtier.Real(t)
	h := newSmallHost(t)
	const key = "app/0"
	p := h.allocate(key, 64, "cat /proc/self/cgroup /proc/self/oom_score_adj >seen; exec sleep 60 >held", func(r *StartRequest) { r.Cores = 3 })
	h.waitFiles(key, "held")
	if seen := h.content(h.file(key, "seen")); strings.Count(seen, "/x-1\n") != 3 || !strings.HasSuffix(seen, "\n749\n") {
		t.Errorf("got %s, want three cgroups and the score for a quarter of the memory", seen)
	}
	cpu := h.group("cpu", key)
	check := func() {
		t.Helper()
		for file, want := range map[string]string{"cpu.shares": "3072", "cpu.cfs_quota_us": "-1", "tasks": fmt.Sprint(p.PID)} {
			got, _ := cpu.Read(file)
			diff(t, file, got, want)
		}
		if info := h.c.Info(); !info.MemoryLimits || !info.CPUWeights || !info.ProcessLimits {
			t.Errorf("got %+v, want all limits", info)
		}
	}
	check()
	if err := errors.Join(h.c.Keep(h.ctx(), time.Minute), h.c.Close(), cpu.Write("cpu.shares", "2")); err != nil {
		t.Fatal(err)
	}
	h.attach()
	check()
}

func TestLimits_CgroupsDoNotLeak(t *testing.T) {
	testtier.Real(t)
	h := newSmallHost(t) // stays idle while other workers start
	killed := newWrappedRig(t, h.host.Wrapper())
	p := killed.start("app/0", "exec sleep 60")
	group := smallHost{killed, h.host}.group("pids", "app/0")
	signalIt(t, killed.c.Info().Proc, unix.SIGKILL)
	h.gone(killed.c.Info().Proc)
	h.gone(p.Proc)
	poll(t, "the cgroup is empty", func() bool { pids, _ := group.PIDs(); return len(pids) == 0 })
	stopped := newWrappedRig(t, h.host.Wrapper())
	_ = stopped.c.Close()
	h.gone(stopped.c.Info().Proc)

	h.start("app/1", "true")
	h.exit("app/1")
	for controller := range h.host {
		diff(t, controller+" trees", len(h.glob(controller, "")), 1)
		poll(t, "no group is left", func() bool { return len(h.glob(controller, "x-*")) == 0 })
	}
}
