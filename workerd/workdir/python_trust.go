//go:build linux

package workdir

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/workerd/uv"
)

// CheckPythonTool returns the reason why a worker that runs work as its owner would refuse t, if any. Accounts of
// users start at minUID.
func CheckPythonTool(t uv.Tool, minUID int) error {
	none := &Account{UID: -1}
	a := &Accounts{conf: AccountConfig{PerOwner: true, MinUID: minUID}, jobs: none, shuffle: none, setup: none}
	return cmp.Or(a.checkTrusted(t.Path), a.checkWheels(t.Index))
}

// checkWheels verifies that no job can add to or change the wheels in index, which every user installs. It accepts
// a URL. Each build checks again, because operators mount the directory and add wheels while the worker runs.
func (a *Accounts) checkWheels(index string) error {
	if a == nil || !filepath.IsAbs(index) {
		return nil
	}
	err := a.checkTrustedEntries(index)
	if err != nil {
		return fmt.Errorf("worker.python_index: %w", err)
	}
	return nil
}

// checkTrustedEntries is checkTrusted for a directory, the list of its entries, and each of them.
func (a *Accounts) checkTrustedEntries(dir string) error {
	if err := a.checkTrusted(dir); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if info.Mode()&0o022 != 0 { // checkTrusted accepts a sticky directory
		return fmt.Errorf("a job could add files to %s: it must not be writable by users; chmod go-w", dir)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := a.checkTrusted(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
