package executor

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/hearthd/hearth/wire"
)

func TestOOMTracker_AttributesEachKillOnce(t *testing.T) {
	m := oomTracker{root: t.TempDir(), allocatedMiB: 64}
	if err := os.CopyFS(m.root, fstest.MapFS{
		"proc/self/cgroup":                {Data: []byte("0::/w/x\n")},
		"sys/fs/cgroup/w/x/memory.max":    {Data: []byte("67108864\n")},
		"sys/fs/cgroup/w/x/memory.events": {Data: []byte("oom 5\noom_kill 2\noom_group_kill 0\n")},
	}); err != nil {
		t.Fatal(err)
	}
	for i, tc := range []struct {
		res  wire.TaskResult
		want bool
	}{
		{wire.TaskResult{Outcome: wire.TaskDone, ExitCode: 1}, false},
		{wire.TaskResult{Outcome: wire.TaskTimedOut, Signal: 9}, false},
		{wire.TaskResult{Outcome: wire.TaskDone, Signal: 9}, true},
		{wire.TaskResult{Outcome: wire.TaskDone, ExitCode: 137}, true},
		{wire.TaskResult{Outcome: wire.TaskDone, Signal: 9}, false},
	} {
		m.explain(&tc.res)
		if got := strings.Contains(tc.res.Error, "memory limit of 64 MiB"); got != tc.want {
			t.Errorf("task %d: error = %q, want OOM message: %t", i, tc.res.Error, tc.want)
		}
	}
	res := wire.TaskResult{Outcome: wire.TaskDone, Signal: 9}
	(&oomTracker{root: m.root, allocatedMiB: 16}).explain(&res)
	if want := "64 MiB and was allocated 16 MiB"; !strings.Contains(res.Error, want) {
		t.Errorf("without a hard limit: error = %q, want %q in it", res.Error, want)
	}
}
