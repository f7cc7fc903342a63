//go:build linux

package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
)

const (
	// TempsDir is the part of the work directory with each process's temporary directory. Those are not in the
	// processes' own directories because programs create Unix sockets in TMPDIR, whose paths are limited
	// to 107 bytes. Python's multiprocessing appends 32 bytes, PySpark 43 and Ray about 68.
	TempsDir = ".tmp"
	// maxTempsPath is the longest path of TempsDir with which TMPDIR has at most 38 bytes.
	maxTempsPath = 25
)

// tempName matches the results of ShortName.
var tempName = regexp.MustCompile(`^[A-Z2-7]{10}$`)

// LinkTemps gives temporary directories a short path through a symlink, if the work directory's is too
// long. After an error they have the long path. Calling it regularly restores the link, and keeps
// systemd-tmpfiles from expiring it.
func (w *Dir) LinkTemps() error {
	target := filepath.Join(w.path, TempsDir)
	if len(target) <= maxTempsPath {
		return nil
	}
	var errs []error
	for _, parent := range []string{"/run", "/tmp"} { // only root can write to the first
		link := filepath.Join(parent, "hearth-"+ShortName(target))
		err := ensureSymlink(target, link)
		if err == nil {
			w.tempsLink.Store(&link)
			return nil
		}
		errs = append(errs, err)
	}
	w.tempsLink.Store(nil)
	return errors.Join(errs...)
}

// ensureSymlink creates a symlink. It accepts an existing one unless another user could replace it.
func ensureSymlink(target, link string) error {
	if info, err := os.Lstat(link); err == nil && jobfile.UID(info) == os.Geteuid() {
		if has, _ := os.Readlink(link); has == target {
			return nil
		}
	}
	return os.Symlink(target, link)
}

// tempOf returns the temporary directory of a process, relative to TempsDir.
func tempOf(key string, user *account.Account) string {
	if user == nil {
		return ShortName(key)
	}
	return filepath.Join(ShortName(key), "t") // MkdirPrivate needs a parent that serves only this user
}

// TempPath returns the TMPDIR of a process. key is its executor reference, or the name of a service.
func (w *Dir) TempPath(key string, user *account.Account) string {
	if link := w.tempsLink.Load(); link != nil {
		return filepath.Join(*link, tempOf(key, user))
	}
	return filepath.Join(w.path, TempsDir, tempOf(key, user))
}

// CreateTemp creates the directory at TempPath, which only user can reach.
func (w *Dir) CreateTemp(key string, user *account.Account) error {
	root, name := w.Root(), filepath.Join(TempsDir, ShortName(key))
	err := root.Mkdir(name, 0o700)
	if errors.Is(err, fs.ErrNotExist) {
		err = root.MkdirAll(name, 0o700)
	}
	if err == nil && user != nil {
		dir := filepath.Join(w.path, TempsDir, tempOf(key, user))
		err = errors.Join(root.Chmod(TempsDir, account.TraverseMode), user.MkdirPrivate(dir, nil))
	}
	if err != nil {
		return fmt.Errorf("create temporary directory of %s: %w", key, err)
	}
	return nil
}

// RemoveTemp undoes CreateTemp.
func (w *Dir) RemoveTemp(id LaunchID) error {
	return dirtree.Remove(w.Root(), id.TempDir())
}

// LaunchID names what a launch keeps on disk until it is cleaned up.
type LaunchID string

// The suffixes follow a LaunchID in the names of its other entries in TempsDir.
const (
	secretsSuffix   = ".secrets"
	artifactsSuffix = ".artifacts"
	blocksSuffix    = ".blocks"
)

// TempDir returns the directory that CreateTemp creates. Like the other paths of a launch, it is relative to the
// work directory.
func (id LaunchID) TempDir() string { return filepath.Join(TempsDir, string(id)) }

// SecretsDir returns the directory of the launch's secrets. Every process with secrets has one, even without files.
func (id LaunchID) SecretsDir() string { return id.TempDir() + secretsSuffix }

// ArtifactsRecord returns the file that lists the artifacts in the process's directory.
func (id LaunchID) ArtifactsRecord() string { return id.TempDir() + artifactsSuffix }

// BlocksRecord returns the file that says which local files of a Spark process to remove.
func (id LaunchID) BlocksRecord() string { return id.TempDir() + blocksSuffix }

// LaunchOf returns the ID of a process's launch. key is its executor reference, or the name of a service.
func LaunchOf(key string) LaunchID { return LaunchID(ShortName(key)) }

// Launches returns the launches that have not been cleaned up, including those of earlier workers.
func (w *Dir) Launches() map[LaunchID]bool {
	ids := map[LaunchID]bool{}
	for _, name := range jobfile.Names(w.Root(), TempsDir) {
		id := strings.TrimSuffix(name, secretsSuffix)
		id = strings.TrimSuffix(id, artifactsSuffix)
		id = strings.TrimSuffix(id, blocksSuffix)
		if tempName.MatchString(id) { // the directory may have had other uses
			ids[LaunchID(id)] = true
		}
	}
	return ids
}

// unlinkTemps undoes LinkTemps, unless a process that outlives the worker needs the link.
func (w *Dir) unlinkTemps() {
	if link := w.tempsLink.Swap(nil); link != nil && len(jobfile.Names(w.Root(), TempsDir)) == 0 {
		_ = os.Remove(*link) // otherwise the next worker reuses it
	}
}
