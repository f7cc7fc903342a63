//go:build linux

package workdir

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
)

// This file decides who has filled a volume. Walking directories is expensive, so the cleaner polls only
// statfs. It measures once when free space falls below twice the minimum, and again below the minimum. The
// difference tells workloads from writers outside Hearth. In case the volume fills within one poll, it also
// measures whenever free space has changed by an eighth.

const (
	volumePollInterval = time.Second
	// The minimum is a twentieth of a volume, up to these amounts. They exceed those of a disk fault, so that
	// a writer is usually stopped before its neighbors' writes fail.
	lowShare  = 20
	lowBytes  = 1 << 30
	lowInodes = 1 << 14
	// surveyShare is the fraction by which free space changes between two surveys.
	surveyShare = 8
	// regrowthShare is the part of its size, one tenth, by which a home must grow between two evictions.
	regrowthShare = 10
	// ctimeLag covers the coarse clock of file times.
	ctimeLag = 20 * time.Millisecond
)

// gauge follows the bytes or the inodes of one volume.
type gauge struct {
	gaugeID
	roots []string // the work directory, if it is on the volume, and then those in SPARK_LOCAL_DIRS

	// mark is the last time with enough space, or zero if there was none. markFree is the amount then.
	mark     time.Time
	markFree int64
	// baseline estimates what each writer held at the mark. It is nil until the first measurement since.
	baseline map[string]int64
	next     time.Time // earliest start of the next relief
	// evicted holds what remained of each writer that was evicted since the mark.
	evicted map[string]int64
	survey  survey
}

// survey is the last measurement with enough space. File times cannot tell by how much a file has grown.
type survey struct {
	held map[string]int64
	free int64
	next time.Time // earliest start of the next one
}

func (s survey) due(free int64) bool {
	drift, late := max(free-s.free, s.free-free), time.Since(s.next)
	return late >= 0 && drift > s.free/surveyShare || late > cleanupInterval && drift > 0
}

type gaugeID struct {
	device uint64
	inodes bool
}

// level is the reading of a gauge. All amounts are 0 if the file system does not report them.
type level struct{ total, free, minimum int64 }

func (l level) low() bool   { return l.free < l.minimum }
func (l level) ample() bool { return l.free >= 2*l.minimum }

func levelOf(s datadir.Space, inodes bool) level {
	if inodes {
		return level{s.Inodes, s.FreeInodes, min(lowInodes, s.Inodes/lowShare)}
	}
	return level{s.Bytes, s.FreeBytes, min(lowBytes, s.Bytes/lowShare)}
}

