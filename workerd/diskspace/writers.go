//go:build linux

package diskspace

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
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/python"
	"github.com/hearthd/hearth/workerd/supervisor/limits"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// The cleaner waits for up to killWait for killed processes, which may be stuck in the kernel.
	killWait = 10 * time.Second
	killPoll = 20 * time.Millisecond
	// A user's directory must grow by 1/regrowthDivisor of its size before another
	// application is stopped for it.
	regrowthDivisor = 10
)

// writer is something that can be blamed for a full volume, and what it holds there in bytes or inodes. It is either
// an application (a cluster-mode driver counts as one) or a user's directory, which all of the user's applications
// can write to: a home, a /tmp or /var/tmp, or a Python environment or cache.
type writer struct {
	dir     string      // relative to the work directory
	app     model.JobID // empty for a user's directory
	uid     int
	user    string // the authenticated owner, or else the UID
	held    int64
	changed int64 // the part of held in files that have changed since gauge.baselineAt

	// Only for a home: busySince is the start of its user's oldest running application, or zero without one. recent
	// is the part of held in files that have changed since then.
	busySince time.Time
	recent    int64

	// Only for an application.
	started  time.Time
	finished bool                        // its scratch directory is removed
	running  map[model.ExecutorRef]int64 // the part of held that each running process has to itself
	pids     []int                       // of the running processes and their descendants
}

func (x *writer) isUserDir() bool { return x.app == "" }

// add counts a file.
func (x *writer) add(g *gauge, st *unix.Stat_t) {
	amount := g.weigh(st)
	x.held += amount
	if jobfile.ChangedSince(st, g.baselineAt) {
		x.changed += amount
	}
	if !x.busySince.IsZero() && jobfile.ChangedSince(st, x.busySince) {
		x.recent += amount
	}
}

// writers lists all applications and users' directories, and measures what each holds on g's volume. It walks all
// of their files, which is slow. running has the PID of each running process.
func (c *Cleaner) writers(ctx context.Context, g *gauge, running map[model.ExecutorRef]int) (list []*writer) {
	byApp := map[model.JobID]*writer{}
	users := map[int]string{} // by UID
	apps, _ := c.dir.Apps()   // the disk check reports errors
	for _, a := range apps {
		x := &writer{
			dir: a.Name, app: model.JobID(a.Name), uid: c.dir.UIDOf(a.Name),
			finished: !c.dir.Complete(a.Name), started: a.Used,
		}
		if info, err := c.dir.Root().Lstat(filepath.Join(a.Name, workdir.MarkerFile)); err == nil {
			x.started = info.ModTime()
		}
		x.user = cmp.Or(c.dir.Owner(x.app), strconv.Itoa(x.uid))
		users[x.uid] = x.user
		x.running = map[model.ExecutorRef]int64{}
		list = append(list, x)
		byApp[x.app] = x
	}

	// A deleted file takes up space for as long as a process holds it open, and no walk finds it.
	families := proc.Families(slices.Collect(maps.Values(running)), limits.GroupFinder())
	for ref, pid := range running {
		if x := byApp[ref.Job]; x != nil {
			before := x.held
			for _, st := range proc.DeletedFiles(families[pid], g.device) {
				x.add(g, &st)
			}
			x.running[ref] = x.held - before
			x.pids = append(x.pids, families[pid]...)
		}
	}

	userDir := func(dir string, uid int) *writer {
		return &writer{dir: dir, uid: uid, user: cmp.Or(users[uid], strconv.Itoa(uid))}
	}
	for _, name := range jobfile.Names(c.dir.Root(), account.HomesDir) {
		if uid, err := strconv.Atoi(name); err == nil {
			home := userDir(filepath.Join(account.HomesDir, name, "home"), uid)
			home.busySince = busySince(list, uid)
			list = append(list, home)
		}
	}
	for _, temp := range c.temps.List() {
		list = append(list, userDir(temp.Dir, temp.UID))
	}
	for _, name := range jobfile.Names(c.dir.Root(), workdir.PythonDir) {
		dir := filepath.Join(workdir.PythonDir, name)
		if info, err := c.dir.Root().Lstat(filepath.Join(dir, python.OwnersDir)); err == nil {
			list = append(list, userDir(dir, jobfile.UID(info)))
		}
	}
	for _, x := range list {
		c.measureWriter(ctx, g, x)
	}
	return list
}

