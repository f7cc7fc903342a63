//go:build linux

package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
)

// An eviction waits this long for killed processes, which may be stuck in the kernel.
const (
	evictionWait = 10 * time.Second
	evictionPoll = 20 * time.Millisecond
)

// writer is an application, a driver or a home directory, and what it holds on one volume. An owner's /tmp
// and an entry of pythonDir count as homes, because the owner can write to them.
type writer struct {
	dir     string      // relative to the work directory
	app     model.AppID // empty for a home
	uid     int
	user    string // the authenticated owner, or else the UID
	held    int64
	changed int64 // the part of held that has changed since the gauge's mark
	// For a home, recent is the part of held that has changed since busySince. That is the start of its user's oldest
	// running application, or zero without one.
	recent    int64
	busySince time.Time

	started  time.Time
	finished bool                        // its scratch directory is removed
	running  map[model.ExecutorRef]int64 // the part of held that each running process has to itself
	pids     []int
}

// add counts a file.
func (x *writer) add(g *gauge, st *unix.Stat_t) {
	x.held += g.weigh(st)
	if changedSince(st, g.mark) {
		x.changed += g.weigh(st)
	}
	if !x.busySince.IsZero() && changedSince(st, x.busySince) {
		x.recent += g.weigh(st)
	}
}

// changedSince uses the ctime, which a process cannot set.
func changedSince(st *unix.Stat_t, t time.Time) bool { return !time.Unix(st.Ctim.Unix()).Before(t) }

// writers measures all directories that the worker has handed out on g's volume. running holds the PID of
// each running process.
func (w *Dir) writers(ctx context.Context, g *gauge, running map[model.ExecutorRef]int) (list []*writer) {
	byApp := map[model.AppID]*writer{}
	users := map[int]string{}
	apps, _ := w.listApps() // the disk check reports errors
	for _, a := range apps {
		x := &writer{dir: a.name, app: model.AppID(a.name), uid: w.ownerOf(a.name), finished: !w.complete(a.name), started: a.used}
		if info, err := w.root().Lstat(filepath.Join(a.name, markerFile)); err == nil {
			x.started = info.ModTime()
		}
		x.user = cmp.Or(w.Owner(x.app), strconv.Itoa(x.uid))
		users[x.uid] = x.user
		x.running = map[model.ExecutorRef]int64{}
		list, byApp[x.app] = append(list, x), x
	}
	families := proc.Families(slices.Collect(maps.Values(running)), limits.GroupFinder())
	for ref, pid := range running {
		if x := byApp[ref.App]; x != nil {
			before := x.held
			for _, st := range proc.DeletedFiles(families[pid], g.device) {
				x.add(g, &st)
			}
			x.running[ref], x.pids = x.held-before, append(x.pids, families[pid]...)
		}
	}
	for _, name := range w.names(homesDir) {
		if uid, err := strconv.Atoi(name); err == nil {
			dir := filepath.Join(homesDir, name, "home")
			list = append(list, &writer{dir: dir, uid: uid, user: cmp.Or(users[uid], name), busySince: busySince(list, uid)})
		}
	}
	for _, temp := range w.listUserTemps() {
		list = append(list, &writer{dir: temp.dir, uid: temp.uid, user: cmp.Or(users[temp.uid], strconv.Itoa(temp.uid))})
	}
	for _, name := range w.names(pythonDir) {
		dir := filepath.Join(pythonDir, name)
		if info, err := w.root().Lstat(filepath.Join(dir, ownersDir)); err == nil {
			list = append(list, &writer{dir: dir, uid: owner(info), user: cmp.Or(users[owner(info)], strconv.Itoa(owner(info)))})
		}
	}
	for _, x := range list {
		w.measureWriter(ctx, g, x)
	}
	return list
}

// busySince returns when the oldest running application of a user started, or zero if there is none.
func busySince(writers []*writer, uid int) (since time.Time) {
	for _, x := range writers {
		runs := x.uid == uid && len(x.running) > 0
		if runs && (since.IsZero() || x.started.Before(since)) {
			since = x.started
		}
	}
	return since
}

func (w *Dir) measureWriter(ctx context.Context, g *gauge, x *writer) {
	_ = w.eachTree(g, x, func(t tree) error { // what cannot be read is not counted
		before := x.held
		dirtree.Visit(ctx, t.root, t.name, func(st *unix.Stat_t) { x.add(g, st) })
		if _, ok := x.running[t.ref]; ok {
			x.running[t.ref] += x.held - before
		}
		return nil
	})
}

// tree is a directory that a workload controls.
type tree struct {
	root dirtree.Root
	name string
	ref  model.ExecutorRef // zero if processes share it
}

// eachTree visits the directories of x that are on g's volume.
func (w *Dir) eachTree(g *gauge, x *writer, visit func(tree) error) (err error) {
	onWork := func(name string, ref model.ExecutorRef) {
		if g.roots[0] == w.path {
			err = cmp.Or(err, visit(tree{w.root(), name, ref}))
		}
	}
	if x.app == "" {
		onWork(x.dir, model.ExecutorRef{})
		return err
	}
	onWork(filepath.Join(x.dir, scratchDir), model.ExecutorRef{})
	for _, name := range w.names(x.dir) {
		if ref, err := model.ParseExecutorRef(x.dir + "/" + name); err == nil {
			onWork(filepath.Join(x.dir, name), ref)
			onWork(filepath.Join(tempsDir, shortName(ref.String())), ref)
			onWork(secretsDir(LaunchOf(ref.String())), ref)
		}
	}
	for _, dir := range w.linkedDirs(x.app) {
		if slices.Contains(g.roots, filepath.Dir(dir)) {
			visitScratch := func(root dirtree.Root) error { return visit(tree{root: root, name: scratchDir}) }
			err = cmp.Or(err, w.inAppDir(dir, visitScratch))
		}
	}
	return err
}

