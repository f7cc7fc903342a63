package fliptest

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Unchanged runs f and returns an error if it changed the mode, modification time or content of
// anything in dir.
func Unchanged(dir string, f func()) error {
	before, err := fingerprint(dir)
	if err != nil {
		return err
	}
	f()
	after, err := fingerprint(dir)
	if err == nil && after != before {
		err = fmt.Errorf("%s changed from\n%sto\n%s", dir, before, after)
	}
	return err
}

func fingerprint(dir string) (lines string, err error) {
	err = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		var content []byte
		if info.Mode().IsRegular() {
			content, err = os.ReadFile(path)
		}
		lines += fmt.Sprintf("%s %s %s %x\n", path, info.Mode(), info.ModTime(), sha256.Sum256(content))
		return err
	})
	return lines, err
}
