//go:build linux

package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/datadir"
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
	// keptVolumeShare is the part of a full volume, one hundredth, that users' terminated executors keep.
	keptVolumeShare = 100
)

// failureFile, in an application's directory, holds the ID of the last executor that failed. Its
// mtime is the time of the failure.
const failureFile = ".hearth-last-failure"

// retention limits the directories kept for finished applications and terminated processes.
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
	f, err := w.root().OpenDir(dir)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	names, _ := f.Readdirnames(-1)
	return names
}

// usage is an amount by UID.
type usage map[int]int64

// fairShare returns the largest amount to which users can be limited so that together they have at most
// total (max-min fairness). A user below it loses nothing, however much the others have.
func (u usage) fairShare(total int64) int64 {
	for i, amount := range slices.Sorted(maps.Values(u)) {
		if share := total / int64(len(u)-i); amount > share {
			return share
		}
		total -= amount
	}
	return math.MaxInt64
}

// ownerOf returns the UID under which an application has run.
func (w *Dir) ownerOf(app string) int {
	for _, name := range w.names(app) {
		if _, err := strconv.Atoi(name); err != nil {
			continue
		}
		if info, err := w.root().Lstat(filepath.Join(app, name)); err == nil && owner(info) != os.Geteuid() {
			return owner(info)
		}
	}
	return os.Geteuid()
}

// measure returns the bytes of each entry of the work directory, and of each user. What belongs to no
// application counts as the worker's. The caches have their own budgets. Homes and users' /tmp have none.
func (w *Dir) measure(ctx context.Context) (entries map[string]int64, users usage) {
	entries, users = map[string]int64{}, usage{}
	for _, name := range w.names(".") {
		if !slices.Contains([]string{ArtifactsDir, pythonDir, homesDir, userTempsDir, purgedDir, dirtree.ForeignDir}, name) {
			entries[name] = w.size(ctx, name)
			users[w.ownerOf(name)] += entries[name]
		}
	}
	return entries, users
}

// RecordExit starts the retention period of a terminated process's directory, if it has one.
func (w *Dir) RecordExit(ref model.ExecutorRef) {
	if dir, err := RefPath(ref); err == nil {
		now := time.Now()
		_ = w.root().Chtimes(dir, now, now) // otherwise its age counts from its last new file
	}
}

// prunable is the directory of a finished application, or of one process of an active application.
type prunable struct {
	appDir // for a process, its own path and mtime
	uid    int
	ref    model.ExecutorRef // zero for an application
}

// minProcessAge protects the processes of an active application from the size limit. Their directories may hold the
// results of a job array, which its owner collects when it has finished.
const minProcessAge = 24 * time.Hour

func (p prunable) isProcess() bool { return p.ref.App != "" }

