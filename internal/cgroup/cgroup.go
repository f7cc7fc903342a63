//go:build linux

package cgroup

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/proc"
)

// Mount is the standard mount point of the cgroup hierarchy.
const Mount = "/sys/fs/cgroup"

// Unified is the key of the v2 hierarchy in the result of Paths.
const Unified = ""

// Paths maps each v1 controller, and Unified, to the cgroup of this process, relative to the mount
// point of that hierarchy. root is "/" except in tests.
func Paths(root string) (map[string]string, error) {
	paths, err := cgroups.ParseCgroupFile(filepath.Join(root, "proc/self/cgroup"))
	if err != nil {
		return nil, fmt.Errorf("read cgroup membership: %w", err)
	}
	return paths, nil
}

// Self returns this process's cgroup for a controller, and whether it is in the v2 hierarchy. root is "/" except
// in tests.
func Self(root, controller string) (dir Dir, v2 bool, err error) {
	paths, err := Paths(root)
	if err != nil {
		return "", false, err
	}
	if _, v1 := paths[controller]; v1 {
		// opencontainers/cgroups panics without Mount.
		if _, err := os.Stat(filepath.Join(Mount, controller)); err != nil {
			return "", false, fmt.Errorf("the %s controller is not mounted: %w", controller, err)
		}
		path, err := cgroups.GetOwnCgroupPath(controller)
		return Dir(path), false, err
	}
	path, ok := paths[Unified]
	if !ok {
		return "", false, fmt.Errorf("the kernel has no %s controller", controller)
	}
	return Dir(filepath.Join(root, Mount, path)), true, nil
}

// Dir is the directory of a cgroup. Its methods return an error that wraps fs.ErrNotExist if the
// cgroup or the control file does not exist.
type Dir string

// Child returns the named child cgroup without creating it.
func (d Dir) Child(name string) Dir { return Dir(filepath.Join(string(d), name)) }

// Parent returns the parent cgroup.
func (d Dir) Parent() Dir { return Dir(filepath.Dir(string(d))) }

// Open opens a control file. opencontainers/cgroups rejects other file systems and logs to stderr
// if Mount is missing, so those cases (test fixtures, some sandboxes) use a plain open.
func (d Dir) Open(file string, flag int) (*os.File, error) {
	var st unix.Statfs_t
	err := unix.Statfs(string(d), &st)
	isCgroup := st.Type == unix.CGROUP2_SUPER_MAGIC || st.Type == unix.CGROUP_SUPER_MAGIC
	if err == nil && isCgroup {
		// EXDEV means that the path crosses a bind mount or an absolute symlink, as it does in
		// some containers.
		if f, err := cgroups.OpenFile(string(d), file, flag); !errors.Is(err, unix.EXDEV) {
			return f, err
		}
	}
	return os.OpenFile(filepath.Join(string(d), file), flag, 0)
}

// Read returns the contents of a control file without surrounding white space.
func (d Dir) Read(file string) (string, error) {
	b, err := proc.ReadFile(filepath.Join(string(d), file))
	if err != nil {
		return "", fmt.Errorf("read cgroup: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// Write writes value to an existing control file.
func (d Dir) Write(file, value string) error {
	f, err := d.Open(file, os.O_WRONLY)
	if err == nil {
		_, err = f.WriteString(value)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("write %s to cgroup: %w", value, err)
	}
	return nil
}

// Int reads a file that holds one integer. It reports false if the file is unreadable or holds
// anything else, such as "max".
func (d Dir) Int(file string) (int64, bool) {
	text, _ := d.Read(file)
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil
}

// Values reads a file of "key value" lines, such as memory.stat. It yields nothing if the file is missing.
func (d Dir) Values(file string) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		text, _ := d.Read(file)
		for line := range strings.SplitSeq(text, "\n") {
			key, value, _ := strings.Cut(line, " ")
			if n, err := strconv.ParseInt(value, 10, 64); err == nil && !yield(key, n) {
				return
			}
		}
	}
}

// Value returns one of Values, or 0 if it is missing.
func (d Dir) Value(file, key string) int64 {
	for k, n := range d.Values(file) {
		if k == key {
			return n
		}
	}
	return 0
}

// OOMKills returns how many processes of the cgroup the OOM killer has killed, or 0 if unknown.
func (d Dir) OOMKills(v2 bool) int64 {
	if v2 {
		return d.Value("memory.events", "oom_kill")
	}
	return d.Value("memory.oom_control", "oom_kill")
}

// PIDs lists the processes in the cgroup itself, excluding its descendants. A process outside the
// caller's PID namespace appears as 0.
func (d Dir) PIDs() ([]int, error) {
	text, err := d.Read(cgroups.CgroupProcesses)
	if err != nil {
		return nil, err
	}
	var pids []int
	for field := range strings.FieldsSeq(text) {
		pid, err := strconv.Atoi(field)
		if err != nil {
			return nil, fmt.Errorf("read processes of cgroup %s: %w", d, err)
		}
		pids = append(pids, pid)
	}
	return pids, nil
}

// Add moves a process into the cgroup.
func (d Dir) Add(pid int) error { return d.Write(cgroups.CgroupProcesses, strconv.Itoa(pid)) }
