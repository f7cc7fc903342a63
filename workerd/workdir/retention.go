//go:build linux

package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/supervisor/logfile"
)

// Retention of the directories of finished applications.
const (
	maxKeptApps = 200
	maxKeptAge  = 7 * 24 * time.Hour
	// maxFailureAge is how long the logs of the last failed executor are exempt from all limits.
	maxFailureAge = 24 * time.Hour
)

// failureFile, in an application's directory, holds the ID of the last executor that failed. Its
// mtime is the time of the failure.
const failureFile = ".hearth-last-failure"

// retention limits the directories kept for finished applications.
type retention struct {
	apps   int
	age    time.Duration
	budget int64 // bytes of the whole work directory; 0 = no limit
}

// PruneStats is the result of one pruning pass. Sizes are bytes on disk, and zero without a budget.
type PruneStats struct {
	Live, Ended int64 // remaining usage of running and finished applications
	Removed     int   // application directories
	Freed       int64
}

// RecordFailure marks ref as its application's last failure, which protects its logs from pruning
// for a day. It does nothing if the application has no directory.
func (w *Dir) RecordFailure(ref model.ExecutorRef) error {
	if _, err := RefPath(ref); err != nil {
		return err
	}
	name := filepath.Join(string(ref.App), failureFile)
	data, err := statefile.Marshal(ref.Executor)
	if err != nil {
		return fmt.Errorf("record failure of %s: %w", ref, err)
	}
	if err := w.root().WriteFile(name+".new", data, 0o600); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return fmt.Errorf("record failure of %s: %w", ref, err)
	}
	if err := w.root().Rename(name+".new", name); err != nil {
		return fmt.Errorf("record failure of %s: %w", ref, err)
	}
	return nil
}

// ProtectedExecutor returns the executor whose logs are protected by RecordFailure. If the record
// is corrupt, it returns the newest executor.
func (w *Dir) ProtectedExecutor(app string, now time.Time) (executor string, ok bool) {
	info, err := w.root().Lstat(filepath.Join(app, failureFile))
	if err != nil || !info.Mode().IsRegular() {
		return "", false
	}
	if age := now.Sub(info.ModTime()); age >= maxFailureAge || age <= -maxFailureAge { // a clock jump must not protect the logs forever
		return "", false
	}
	data, err := w.root().ReadFile(filepath.Join(app, failureFile))
	var id int
	if err == nil && statefile.Unmarshal(data, &id) == nil {
		return strconv.Itoa(id), true
	}
	newest, found := uint64(0), false
	for _, e := range w.names(app) {
		if n, err := strconv.ParseUint(e, 10, 31); err == nil && (!found || n >= newest) {
			newest, found = n, true
		}
	}
	return strconv.FormatUint(newest, 10), found
}

// names lists a directory, ignoring errors. It does not block if dir is a FIFO.
func (w *Dir) names(dir string) []string {
	f, err := w.root().OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	names, _ := f.Readdirnames(-1)
	return names
}

// prune removes the directories of finished applications, oldest first, until the age, count and
// size limits hold. It keeps the logs of recent failures. It skips directories that are in use,
// have no marker or still have a scratch directory, and never follows symlinks.
func (w *Dir) prune(ctx context.Context, now time.Time, keep retention, inUse func(model.AppID) bool) (PruneStats, error) {
	apps, err := w.listApps(inUse)
	if err != nil {
		return PruneStats{}, err
	}
	var finished []appDir
	for _, a := range apps {
		if _, err := w.root().Lstat(filepath.Join(a.name, scratchDir)); err == nil {
			continue // the application may still be running
		}
		finished = append(finished, a)
	}
	var k PruneStats
	sizes := make([]int64, len(finished))
	if keep.budget > 0 {
		for i, a := range finished {
			sizes[i] = w.size(ctx, a.name)
			k.Ended += sizes[i]
		}
		// The cache has its own budget. A large home directory must not displace everyone's logs.
		k.Live = max(0, w.size(ctx, ".")-w.size(ctx, ArtifactsDir)-w.size(ctx, homesDir)-k.Ended)
	}
	var errs []error
	for i := len(finished) - 1; i >= 0 && ctx.Err() == nil; i-- {
		a := finished[i]
		if i < keep.apps && now.Sub(a.used) <= keep.age && (keep.budget == 0 || k.Live+k.Ended <= keep.budget) {
			continue
		}
		whole, err := w.removeApp(a, now)
		if err != nil {
			errs = append(errs, fmt.Errorf("remove directory of %s: %w", a.name, err))
			continue
		}
		left := int64(0)
		if whole {
			k.Removed++
		} else if keep.budget > 0 {
			left = w.size(ctx, a.name)
		}
		k.Ended -= sizes[i] - left
		k.Freed += sizes[i] - left
	}
	return k, errors.Join(errs...)
}