// busySince returns when the oldest running application of a user started, or zero if there is none.
func busySince(writers []*writer, uid int) (since time.Time) {
	for _, x := range writers {
		if x.uid != uid || len(x.running) == 0 {
			continue
		}
		if since.IsZero() || x.started.Before(since) {
			since = x.started
		}
	}
	return since
}

// measureWriter adds the files of x on g's volume to its totals, and to those of the process that each belongs to.
func (c *Cleaner) measureWriter(ctx context.Context, g *gauge, x *writer) {
	_ = c.eachTree(g, x, func(t tree) error { // what cannot be read is not counted
		before := x.held
		_ = dirtree.Visit(ctx, t.root, t.name, func(st *unix.Stat_t) { x.add(g, st) })
		if _, ok := x.running[t.ref]; ok {
			x.running[t.ref] += x.held - before
		}
		return nil
	})
}

// tree is a directory that a job controls.
type tree struct {
	root dirtree.Root
	name string
	ref  model.ExecutorRef // zero if processes share it
}

// eachTree visits the directories of x that are on g's volume, and returns the first error. An application has a
// scratch directory, three directories for each process (working, temporary and secrets), and a scratch directory in
// each of SPARK_LOCAL_DIRS.
func (c *Cleaner) eachTree(g *gauge, x *writer, visit func(tree) error) (err error) {
	onWork := func(name string, ref model.ExecutorRef) {
		if g.roots[0] == c.dir.Path() {
			err = cmp.Or(err, visit(tree{c.dir.Root(), name, ref}))
		}
	}
	if x.isUserDir() {
		onWork(x.dir, model.ExecutorRef{})
		return err
	}
	onWork(filepath.Join(x.dir, workdir.ScratchDir), model.ExecutorRef{})
	for _, name := range jobfile.Names(c.dir.Root(), x.dir) {
		if ref, err := model.ParseExecutorRef(x.dir + "/" + name); err == nil {
			onWork(filepath.Join(x.dir, name), ref)
			onWork(workdir.LaunchOf(ref.String()).TempDir(), ref)
			onWork(workdir.LaunchOf(ref.String()).SecretsDir(), ref)
		}
	}
	for _, dir := range c.dir.LinkedDirs(x.app) {
		if slices.Contains(g.roots, filepath.Dir(dir)) {
			visitScratch := func(root dirtree.Root) error { return visit(tree{root: root, name: workdir.ScratchDir}) }
			err = cmp.Or(err, c.dir.InAppDir(dir, visitScratch))
		}
	}
	return err
}

// appThatFilled guesses which application has filled a user's directory, because files do not record their writer.
// It is the user's newest application that can have written half of what is blamable in the directory, or else simply
// the newest. The result is nil if the user has no application that can have done it.
func (g *gauge) appThatFilled(dir *writer, writers []*writer) *writer {
	// If stopping one application has freed nothing, stop another only if the directory keeps growing.
	regrowth := dir.held - g.alreadyBlamed[dir.dir]
	if regrowthDivisor*regrowth < g.blamable(dir) {
		return nil
	}
	var apps []*writer
	for _, x := range writers {
		if x.isUserDir() || x.uid != dir.uid {
			continue
		}
		// Most programs exit at their first failed write, so an application that has just exited counts too. The
		// sign of that is that some of its files have changed since the baseline.
		_, alreadyBlamed := g.alreadyBlamed[x.dir]
		justExited := x.changed != 0 && !alreadyBlamed
		if len(x.running) > 0 || justExited {
			apps = append(apps, x)
		}
	}
	if len(apps) == 0 {
		return nil
	}
	slices.SortFunc(apps, func(a, b *writer) int { return b.started.Compare(a.started) })
	for _, x := range apps {
		if len(x.pids) == 0 { // it has exited, so its I/O counters cannot rule it out
			return x
		}
		if !g.inodes && 2*proc.BytesWritten(x.pids) >= g.blamable(dir) {
			return x
		}
	}
	return apps[0]
}

