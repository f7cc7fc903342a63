package executor

import (
	"cmp"
	"fmt"
	"sync"
	"syscall"

	"github.com/hearthd/hearth/internal/cgroup"
	"github.com/hearthd/hearth/wire"
)

// killedInShell is the exit code of a shell whose command died from SIGKILL.
const killedInShell = 128 + int(syscall.SIGKILL)

// oomTracker attributes OOM kills in the executor's cgroup to tasks. The kernel only counts them,
// so each one is assigned to the next task that dies from SIGKILL. The zero value is ready, and it
// is safe for concurrent use.
type oomTracker struct {
	root         string // overrides "/" in tests
	allocatedMiB int64

	mu         sync.Mutex
	attributed int64
}

// explain sets res.Error if the task appears to have been OOM-killed.
func (m *oomTracker) explain(res *wire.TaskResult) {
	killed := res.Signal == int(syscall.SIGKILL) || res.ExitCode == killedInShell
	if res.Outcome != wire.TaskDone || res.Error != "" || !killed {
		return
	}
	dir, v2, err := cgroup.Self(cmp.Or(m.root, "/"), "memory")
	if err != nil {
		return
	}
	limitFile, peakFile := "memory.limit_in_bytes", "memory.max_usage_in_bytes"
	if v2 {
		limitFile, peakFile = "memory.max", "memory.peak"
	}
	limit, limited := dir.Int(limitFile)
	if !limited {
		return
	}
	kills := dir.OOMKills(v2)
	m.mu.Lock()
	defer m.mu.Unlock()
	if kills > m.attributed {
		m.attributed++
		res.Error = fmt.Sprintf("out of memory: the task exceeded its memory limit of %d MiB; raise --memory",
			limit>>20)
		if limit>>20 > m.allocatedMiB {
			peak, known := dir.Int(peakFile)
			if !known {
				peak = limit
			}
			res.Error = fmt.Sprintf("out of memory: the host ran short, and the task used up to %d MiB "+
				"and was allocated %d MiB; raise --memory", min(peak, limit)>>20, m.allocatedMiB)
		}
	}
}
