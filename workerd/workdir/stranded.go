//go:build linux

package workdir

import (
	"context"
	"os"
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
// first launch of the application here.
const remoteDriverFile = ".hearth-remote-driver"

// strandedTimeout bounds each search for stranded output, which delays the report of an exit.
const strandedTimeout = time.Second

// outputChecksum matches the file that Hadoop writes next to a local part of a table, of an RDD checkpoint or of a
// stream's state.
var outputChecksum = regexp.MustCompile(`^\.(part-.*|.*\.(parquet|orc|avro|delta))\.crc$`)

// RecordRemoteDriver makes StrandedOutput search for the output of app. It must follow Prepare.
func (w *Dir) RecordRemoteDriver(app model.AppID) error {
	f, err := w.root().OpenFile(filepath.Join(string(app), remoteDriverFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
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
		if dir == "" {
			dir, _ = hang.Call(w.outputGuard, func() string { return firstUncommitted(tasks) })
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
		if _, err := w.root().Lstat(filepath.Join(top, dir, "_SUCCESS")); err == nil {
			return true
		}
	}
	return false
}

// zfsMagic is a type of statfs(2) that package unix lacks.
const zfsMagic = 0x2fc12fc1

// firstUncommitted returns the first of tasks that still exists on a local file system, or "". On a shared one, the
// driver may yet commit it.
func firstUncommitted(tasks []string) string {
	local := []uint32{
		unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, zfsMagic,
		unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC,
	}
	for _, task := range tasks {
		var volume unix.Statfs_t
		if unix.Statfs(task, &volume) == nil && slices.Contains(local, uint32(volume.Type)) {
			return task
		}
	}
	return ""
}
