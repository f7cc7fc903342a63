//go:build linux

package diskspace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// After a scope was walked, it rests for scopePause times as long as that took, and after a round of walks the
	// Meter rests for roundPause times as long. So walking takes at most 1 % of the time for each scope, and 10 % for
	// all. Only a scope's first walk does not wait for the Meter.
	scopePause, roundPause = 100, 9
	// maxWalk ends a walk, which then fails, and also a round. So one large tree delays the others only briefly.
	maxWalk = 10 * time.Second
	// roundWait is how long Meter.Processes waits for fresh results.
	roundWait = 250 * time.Millisecond
	// stalledAfter is how long a walk may find no file before its volume counts as hung.
	stalledAfter = 15 * time.Second
	// statfsTimeout is how long Meter.Volumes waits.
	statfsTimeout = 2 * time.Second
	// sharedFiles, as the number of an executor, stands for the files that an application's processes share.
	sharedFiles model.ExecutorID = -1
)

// errHungVolume is the error of a Meter whose volume does not respond.
var errHungVolume = errors.New("a scratch volume does not respond; check for a hung mount")

// Meter measures the scratch disk that processes use. Its methods block only briefly, also on a hung volume. Do not
// call them concurrently.
//
// It walks the files of one scope at a time. A scope is a process, or an application with sharedFiles.
type Meter struct {
	dir    *workdir.Dir
	roots  []string // the work directory and Spark's local directories
	statfs *hang.Guard
	// visit is dirtree.Visit, except in tests.
	visit func(context.Context, dirtree.Root, string, func(*unix.Stat_t)) error

	progress atomic.Int64 // when the round in flight last found a file, as the time since created
	created  time.Time

	mu        sync.Mutex
	sizes     map[model.ExecutorRef]size // by scope
	walking   bool
	nextRound time.Time
}

// size is the result of the last walk of one scope's files.
type size struct {
	bytes int64
	known bool
	err   error
	next  time.Time // earliest start of the next walk
}

// NewMeter returns a Meter for the work directory and the local directories of Spark's installations.
func NewMeter(dir *workdir.Dir, installed []*launch.Installation) *Meter {
	return &Meter{
		dir: dir, roots: append(localRootsOf(installed), dir.Path()), statfs: hang.NewGuard(statfsTimeout),
		visit: dirtree.Visit, created: time.Now(), sizes: map[model.ExecutorRef]size{},
	}
}

// Volumes returns the used space and the size of the volumes with scratch directories, like df. It counts each volume
// once, and skips directories that are missing.
func (m *Meter) Volumes() (usedMiB, totalMiB int64, err error) {
	volumes, inTime := hang.Call(m.statfs, func() map[uint64]unix.Statfs_t {
		byDevice := map[uint64]unix.Statfs_t{}
		for _, root := range m.roots {
			var st unix.Stat_t
			var volume unix.Statfs_t
			if unix.Stat(root, &st) == nil && unix.Statfs(root, &volume) == nil {
				byDevice[st.Dev] = volume
			}
		}
		return byDevice
	})
	if !inTime {
		return 0, 0, errHungVolume
	}
	for _, v := range volumes {
		usedMiB += int64((v.Blocks - v.Bfree) * uint64(v.Frsize) >> 20) //nolint:gosec // far below 2^63
		totalMiB += int64(v.Blocks * uint64(v.Frsize) >> 20)            //nolint:gosec // as above
	}
	if totalMiB == 0 {
		return 0, 0, fmt.Errorf("the volume of %s reports no size", m.dir.Path())
	}
	return usedMiB, totalMiB, nil
}