// prunables lists what prune considers, oldest first. The processes may still be running.
func (w *Dir) prunables(now time.Time, inUse func(model.AppID) bool) (list []prunable, err error) {
	apps, err := w.listApps()
	for _, a := range slices.Backward(apps) {
		uid := w.ownerOf(a.name)
		if !inUse(model.AppID(a.name)) && !w.hasScratch(a.name) {
			list = append(list, prunable{appDir: a, uid: uid})
			continue
		}
		protected, _ := w.ProtectedExecutor(a.name, now)
		for _, name := range w.names(a.name) {
			dir := filepath.Join(a.name, name)
			ref, err := model.ParseExecutorRef(dir)
			if err != nil || name == protected {
				continue
			}
			if info, err := w.root().Lstat(dir); err == nil {
				list = append(list, prunable{appDir{dir, info.ModTime()}, uid, ref})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b prunable) int { return a.used.Compare(b.used) })
	return list, err
}

// hasScratch reports whether an application may still be running, although it has no process here.
func (w *Dir) hasScratch(app string) bool {
	_, err := w.root().Lstat(filepath.Join(app, scratchDir))
	return err == nil
}

// prune removes directories, oldest first, that are too old or whose owners exceed their fair share of the
// size limit: those of finished applications, and those of active applications' processes that are not
// needed. The count limit applies only to applications. It keeps the logs of recent failures. It skips
// directories without a marker, and never follows symlinks.
func (w *Dir) prune(
	ctx context.Context, now time.Time, keep retention, inUse func(model.AppID) bool, needed func(model.ExecutorRef) bool,
) (k PruneStats, err error) {
	list, err := w.prunables(now, inUse)
	if err != nil {
		return k, err
	}
	sizes, bytes, counts := map[string]int64{}, usage{}, usage{}
	if keep.budget > 0 {
		sizes, bytes = w.measure(ctx)
	}
	for _, size := range sizes {
		k.Live += size
	}
	for _, p := range list {
		if !p.isProcess() {
			counts[p.uid]++
			k.Ended += sizes[p.name]
		}
	}
	k.Live -= k.Ended
	maxBytes, maxCount := bytes.fairShare(keep.budget), max(1, counts.fairShare(int64(keep.apps)))
	var errs []error
	for _, p := range list {
		if ctx.Err() != nil {
			break
		}
		age := now.Sub(p.used)
		mayYield := !p.isProcess() || age > minProcessAge
		due := age > keep.age || (mayYield && bytes[p.uid] > maxBytes)
		var freed int64
		var err error
		switch {
		case p.isProcess() && due && !needed(p.ref):
			freed, err = w.pruneProcess(ctx, p.name, keep.budget > 0)
			k.Live -= freed
		case !p.isProcess() && (due || counts[p.uid] > maxCount):
			counts[p.uid]--
			var whole bool
			freed, whole, err = w.pruneApp(ctx, p.appDir, now, sizes[p.name])
			k.Ended -= freed
			if whole {
				k.Removed++
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("remove directory of %s: %w", p.name, err))
		}
		bytes[p.uid] -= freed
		k.Freed += freed
	}
	return k, errors.Join(errs...)
}

// pruneProcess removes a process's directory, and returns its size if measure is set.
func (w *Dir) pruneProcess(ctx context.Context, dir string, measure bool) (freed int64, err error) {
	if measure {
		freed = w.size(ctx, dir)
	}
	if err := dirtree.Remove(w.root(), dir); err != nil {
		return 0, err
	}
	return freed, nil
}

// pruneApp is like removeApp, but also returns how much of size it has freed.
func (w *Dir) pruneApp(ctx context.Context, a appDir, now time.Time, size int64) (freed int64, whole bool, err error) {
	whole, err = w.removeApp(a, now)
	switch {
	case err != nil:
		return 0, false, err
	case whole || size == 0:
		return size, whole, nil
	}
	return size - w.size(ctx, a.name), false, nil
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

// isOutput reports whether name is the event log, stdout, stderr or a file from their rotation.
func isOutput(name string) bool {
	base, part, rotated := strings.Cut(strings.TrimSuffix(name, logfile.MarkSuffix), ".")
	if rotated {
		if _, err := strconv.Atoi(part); err != nil {
			return false
		}
	}
	return base == "stdout" || base == "stderr" || name == model.EventLogDir
}

// size returns the disk usage of a directory tree.
func (w *Dir) size(ctx context.Context, dir string) int64 { return dirtree.Size(ctx, w.root(), dir, 0) }

// restoreAccess gives the owner back the permissions that a workload has removed from a directory.
func (w *Dir) restoreAccess(dir string) {
	if info, err := w.root().Lstat(dir); err == nil && info.IsDir() && info.Mode()&0o700 != 0o700 {
		_ = w.root().Chmod(dir, info.Mode()|0o700) // the caller's next step reports the error
	}
}

// leftover is the directory of a terminated executor, a stagedDir, which the next launch fills again, or the /tmp
// of an owner without processes.
type leftover struct {
	dir       string
	uid       int
	bytes     int64
	protected bool // see RecordFailure
	temp      bool // the directory itself must stay, because a launch may be about to mount it
}

// leftovers lists them without sizes, oldest application first. Each /tmp follows, because its owner may return to it.
func (w *Dir) leftovers(now time.Time, running func(model.ExecutorRef) bool) (list []*leftover, err error) {
	apps, err := w.listApps()
	for _, a := range slices.Backward(apps) {
		protected, _ := w.ProtectedExecutor(a.name, now)
		uid := w.ownerOf(a.name)
		for _, name := range w.names(a.name) {
			if ref, err := model.ParseExecutorRef(a.name + "/" + name); err == nil && !running(ref) || name == stagedDir {
				list = append(list, &leftover{dir: filepath.Join(a.name, name), uid: uid, protected: name == protected})
			}
		}
	}
	for _, temp := range w.listUserTemps() {
		if !temp.inUse {
			list = append(list, &leftover{dir: temp.dir, uid: temp.uid, temp: true})
		}
	}
	return list, err
}

// reclaim frees space until enough returns true. It removes the files of terminated executors, oldest
// application first, and unless keepLogs is set, the logs that RecordFailure does not protect. Accounts other
// than the worker's keep their fair share of keptVolumeShare. Otherwise one user could erase all logs by
// filling the volume.
func (w *Dir) reclaim(
	ctx context.Context, now time.Time, volume datadir.Space, keepLogs bool, running func(model.ExecutorRef) bool, enough func() bool,
) error {
	var inodeBytes int64
	if volume.Inodes > 0 { // the volume may be out of those
		inodeBytes = volume.Bytes / volume.Inodes
	}
	users := usage{}
	measure := func(l *leftover) {
		if l.uid != os.Geteuid() {
			before := l.bytes
			l.bytes = dirtree.Size(ctx, w.root(), l.dir, inodeBytes)
			users[l.uid] += l.bytes - before
		}
	}
	list, err := w.leftovers(now, running)
	for _, l := range list {
		measure(l)
	}
	kept := users.fairShare(volume.Bytes / keptVolumeShare)
	for _, l := range list {
		switch bytes, measured := users[l.uid]; {
		case enough() || ctx.Err() != nil:
			return err
		case measured && bytes <= kept:
			continue
		case l.temp:
			err = cmp.Or(err, w.emptyIdleUserTemp(l.dir))
		case keepLogs || l.protected:
			err = cmp.Or(err, w.removeBut(l.dir, isOutput))
		default:
			err = cmp.Or(err, dirtree.Remove(w.root(), l.dir))
		}
		measure(l)
	}
	return err
}