// stopAndClear kills app's processes on this worker and then removes the files of culprit, which is app itself or a
// directory of app's user. New launches of app wait until it returns.
func (c *Cleaner) stopAndClear(ctx context.Context, g *gauge, culprit, app *writer, writers []*writer) error {
	reason := g.describeCulprit(culprit)
	c.log.Warn("volume is full; removing the largest writer's files and killing any processes that it has",
		"app", app.app, "uid", culprit.uid, "processes", len(app.running), "reason", reason)
	resume := c.dir.PauseLaunches(app.app)
	defer resume()
	if err := c.stop(ctx, app, reason); err != nil {
		return err
	}

	remaining := func() int64 {
		rest := &writer{dir: culprit.dir, app: culprit.app}
		c.measureWriter(ctx, g, rest)
		return rest.held
	}
	overHalfRemains := func() bool { return 2*remaining() > culprit.held }
	var err error
	switch {
	case culprit == app:
		volume, _ := datadir.SpaceOf(g.roots[0])
		isSmallLog := func(name string, st *unix.Stat_t) bool {
			return workdir.IsOutput(name) && dirtree.Bytes(st, 0) <= volume.Bytes/keptVolumeDivisor
		}
		err = c.empty(g, app, isSmallLog)
		if overHalfRemains() { // it has filled the volume with files that are named like logs
			err = errors.Join(err, c.empty(g, app, func(string, *unix.Stat_t) bool { return false }))
		}
	case filepath.Dir(culprit.dir) == workdir.PythonDir: // removed as a whole, once no process uses it
		c.python.Discard(culprit.dir)
		c.python.Evict(ctx, func() bool { return g.read().ample() })
	case usertmp.IsDir(culprit.dir):
		err = c.temps.RemoveNew(culprit.dir, app.started)
		if overHalfRemains() { // an earlier application has written most of it
			err = errors.Join(err, c.stopOthers(ctx, app, writers, reason), c.temps.Empty(culprit.dir))
		}
	default: // a home keeps its older files
		err = dirtree.RemoveCreatedSince(c.dir.Root(), culprit.dir, app.started)
	}
	if culprit != app {
		g.alreadyBlamed[app.dir] = app.held
	}
	g.recordCleared(culprit, remaining())
	return err
}

// describeCulprit returns the failure reason that the owner of a stopped application sees.
func (g *gauge) describeCulprit(x *writer) string {
	what := cmp.Or(string(x.app), "the home directory "+x.dir)
	if strings.HasPrefix(x.dir, workdir.UserTempsDir+"/") {
		what = "its user's /" + strings.ReplaceAll(filepath.Base(x.dir), "-", "/")
	}
	l := g.read()
	return fmt.Sprintf("filled the volume of %s: %s held %s of %s, and %s were free; write less, or to other storage",
		g.roots[0], what, g.format(x.held), g.format(l.total), g.format(l.free))
}

// recordCleared records that x holds only rest after the removal of its files. It lowers the earlier measurements
// of x to that, so that whatever x writes next counts as growth.
func (g *gauge) recordCleared(x *writer, rest int64) {
	g.alreadyBlamed[x.dir] = rest
	g.baseline[x.dir] = min(rest, g.baseline[x.dir])
	if g.survey.held[x.dir] > rest {
		g.survey.held[x.dir] = rest
	}
}

// stop kills all processes of an application, because they share its scratch directories, and waits for up to
// killWait for them to exit. Only the process that holds the most counts as failed.
func (c *Cleaner) stop(ctx context.Context, app *writer, reason string) error {
	blamed := model.ExecutorRef{Job: app.app, Executor: -1} // names no process, in case all have exited
	most := int64(-1)
	for ref, held := range app.running {
		if held > most {
			blamed, most = ref, held
		}
	}
	killed, err := c.apps.StopWriter(ctx, blamed, reason)
	killed = append(killed, blamed) // a launch that is building its Python environment has not started
	running := func(ref model.ExecutorRef) bool { return c.apps.Running(ctx, ref) }
	deadline := time.Now().Add(killWait)
	for err == nil && slices.ContainsFunc(killed, running) && time.Now().Before(deadline) {
		err = retry.Sleep(ctx, killPoll)
	}
	return err
}

// stopOthers stops the other running applications of app's user, before their shared /tmp is emptied. One that kept
// running could read a half-deleted Spark table there without an error, and compute a wrong result.
func (c *Cleaner) stopOthers(ctx context.Context, app *writer, writers []*writer, reason string) (err error) {
	for _, other := range writers {
		if other.app != app.app && other.user == app.user && len(other.running) > 0 {
			err = errors.Join(err, c.stop(ctx, other, reason))
		}
	}
	return err
}

// empty removes the files of x on g's volume, except those that keep accepts. Its top directories stay, with their
// owners and ACLs.
func (c *Cleaner) empty(g *gauge, x *writer, keep func(string, *unix.Stat_t) bool) error {
	return c.eachTree(g, x, func(t tree) error { return dirtree.RemoveExcept(t.root, t.name, keep) })
}
