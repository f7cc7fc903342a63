//go:build linux

package workdir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/spark/launch"
)

const (
	archivesDir    = "spark-cds"
	archiveTimeout = 15 * time.Minute
)

// The kinds of archive, as the log names them.
const (
	classArchive    = "class-data-sharing archive"
	bytecodeArchive = "PySpark bytecode cache"
)

// archives holds the files that shorten the startup of each Spark installation's executors and drivers.
// The zero value has none. Safe for concurrent use.
type archives struct {
	ready sync.Map // archiveKey to a path
}

type archiveKey struct {
	in   *launch.Installation
	kind string
}

func (a *archives) path(in *launch.Installation, kind string) string {
	value, _ := a.ready.Load(archiveKey{in, kind})
	path, _ := value.(string)
	return path
}

// archiveBuilder names and creates one archive.
type archiveBuilder struct {
	archiveKey
	name   func() (string, error) // "" if the archive does not apply
	create func(ctx context.Context, dir string, configure func(*exec.Cmd)) (string, error)
}

// CreateArchives creates the archives that do not exist yet, one at a time, and removes outdated
// ones. Executors start without an archive until it is ready, or if it cannot be created.
func (l *Launcher) CreateArchives(ctx context.Context, log hclog.Logger) {
	var keep []string
	for _, in := range l.Spark.Installed {
		for _, b := range []archiveBuilder{
			{archiveKey{in, bytecodeArchive}, in.BytecodeName, in.CreateBytecode},
			{archiveKey{in, classArchive}, in.ArchiveName, in.CreateArchive},
		} {
			switch path, err := l.ensureArchive(ctx, b, log); {
			case ctx.Err() != nil:
				return
			case err != nil:
				log.Warn("executors and drivers will start without a "+b.kind, "home", in.Home, "err", err)
			case path != "":
				keep = append(keep, filepath.Base(path))
				l.archives.ready.Store(b.archiveKey, path)
				log.Info(b.kind+" is ready", "home", in.Home, "path", path)
			}
		}
	}
	if err := l.Dir.removeBut(archivesDir, func(name string) bool { return slices.Contains(keep, name) }); err != nil {
		log.Warn("failed to remove outdated Spark archives", "err", err)
	}
}

// ensureArchive returns the path of an archive, or "" if it does not apply.
func (l *Launcher) ensureArchive(ctx context.Context, b archiveBuilder, log hclog.Logger) (string, error) {
	name, err := b.name()
	if name == "" || err != nil {
		return "", err
	}
	if user := l.Accounts.Setup(); user != nil { // an archive from a shared account cannot be trusted
		name = fmt.Sprintf("%d-%s", user.UID, name)
	}
	path := filepath.Join(l.Dir.path, archivesDir, name)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	log.Info("creating "+b.kind, "home", b.in.Home)
	return path, l.createArchive(ctx, b, path)
}

func (l *Launcher) createArchive(ctx context.Context, b archiveBuilder, path string) error {
	user, build := l.Accounts.Setup(), path+".build"
	remove := func() error { return dirtree.Remove(l.Dir.root(), filepath.Join(archivesDir, filepath.Base(build))) }
	if err := errors.Join(l.Accounts.MkdirTrusted(filepath.Dir(path)), remove(), os.Mkdir(build, 0o700)); err != nil {
		return err
	}
	defer func() { _ = remove() }() // the next start removes what is left
	if err := errors.Join(b.in.PrepareArchive(build), user.give(build)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	var made string
	err := l.Accounts.withPasswd(user, func() (err error) {
		made, err = b.create(ctx, build, user.Configure)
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
