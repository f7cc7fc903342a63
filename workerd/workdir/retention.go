//go:build linux

package workdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// Retention of the directories of finished applications. Their number has no limit, because a parameter sweep would
// then delete its own first results.
const (
	MaxKeptAge = 7 * 24 * time.Hour
	// MinKeptAge is how long a finished application is exempt from the size limit, so that its owner can download
	// the output. Only a full volume, or a lower Retention.Age, removes it sooner.
	MinKeptAge = time.Hour
	// maxFailureAge is how long the logs of the last failed executor are exempt from all limits.
	maxFailureAge = 24 * time.Hour
)

// failureFile, in an application's directory, holds the ID of the last executor that failed. Its
// mtime is the time of the failure.
const failureFile = ".hearth-last-failure"

// Retention limits the directories kept for finished applications and terminated processes.
type Retention struct {
	Age    time.Duration
	Budget int64 // bytes of the whole work directory; 0 = no limit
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
	name := filepath.Join(string(ref.Job), failureFile)
	data, err := statefile.Marshal(ref.Executor)
	if err != nil {
		return fmt.Errorf("record failure of %s: %w", ref, err)
	}
	if err := w.Root().WriteFile(name+".new", data, 0o600); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return fmt.Errorf("record failure of %s: %w", ref, err)
	}
	if err := w.Root().Rename(name+".new", name); err != nil {
		return fmt.Errorf("record failure of %s: %w", ref, err)
	}
	return nil
}

// RecentlyFailedExecutor returns the executor that RecordFailure has named within maxFailureAge. Its logs are
// exempt from the retention limits, because its owner may still need them. If the record is corrupt,
// it returns the newest executor.
func (w *Dir) RecentlyFailedExecutor(app string, now time.Time) (executor string, ok bool) {
	info, err := w.Root().Lstat(filepath.Join(app, failureFile))
	if err != nil || !info.Mode().IsRegular() {
		return "", false
	}
	// A time far in the future comes from a clock jump, which must not keep the logs forever.
	if age := now.Sub(info.ModTime()); age >= maxFailureAge || age <= -maxFailureAge {
		return "", false
	}
	data, err := w.Root().ReadFile(filepath.Join(app, failureFile))
	var id int
	if err == nil && statefile.Unmarshal(data, &id) == nil {
		return strconv.Itoa(id), true
	}
	newest, found := uint64(0), false
	for _, e := range jobfile.Names(w.Root(), app) {
		if n, err := strconv.ParseUint(e, 10, 31); err == nil {
			newest, found = max(newest, n), true
		}
	}
	return strconv.FormatUint(newest, 10), found
}

// Usage is a number of bytes by UID.
type Usage map[int]int64

// FairShare returns the largest amount to which users can be limited so that together they have at most
// total (max-min fairness). A user below it loses nothing, however much the others have. It returns
// math.MaxInt64 if they already fit.
func (u Usage) FairShare(total int64) int64 {
	for i, amount := range slices.Sorted(maps.Values(u)) {
		if share := total / int64(len(u)-i); amount > share {
			return share
		}
		total -= amount
	}
	return math.MaxInt64
}

// measure returns the bytes of each entry of the work directory, and of each user. What belongs to no
// application counts as the worker's. The caches have their own budgets. Homes and users' /tmp have none.
func (w *Dir) measure(ctx context.Context) (entries map[string]int64, users Usage) {
	entries, users = map[string]int64{}, Usage{}
	uncounted := []string{ArtifactsDir, PythonDir, account.HomesDir, UserTempsDir, PurgedDir, dirtree.ForeignDir}
	for _, name := range jobfile.Names(w.Root(), ".") {
		if !slices.Contains(uncounted, name) {
			entries[name] = w.size(ctx, name)
			users[w.UIDOf(name)] += entries[name]
		}
	}
	return entries, users
}

