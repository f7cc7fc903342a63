//go:build linux

package workdir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/spark/launch"
)

const (
	archivesDir    = "spark-cds"
	archiveTimeout = 15 * time.Minute
)

// archives holds the class-data-sharing archives of Spark installations, which shorten the startup
// of executors and drivers. The zero value has none. Safe for concurrent use.
type archives struct {
	ready sync.Map // *launch.Installation to the path of its archive
}

func (a *archives) path(in *launch.Installation) string {
	value, _ := a.ready.Load(in)
	path, _ := value.(string)
	return path
}

// CreateArchives creates the archives that do not exist yet, one at a time, and removes outdated
// ones. Executors start without an archive until it is ready, or if it cannot be created.
func (l *Launcher) CreateArchives(ctx context.Context, log hclog.Logger) {
	var keep []string
	for _, in := range l.Spark.Installed {
		name, err := in.ArchiveName()
		if user := l.Accounts.Setup(); user != nil { // an archive from a shared account cannot be trusted
			name = fmt.Sprintf("%d-%s", user.UID, name)
		}
		path := filepath.Join(l.Dir.path, archivesDir, name)
		if _, missing := os.Stat(path); err == nil && missing != nil {
			log.Info("creating class-data-sharing archive", "home", in.Home)
			err = l.createArchive(ctx, in, path)
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			log.Warn("executors and drivers will start without a class-data-sharing archive", "home", in.Home, "err", err)
			continue
		}
		keep = append(keep, name)
		l.archives.ready.Store(in, path)
		log.Info("class-data-sharing archive is ready", "home", in.Home, "path", path)
	}
	if err := l.Dir.removeBut(archivesDir, func(name string) bool { return slices.Contains(keep, name) }); err != nil {
		log.Warn("failed to remove outdated class-data-sharing archives", "err", err)
	}
}

func (l *Launcher) createArchive(ctx context.Context, in *launch.Installation, path string) error {
	user, build := l.Accounts.Setup(), path+".build"
	if err := errors.Join(l.Accounts.MkdirTrusted(filepath.Dir(path)), os.RemoveAll(build), os.Mkdir(build, 0o700)); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(build) }() // the next start removes what is left
	if err := errors.Join(launch.PrepareArchive(build), user.give(build)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	var made string
	err := l.Accounts.withPasswd(user, func() (err error) {
		made, err = in.CreateArchive(ctx, build, user.Configure)
		return err
	})
	if err != nil {
		return err
	}
	// Copy it, so that only the worker can change it later. A JVM crashes on a truncated archive,
	// so it must be on disk before it gets its name.
	src, err := user.Open(made)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.CreateTemp(filepath.Dir(path), "new")
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, src)
	if err := errors.Join(err, dst.Chmod(0o444), dst.Sync(), dst.Close()); err != nil {
		return err
	}
	return os.Rename(dst.Name(), path)
}
