//go:build linux

package supervisor

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestMeter_Sums(t *testing.T) {
	start := time.Now()
	m := newMeter(start)
	_, short := m.finish(start.Add(300*time.Millisecond), 0, 50)
	diff(t, "memory of a process without a sample", short, int64(50*300))

	m = newMeter(start)
	m.add(start.Add(2*time.Second), 3*time.Second, 100<<20, true)
	diff(t, "first rate", m.milliCores, int64(1500))
	m.add(start.Add(6*time.Second), 4*time.Second, 300<<20, true)
	diff(t, "second rate", m.milliCores, int64(250))
	m.add(start.Add(7*time.Second), 0, 300<<20, true)
	diff(t, "rate after the counter was reset", m.milliCores, int64(0))
	cpu, memory := m.finish(start.Add(8*time.Second), time.Second, 9999)
	diff(t, "CPU time", cpu, 4*time.Second)
	diff(t, "memory", memory, int64(100*2000+200*4000+300*2000))
}

func TestCPUTally_CountsEachProcessOnce(t *testing.T) {
	parent, child := proc.ID{PID: 1}, proc.ID{PID: 2}
	type times = map[proc.ID]cpuTimes
	type step struct {
		now          times
		reaped, want time.Duration
	}
	for name, steps := range map[string][]step{
		"the parent waits":           {{times{parent: {12, 8}}, 0, 20}},
		"the parent ignores SIGCHLD": {{times{parent: {12, 0}}, 0, 17}, {times{parent: {13, 0}}, 0, 18}, {times{parent: {13, 4}}, 0, 22}},
		"the credit is late":         {{times{parent: {10, 0}}, 0, 15}, {times{parent: {10, 8}}, 0, 18}},
		"an orphan exits":            {{times{parent: {10, 0}}, 8, 18}},
		"a child is never seen":      {{times{parent: {10, 3}, child: {5, 0}}, 0, 18}},
		"the PID is reused":          {{times{parent: {10, 5}, {PID: 2, StartTicks: 9}: {1, 0}}, 0, 16}},
		"all exit":                   {{nil, 21, 21}},
	} {
		var tally cpuTally
		diff(t, name+": first", tally.advance(times{parent: {10, 0}, child: {5, 0}}, 0), time.Duration(15))
		for _, s := range steps {
			diff(t, name, tally.advance(s.now, s.reaped), s.want)
		}
	}
}

func TestMeter_GapsAreNotMeasured(t *testing.T) {
	start := time.Now()
	m := newMeter(start)
	sumAfter := func(run time.Duration) int64 {
		_, sum := m.finish(start.Add(run), 0, 200)
		return sum
	}
	diff(t, "an hour without any sample", sumAfter(time.Hour), int64(0))
	m.add(start.Add(time.Second), 0, 200<<20, false)
	diff(t, "no sample has the memory", sumAfter(2*time.Second), int64(0))
	for at := 5 * time.Second; at <= time.Hour; at += 5 * time.Second {
		m.add(start.Add(at), 0, 200<<20, true)
	}
	diff(t, "a short gap", sumAfter(65*time.Minute), 200*(65*time.Minute).Milliseconds())
	diff(t, "a long gap at the end", sumAfter(3*time.Hour), int64(0))
	m.add(start.Add(3*time.Hour), 0, 200<<20, true)
	diff(t, "a long gap in the middle", sumAfter(3*time.Hour), int64(0))
	m.add(start.Add(3*time.Hour+time.Second), 0, 200<<20, false)
	diff(t, "a sample without memory", m.memoryMiB, int64(0))
}

func TestSharing_NeverMultipliesForkedMemory(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		const size = 8 << 30
		read := memoryReader{
			resident: func(pid int) int64 {
				if pid == 0 { // a shell
					return 2 << 20
				}
				return size
			},
			proportional: func(int) (int64, bool) { time.Sleep(time.Second); return size / 4, true },
		}
		check := func(name string, s *sharing, wantKnown bool, pids ...int) {
			t.Helper()
			if got, known := s.memoryOf(pids, read); got != size || known != wantKnown {
				t.Errorf("%s: got %d MiB and %v, want 8192 MiB and %v", name, got>>20, known, wantKnown)
			}
		}
		var s sharing
		check("while it measures", &s, false, 1, 2, 3, 4)
		time.Sleep(5 * time.Second)
		check("with the late result", &s, true, 1, 2, 3, 4)
		check("after a fork", &s, false, 1, 2, 3, 4, 5)

		read.proportional = func(int) (int64, bool) { return 0, false }
		check("unreadable forks", new(sharing), false, 1, 2)
		check("an unreadable process and its shell", new(sharing), true, 0, 1)
	})
}

