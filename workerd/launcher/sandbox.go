//go:build linux

package launcher

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/usertmp"
	"github.com/hearthd/hearth/workerd/workdir"
)

// runAs returns the credentials and the mounts of a process, or nil for the worker's user. It needs the
// directory of CreateTemp.
func (l *Launcher) runAs(
	lr *wire.LaunchRequest, user *account.Account, c command, env []string,
) (*supervisor.User, error) {
	as, sandboxed := l.Accounts.Sandbox(user, l.Dir.Path(), c.visiblePaths, env)
	if !sandboxed {
		return as, nil
	}
	m := &as.Mounts
	// Python environments are read-only. Otherwise their owner could chmod them, or change them through the hard
	// links in uv's cache.
	m.ReadOnly = filepath.Join(l.Dir.Path(), workdir.PythonDir)
	if err := l.Accounts.MkdirTrusted(m.ReadOnly); err != nil {
		return nil, err
	}
	temps, err := l.Temps.Use(lr.Ref.String(), lr.Owner, user)
	m.Tmp, m.VarTmp = filepath.Join(temps, usertmp.Tmp), filepath.Join(temps, usertmp.VarTmp)
	// MPI and NCCL reach their peers on the same host through /dev/shm.
	sparkOnGPUs := lr.Spec.Kind == model.KindSpark && len(lr.Resources[gpuResource]) > 0
	sharesShm := lr.Spec.Gang != nil || sparkOnGPUs
	if err == nil && sharesShm {
		m.Shm, err = l.mkdirShm(lr.Ref.Job, user)
	}
	return as, err
}

// mkdirShm returns the /dev/shm that an application's processes share. It is removed with their scratch directory.
func (l *Launcher) mkdirShm(app model.JobID, user *account.Account) (string, error) {
	parent, err := l.Dir.LinkLocalDir(app, "/dev/shm")
	if err == nil {
		err = l.Accounts.MkdirTrusted(parent)
	}
	if err != nil {
		return "", err
	}
	dir := filepath.Join(parent, workdir.ShmDir)
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	// It stays root's if possible. systemd-logind removes what a user owns in /dev/shm when they log out.
	return dir, user.Admit(dir)
}