// homeWriter guesses which application has filled a home, because files do not record that. It is the user's
// newest one that may have written enough. The result is nil if there is none, or if the home has hardly
// grown since its last eviction.
func homeWriter(g *gauge, home *writer, writers []*writer) *writer {
	apps := slices.DeleteFunc(slices.Clone(writers), func(x *writer) bool {
		_, evicted := g.evicted[x.dir]
		return x.app == "" || x.uid != home.uid || len(x.running) == 0 && (x.changed == 0 || evicted)
	})
	if len(apps) == 0 || regrowthShare*(home.held-g.evicted[home.dir]) < g.size(home) {
		return nil
	}
	slices.SortFunc(apps, func(a, b *writer) int { return b.started.Compare(a.started) })
	return apps[max(0, slices.IndexFunc(apps, func(x *writer) bool {
		return len(x.pids) == 0 || !g.inodes && 2*proc.BytesWritten(x.pids) >= g.size(home)
	}))]
}

// evict stops app and frees the space of x, which is app itself or its user's home.
func (c *Cleaner) evict(ctx context.Context, g *gauge, x, app *writer, writers []*writer) error {
	l, what := g.read(), cmp.Or(string(x.app), "the home directory "+x.dir)
	if strings.HasPrefix(x.dir, userTempsDir+"/") {
		what = "its user's /" + strings.ReplaceAll(filepath.Base(x.dir), "-", "/")
	}
	reason := fmt.Sprintf("filled the volume of %s: %s held %s of %s, and %s were free; write less, or to other storage",
		g.roots[0], what, g.format(x.held), g.format(l.total), g.format(l.free))
	c.log.Warn("stopping the largest writer and removing its files", "app", app.app, "uid", x.uid, "reason", reason)
	done := make(chan struct{})
	c.dir.evictions.Store(app.app, done)
	defer close(done)
	defer c.dir.evictions.Delete(app.app)
	if err := c.stop(ctx, app, reason); err != nil {
		return err
	}
	remaining := func() int64 {
		rest := &writer{dir: x.dir, app: x.app}
		c.dir.measureWriter(ctx, g, rest)
		return rest.held
	}
	if x != app {
		var err error
		switch {
		case filepath.Dir(x.dir) == pythonDir: // it goes as a whole, once it is unused
			c.dir.discardPython(x.dir)
			c.evictPython(ctx, func() bool { return g.read().ample() })
		case isUserTemp(x.dir):
			err = c.dir.removeNewTemps(x.dir, app.started)
			if 2*remaining() > x.held {
				err = errors.Join(err, c.stopOthers(ctx, app, writers, reason), c.dir.emptyUserTemp(x.dir))
			}
		default:
			err = dirtree.RemoveCreatedSince(c.dir.root(), x.dir, app.started)
		}
		g.evicted[app.dir] = app.held
		g.setEvicted(x, remaining())
		return err
	}
	volume, _ := datadir.SpaceOf(g.roots[0])
	err := c.dir.empty(g, x, func(name string, st *unix.Stat_t) bool {
		return isOutput(name) && dirtree.Bytes(st, 0) <= volume.Bytes/keptVolumeShare
	})
	if 2*remaining() > x.held {
		err = errors.Join(err, c.dir.empty(g, x, func(string, *unix.Stat_t) bool { return false }))
	}
	g.setEvicted(x, remaining())
	return err
}

// setEvicted records what remains of x, so that all of its later growth counts.
func (g *gauge) setEvicted(x *writer, rest int64) {
	g.evicted[x.dir], g.baseline[x.dir] = rest, min(rest, g.baseline[x.dir])
	if g.survey.held[x.dir] > rest {
		g.survey.held[x.dir] = rest
	}
}

// stop kills all processes of an application, because they share its scratch directories, and waits for them.
func (c *Cleaner) stop(ctx context.Context, app *writer, reason string) error {
	blamed, most := model.ExecutorRef{App: app.app, Executor: -1}, int64(-1)
	for ref, held := range app.running {
		if held > most {
			blamed, most = ref, held
		}
	}
	killed, err := c.apps.StopWriter(ctx, blamed, reason)
	killed = append(killed, blamed) // a launch that is building its Python environment has not started
	running := func(ref model.ExecutorRef) bool { return c.apps.Running(ctx, ref) }
	for began := time.Now(); err == nil && slices.ContainsFunc(killed, running) && time.Since(began) < evictionWait; {
		err = retry.Sleep(ctx, evictionPoll)
	}
	return err
}

// stopOthers stops the other running applications of app's user. They share its /tmp, and could take what remains
// of a table there for all of it.
func (c *Cleaner) stopOthers(ctx context.Context, app *writer, writers []*writer, reason string) (err error) {
	for _, other := range writers {
		if other.app != app.app && other.user == app.user && len(other.running) > 0 {
			err = errors.Join(err, c.stop(ctx, other, reason))
		}
	}
	return err
}

// empty removes the files of x on g's volume. Its top directories stay, with their owners and ACLs.
func (w *Dir) empty(g *gauge, x *writer, keep func(string, *unix.Stat_t) bool) error {
	return w.eachTree(g, x, func(t tree) error { return dirtree.RemoveExcept(t.root, t.name, keep) })
}
