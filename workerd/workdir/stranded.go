//go:build linux

package workdir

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
)

// remoteDriverFile, in an application's directory, means that its driver is on another host. Its mtime is the
// first launch of the application here. It holds the UID, GID and groups of that launch as a JSON array, or null.
const remoteDriverFile = ".hearth-remote-driver"

// strandedTimeout bounds each search for stranded output, which delays the report of an exit.
const strandedTimeout = time.Second

// outputChecksum matches the file that Hadoop writes next to a local part of a table, of an RDD checkpoint or of a
// stream's state.
var outputChecksum = regexp.MustCompile(`^\.(part-.*|.*\.(parquet|orc|avro|delta))\.crc$`)

// RecordRemoteDriver makes StrandedOutput search for the output of app. It must follow Prepare.
func (w *Dir) RecordRemoteDriver(app model.AppID, user *Account) error {
	var ids []int
	if user != nil {
		ids = append([]int{user.UID, user.gid}, user.groups...)
	}
	data, _ := json.Marshal(ids) // cannot fail
	err := writeNew(w.root().Root, filepath.Join(string(app), remoteDriverFile), data, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// recordedAccount returns the account that RecordRemoteDriver was given. ok is false if the record is corrupt.
func (w *Dir) recordedAccount(app model.AppID) (user *Account, ok bool) {
	var ids []int
	data, _ := w.root().ReadFile(filepath.Join(string(app), remoteDriverFile))
	err := json.Unmarshal(data, &ids)
	if len(ids) < 2 {
		return nil, err == nil && ids == nil
	}
	return &Account{UID: ids[0], gid: ids[1], groups: ids[2:]}, err == nil
}

// StrandedOutput describes output that a terminated Spark executor has left where its driver cannot see it, or
// returns "". It must precede RemoveTemp. It blocks for up to twice strandedTimeout, unless the work volume hangs.
func (w *Dir) StrandedOutput(ctx context.Context, ref model.ExecutorRef) string {
	rel, err := RefPath(ref)
	if err != nil {
		return ""
	}
	record, err := w.root().Lstat(filepath.Join(string(ref.App), remoteDriverFile))
	remote := err == nil
	temps, err := w.root().Readlink(filepath.Join(tempsDir, shortName(ref.String()), userTempLink))
	sandboxed := err == nil
	if !remote && !sandboxed {
		return ""
	}
	tasks := diagnose.SavedOutput(w.tail(filepath.Join(rel, "stderr"), jvmTailBytes))
	dir := ""
	if i := slices.IndexFunc(tasks, inOwnShm); i >= 0 && sandboxed {
		dir = tasks[i]
	} else if remote {
		if sandboxed {
			dir = w.findOutput(ctx, temps, record.ModTime())
		}
		if user, ok := w.recordedAccount(ref.App); ok && dir == "" {
			dir, _ = hang.Call(w.outputGuard, func() string { return firstUncommitted(user, tasks) })
		}
	}
	if dir == "" {
		return ""
	}
	return w.sanitize(ref, diagnose.Stranded(diagnose.OutputDir(dir))).String()
}

// inOwnShm reports whether a path is one that a sandbox shares with no driver.
func inOwnShm(path string) bool { return strings.HasPrefix(path, "/dev/shm/") }

// findOutput searches an entry of userTempsDir for Spark's files since a time, whatever the executor has logged. It
// returns their directory as the sandbox shows it, or "".
func (w *Dir) findOutput(ctx context.Context, temps string, since time.Time) (found string) {
	ctx, cancel := context.WithTimeout(ctx, strandedTimeout)
	defer cancel()
	for base, shown := range map[string]string{userTmp: "/tmp", userVarTmp: "/var/tmp"} {
		top := filepath.Join(userTempsDir, temps, base)
		path := dirtree.Find(ctx, w.root(), top, func(path string, st *unix.Stat_t) bool {
			if !outputChecksum.MatchString(filepath.Base(path)) || !changedSince(st, since) {
				return false
			}
			return strings.Contains(path, "/_temporary/") || !w.committed(ctx, top, filepath.Dir(path))
		})
		if path != "" {
			return filepath.Join(shown, filepath.Dir(path))
		}
	}
	return ""
}

// committed reports whether a driver on this host, which another of the user's jobs may have, has marked dir or one
// of its parents as complete. dir is relative to top.
func (w *Dir) committed(ctx context.Context, top, dir string) bool {
	for ; dir != "." && ctx.Err() == nil; dir = filepath.Dir(dir) {
		f, err := w.root().OpenDir(filepath.Join(top, dir))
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

// firstUncommitted returns the first of tasks that still exists on a local file system, or "". On a shared one, the
// driver may yet commit it. The paths come from a job's log, so it looks only where user can.
func firstUncommitted(user *Account, tasks []string) string {
	local := []uint32{
		unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, zfsMagic,
		unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC,
	}
	for _, task := range tasks {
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
