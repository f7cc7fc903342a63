//go:build e2e && spark

package e2e

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/spark/launch"
)

// uncachedVariable turns ShareStartupCaches off, for a run with too few JVMs to repay the creation of the caches.
const uncachedVariable = "HEARTH_E2E_UNCACHED"

// startupCacheSources decide what the caches contain. A worker also replaces its caches for each new build of
// Hearth's jar. The tests do not, because no class of that jar is cached, and each edit would cost minutes.
var startupCacheSources = []string{
	"spark/jvm/startup/*",
	"spark/jvm/core/src/main/java/io/hearthd/spark/startup/Training.java",
	"spark/launch/bytecode.go",
	"spark/launch/class_cache.go",
	"spark/launch/class_cache_filter.go",
}

// ShareStartupCaches gives the workers that the test starts from now on a class cache and PySpark's bytecode, as
// they have by default once they have run for a minute. The first call creates both beside the release, with the
// worker's own code. Concurrent calls from several processes are safe.
func ShareStartupCaches(t *testing.T, s SparkInstall) {
	t.Helper()
	if os.Getenv(uncachedVariable) != "" {
		return
	}
	in, err := launch.Load(t.Context(), s.Home, CleanEnv(), func(*exec.Cmd) {})
	if err != nil {
		t.Fatal(err)
	}
	// The environment is left out, because tests change PATH, and the bytecode suits any Python.
	inputs := (&launch.Installation{Home: in.Home, Java: in.Java}).CacheInputs()
	dir := filepath.Join(filepath.Dir(in.Home), "startup-caches-"+Digest(t, inputs, startupCacheSources...))
	if err := createStartupCaches(t.Context(), in, dir); err != nil {
		t.Fatalf("create the class cache of Spark %s: %v", s.Version, err)
	}
	t.Setenv(config.EnvPrebuiltCaches, dir)
}

// UnshareStartupCaches undoes ShareStartupCaches, for a test of how a worker creates its own. Except in `hearth dev`,
// workers then have none unless the test sets spark.class_sharing.
func UnshareStartupCaches(t *testing.T) {
	t.Helper()
	t.Setenv(config.EnvPrebuiltCaches, "")
}

// Digest returns a short hash of a text and of the repository's files that match the patterns.
func Digest(t testing.TB, text string, patterns ...string) string {
	t.Helper()
	hash := sha256.New()
	fmt.Fprintf(hash, "%q", text)
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(RepoPath(pattern))
		if len(paths) == 0 {
			t.Fatalf("%s matches no file of the repository", pattern)
		}
		for _, path := range paths {
			fmt.Fprintf(hash, "%q%q", filepath.Base(path), ReadText(t, path))
		}
	}
	return fmt.Sprintf("%x", hash.Sum(nil)[:8])
}

// createStartupCaches fills dir, unless it exists.
func createStartupCaches(ctx context.Context, in *launch.Installation, dir string) error {
	lock, err := os.Open(filepath.Dir(dir))
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	partial, scratch := dir+".partial", dir+".partial/scratch"
	if err := errors.Join(os.RemoveAll(partial), os.MkdirAll(scratch, 0o700), in.PrepareClassCache(scratch)); err != nil {
		return err
	}
	for _, create := range []func(context.Context, string, func(*exec.Cmd)) (string, error){in.CreateBytecode, in.CreateClassCache} {
		made, err := create(ctx, scratch, atNormalPriority)
		if err != nil {
			return err
		}
		path := filepath.Join(partial, in.Version+filepath.Ext(made))
		if err := errors.Join(os.Chmod(made, 0o444), os.Rename(made, path)); err != nil {
			return err
		}
	}
	if err := errors.Join(os.RemoveAll(scratch), os.Chmod(partial, 0o755)); err != nil {
		return err
	}
	syscall.Sync() // a JVM crashes on a truncated class cache
	return os.Rename(partial, dir)
}

// atNormalPriority changes nice -n 19, with which a busy machine could delay the test for ever.
func atNormalPriority(cmd *exec.Cmd) {
	if strings.HasPrefix(strings.Join(cmd.Args, " "), "nice -n ") {
		cmd.Args[2] = "0"
	}
}