// Processes returns the MiB that each running process uses: its working and temporary directories, and an equal part
// of its application's scratch and Spark local directories. It omits those that are not measured yet, or cannot be,
// which the error explains. It walks the directories that are due in the background, until ctx is canceled.
func (m *Meter) Processes(ctx context.Context, running []model.ExecutorRef) (map[model.ExecutorRef]int64, error) {
	sharers := map[model.ExecutorRef]int64{} // by scope
	for _, ref := range running {
		sharers[ref]++
		sharers[sharedBy(ref)]++
	}
	if done := m.startRound(ctx, sharers); done != nil {
		select {
		case <-done:
		case <-time.After(roundWait):
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.walking && time.Since(m.created)-time.Duration(m.progress.Load()) > stalledAfter {
		return nil, errHungVolume
	}
	var err error
	used := make(map[model.ExecutorRef]int64, len(running))
	for _, ref := range running {
		own, shared := m.sizes[ref], m.sizes[sharedBy(ref)]
		err = cmp.Or(err, own.err, shared.err)
		if own.known && shared.known {
			used[ref] = (own.bytes + shared.bytes/sharers[sharedBy(ref)] + 1<<20 - 1) >> 20
		}
	}
	return used, err
}

func sharedBy(ref model.ExecutorRef) model.ExecutorRef {
	return model.ExecutorRef{Job: ref.Job, Executor: sharedFiles}
}

// startRound forgets all but the given scopes, and starts to walk the files of those that are due. It returns a channel
// that is closed afterwards, or nil if it has started nothing.
func (m *Meter) startRound(ctx context.Context, scopes map[model.ExecutorRef]int64) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.sizes, func(scope model.ExecutorRef, _ size) bool { return scopes[scope] == 0 })
	now := time.Now()
	var due []model.ExecutorRef
	for scope := range scopes {
		last, walked := m.sizes[scope]
		rested := !now.Before(last.next) && !now.Before(m.nextRound)
		if !walked || rested {
			due = append(due, scope)
		}
	}
	if len(due) == 0 || m.walking {
		return nil
	}
	// New and small directories come first, so that they do not wait for a large one.
	slices.SortFunc(due, func(a, b model.ExecutorRef) int { return m.sizes[a].next.Compare(m.sizes[b].next) })
	m.walking = true
	m.noteProgress()
	done := make(chan struct{})
	go func() { // nothing waits for it at shutdown, because it may hang
		defer close(done)
		m.walkAll(ctx, due)
	}()
	return done
}

func (m *Meter) noteProgress() { m.progress.Store(int64(time.Since(m.created))) }

// walkAll is one round. The scopes that it does not reach stay due.
func (m *Meter) walkAll(ctx context.Context, scopes []model.ExecutorRef) {
	var busy time.Duration
	for _, scope := range scopes {
		bytes, took, err := m.walk(ctx, scope)
		busy += took
		if err != nil {
			err = fmt.Errorf("list the files of %s: %w", scope.Job, err)
		}
		m.mu.Lock()
		m.sizes[scope] = size{bytes: bytes, known: err == nil, err: err, next: time.Now().Add(scopePause * took)}
		m.mu.Unlock()
		if busy >= maxWalk {
			break
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.walking = false
	if next := time.Now().Add(roundPause * busy); next.After(m.nextRound) {
		m.nextRound = next
	}
}

// walk returns the size of a scope's files. busy is how long that took, without the waits for a hung volume, which
// would otherwise be followed by a pause of days.
func (m *Meter) walk(ctx context.Context, scope model.ExecutorRef) (bytes int64, busy time.Duration, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	m.noteProgress()
	var spent time.Duration // like busy, but each wait counts a little, so that a very slow volume ends the walk too
	add := func(st *unix.Stat_t) {
		bytes += dirtree.Bytes(st, 0)
		now := time.Since(m.created)
		step := now - time.Duration(m.progress.Swap(int64(now)))
		if step < statfsTimeout {
			busy += step
		}
		spent += min(step, statfsTimeout)
		if spent >= maxWalk {
			stop()
		}
	}
	err = m.eachTree(scope, func(root dirtree.Root, name string) error {
		return rootCause(m.visit(ctx, root, name, add))
	})
	if spent >= maxWalk {
		return 0, maxWalk, fmt.Errorf("it takes over %v; the job should keep fewer files", maxWalk)
	}
	return bytes, busy, err
}

// eachTree calls visit for each directory of a scope, and returns the first error.
func (m *Meter) eachTree(scope model.ExecutorRef, visit func(root dirtree.Root, name string) error) error {
	if scope.Executor != sharedFiles {
		temp := workdir.LaunchOf(scope.String()).TempDir()
		return cmp.Or(visit(m.dir.Root(), scope.String()), visit(m.dir.Root(), temp))
	}
	first := visit(m.dir.Root(), filepath.Join(string(scope.Job), workdir.ScratchDir))
	visitScratch := func(root dirtree.Root) error { return visit(root, workdir.ScratchDir) }
	for _, dir := range m.dir.LinkedDirs(scope.Job) {
		err := m.dir.InAppDir(dir, visitScratch)
		if err == nil {
			_, err = os.Lstat(dir) // InAppDir treats an unreadable directory as missing
		}
		if !errors.Is(err, fs.ErrNotExist) {
			first = cmp.Or(first, err)
		}
	}
	return first
}

// rootCause drops the file names from err, because other users see a worker's faults.
func rootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// localRootsOf returns the directories in the SPARK_LOCAL_DIRS of all installations, each once.
func localRootsOf(installed []*launch.Installation) (roots []string) {
	for _, in := range installed {
		roots = append(roots, in.LocalDirs()...)
	}
	slices.Sort(roots)
	return slices.Compact(roots)
}
