//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
)

// grantShuffle tells the shuffle service an application's secret and directories. service is its
// account, or nil if that is the worker's own.
func (w *Dir) grantShuffle(app model.AppID, secret model.Secret, service *Account) error {
	w.apps.Lock()
	defer w.apps.Unlock()
	dirs := []string{w.scratch(app)}
	for _, dir := range w.linkedDirs(app) {
		dirs = append(dirs, filepath.Join(dir, scratchDir))
	}
	root, name := w.root(), filepath.Join(string(app), launch.GrantFile)
	temp := name + ".new" // the service may be reading the file
	err := root.WriteFile(temp, launch.Grant(secret, dirs), 0o600)
	if err == nil && service != nil {
		err = root.Lchown(temp, service.UID, service.gid)
	}
	if err == nil {
		err = root.Rename(temp, name)
	}
	if err != nil {
		return fmt.Errorf("register %s with the shuffle service: %w", app, err)
	}
	return nil
}

// revokeShuffle makes the shuffle service forget an application.
func (w *Dir) revokeShuffle(app model.AppID) error {
	if err := w.root().Remove(filepath.Join(string(app), launch.GrantFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