// removeApp removes an application's directory except for protected logs, and reports whether it
// removed everything.
func (w *Dir) removeApp(a appDir, now time.Time) (whole bool, err error) {
	protected, ok := w.ProtectedExecutor(a.name, now)
	if !ok { // remove the marker last, so that pruning can resume after a crash
		if err := w.removeBut(a.name, func(name string) bool { return name == markerFile }); err != nil {
			return false, err
		}
		return true, dirtree.Remove(w.root(), a.name)
	}
	var errs []error
	for _, name := range w.names(a.name) {
		switch name {
		case markerFile, failureFile:
		case protected:
			errs = append(errs, w.removeBut(filepath.Join(a.name, name), isOutput))
		default:
			errs = append(errs, dirtree.Remove(w.root(), filepath.Join(a.name, name)))
		}
	}
	// Restore the mtime, which determines the directory's age.
	errs = append(errs, w.root().Chtimes(a.name, a.used, a.used))
	return false, errors.Join(errs...)
}

func (w *Dir) removeBut(dir string, keep func(name string) bool) error {
	w.restoreAccess(dir)
	var errs []error
	for _, name := range w.names(dir) {
		if !keep(name) {
			errs = append(errs, dirtree.Remove(w.root(), filepath.Join(dir, name)))
		}
	}
	return errors.Join(errs...)
}

// isOutput reports whether name is stdout, stderr or a file from their rotation.
func isOutput(name string) bool {
	base, part, rotated := strings.Cut(strings.TrimSuffix(name, logfile.TruncatedSuffix), ".")
	if rotated {
		if _, err := strconv.Atoi(part); err != nil {
			return false
		}
	}
	return base == "stdout" || base == "stderr"
}

// size returns the disk usage of a directory tree.
func (w *Dir) size(ctx context.Context, dir string) int64 { return dirtree.Size(ctx, w.root(), dir) }

// restoreAccess gives the owner back the permissions that a workload has removed from a directory.
func (w *Dir) restoreAccess(dir string) {
	if info, err := w.root().Lstat(dir); err == nil && info.IsDir() && info.Mode()&0o700 != 0o700 {
		_ = w.root().Chmod(dir, info.Mode()|0o700) // the caller's next step reports the error
	}
}

// reclaim frees space until enough returns true. It removes the files of terminated executors, oldest
// application first, and then their logs too, except those protected by RecordFailure.
func (w *Dir) reclaim(ctx context.Context, now time.Time, running func(model.ExecutorRef) bool, enough func() bool) error {
	apps, err := w.listApps(func(model.AppID) bool { return false })
	for _, keepLogs := range []bool{true, false} {
		for _, a := range slices.Backward(apps) {
			protected, _ := w.ProtectedExecutor(a.name, now)
			for _, name := range w.names(a.name) {
				if enough() || ctx.Err() != nil {
					return err
				}
				ref, parseErr := model.ParseExecutorRef(a.name + "/" + name)
				switch dir := filepath.Join(a.name, name); {
				case parseErr != nil || running(ref):
				case keepLogs || name == protected:
					err = cmp.Or(err, w.removeBut(dir, isOutput))
				default:
					err = cmp.Or(err, dirtree.Remove(w.root(), dir))
				}
			}
		}
	}
	return err
}
