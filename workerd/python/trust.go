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
// with an error if it has found one that they could replace.
func FindUV(name string, environ []string, accounts *account.Accounts) (found string, untrusted error) {
	dirs := filepath.SplitList(launch.ParseEnv(environ)["PATH"])
	if filepath.IsAbs(name) {
		dirs = []string{"/"}
	}
	for _, dir := range dirs {
		path, err := filepath.EvalSymlinks(filepath.Join(dir, name))
		if err != nil || !filepath.IsAbs(path) || accounts.JobsCannotEnter(filepath.Dir(path)) {
			continue
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Mode()&0o111 == 0 {
			continue
		}
		if accounts != nil {
			err = accounts.CheckTrusted(filepath.Join(dir, name))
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
	rules := account.PerOwnerRules(minUID)
	return cmp.Or(rules.CheckTrusted(t.Path), checkWheels(rules, t.Index))
}

// checkWheels verifies that no job can add to or change the wheels in index, which every user installs. It accepts
// a URL. Each build checks again, because operators mount the directory and add wheels while the worker runs.
func checkWheels(a *account.Accounts, index string) error {
	if a == nil || !filepath.IsAbs(index) {
		return nil
	}
	err := a.CheckTrustedEntries(index)
	if err != nil {
		return fmt.Errorf("worker.python_index: %w", err)
	}
	return nil
}
