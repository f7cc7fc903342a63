//go:build linux

package diskspace

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

// Users' terminated executors keep 1/keptVolumeDivisor of a full volume.
const keptVolumeDivisor = 100

// leftover is a directory that no running process needs. It is a terminated executor's, an application's staged
// artifacts, which the next launch copies again, or the /tmp of an owner without processes.
type leftover struct {
	dir    string
	uid    int
	bytes  int64
	failed bool // its logs stay, because it has failed; see workdir.Dir.RecordFailure
	temp   bool // the directory itself must stay, because a launch may be about to mount it
}

// leftovers lists them without sizes, oldest application first. Each /tmp follows, because its owner may return to it.
func (c *Cleaner) leftovers(now time.Time, running func(model.ExecutorRef) bool) (list []*leftover, err error) {
	apps, err := c.dir.Apps()
	for _, a := range slices.Backward(apps) {
		failed, _ := c.dir.RecentlyFailedExecutor(a.Name, now)
		uid := c.dir.UIDOf(a.Name)
		for _, name := range jobfile.Names(c.dir.Root(), a.Name) {
			ref, err := model.ParseExecutorRef(a.Name + "/" + name)
			terminated := err == nil && !running(ref)
			if terminated || name == workdir.StagedDir {
				list = append(list, &leftover{dir: filepath.Join(a.Name, name), uid: uid, failed: name == failed})
			}
		}
	}
	for _, temp := range c.temps.List() {
		if !temp.InUse {
			list = append(list, &leftover{dir: temp.Dir, uid: temp.UID, temp: true})
		}
	}
	return list, err
}

// removeLeftovers frees space until enough returns true. It removes the files of terminated executors, oldest
// application first, and unless keepLogs is set, the logs that RecordFailure does not protect. Accounts other
// than the worker's keep their fair share of a hundredth of the volume. Otherwise one user could erase all logs by
// filling the volume.
func (c *Cleaner) removeLeftovers(
	ctx context.Context, now time.Time, volume datadir.Space, keepLogs bool,
	running func(model.ExecutorRef) bool, enough func() bool,
) error {
	var inodeBytes int64 // the bytes that an inode counts as, because the volume may have run out of inodes
	if volume.Inodes > 0 {
		inodeBytes = volume.Bytes / volume.Inodes
	}
	users := workdir.Usage{}
	measure := func(l *leftover) {
		if l.uid != os.Geteuid() {
			before := l.bytes
			l.bytes = dirtree.Size(ctx, c.dir.Root(), l.dir, inodeBytes)
			users[l.uid] += l.bytes - before
		}
	}
	list, err := c.leftovers(now, running)
	for _, l := range list {
		measure(l)
	}
	keptPerUser := users.FairShare(volume.Bytes / keptVolumeDivisor)
	for _, l := range list {
		switch bytes, measured := users[l.uid]; {
		case enough() || ctx.Err() != nil:
			return err
		case measured && bytes <= keptPerUser: // the worker's own account is not measured, and keeps nothing
			continue
		case l.temp:
			err = cmp.Or(err, c.temps.EmptyIfIdle(l.dir))
		case keepLogs || l.failed:
			err = cmp.Or(err, jobfile.RemoveBut(c.dir.Root(), l.dir, workdir.IsOutput))
		default:
			err = cmp.Or(err, dirtree.Remove(c.dir.Root(), l.dir))
		}
		measure(l)
	}
	return err
}
