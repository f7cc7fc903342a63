//go:build linux

package python

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/python/uv"
)

// FindUV returns the path of the program name if jobs can run it but not replace it. Otherwise it returns "",
// with an error if it has found one that they could replace. It keeps a symlink that jobs can follow, because an update
// may point that to a new directory and remove the old one.
func FindUV(name string, environ []string, accounts *account.Accounts) (found string, untrusted error) {
	dirs := filepath.SplitList(launch.ParseEnv(environ)["PATH"])
	if filepath.IsAbs(name) {
		dirs = []string{"/"}
	}
	for _, dir := range dirs {
		link := filepath.Join(dir, name)
		path, err := filepath.EvalSymlinks(link)
		if err != nil || !filepath.IsAbs(path) || accounts.JobsCannotEnter(filepath.Dir(path)) {
			continue
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
			continue
		}
		if accounts != nil {
			err = accounts.CheckTrusted(link)
		}
		if filepath.IsAbs(link) && !accounts.JobsCannotEnter(filepath.Dir(link)) {
			path = link
		}
		if err == nil {
			return path, nil
		}
		untrusted = cmp.Or(untrusted, err)
	}
	return "", untrusted
}

// CheckTool returns the reason why a worker that runs work as its owner would refuse t, if any. Accounts of
// users start at minUID.
func CheckTool(t uv.Tool, minUID int) error {
	return checkTool(account.PerOwnerRules(minUID), t)
}

// checkTool verifies that no job can replace uv, or add to or change the wheels in a directory that serves as the
// index, which every user installs. Each build checks again, because operators update uv, mount the directory and add
// wheels while the worker runs.
func checkTool(a *account.Accounts, t uv.Tool) error {
	if a == nil {
		return nil
	}
	if err := a.CheckTrusted(t.Path); err != nil || !filepath.IsAbs(t.Index) {
		return err
	}
	err := a.CheckTrustedEntries(t.Index)
	if err != nil {
		return fmt.Errorf("worker.python_index: %w", err)
	}
	return nil
}