// RecordExit starts the retention period of a terminated process's directory, if it has one.
func (w *Dir) RecordExit(ref model.ExecutorRef) {
	if dir, err := RefPath(ref); err == nil {
		now := time.Now()
		_ = w.Root().Chtimes(dir, now, now) // otherwise its age counts from its last new file
	}
}

// prunable is the directory of a finished application, or of one process of an active application.
type prunable struct {
	App // for a process, its own path and mtime
	uid int
	ref model.ExecutorRef // zero for an application
}

// minProcessAge is how long the directory of an active application's process is exempt from the size limit. It may
// hold a result of a job array, which the owner collects when the whole array has finished.
const minProcessAge = 24 * time.Hour

func (p prunable) isProcess() bool { return p.ref.Job != "" }

// prunables lists what Prune considers, oldest first. The processes may still be running.
func (w *Dir) prunables(now time.Time, inUse func(model.JobID) bool) (list []prunable, err error) {
	apps, err := w.Apps()
	for _, a := range slices.Backward(apps) {
		uid := w.UIDOf(a.Name)
		if !inUse(model.JobID(a.Name)) && !w.hasScratch(a.Name) {
			list = append(list, prunable{App: a, uid: uid})
			continue
		}
		failed, _ := w.RecentlyFailedExecutor(a.Name, now)
		for _, name := range jobfile.Names(w.Root(), a.Name) {
			dir := filepath.Join(a.Name, name)
			ref, err := model.ParseExecutorRef(dir)
			if err != nil || name == failed {
				continue
			}
			if info, err := w.Root().Lstat(dir); err == nil {
				list = append(list, prunable{App{dir, info.ModTime()}, uid, ref})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b prunable) int { return a.Used.Compare(b.Used) })
	return list, err
}

// Prune removes directories, oldest first, that are too old or whose owners exceed their fair share of the
// size limit: those of finished applications, and those of active applications' processes that are not
// needed. It keeps the logs of recent failures, and observes MinKeptAge. It skips directories without a marker,
// and never follows symlinks.
func (w *Dir) Prune(
	ctx context.Context, now time.Time, keep Retention,
	inUse func(model.JobID) bool, needed func(model.ExecutorRef) bool,
) (stats PruneStats, err error) {
	list, err := w.prunables(now, inUse)
	if err != nil {
		return stats, err
	}
	sizes, userBytes := map[string]int64{}, Usage{}
	if keep.Budget > 0 {
		sizes, userBytes = w.measure(ctx)
	}
	for _, size := range sizes {
		stats.Live += size
	}
	for _, p := range list {
		if !p.isProcess() {
			stats.Ended += sizes[p.Name]
		}
		// An application that exceeds the whole budget goes in any case, so it must not displace smaller ones first.
		if sizes[p.Name] > keep.Budget {
			userBytes[p.uid] -= sizes[p.Name]
		}
	}
	stats.Live -= stats.Ended
	maxUserBytes := userBytes.FairShare(keep.Budget)
	var errs []error
	for _, p := range list {
		if ctx.Err() != nil {
			break
		}
		age := now.Sub(p.Used)
		overBudget := sizes[p.Name] > keep.Budget
		overSize := overBudget || userBytes[p.uid] > maxUserBytes
		switch {
		case p.isProcess() && age <= minProcessAge:
			overSize = false
		case age.Abs() < MinKeptAge: // a time far in the future comes from a clock jump
			overSize = false
		}
		due := age > keep.Age || overSize
		var freed int64
		var err error
		switch {
		case p.isProcess():
			if due && !needed(p.ref) {
				freed, err = w.pruneProcess(ctx, p.Name, keep.Budget > 0)
				stats.Live -= freed
			}
		case due:
			var whole bool
			freed, whole, err = w.pruneApp(ctx, p.App, now, sizes[p.Name])
			stats.Ended -= freed
			if whole {
				stats.Removed++
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("remove directory of %s: %w", p.Name, err))
		}
		if !overBudget {
			userBytes[p.uid] -= freed
		}
		stats.Freed += freed
	}
	w.usage.Store(&userBytes)
	return stats, errors.Join(errs...)
}

// TimeLeft reports whether an application's processes have left more than its owner's share of keep.Budget, so that
// Prune will remove them early. If so, it returns how much longer Prune is certain to keep them, which may be zero.
// The share is based on what the other users held at the last call of Prune. It is safe for concurrent use.
func (w *Dir) TimeLeft(
	ctx context.Context, now time.Time, keep Retention, app model.JobID,
) (left time.Duration, tooLarge bool) {
	if keep.Budget == 0 {
		return 0, false
	}
	size, users := w.estimateProcessBytes(ctx, string(app)), Usage{}
	if last := w.usage.Load(); last != nil {
		maps.Copy(users, *last)
	}
	users[w.UIDOf(string(app))] = size
	if size <= users.FairShare(keep.Budget) {
		return 0, false
	}
	left = min(MinKeptAge, keep.Age)
	if w.hasScratch(string(app)) { // the application's age will count from the removal of that directory
		return left, true
	}
	info, err := w.Root().Lstat(string(app))
	if err != nil {
		return 0, true
	}
	return max(0, left-now.Sub(info.ModTime()).Abs()), true
}

// estimateProcessBytes returns the size of an application's process directories. It extrapolates from a sample, because
// a job array may have thousands.
func (w *Dir) estimateProcessBytes(ctx context.Context, app string) (bytes int64) {
	const maxSample = 32
	var count int64
	for _, name := range jobfile.Names(w.Root(), app) {
		dir := filepath.Join(app, name)
		if _, err := model.ParseExecutorRef(dir); err != nil {
			continue
		}
		count++
		if count <= maxSample {
			bytes += w.size(ctx, dir)
		}
	}
	if count > maxSample {
		return bytes / maxSample * count
	}
	return bytes
}

// pruneProcess removes a process's directory, and returns its size if measure is set.
func (w *Dir) pruneProcess(ctx context.Context, dir string, measure bool) (freed int64, err error) {
	if measure {
		freed = w.size(ctx, dir)
	}
	if err := dirtree.Remove(w.Root(), dir); err != nil {
		return 0, err
	}
	return freed, nil
}

// pruneApp is like removeApp, but also returns how much of size it has freed.
func (w *Dir) pruneApp(ctx context.Context, a App, now time.Time, size int64) (freed int64, whole bool, err error) {
	whole, err = w.removeApp(a, now)
	switch {
	case err != nil:
		return 0, false, err
	case whole || size == 0: // size is 0 without a budget, when nothing is measured
		return size, whole, nil
	}
	return size - w.size(ctx, a.Name), false, nil
}

// removeApp removes an application's directory except for the logs of its RecentlyFailedExecutor, and
// reports whether it removed everything.
func (w *Dir) removeApp(a App, now time.Time) (whole bool, err error) {
	failed, hasRecentFailure := w.RecentlyFailedExecutor(a.Name, now)
	if !hasRecentFailure { // remove the marker last, so that pruning can resume after a crash
		isMarker := func(name string) bool { return name == MarkerFile }
		if err := jobfile.RemoveBut(w.Root(), a.Name, isMarker); err != nil {
			return false, err
		}
		return true, dirtree.Remove(w.Root(), a.Name)
	}
	var errs []error
	for _, name := range jobfile.Names(w.Root(), a.Name) {
		switch name {
		case MarkerFile, failureFile:
		case failed:
			errs = append(errs, jobfile.RemoveBut(w.Root(), filepath.Join(a.Name, name), IsOutput))
		default:
			errs = append(errs, dirtree.Remove(w.Root(), filepath.Join(a.Name, name)))
		}
	}
	// Restore the mtime, which determines the directory's age.
	errs = append(errs, w.Root().Chtimes(a.Name, a.Used, a.Used))
	return false, errors.Join(errs...)
}

// size returns the disk usage of a directory tree.
func (w *Dir) size(ctx context.Context, dir string) int64 { return dirtree.Size(ctx, w.Root(), dir, 0) }
