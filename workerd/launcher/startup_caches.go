//go:build linux

package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/jobfile"
)

const (
	startupCachesDir = "spark-cds"
	createTimeout    = 15 * time.Minute
	// updateCheckInterval is the time between two checks for an update of Java, Python or Spark.
	updateCheckInterval = time.Minute
	// updateCheckTimeout keeps a hung mount from blocking the worker's exit.
	updateCheckTimeout = 10 * time.Second
)

// The kinds of cache, as the log names them. The class cache is the JVM's file for class data sharing (CDS).
const (
	classCache    = "class cache"
	bytecodeCache = "PySpark bytecode cache"
	// cometClassCache is created only after a job has made the worker fetch Comet.
	cometClassCache = "class cache for Comet"
)

// startupCaches holds the files that shorten the startup of each Spark installation's executors and drivers.
// The zero value has none. Safe for concurrent use.
type startupCaches struct {
	ready sync.Map // cacheKey to a path
}

type cacheKey struct {
	in   *launch.Installation
	kind string
}

func (c *startupCaches) path(in *launch.Installation, kind string) string {
	value, _ := c.ready.Load(cacheKey{in, kind})
	path, _ := value.(string)
	return path
}

// cacheBuilder names and creates one cache.
type cacheBuilder struct {
	cacheKey
	name   func() (string, error) // "" if the cache does not apply
	create func(ctx context.Context, dir string, configure func(*exec.Cmd)) (string, error)
}

func bytecodeBuilder(in *launch.Installation) cacheBuilder {
	return cacheBuilder{cacheKey{in, bytecodeCache}, in.BytecodeName, in.CreateBytecode}
}

func classCacheBuilder(in *launch.Installation) cacheBuilder {
	return cacheBuilder{cacheKey{in, classCache}, in.ClassCacheName, in.CreateClassCache}
}

// cacheBuilders returns the caches that an installation should have now.
func (l *Launcher) cacheBuilders(in *launch.Installation) []cacheBuilder {
	builders := []cacheBuilder{bytecodeBuilder(in), classCacheBuilder(in)}
	if in.WhyNoComet() != "" || !l.hasComet() {
		return builders
	}
	with := in.WithComet(l.cometDir())
	return append(builders, cacheBuilder{cacheKey{in, cometClassCache}, with.ClassCacheName, with.CreateClassCache})
}

// KeepStartupCaches creates the caches, and replaces them after an update of the host, until ctx is canceled. A JVM
// ignores the class cache of another Java or of other jars, so every start would be slow from then on.
func (l *Launcher) KeepStartupCaches(ctx context.Context, log hclog.Logger) {
	inputs := func() (text string) {
		for _, in := range l.Spark.Installed {
			text += in.CacheInputs()
		}
		return text + strconv.FormatBool(l.hasComet())
	}
	guard := hang.NewGuard(updateCheckTimeout)
	built, _ := hang.Call(guard, inputs)
	l.createMissingCaches(ctx, log)
	for previous := built; retry.Sleep(ctx, updateCheckInterval) == nil; {
		current, returned := hang.Call(guard, inputs)
		settled := returned && current == previous // otherwise an update may not have finished
		if settled && current != built {
			l.createMissingCaches(ctx, log)
			// An installation that is unusable now has lost its caches, and may come back unchanged.
			isUnusable := func(in *launch.Installation) bool { return in.Check() != nil }
			if !slices.ContainsFunc(l.Spark.Installed, isUnusable) {
				built = current
			}
		}
		previous = current
	}
}

// UsePrebuiltCaches replaces KeepStartupCaches in tests, which cannot spend a minute on each worker's class cache.
// Each installation gets the files VERSION.jsa and VERSION.zip in dir, if they exist.
func (l *Launcher) UsePrebuiltCaches(dir string) {
	for _, in := range l.Spark.Installed {
		for extension, b := range map[string]cacheBuilder{".zip": bytecodeBuilder(in), ".jsa": classCacheBuilder(in)} {
			path := filepath.Join(dir, in.Version+extension)
			if _, err := os.Stat(path); err != nil {
				continue
			}
			if name, err := b.name(); name != "" && err == nil { // otherwise the worker would not have built it
				l.caches.ready.Store(b.cacheKey, path)
			}
		}
	}
}

// createMissingCaches creates the caches that do not exist yet, one at a time, and removes outdated
// ones. Executors start without a cache until it is ready, or if it cannot be created.
func (l *Launcher) createMissingCaches(ctx context.Context, log hclog.Logger) {
	var keep []string
	for _, in := range l.Spark.Installed {
		if in.Check() != nil { // the worker no longer offers it
			continue
		}
		for _, b := range l.cacheBuilders(in) {
			switch path, err := l.ensureCache(ctx, b, log); {
			case ctx.Err() != nil:
				return
			case err != nil:
				l.caches.ready.Delete(b.cacheKey)
				log.Warn("executors and drivers will start without a "+b.kind, "home", in.Home, "err", err)
			case path != "":
				keep = append(keep, filepath.Base(path))
				l.caches.ready.Store(b.cacheKey, path)
				log.Info(b.kind+" is ready", "home", in.Home, "path", path)
			}
		}
	}
	isCurrent := func(name string) bool { return slices.Contains(keep, name) }
	if err := jobfile.RemoveBut(l.Dir.Root(), startupCachesDir, isCurrent); err != nil {
		log.Warn("failed to remove outdated class caches and bytecode caches", "err", err)
	}
}

// ensureCache returns the path of a cache, or "" if it does not apply.
func (l *Launcher) ensureCache(ctx context.Context, b cacheBuilder, log hclog.Logger) (string, error) {
	name, err := b.name()
	if name == "" || err != nil {
		return "", err
	}
	// The UID in the name keeps the worker from reusing a cache that was built under an account shared with jobs.
	if user := l.Accounts.Setup(); user != nil {
		name = fmt.Sprintf("%d-%s", user.UID, name)
	}
	path := filepath.Join(l.Dir.Path(), startupCachesDir, name)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	log.Info("creating "+b.kind, "home", b.in.Home)
	return path, l.createCache(ctx, b, path)
}

// createCache builds a cache in a temporary directory, under the setup account, and copies it to path.
func (l *Launcher) createCache(ctx context.Context, b cacheBuilder, path string) error {
	user, build := l.Accounts.Setup(), path+".build"
	relative := filepath.Join(startupCachesDir, filepath.Base(build))
	remove := func() error { return dirtree.Remove(l.Dir.Root(), relative) }
	if err := errors.Join(l.Accounts.MkdirTrusted(filepath.Dir(path)), remove(), os.Mkdir(build, 0o700)); err != nil {
		return err
	}
	defer func() { _ = remove() }() // the next start removes what is left
	if err := errors.Join(b.in.PrepareClassCache(build), user.Give(build)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	var made string
	err := l.Accounts.WithPasswd(user, func() (err error) {
		// The supervisor does not know these processes, so the kernel must kill them if the worker crashes. It does
		// so when the thread that has started them exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		made, err = b.create(ctx, build, func(cmd *exec.Cmd) {
			user.Configure(cmd)
			cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, &syscall.SysProcAttr{})
			cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		})
		return err
	})
	if err != nil {
		return err
	}
	// Copy it, so that only the worker can change it later.
	src, err := user.Open(made)
	if err != nil {
		return err
	}
	defer src.Close()
	return publish(src, path)
}
