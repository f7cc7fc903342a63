//go:build linux

package workdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// shmDir is the name of a shared /dev/shm in its application's directory below the host's.
const shmDir = "shm"

var (
	// pathVariable matches the variables whose paths stay visible in a sandbox.
	pathVariable = regexp.MustCompile(`^(HOME|TMPDIR|(PYTHON|CLASS|LD_LIBRARY_)?PATH|(JAVA|SPARK|HADOOP)_HOME|` +
		`(SPARK|HADOOP|YARN)_CONF_DIR|PYSPARK_(DRIVER_)?PYTHON)$`)
	hiddenPath = regexp.MustCompile(`^/(tmp|var/tmp|dev/shm)/`)
)

// probeMounts tries the mounts of a sandbox in a namespace that it then discards. Any directory can stand in for /tmp.
func probeMounts(hideProcesses bool) error {
	return supervisor.WithMounts(shim.Mounts{Tmp: "/etc", HideProcesses: hideProcesses}, func() error { return nil })
}

// EnableSandbox gives executors and drivers as much of the sandbox (docs/security.md) as the host allows, and
// returns the reason if that is not all. It must be called before the first launch.
func (a *Accounts) EnableSandbox() error {
	if a == nil {
		return errors.New("work runs as the worker's own user; run the worker as root, with TLS or worker.run_as")
	}
	err := probeMounts(true)
	a.hideProcesses, a.privateTemps = err == nil, err == nil || probeMounts(false) == nil
	return err
}

// Sandboxed reports whether executors and drivers get the whole sandbox.
func (a *Accounts) Sandboxed() bool { return a != nil && a.hideProcesses }

// runAs returns the credentials and the mounts of a process, or nil for the worker's user. It needs the
// directory of CreateTemp.
func (l *Launcher) runAs(o *wire.LaunchRequest, user *Account, c command, env []string) (*supervisor.User, error) {
	as := l.Accounts.credentials(user)
	if as == nil || !l.Accounts.privateTemps {
		return as, nil
	}
	m := &as.Mounts
	m.HideProcesses = l.Accounts.hideProcesses
	m.Keep = l.keptPaths(user, c.paths, env)
	// An owner could undo the modes of an environment, or write through its hard links in uv's cache.
	m.ReadOnly = filepath.Join(l.Dir.path, pythonDir)
	if err := l.Accounts.MkdirTrusted(m.ReadOnly); err != nil {
		return nil, err
	}
	temps, err := l.Dir.useUserTemps(o.Ref.String(), o.Owner, user)
	m.Tmp, m.VarTmp = filepath.Join(temps, userTmp), filepath.Join(temps, userVarTmp)
	// MPI and NCCL reach their peers on the same host through /dev/shm.
	if err == nil && (o.Spec.Gang != nil || o.Spec.Kind == model.KindSpark && len(o.Resources[gpuResource]) > 0) {
		m.Shm, err = l.mkdirShm(o.Ref.App, user)
	}
	return as, err
}

// keptPaths returns what a sandbox must not hide from a process that needs the given paths.
func (l *Launcher) keptPaths(user *Account, paths, env []string) []string {
	paths = slices.Concat([]string{l.Dir.path, l.Accounts.conf.Binary, filepath.Dir(user.home)}, paths, hiddenPaths(env))
	return slices.DeleteFunc(paths, func(path string) bool { return !filepath.IsAbs(path) })
}

// hiddenPaths returns the paths in env that a sandbox would hide.
func hiddenPaths(env []string) (paths []string) {
	for _, kv := range env {
		if name, value, _ := strings.Cut(kv, "="); pathVariable.MatchString(name) {
			paths = append(paths, filepath.SplitList(value)...)
		}
	}
	return onlyHidden(paths)
}

// onlyHidden deletes the paths that a sandbox does not hide, because resolving one could block on a mount that the
// process never uses.
func onlyHidden(paths []string) []string {
	return slices.DeleteFunc(paths, func(path string) bool { return !hiddenPath.MatchString(path) })
}

// mkdirShm returns the /dev/shm that an application's processes share. It is removed with their scratch directory.
func (l *Launcher) mkdirShm(app model.AppID, user *Account) (string, error) {
	parent, err := l.Dir.linkLocalDir(app, "/dev/shm")
	if err == nil {
		err = l.Accounts.MkdirTrusted(parent)
	}
	if err != nil {
		return "", err
	}
	dir := filepath.Join(parent, shmDir)
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	// It stays root's if possible. systemd-logind removes what a user owns in /dev/shm when they log out.
	if err := setACL(dir, accessACL, 0o7, user.UID); !errors.Is(err, unix.EOPNOTSUPP) {
		return dir, err
	}
	return dir, os.Lchown(dir, user.UID, user.gid)
}
