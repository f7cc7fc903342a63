//go:build linux

package diskspace

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/usertmp"
)

// This file decides whose application is stopped when a volume is full. DESIGN.md states the rules,
// each with an example.
//
// The decision needs to know who has written how much recently. Walking all directories is expensive, so the cleaner
// polls only statfs, and walks at three points:
//
//	free space              the cleaner
//	ample (2 GiB or more)   restarts the baseline; walks if free space has changed by an eighth (a survey)
//	between the two         walks once, to estimate what each writer held when space was last ample (the baseline)
//	low (below 1 GiB)       walks again; what a writer holds beyond its baseline is what it has written

const (
	volumePollInterval = time.Second
	// The minimum free space is a twentieth of a volume, up to these amounts. They exceed those of a disk fault, so
	// that a writer is usually stopped before its neighbors' writes fail.
	lowDivisor = 20
	lowBytes   = 1 << 30
	lowInodes  = 1 << 14
	// Free space must change by 1/surveyDivisor before the next survey.
	surveyDivisor = 8
	// pauseFactor makes the cleaner pause ten times as long as a walk of all directories has taken.
	pauseFactor = 10
)

// gauge follows the bytes or the inodes of one volume. All of its amounts are in that unit.
type gauge struct {
	gaugeID
	roots []string // the work directory, if it is on the volume, and then those in SPARK_LOCAL_DIRS

	// Growth is counted from baselineAt, the last poll at which free space was ample or recovering. baselineFree
	// was free then. Both are zero if space has been low since the worker started.
	baselineAt   time.Time
	baselineFree int64
	// baseline estimates what each writer held at baselineAt, by writer.dir. It is nil until setBaseline.
	baseline map[string]int64
	// alreadyBlamed has the writers that were stopped or cleared since baselineAt, and what each held afterwards.
	alreadyBlamed map[string]int64
	nextRelief    time.Time // earliest start of the next call of relieve
	survey        survey
}

// survey is the last measurement of all writers before space ran short. It matters if the volume fills within one
// poll: file times then tell which files have changed, but not by how much they have grown.
type survey struct {
	held map[string]int64 // by writer.dir
	free int64
	next time.Time // earliest start of the next survey
}

// due reports whether free space has changed so much that the survey is outdated.
func (s survey) due(free int64) bool {
	change := max(free-s.free, s.free-free)
	return change > s.free/surveyDivisor && !time.Now().Before(s.next)
}

type gaugeID struct {
	device uint64
	inodes bool // countInodes or countBytes
}

// The units of a gauge.
const (
	countBytes  = false
	countInodes = true
)

// level is the reading of a gauge. All amounts are 0 if the file system does not report them.
type level struct{ total, free, minimum int64 }

func (l level) low() bool   { return l.free < l.minimum }
func (l level) ample() bool { return l.free >= 2*l.minimum }

// full reports whether the cleaner must free space. During a disk fault it must reach twice the minimum, because
// the fault would not clear with less.
func (l level) full(diskFault bool) bool {
	if diskFault {
		return !l.ample()
	}
	return l.low()
}

func levelOf(s datadir.Space, inodes bool) level {
	if inodes {
		return level{total: s.Inodes, free: s.FreeInodes, minimum: min(lowInodes, s.Inodes/lowDivisor)}
	}
	return level{total: s.Bytes, free: s.FreeBytes, minimum: min(lowBytes, s.Bytes/lowDivisor)}
}

// Low reports whether the work volume is so full that the Cleaner looks for a writer to stop.
func Low(w jobfile.Tree) bool {
	s, _ := datadir.SpaceOf(w.Path()) // the disk check reports errors
	return levelOf(s, countBytes).low() || levelOf(s, countInodes).low()
}

func (g *gauge) read() level {
	s, _ := datadir.SpaceOf(g.roots[0]) // the disk check reports errors
	return levelOf(s, g.inodes)
}

func (g *gauge) weigh(st *unix.Stat_t) int64 {
	if g.inodes {
		return 1
	}
	return dirtree.Bytes(st, 0)
}

func (g *gauge) format(amount int64) string {
	if g.inodes {
		return fmt.Sprintf("%d inodes", amount)
	}
	return fmt.Sprintf("%d MiB", amount>>20)
}

// growth returns how much more of the volume is used than at the baseline, by anyone. Without a baseline, all that
// is used counts.
func (g *gauge) growth(l level) int64 { return cmp.Or(g.baselineFree, l.total) - l.free }

// restartBaseline makes growth count from now.
func (g *gauge) restartBaseline(l level) {
	g.baselineAt = time.Now().Add(-jobfile.CtimeLag)
	g.baselineFree = l.free
	g.baseline = nil
	clear(g.alreadyBlamed)
}

