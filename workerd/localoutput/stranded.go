//go:build linux

package localoutput

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/proclog"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

// remoteDriverFile, in an application's directory, means that its driver is on another host. Its mtime is the
// first launch of the application here. It holds the UID, GID and groups of that launch as a JSON array, or null.
const remoteDriverFile = ".hearth-remote-driver"

// strandedTimeout bounds each search for stranded output, which delays the report of an exit.
const strandedTimeout = time.Second

// outputChecksum matches the file that Hadoop writes next to a local part of a table, of an RDD checkpoint or of a
// stream's state.
var outputChecksum = regexp.MustCompile(`^\.(part-.*|.*\.(parquet|orc|avro|delta))\.crc$`)

// Finder searches for stranded output. It is safe for concurrent use.
type Finder struct {
	dir         jobfile.Tree
	outputGuard *hang.Guard // for the paths to which executors have written
}

// NewFinder returns a Finder for the processes in a work directory.
func NewFinder(dir jobfile.Tree) *Finder {
	return &Finder{dir: dir, outputGuard: hang.NewGuard(strandedTimeout)}
}

// RecordRemoteDriver makes StrandedOutput search for the output of app. It must follow launcher.Prepare.
func (s *Finder) RecordRemoteDriver(app model.JobID, user *account.Account) error {
	var ids []int
	if user != nil {
		ids = append([]int{user.UID, user.GID}, user.Groups...)
	}
	data, _ := json.Marshal(ids) // cannot fail
	err := jobfile.WriteNew(s.dir.Root().Root, filepath.Join(string(app), remoteDriverFile), data, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// recordedAccount returns the account that RecordRemoteDriver was given. ok is false if the record is corrupt.
func (s *Finder) recordedAccount(app model.JobID) (user *account.Account, ok bool) {
	var ids []int
	data, _ := s.dir.Root().ReadFile(filepath.Join(string(app), remoteDriverFile))
	err := json.Unmarshal(data, &ids)
	if len(ids) < 2 {
		return nil, err == nil && ids == nil // null stands for the worker's own user
	}
	return &account.Account{UID: ids[0], GID: ids[1], Groups: ids[2:]}, err == nil
}

// StrandedOutput describes output that a terminated Spark executor has left where its driver cannot see it, or
// returns "". It must precede RemoveTemp. It blocks for up to twice strandedTimeout, unless the work volume hangs.
func (s *Finder) StrandedOutput(ctx context.Context, ref model.ExecutorRef) string {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return ""
	}
	record, err := s.dir.Root().Lstat(filepath.Join(string(ref.Job), remoteDriverFile))
	remoteDriver := err == nil
	temps, sandboxed := usertmp.EntryOf(s.dir.Root(), workdir.LaunchOf(ref.String()))
	if !remoteDriver && !sandboxed {
		return ""
	}
	taskDirs := diagnose.SavedOutput(proclog.Tail(s.dir, filepath.Join(rel, "stderr"), proclog.JVMTailBytes))
	dir := ""
	if i := slices.IndexFunc(taskDirs, inOwnShm); i >= 0 && sandboxed {
		dir = taskDirs[i]
	} else if remoteDriver {
		if sandboxed {
			dir = s.findOutput(ctx, temps, record.ModTime())
		}
		if user, ok := s.recordedAccount(ref.Job); ok && dir == "" {
			dir, _ = hang.Call(s.outputGuard, func() string { return firstUncommitted(user, taskDirs) })
		}
	}
	if dir == "" {
		return ""
	}
	return proclog.Sanitize(s.dir, ref, diagnose.Stranded(diagnose.OutputDir(dir))).String()
}

// inOwnShm reports whether a path is one that a sandbox shares with no driver.
func inOwnShm(path string) bool { return strings.HasPrefix(path, "/dev/shm/") }

// findOutput searches an owner's /tmp and /var/tmp for the files that Spark has written since a time, whatever the
// executor has logged. It returns their directory as the sandbox shows it, or "".
func (s *Finder) findOutput(ctx context.Context, temps string, since time.Time) (found string) {
	ctx, cancel := context.WithTimeout(ctx, strandedTimeout)
	defer cancel()
	for base, shown := range map[string]string{usertmp.Tmp: "/tmp", usertmp.VarTmp: "/var/tmp"} {
		top := filepath.Join(workdir.UserTempsDir, temps, base)
		path := dirtree.Find(ctx, s.dir.Root(), top, func(path string, st *unix.Stat_t) bool {
			if !outputChecksum.MatchString(filepath.Base(path)) || !jobfile.ChangedSince(st, since) {
				return false
			}
			return strings.Contains(path, "/_temporary/") || !s.committed(ctx, top, filepath.Dir(path))
		})
		if path != "" {
			return filepath.Join(shown, filepath.Dir(path))
		}
	}
	return ""
}

// committed reports whether dir or one of its parents has a _SUCCESS file. Another job of the user, whose driver is
// on this host, may have written such output. dir is relative to top.
func (s *Finder) committed(ctx context.Context, top, dir string) bool {
	for ; dir != "." && ctx.Err() == nil; dir = filepath.Dir(dir) {
		f, err := s.dir.Root().OpenDir(filepath.Join(top, dir))
		if err != nil {
			continue
		}
		err = unix.Fstatat(int(f.Fd()), "_SUCCESS", new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW)
		_ = f.Close()
		if err == nil {
			return true
		}
	}
	return false
}

// zfsMagic is a type of statfs(2) that package unix lacks.
const zfsMagic = 0x2fc12fc1

// firstUncommitted returns the first of taskDirs that still exists on a local file system, or "". On a shared one,
// the driver may yet commit it. The paths come from a job's log, so it looks only where user can.
func firstUncommitted(user *account.Account, taskDirs []string) string {
	local := []uint32{
		unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, zfsMagic,
		unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC,
	}
	for _, task := range taskDirs {
		f, err := user.Open(task)
		if err != nil {
			continue
		}
		var volume unix.Statfs_t
		err = unix.Fstatfs(int(f.Fd()), &volume)
		_ = f.Close()
		if err == nil && slices.Contains(local, uint32(volume.Type)) {
			return task
		}
	}
	return ""
}
