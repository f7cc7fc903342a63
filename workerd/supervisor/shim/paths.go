//go:build linux

package shim

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
)

// ResolvePath is filepath.EvalSymlinks from the root directory. It calls check for each directory, symlink
// and file on the way, and stops at its first error.
func ResolvePath(name string, check func(at string, info fs.FileInfo) error) (string, error) {
	const maxSymlinks = 40
	at, rest := "/", strings.Split(name, "/")
	for links := 0; len(rest) > 0; {
		at, rest = path.Join(at, rest[0]), rest[1:]
		info, err := os.Lstat(at)
		if err == nil {
			err = check(at, info)
		}
		if err != nil {
			return "", err
		}
		if info.Mode()&fs.ModeSymlink == 0 {
			continue
		}
		target, err := os.Readlink(at)
		links++
		if err != nil || links > maxSymlinks {
			return "", &fs.PathError{Op: "resolve", Path: name, Err: cmp.Or[error](err, syscall.ELOOP)}
		}
		// Continue with the link's target, from the link's directory.
		rest = append(strings.Split(target, "/"), rest...)
		at = path.Dir(at)
		if path.IsAbs(target) {
			at = "/"
		}
	}
	return at, nil
}