// setBaseline estimates what each writer held at baselineAt, unless there is an estimate already. Files that have
// changed since then count as new, but a writer cannot have grown by more than the whole volume has (growth), or by
// more than it has since the last survey. So a job that appends a line to a 70 GiB file has not written 70 GiB.
func (g *gauge) setBaseline(writers []*writer, growth int64) {
	if g.baseline != nil {
		return
	}
	g.baseline = map[string]int64{}
	startedFull := g.baselineAt.IsZero()
	for _, x := range writers {
		if startedFull && x.isUserDir() { // its files may be years old
			g.baseline[x.dir] = x.held
			continue
		}
		sinceSurvey := x.held - g.survey.held[x.dir]
		written := max(0, min(x.changed, growth, sinceSurvey))
		g.baseline[x.dir] = x.held - written
	}
}

// written returns by how much x has grown since the baseline.
func (g *gauge) written(x *writer) int64 { return max(0, x.held-g.baseline[x.dir]) }

// blamable returns the amount for which x can be blamed. That is all of an application or a /tmp. A home or a Python
// environment is meant to keep files, so only its new ones count.
func (g *gauge) blamable(x *writer) int64 {
	if x.app != "" || usertmp.IsDir(x.dir) {
		return x.held
	}
	return max(g.written(x), x.recent)
}

// culprit returns the writer to blame for a full volume of the given size, whose usage has risen by growth. It
// returns nil if the writers account for less than two thirds of that, because stopping one would not help.
func (g *gauge) culprit(writers []*writer, growth, volume int64) *writer {
	var written int64
	for _, x := range writers {
		written += g.written(x)
	}
	if growth <= 0 || 3*written < 2*growth {
		return nil
	}
	return g.writerToBlame(writers, g.userToBlame(writers, volume))
}

// userToBlame returns the user who holds the most of the volume. It passes over users who are both small and idle,
// because stopping one of them would only delay stopping the user who is writing. writers must not be empty.
func (g *gauge) userToBlame(writers []*writer, volume int64) string {
	holds := map[string]int64{}
	wrote := map[string]int64{}
	var mostWritten int64
	for _, x := range writers {
		holds[x.user] += g.blamable(x)
		wrote[x.user] += g.written(x)
		mostWritten = max(mostWritten, wrote[x.user])
	}
	suspects := slices.DeleteFunc(slices.Clone(writers), func(x *writer) bool {
		small := 3*holds[x.user] <= volume
		idle := 4*wrote[x.user] < mostWritten
		return small && idle
	})
	return slices.MaxFunc(suspects, func(a, b *writer) int { return cmp.Compare(holds[a.user], holds[b.user]) }).user
}

// writerToBlame returns the writer of user that has grown the most, among those that are at least half as large as
// the user's largest. The larger one wins a tie. The user must have a writer.
func (g *gauge) writerToBlame(writers []*writer, user string) *writer {
	bySize := func(a, b *writer) int { return cmp.Compare(g.blamable(a), g.blamable(b)) }
	byGrowth := func(a, b *writer) int { return cmp.Or(cmp.Compare(g.written(a), g.written(b)), bySize(a, b)) }

	own := slices.DeleteFunc(slices.Clone(writers), func(x *writer) bool { return x.user != user })
	largest := g.blamable(slices.MaxFunc(own, bySize))
	large := slices.DeleteFunc(own, func(x *writer) bool { return 2*g.blamable(x) < largest })
	return slices.MaxFunc(large, byGrowth)
}

// Values for the fault parameter of checkVolumes.
const (
	routinePoll = false
	afterFault  = true
)

// checkVolumes polls the bytes and the inodes of each volume that holds the work directory or one of Spark's local
// directories, and frees space on those that are full. fault means that the worker has a disk fault, or that a
// process has just failed on a full work volume; see level.full.
func (c *Cleaner) checkVolumes(ctx context.Context, fault bool) {
	volumes := map[uint64][]string{}
	for _, root := range slices.Concat([]string{c.dir.Path()}, c.localRoots) {
		var st unix.Stat_t
		if c.dir.OnLocalRoot(root, func() error {
			return errors.Join(unix.Stat(root, &st), unix.Statfs(root, new(unix.Statfs_t))) // stat may be cached
		}) == nil {
			volumes[st.Dev] = append(volumes[st.Dev], root)
		}
	}
	for device, roots := range volumes {
		for _, id := range []gaugeID{{device, countBytes}, {device, countInodes}} {
			if c.gauges[id] == nil {
				c.gauges[id] = &gauge{gaugeID: id, alreadyBlamed: map[string]int64{}}
			}
			c.gauges[id].roots = roots
			isWorkVolume := roots[0] == c.dir.Path()
			c.checkGauge(ctx, c.gauges[id], fault && isWorkVolume)
		}
	}
}