func TestSample_CountsWholeTree(t *testing.T) {
	testtier.Real(t)
	// Each spin uses 200 ms. Three forks share the 24 MB of their parent, and a daemon has its own.
	const script = `spin='u=0 s=0; while [ $((u + s)) -lt 20 ]; do read -r _ _ _ _ _ _ _ _ _ _ _ _ _ u s _ < /proc/$$/stat; done'
		(setsid sh -c "dd if=/dev/zero bs=24M count=1 | { head -c 1 >/dev/null; touch daemon; sleep 60; }" &)
		big=$(head -c 24000000 /dev/zero | tr '\0' x)
		for i in 1 2 3; do { sleep 60; true; } & done
		sh -c "$spin"; touch ready; until [ -e go ]; do sleep 0.1; done
		sh -c "$spin"; touch spun; wait`
	for name, wrapper := range cgroupWrappers(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const key = "a/0"
			r := newWrappedRig(t, wrapper)
			sample := func() Sample {
				time.Sleep(minSamplePeriod)
				samples, err := r.c.Sample(r.ctx(), []string{key, "unknown/0"})
				if err != nil || len(samples) != 1 {
					t.Fatalf("got %+v and the error %v, want one sample", samples, err)
				}
				return samples[0]
			}
			r.start(key, script)
			r.waitFiles(key, "ready", "daemon")
			first := sample()
			if first.CPUMs < 200 || first.MilliCores == 0 || first.MemoryMiB < 46 || first.MemoryMiB > 90 {
				t.Errorf("got %+v, want at least 200 ms, a rate, and 46 to 90 MiB", first)
			}

			if err := r.c.Keep(r.ctx(), time.Minute); err != nil { // a planned restart
				t.Fatal(err)
			}
			_ = r.c.Close()
			r.attach()
			if err := os.WriteFile(r.file(key, "go"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			r.waitFiles(key, "spun")
			second := sample()
			if second.CPUMs < first.CPUMs+180 || second.UsedMemoryMiBMs < first.UsedMemoryMiBMs+46*500 {
				t.Errorf("got %+v after %+v, want the sums to grow by a child that has exited in between", second, first)
			}

			r.kill(key, 0)
			x := r.exit(key)
			if x.CPUMs < second.CPUMs || x.CPUMs > second.CPUMs+200 || x.UsedMemoryMiBMs <= second.UsedMemoryMiBMs || x.MaxRSSMiB < second.MemoryMiB {
				t.Errorf("got the exit %+v, want it to continue %+v", x, second)
			}
			t.Logf("%+v\n%+v\n%+v", first, second, x)
		})
	}
}

func TestExit_PeakIsTheJobsOwnMemory(t *testing.T) {
	testtier.Real(t)
	const temp = "f=$(mktemp -p /var/tmp); " // /tmp may be a tmpfs
	const brief = "dd if=/dev/zero of=/dev/null bs=64M count=1; "
	for name, wrapper := range cgroupWrappers(t) {
		t.Run(name, func(t *testing.T) {
			r := newWrappedRig(t, wrapper)
			for key, c := range map[string]struct {
				script   string
				from, to int64
			}{
				"shell/0":   {"true", 1, 6},
				"lookups/0": {`d=/var/tmp/$$; i=0; while [ $i -lt 60000 ]; do [ -e $d-$i ]; i=$((i+1)); done`, 1, 6},
				"deleted/0": {temp + "head -c 64M /dev/zero >$f; rm $f", 1, 6},
				"brief/0":   {brief, 60, 72},
				"both/0":    {brief + temp + "head -c 96M /dev/zero >$f; rm $f", 60, 104},
			} {
				r.start(key, c.script)
				if got := r.exit(key).MaxRSSMiB; got < c.from || got > c.to {
					t.Errorf("%s: got a peak of %d MiB, want %d to %d", key, got, c.from, c.to)
				}
			}
		})
	}
}

// cgroupWrappers returns the wrappers that start a supervisor with and without cgroups.
func cgroupWrappers(t *testing.T) map[string][]string {
	wrappers := map[string][]string{"as the host allows": nil}
	hidden := []string{"unshare", "-m", "sh", "-ec", `mount -t tmpfs none /sys/fs/cgroup; exec "$@"`, "sh"}
	if exec.CommandContext(t.Context(), hidden[0], append(hidden[1:], "true")...).Run() == nil { // it needs root
		wrappers["without cgroups"] = hidden
	}
	return wrappers
}
