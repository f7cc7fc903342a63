//go:build linux

package shim

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// openPath is O_PATH of open(2), for the file itself even if it is a symlink.
const openPath = 0x200000 | syscall.O_NOFOLLOW | syscall.O_CLOEXEC

// MountPointMode marks the empty files and directories on which kept entries are mounted. They outlive the process.
// A later one that does not keep the entry gets an error there, and does not mistake it for an empty input.
const MountPointMode = 0

// tempDir is a world-writable directory of the host, and its replacement. Other processes of the user can
// modify both at any time. Root therefore mounts only descriptors, and follows no symlink in either.
type tempDir struct {
	path   string   // without symlinks
	source *os.File // nil for a new tmpfs
	// kept has the host's entries that stay visible, by name. Mounting anything deeper would bypass the
	// permissions of its parents.
	kept map[string]*os.File
}

// replaceTemps mounts private directories on /tmp, /var/tmp and /dev/shm. The host's entries there that the process
// needs stay visible; see findKept. A directory that is itself the working directory is not replaced.
func replaceTemps(c Command) error {
	var dirs []*tempDir
	defer func() {
		for _, d := range dirs {
			d.close()
		}
	}()
	temps := []struct{ path, source string }{
		{"/tmp", c.Mounts.Tmp}, {"/var/tmp", c.Mounts.VarTmp}, {"/dev/shm", c.Mounts.Shm},
	}
	for _, temp := range temps {
		at, err := ResolvePath(temp.path, func(string, fs.FileInfo) error { return nil })
		covers := func(d *tempDir) bool { return strings.HasPrefix(at+"/", d.path+"/") }
		if err != nil || slices.ContainsFunc(dirs, covers) {
			continue // the host lacks it, or links it to another
		}
		d := &tempDir{path: at, kept: map[string]*os.File{}}
		dirs = append(dirs, d)
		if temp.source != "" {
			d.source, err = os.OpenFile(temp.source, openPath|syscall.O_DIRECTORY, 0)
			if err != nil {
				return err
			}
		}
	}
	var cwd string
	if c.User != nil {
		if err := asUser(c.User, func() { cwd = findKept(c, dirs) }); err != nil {
			return err
		}
	}
	for _, d := range dirs {
		if d.path == cwd {
			continue // the job's files are there
		}
		if err := d.replace(c.User); err != nil {
			return err
		}
	}
	return nil
}

// findKept decides which entries of the host's temporary directories stay visible in the sandbox: those through which
// the path of c's program, of its working directory, or one in c.Mounts.Keep leads. For a jar at /tmp/lib/a.jar it
// opens /tmp/lib, and adds that to the kept entries of /tmp. It returns c.Dir without symlinks, and ignores errors,
// which the process gets when it uses the path.
//
// It does not follow another user's symlink in dirs. With a link to /tmp/out, that user could otherwise put their own
// directory where the process expects a private one.
func findKept(c Command, dirs []*tempDir) (cwd string) {
	keep := func(at string, info fs.FileInfo) error {
		foreignLink := info.Mode()&fs.ModeSymlink != 0 && isForeign(info.Sys().(*syscall.Stat_t), c.User)
		for _, d := range dirs {
			if foreignLink && strings.HasPrefix(at, d.path+"/") {
				return fs.ErrPermission
			}
			if name := path.Base(at); path.Dir(at) == d.path && d.kept[name] == nil {
				entry, err := os.OpenFile(at, openPath, 0)
				if err != nil {
					return err
				}
				d.kept[name] = entry
			}
		}
		return nil
	}
	program, _ := lookPath(c.Argv[0], c.Env, c.Dir)
	for _, name := range append([]string{program, "/tmp"}, c.Mounts.Keep...) { // /tmp may be a link into /var/tmp
		_, _ = ResolvePath(name, keep)
	}
	cwd, _ = ResolvePath(c.Dir, keep)
	return cwd
}

// isForeign reports whether a file belongs to neither user nor root.
func isForeign(info *syscall.Stat_t, user *syscall.Credential) bool {
	return info.Uid != 0 && info.Uid != user.Uid
}

// replace mounts the private directory, or a new tmpfs, over the host's, and then makes the kept entries of the
// host's directory visible in it.
func (d *tempDir) replace(user *syscall.Credential) error {
	host, err := os.OpenFile(d.path, openPath, 0)
	if err != nil {
		return err
	}
	defer host.Close()
	if d.source == nil {
		err = mount("tmpfs", d.path, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, "")
	} else {
		err = mount(fdPath(d.source), d.path, "", bindTree, "")
	}
	if err != nil {
		return err
	}
	for name, entry := range d.kept {
		if err := restore(entry, fdPath(host)+"/"+name, user); err != nil {
			const op = "the sandbox cannot show the host's entry (a job can remove the user's own of that name)"
			return &fs.PathError{Op: op, Path: entry.Name(), Err: err}
		}
	}
	return nil
}

// restore makes an entry of the host's temporary directory visible again, after the private directory has been
// mounted over it. It bind-mounts a file or directory at its old path, and copies a symlink. hidden is a path that
// still leads to the entry. An entry is foreign if it belongs to neither the user nor root.
//
// The symlink or mount point is created as the user, not as root. The user could move one of root's to a directory
// of the host, where others would trust it because of its owner.
func restore(entry *os.File, hidden string, user *syscall.Credential) error {
	var info syscall.Stat_t
	err := syscall.Fstat(int(entry.Fd()), &info)
	foreign := isForeign(&info, user)
	switch kind := info.Mode & syscall.S_IFMT; {
	case err != nil:
	case foreign && kind == syscall.S_IFLNK:
		return nil // a copy would escape fs.protected_symlinks
	case foreign && hasPrivateEntry(entry.Name()):
		return nil // otherwise another user could replace the files that an earlier job has left there
	case kind == syscall.S_IFLNK:
		return copySymlink(hidden, entry.Name(), user)
	case kind == syscall.S_IFDIR:
		err = createAs(user, func() error { return syscall.Mkdir(entry.Name(), MountPointMode) })
	default:
		err = createAs(user, func() error { return syscall.Mknod(entry.Name(), syscall.S_IFREG|MountPointMode, 0) })
	}
	if err != nil {
		return err
	}
	point, err := os.OpenFile(entry.Name(), openPath, 0)
	if err != nil {
		return err
	}
	defer point.Close()
	return syscall.Mount(fdPath(entry), fdPath(point), "", bindTree, "")
}

// hasPrivateEntry reports whether the private directory has a real entry at path, not just an old mount point.
func hasPrivateEntry(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().Perm() != MountPointMode
}

// copySymlink creates, as user, a symlink at to with the same target as the one at from.
func copySymlink(from, to string, user *syscall.Credential) error {
	target, err := os.Readlink(from)
	if err != nil {
		return err
	}
	return createAs(user, func() error {
		if old, err := os.Readlink(to); err == nil && old != target {
			_ = os.Remove(to) // an earlier process's copy; a concurrent launch may have replaced it
		}
		return os.Symlink(target, to)
	})
}

// createAs calls create as user. It ignores fs.ErrExist, because processes can share a private directory.
func createAs(user *syscall.Credential, create func() error) (result error) {
	if err := asUser(user, func() { result = create() }); err != nil || errors.Is(result, fs.ErrExist) {
		return err
	}
	return result
}

func fdPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }

func (d *tempDir) close() {
	_ = d.source.Close() // it may be nil
	for _, entry := range d.kept {
		_ = entry.Close()
	}
}
