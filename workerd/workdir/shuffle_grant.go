//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/account"
)

// GrantShuffle tells the shuffle service an application's secret and directories. service is its
// account, or nil if that is the worker's own.
func (w *Dir) GrantShuffle(app model.JobID, secret model.Secret, service *account.Account) error {
	w.appsMu.Lock()
	defer w.appsMu.Unlock()
	dirs := []string{w.Scratch(app)}
	for _, dir := range w.LinkedDirs(app) {
		dirs = append(dirs, filepath.Join(dir, ScratchDir))
	}
	root, name := w.Root(), filepath.Join(string(app), launch.GrantFile)
	temp := name + ".new" // the service may be reading the file
	err := root.WriteFile(temp, launch.Grant(secret, dirs), 0o600)
	if err == nil && service != nil {
		err = root.Lchown(temp, service.UID, service.GID)
	}
	if err == nil {
		err = root.Rename(temp, name)
	}
	if err != nil {
		return fmt.Errorf("register %s with the shuffle service: %w", app, err)
	}
	return nil
}

// MarkShuffleGCM tells the shuffle service that an application uses AES-GCM; see launch.GCMFile.
func (w *Dir) MarkShuffleGCM(app model.JobID) error {
	if err := w.Root().WriteFile(filepath.Join(string(app), launch.GCMFile), nil, 0o600); err != nil {
		return fmt.Errorf("register %s with the shuffle service: %w", app, err)
	}
	return nil
}

// revokeShuffle makes the shuffle service forget an application.
func (w *Dir) revokeShuffle(app model.JobID) error {
	for _, name := range []string{launch.GrantFile, launch.GCMFile} {
		err := w.Root().Remove(filepath.Join(string(app), name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