// Low reports whether the work volume is so full that the Cleaner looks for a writer to stop.
func (w *Dir) Low() bool {
	s, _ := datadir.SpaceOf(w.path) // the disk check reports errors
	return levelOf(s, false).low() || levelOf(s, true).low()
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

// growth returns how much more is used than at the mark.
func (g *gauge) growth(l level) int64 { return cmp.Or(g.markFree, l.total) - l.free }

// setBaseline assumes that the files which have changed since the mark are new, as far as growth and the
// survey allow.
func (g *gauge) setBaseline(writers []*writer, growth int64) {
	if g.baseline == nil {
		g.baseline = map[string]int64{}
		for _, x := range writers {
			g.baseline[x.dir] = x.held - max(0, min(x.changed, growth, x.held-g.survey.held[x.dir]))
			if x.app == "" && g.mark.IsZero() { // the worker started on a full volume, and the home may be years old
				g.baseline[x.dir] = x.held
			}
		}
	}
}

func (g *gauge) written(x *writer) int64 { return max(0, x.held-g.baseline[x.dir]) }

// size returns the amount for which x can be blamed. A home is meant to keep files, so its older ones are free.
func (g *gauge) size(x *writer) int64 {
	if x.app != "" || isUserTemp(x.dir) {
		return x.held
	}
	return max(g.written(x), x.recent)
}

// culprit returns a writer of the user who holds the most, or nil unless workloads have caused two thirds of the
// growth. It is that user's largest, or the fastest-growing of those with at least half its size. volume is the
// size of the volume.
func (g *gauge) culprit(writers []*writer, growth, volume int64) *writer {
	var total, fastest int64
	holds, wrote := map[string]int64{}, map[string]int64{}
	for _, x := range writers {
		total += g.written(x)
		holds[x.user] += g.size(x)
		wrote[x.user] += g.written(x)
		fastest = max(fastest, wrote[x.user])
	}
	if growth <= 0 || 3*total < 2*growth {
		return nil
	}
	// Stopping a small, idle user would only delay stopping the one who is writing.
	suspects := slices.DeleteFunc(slices.Clone(writers), func(x *writer) bool {
		small := 3*holds[x.user] <= volume
		idle := 4*wrote[x.user] < fastest
		return small && idle
	})
	user := slices.MaxFunc(suspects, func(a, b *writer) int { return cmp.Compare(holds[a.user], holds[b.user]) }).user
	own := slices.DeleteFunc(slices.Clone(writers), func(x *writer) bool { return x.user != user })
	bySize := func(a, b *writer) int { return cmp.Compare(g.size(a), g.size(b)) }
	byGrowth := func(a, b *writer) int { return cmp.Or(cmp.Compare(g.written(a), g.written(b)), bySize(a, b)) }
	largest := g.size(slices.MaxFunc(own, bySize))
	own = slices.DeleteFunc(own, func(x *writer) bool { return 2*g.size(x) < largest })
	return slices.MaxFunc(own, byGrowth)
}

// checkVolumes relieves the volumes that are full. During a disk fault, that includes a work volume with less
// than twice the minimum, because the fault would not clear.
func (c *Cleaner) checkVolumes(ctx context.Context, fault bool) {
	volumes := map[uint64][]string{}
	for _, root := range slices.Concat([]string{c.dir.path}, c.localRoots) {
		var st unix.Stat_t
		if c.dir.onLocalRoot(root, func() error {
			return errors.Join(unix.Stat(root, &st), unix.Statfs(root, new(unix.Statfs_t))) // stat may be cached
		}) == nil {
			volumes[st.Dev] = append(volumes[st.Dev], root)
		}
	}
	for device, roots := range volumes {
		for _, id := range []gaugeID{{device, false}, {device, true}} {
			if c.gauges[id] == nil {
				c.gauges[id] = &gauge{gaugeID: id, evicted: map[string]int64{}}
			}
			c.gauges[id].roots = roots
			c.checkGauge(ctx, c.gauges[id], fault && roots[0] == c.dir.path)
		}
	}
}

func (c *Cleaner) checkGauge(ctx context.Context, g *gauge, fault bool) {
	full := func(l level) bool { return l.low() || fault && !l.ample() }
	switch now, l := time.Now(), g.read(); {
	case l.ample() || !full(l) && l.free > g.markFree:
		if g.setMark(l); g.survey.due(l.free) {
			c.survey(ctx, g)
		}
	case !full(l) && g.baseline == nil:
		g.setBaseline(c.dir.writers(ctx, g, c.apps.Processes(ctx)), g.growth(g.read()))
	case full(l) && !now.Before(g.next):
		evicted, err := c.relieve(ctx, g, func() bool { return full(g.read()) })
		// The volume may stay full for days, so limit the share of time spent here.
		if pause := 10 * time.Since(now); err != nil && ctx.Err() == nil {
			c.log.Warn("failed to reclaim space", "dir", g.roots[0], "err", err)
			g.next = time.Now().Add(max(pause, minPruneInterval))
		} else if !evicted && full(g.read()) {
			g.next = time.Now().Add(pause)
		}
	}
}

func (g *gauge) setMark(l level) {
	g.mark, g.markFree, g.baseline = time.Now().Add(-ctimeLag), l.free, nil
	clear(g.evicted)
}

func (c *Cleaner) survey(ctx context.Context, g *gauge) {
	began, held := time.Now(), map[string]int64{}
	for _, x := range c.dir.writers(ctx, g, c.apps.Processes(ctx)) {
		held[x.dir] = x.held
	}
	g.survey.next = time.Now().Add(10 * time.Since(began))
	if l := g.read(); l.ample() || l.free >= g.markFree { // otherwise held includes the growth that is to be explained
		g.survey.held, g.survey.free = held, l.free
		g.setMark(l)
	}
}

// relieve frees a full volume. The files of terminated executors go first, and then the culprit. Logs go only
// if there is no culprit, or if finished applications hold more than it does.
func (c *Cleaner) relieve(ctx context.Context, g *gauge, full func() bool) (evicted bool, err error) {
	growth, ample := g.growth(g.read()), func() bool { return g.read().ample() }
	if err = c.reclaim(ctx, g, true, ample); !full() {
		return false, err
	}
	writers := c.dir.writers(ctx, g, c.apps.Processes(ctx))
	growth = max(growth, g.growth(g.read()))
	g.setBaseline(writers, growth)
	x, app := c.blame(g, writers, growth)
	var finished int64
	for _, other := range writers {
		if other.finished && other != x {
			finished += other.held
		}
	}
	if app == nil { // only as many logs as it takes to clear a disk fault
		return false, errors.Join(err, c.reclaim(ctx, g, false, func() bool { return !datadir.IsFull(datadir.CheckHeadroom(c.dir.path, 0)) }))
	}
	if finished > x.held {
		err = errors.Join(err, c.reclaim(ctx, g, false, ample))
	}
	if !full() || ctx.Err() != nil {
		return false, err
	}
	return true, errors.Join(err, c.evict(ctx, g, x, app, writers))
}

// blame returns the culprit and the application to stop for it, or two nils. It passes over a home that no job can
// be blamed for, which must not shield the next writer.
func (c *Cleaner) blame(g *gauge, writers []*writer, growth int64) (x, app *writer) {
	for suspects := slices.Clone(writers); ; {
		x = g.culprit(suspects, growth, g.read().total)
		if x == nil || x.app != "" {
			return x, x
		}
		app = c.dir.pythonBuilder(x.dir)
		if app == nil {
			app = homeWriter(g, x, writers)
		}
		if app != nil {
			return x, app
		}
		suspects = slices.DeleteFunc(suspects, func(other *writer) bool { return other == x })
	}
}

// reclaim removes what terminated executors have left, if g measures the work volume.
func (c *Cleaner) reclaim(ctx context.Context, g *gauge, keepLogs bool, enough func() bool) error {
	if g.roots[0] != c.dir.path || enough() {
		return nil
	}
	c.evictPython(ctx, enough)
	volume, _ := datadir.SpaceOf(c.dir.path) // after an error, users keep no share
	return c.dir.reclaim(ctx, time.Now(), volume, keepLogs, func(ref model.ExecutorRef) bool { return c.apps.Running(ctx, ref) }, enough)
}