// checkGauge is one poll of one gauge. Depending on the free space it restarts the baseline, estimates what the
// writers held at the baseline, or frees space.
func (c *Cleaner) checkGauge(ctx context.Context, g *gauge, fault bool) {
	began := time.Now()
	l := g.read()
	full := l.full(fault)
	recovering := !full && l.free > g.baselineFree
	switch {
	case l.ample() || recovering:
		g.restartBaseline(l)
		if g.survey.due(l.free) {
			c.survey(ctx, g)
		}
	case !full && g.baseline == nil: // space has just begun to run short
		g.setBaseline(c.writers(ctx, g, c.apps.Processes(ctx)), g.growth(g.read()))
	case full && !began.Before(g.nextRelief):
		stillFull := func() bool { return g.read().full(fault) }
		stopped, err := c.relieve(ctx, g, stillFull)
		// The volume may stay full for days, so limit the share of time spent on attempts that do not help.
		pause := pauseFactor * time.Since(began)
		if err != nil && ctx.Err() == nil {
			c.log.Warn("failed to reclaim space", "dir", g.roots[0], "err", err)
			g.nextRelief = time.Now().Add(max(pause, minPruneInterval))
		} else if !stopped && stillFull() {
			g.nextRelief = time.Now().Add(pause)
		}
	}
}

// survey measures what each writer holds while the volume has enough space. It discards the result if space has run
// short during the walk, because the sizes would then include the growth that the cleaner has to attribute.
func (c *Cleaner) survey(ctx context.Context, g *gauge) {
	began := time.Now()
	held := map[string]int64{}
	for _, x := range c.writers(ctx, g, c.apps.Processes(ctx)) {
		held[x.dir] = x.held
	}
	g.survey.next = time.Now().Add(pauseFactor * time.Since(began))
	if l := g.read(); l.ample() || l.free >= g.baselineFree {
		g.survey.held, g.survey.free = held, l.free
		g.restartBaseline(l)
	}
}

// relieve frees space on a full volume, in the order of least harm, and reports whether it has stopped an
// application. It returns as soon as full reports false.
//
//  1. It removes files that no process needs, but keeps logs.
//  2. It removes the logs of terminated processes, if finished applications hold more than the culprit.
//  3. It stops the culprit and removes its files.
//
// Without a culprit it stops nothing, and removes only as many logs as it takes to clear a disk fault.
func (c *Cleaner) relieve(ctx context.Context, g *gauge, full func() bool) (stopped bool, err error) {
	ample := func() bool { return g.read().ample() }
	growth := g.growth(g.read()) // before the removal of files hides it
	err = c.reclaim(ctx, g, exceptLogs, ample)
	if !full() {
		return false, err
	}

	writers := c.writers(ctx, g, c.apps.Processes(ctx))
	growth = max(growth, g.growth(g.read()))
	g.setBaseline(writers, growth)
	culprit, app := c.blame(g, writers, growth)
	if culprit == nil {
		noDiskFault := func() bool { return !datadir.IsFull(datadir.CheckHeadroom(c.dir.Path(), 0)) }
		return false, errors.Join(err, c.reclaim(ctx, g, includingLogs, noDiskFault))
	}

	var heldByFinished int64
	for _, x := range writers {
		if x.finished && x != culprit {
			heldByFinished += x.held
		}
	}
	if heldByFinished > culprit.held {
		err = errors.Join(err, c.reclaim(ctx, g, includingLogs, ample))
	}
	if !full() || ctx.Err() != nil {
		return false, err
	}
	return true, errors.Join(err, c.stopAndClear(ctx, g, culprit, app, writers))
}

// blame returns the writer that has filled the volume and the application to stop for it, or two nils. The two
// differ if the culprit is a user's directory, such as a home. If no application can have filled that directory,
// blame chooses again without it, so that it does not shield a job that is writing.
func (c *Cleaner) blame(g *gauge, writers []*writer, growth int64) (culprit, app *writer) {
	suspects := slices.Clone(writers)
	for {
		culprit = g.culprit(suspects, growth, g.read().total)
		if culprit == nil {
			return nil, nil
		}
		if !culprit.isUserDir() {
			return culprit, culprit
		}
		app = c.pythonBuilder(culprit.dir)
		if app == nil {
			app = g.appThatFilled(culprit, writers)
		}
		if app != nil {
			return culprit, app
		}
		suspects = slices.DeleteFunc(suspects, func(x *writer) bool { return x == culprit })
	}
}

// Values for the keepLogs parameter of reclaim.
const (
	exceptLogs    = true
	includingLogs = false
)

// reclaim removes unused Python environments and then the files of terminated executors, until enough reports true.
// It does nothing on other volumes than that of the work directory.
func (c *Cleaner) reclaim(ctx context.Context, g *gauge, keepLogs bool, enough func() bool) error {
	if g.roots[0] != c.dir.Path() || enough() {
		return nil
	}
	c.python.Evict(ctx, enough)
	volume, _ := datadir.SpaceOf(c.dir.Path()) // after an error the size is 0, so no user's logs are spared
	running := func(ref model.ExecutorRef) bool { return c.apps.Running(ctx, ref) }
	return c.removeLeftovers(ctx, time.Now(), volume, keepLogs, running, enough)
}
