//go:build linux

package account

import (
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

var (
	// pathVariable matches the variables whose paths stay visible in a sandbox.
	pathVariable = regexp.MustCompile(`^(HOME|TMPDIR|(PYTHON|CLASS|LD_LIBRARY_)?PATH|(JAVA|SPARK|HADOOP)_HOME|` +
		`(SPARK|HADOOP|YARN)_CONF_DIR|PYSPARK_(DRIVER_)?PYTHON)$`)
	// hiddenPath matches the host's paths that the private directories of a sandbox cover.
	hiddenPath = regexp.MustCompile(`^/(tmp|var/tmp|dev/shm)/`)
)

// probeMounts tries mounts in a namespace that it then discards.
func probeMounts(mounts shim.Mounts) error {
	mounts.Tmp = "/etc" // any directory can stand in for the private /tmp
	return supervisor.WithMounts(mounts, func() error { return nil })
}

// EnableSandbox gives executors and drivers as much of the sandbox (docs/operators/users.md) as the host allows, and
// returns the reason if that is not all. It must be called before the first launch.
func (a *Accounts) EnableSandbox() error {
	if a == nil {
		return errors.New("work runs as the worker's own user; run the worker as root, with TLS or worker.run_as")
	}
	err := probeMounts(shim.Mounts{HideProcesses: true})
	a.hideProcesses = err == nil
	a.privateTemps = a.hideProcesses || probeMounts(shim.Mounts{}) == nil
	return err
}

// Sandboxed reports whether executors and drivers get the whole sandbox.
func (a *Accounts) Sandboxed() bool { return a != nil && a.hideProcesses }

// Sandbox is like Credentials, and reports whether the process gets a sandbox. If so, the caller must set the
// sources of its /tmp and /var/tmp. The sandbox does not hide workDir, paths, or the paths in env.
func (a *Accounts) Sandbox(user *Account, workDir string, paths, env []string) (as *supervisor.User, sandboxed bool) {
	as = a.Credentials(user)
	if as == nil || !a.privateTemps {
		return as, false
	}
	paths = slices.Concat([]string{workDir, a.conf.Binary, filepath.Dir(user.Home)}, paths, hiddenPaths(env))
	as.Mounts.Keep = slices.DeleteFunc(paths, func(path string) bool { return !filepath.IsAbs(path) })
	as.Mounts.HideProcesses = a.hideProcesses
	return as, true
}

// hiddenPaths returns the paths in env that a sandbox would hide.
func hiddenPaths(env []string) (paths []string) {
	for _, kv := range env {
		if name, value, _ := strings.Cut(kv, "="); pathVariable.MatchString(name) {
			paths = append(paths, filepath.SplitList(value)...)
		}
	}
	return OnlyHidden(paths)
}

// OnlyHidden returns those paths that a sandbox would hide, and reuses the slice. The others need no mount, and
// resolving one could block on a volume that the process never uses.
func OnlyHidden(paths []string) []string {
	return slices.DeleteFunc(paths, func(path string) bool { return !hiddenPath.MatchString(path) })
}
