package executor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// defaultPath is the PATH of tasks if the executor itself has none.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Tasks do not inherit variables whose names contain one of secretWords.
var secretWords = []string{"SECRET", "TOKEN", "PASSWORD", "KEY"} //nolint:gochecknoglobals // a constant list

// baseEnv returns the variables of env that every task inherits.
func baseEnv(env []string) []string {
	var out, secrets []string
	for _, kv := range env {
		if list, ok := strings.CutPrefix(kv, model.EnvSecretVariables+"="); ok {
			secrets = strings.Split(list, ",")
		}
	}
	hasPath := false
	for _, kv := range env {
		name, _, ok := strings.Cut(kv, "=")
		if !ok {
			continue
		}
		switch {
		case name == "PATH":
			hasPath = true
		case name == "HOME", name == "LANG", name == "TMPDIR", name == "PYTHONUNBUFFERED":
		case name == "TZ", name == "TZDIR":
		case slices.Contains(secrets, name):
		case strings.HasSuffix(name, "_VISIBLE_DEVICES"), name == "GPU_DEVICE_ORDINAL", name == "OMP_NUM_THREADS":
			// These follow the allocation.
		case strings.HasPrefix(name, "HEARTH_") && !isSecret(name):
		default:
			continue
		}
		out = append(out, kv)
	}
	if !hasPath {
		out = append(out, "PATH="+defaultPath)
	}
	return out
}

func isSecret(name string) bool {
	for _, w := range secretWords {
		if strings.Contains(name, w) {
			return true
		}
	}
	return false
}

// taskEnv builds a task's environment, keeping the last value of each name. The markers come last,
// so that a task cannot override them.
func taskEnv(base []string, t *wire.ExecTask, dir string, marks []string) []string {
	all := make([]string, 0, len(base)+len(t.Env)+1+len(marks))
	all = append(all, base...)
	all = append(all, "PWD="+dir)
	all = append(all, t.Env...)
	all = append(all, marks...)
	seen := make(map[string]bool, len(all))
	first := len(all)
	for _, kv := range slices.Backward(all) {
		name, _, _ := strings.Cut(kv, "=")
		if !seen[name] {
			seen[name] = true
			first--
			all[first] = kv
		}
	}
	return all[first:]
}

// taskMarks returns the marker variables that attribute a process to its task.
func (c *Config) taskMarks(t *wire.ExecTask) []string {
	return []string{
		"HEARTH_APP_ID=" + string(c.App),
		"HEARTH_EXECUTOR_ID=" + strconv.Itoa(int(c.Executor)),
		"HEARTH_TASK_ID=" + strconv.FormatUint(uint64(t.ID), 10),
		"HEARTH_TASK_ATTEMPT=" + strconv.Itoa(t.Attempt),
	}
}

// lookPath searches the task's PATH for program. A name with a slash is returned unchanged.
func lookPath(program string, env []string, dir string) (string, error) {
	if program == "" {
		return "", fmt.Errorf("%w: program name is empty", model.ErrInvalid)
	}
	if strings.Contains(program, "/") {
		return program, nil // execve reports any error
	}
	path := ""
	for _, kv := range env {
		if v, ok := strings.CutPrefix(kv, "PATH="); ok {
			path = v
		}
	}
	for _, d := range filepath.SplitList(path) {
		if !filepath.IsAbs(d) {
			d = filepath.Join(dir, d)
		}
		file := filepath.Join(d, program)
		if st, err := os.Stat(file); err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0 {
			return file, nil
		}
	}
	return "", fmt.Errorf("program %q: %w in PATH %q", program, model.ErrNotFound, path)
}
