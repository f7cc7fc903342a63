package demo

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/internal/dirtree"
)

// prepareDir returns an empty demo directory, creating a temporary one if dir is "". It removes the
// files of an earlier demo, but rejects a directory with any other content.
func prepareDir(dir string) (string, error) {
	if dir == "" {
		dir, err := os.MkdirTemp("", "hearth-demo-")
		if err != nil {
			return "", fmt.Errorf("create demo directory: %w", err)
		}
		return filepath.EvalSymlinks(dir)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", usagef("--dir: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", usagef("--dir: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", usagef("--dir: %w", err)
	}
	s, err := loadState(dir)
	switch {
	case err == nil && s.running():
		return "", usagef("--dir %s: a demo is already running; stop it with hearth demo stop %s", dir, dir)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return "", usagef("--dir: %w", err)
	}
	for _, e := range entries {
		if err != nil || !isDemoFile(e.Name()) {
			return "", usagef("--dir %s: contains unrelated file %s; use an empty or new directory", dir, e.Name())
		}
	}
	return dir, clean(dir)
}

// isDemoFile reports whether the demo creates a directory entry with this name.
func isDemoFile(name string) bool {
	kind, number, _ := strings.Cut(strings.TrimSuffix(name, ".log"), "-")
	_, err := strconv.Atoi(number)
	isDaemon := kind == "master" || kind == "worker"
	numbered := isDaemon && err == nil
	return numbered || name == stateFile || name == secretsKeyFile || name == localcluster.CredentialsDir
}

func clean(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("clean %s: %w", dir, err)
	}
	for _, e := range entries {
		if isDemoFile(e.Name()) {
			// os.RemoveAll would fail on Python environments, which are read-only.
			if err := dirtree.RemovePath(filepath.Join(dir, e.Name())); err != nil {
				return fmt.Errorf("clean %s: %w", dir, err)
			}
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
