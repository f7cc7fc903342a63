package executor

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/hearthd/hearth/model"
)

// killedInShell is the exit code of a shell whose command has got SIGKILL.
const killedInShell = 128 + int(syscall.SIGKILL)

// memoryKills tells which tasks the kernel has killed at the memory limit of this
// executor's cgroup (ADR 0060). The kernel counts them and names none, so each
// count goes to the next task that has ended by SIGKILL. The zero value is ready
// for use; safe for concurrent use.
type memoryKills struct {
	root string // of proc and sys, for tests; "" = "/"

	mu   sync.Mutex
	told int64
}

// explain writes the reason into the result of a task that was one of them.
func (m *memoryKills) explain(res *model.TaskResult) {
	if res.Outcome != model.TaskDone || res.Error != "" || res.Signal != int(syscall.SIGKILL) && res.ExitCode != killedInShell {
		return
	}
	own := filepath.Join("sys/fs/cgroup", m.value("proc/self/cgroup", "0::"))
	limit, err := strconv.ParseInt(m.value(own+"/memory.max", ""), 10, 64)
	if err != nil {
		return // there is none
	}
	kills, _ := strconv.ParseInt(m.value(own+"/memory.events", "oom_kill "), 10, 64) // not a number: none
	m.mu.Lock()
	defer m.mu.Unlock()
	if kills > m.told {
		m.told++
		res.Error = fmt.Sprintf("killed by the kernel at the memory limit of %d MiB, which the tasks of an executor share: raise --memory", limit>>20)
	}
}

// value is the rest of the first line of a file that begins with prefix; "" if there
// is no such line or file.
func (m *memoryKills) value(file, prefix string) string {
	text, _ := os.ReadFile(filepath.Join("/", m.root, file))
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			return strings.TrimSpace(rest)
		}
	}
	return ""
}
