//go:build linux

package workdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/workerd/supervisor"
)

// TraverseMode lets the account traverse a root-owned directory but not list or modify it.
const TraverseMode fs.FileMode = 0o711

// Account is the user as which a root worker runs processes (docs/security.md). A nil *Account
// means the worker's own user. It is immutable.
type Account struct {
	Name, home string
	UID, gid   int
	groups     []int
}

// LookupAccount resolves a user name. self is the worker's UID.
func LookupAccount(name string, self int) (*Account, error) {
	if self != 0 {
		return nil, fmt.Errorf("only root can run processes as another user; this worker has UID %d", self)
	}
	u, err := user.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("%w; the user must be in /etc/passwd: create it with useradd --system --user-group %s", err, name)
	}
	groups, err := u.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("list the user's groups: %w", err)
	}
	var ids []int
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.Atoi(text)
		if err != nil {
			return nil, fmt.Errorf("parse the user's IDs: %w", err)
		}
		ids = append(ids, id)
	}
	if ids[0] == 0 {
		return nil, errors.New("that user is root: choose another user or remove the setting")
	}
	return &Account{Name: u.Username, home: u.HomeDir, UID: ids[0], gid: ids[1], groups: ids[2:]}, nil
}

// impersonate calls f with the account's filesystem credentials, so that the kernel checks
// permissions, including symlinks and ACLs. The credentials apply to one thread, so f must not
// start goroutines.
func (u *Account) impersonate(f func() error) error {
	if u == nil {
		return f()
	}
	own, err := unix.Getgroups()
	if err != nil {
		return fmt.Errorf("act as %s: %w", u.Name, err)
	}
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		err := setFSCredentials(u.UID, u.gid, u.groups)
		if err == nil {
			err = f()
		}
		if setFSCredentials(os.Geteuid(), os.Getegid(), own) == nil {
			runtime.UnlockOSThread() // otherwise the runtime discards the thread
		}
		done <- err
	}()
	return <-done
}

// setFSCredentials affects only the calling thread, unlike the functions in package syscall.
func setFSCredentials(uid, gid int, groups []int) error {
	err := errors.Join(unix.Setgroups(groups), unix.Setfsgid(gid), unix.Setfsuid(uid))
	// setfsuid and setfsgid do not report failure. An invalid ID queries the current value.
	isUID, _ := unix.SetfsuidRetUid(-1)
	isGID, _ := unix.SetfsgidRetGid(-1)
	if err == nil && (isUID != uid || isGID != gid) {
		err = unix.EPERM
	}
	if err != nil {
		return fmt.Errorf("switch to UID %d (requires CAP_SETUID and CAP_SETGID): %w", uid, err)
	}
	return nil
}

// Open opens a submitter-supplied path with the account's permissions, so that a submitter cannot
// fetch the worker's key. It does not block on FIFOs or devices.
func (u *Account) Open(path string) (f *os.File, err error) {
	open := func() (err error) {
		f, err = os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
		return err
	}
	if u == nil {
		err = open()
		return f, err
	}
	err = u.impersonate(func() (err error) {
		// Resolve the path first: magic links in /proc/self bypass directory permissions.
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return err
		}
		return open()
	})
	return f, err
}

// Environ adapts the worker's environment to the account.
func (u *Account) Environ(own []string) []string {
	if u == nil {
		return own
	}
	var out []string
	for _, kv := range own {
		switch name, value, _ := strings.Cut(kv, "="); {
		case name == "PATH": // an inaccessible entry would turn "not found" into "permission denied"
			out = append(out, "PATH="+strings.Join(slices.DeleteFunc(filepath.SplitList(value), u.cannotEnter), ":"))
		case slices.Contains([]string{"HOME", "USER", "LOGNAME", "MAIL"}, name), strings.HasPrefix(name, "XDG_"):
		default:
			out = append(out, kv)
		}
	}
	return append(out, "HOME="+u.home, "USER="+u.Name, "LOGNAME="+u.Name)
}

func (u *Account) cannotEnter(dir string) bool {
	return errors.Is(u.impersonate(func() error { _, err := os.Stat(dir + "/."); return err }), fs.ErrPermission)
}

func (u *Account) credentials() *supervisor.User {
	c := &supervisor.User{UID: uint32(u.UID), GID: uint32(u.gid)} //nolint:gosec // ids have 32 bits
	for _, g := range u.groups {
		c.Groups = append(c.Groups, uint32(g)) //nolint:gosec // ids have 32 bits
	}
	return c
}

// Configure makes cmd run as the account.
func (u *Account) Configure(cmd *exec.Cmd) {
	if u != nil {
		c := u.credentials()
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: c.UID, Gid: c.GID, Groups: c.Groups}}
	}
}

// Assign makes req run as the account and gives it the executor directory and the scratch directory. It
// must be the last preparation step, because the account can then plant symlinks. The parent directory
// stays owned by root so that neither directory can be replaced.
func (u *Account) Assign(req *supervisor.StartRequest) error {
	if u == nil {
		return nil
	}
	req.RunAs = u.credentials()
	dir := filepath.Dir(req.Stdout)
	app := filepath.Dir(dir)
	errs := []error{
		os.WriteFile(req.Stdout, nil, 0o600), os.WriteFile(req.Stderr, nil, 0o600), // the supervisor would create them as root
		os.Chmod(app, TraverseMode), os.Lchown(filepath.Join(app, scratchDir), u.UID, u.gid), u.give(dir),
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("change file ownership to user %s: %w", u.Name, err)
	}
	return nil
}

// give makes the account, if any, the owner of a tree. The top directory is last, to keep the account out until
// then.
func (u *Account) give(dir string) error {
	if u == nil {
		return nil
	}
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		return os.Lchown(path, u.UID, u.gid)
	})
	if err != nil {
		return err
	}
	return os.Lchown(dir, u.UID, u.gid)
}

// RunAs is the worker.run_as setting and the paths that must be protected from that user.
type RunAs struct {
	User         string
	DataDir      string
	WorkDir      string
	PrivateFiles []string

	hardLinksSysctl string // replaced in tests
}

// Resolve looks up the user and verifies that it can run binary but cannot compromise the worker.
// It returns nil if User is empty, and has no side effects.
func (c RunAs) Resolve(binary string) (*Account, error) {
	if c.User == "" {
		return nil, nil //nolint:nilnil // documented
	}
	u, err := LookupAccount(c.User, os.Geteuid())
	if err == nil {
		err = errors.Join(c.checkHardLinks(), checkRootOwned(c.WorkDir), u.impersonate(func() error { return u.check(c, binary) }))
	}
	if err != nil {
		return nil, fmt.Errorf("worker.run_as %q: %w", c.User, err)
	}
	return u, nil
}

// checkHardLinks verifies that users cannot replace their logs with hard links to root's files,
// which the supervisor would write to and the worker would serve.
func (c RunAs) checkHardLinks() error {
	sysctl := cmp.Or(c.hardLinksSysctl, "/proc/sys/fs/protected_hardlinks")
	if data, err := os.ReadFile(sysctl); err == nil && strings.TrimSpace(string(data)) == "0" {
		return errors.New("users can create hard links to root's files: set sysctl fs.protected_hardlinks=1")
	}
	return nil
}

// checkRootOwned rejects a work directory with leftovers from a non-root worker, whose user could
// plant symlinks where this worker writes.
func checkRootOwned(work string) error {
	entries, _ := os.ReadDir(work) // Open reports the error
	for _, e := range entries {
		if info, err := e.Info(); err == nil && owner(info) != 0 {
			return fmt.Errorf("%s is not owned by root: remove it or use a new work directory", filepath.Join(work, e.Name()))
		}
	}
	return nil
}

func owner(info fs.FileInfo) int {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(st.Uid)
	}
	return -1
}

// check must run inside impersonate.
func (u *Account) check(c RunAs, binary string) error {
	var errs []error
	above := filepath.Dir(c.WorkDir)
	if errors.Is(access(above, unix.X_OK), fs.ErrPermission) {
		errs = append(errs,
			fmt.Errorf("the user cannot reach the work directory %s: choose another worker.work_dir, "+
				"or chmod o+x %s and its parents", c.WorkDir, above))
	}
	if err := access(binary, unix.X_OK); err != nil {
		errs = append(errs, fmt.Errorf("the user cannot run the executor binary %s: %w", binary, err))
	}
	for _, path := range c.PrivateFiles {
		if access(path, unix.R_OK) == nil {
			errs = append(errs, fmt.Errorf("the user can read %s: it must be owned by root with mode 0600", path))
		}
	}
	for _, path := range append([]string{c.DataDir, c.WorkDir, binary}, c.PrivateFiles...) {
		if at := u.writableComponent(path); at != "" {
			errs = append(errs, fmt.Errorf("the user could replace %s: %s must be neither owned nor writable by the user", path, at))
		}
	}
	return errors.Join(errs...)
}

func access(path string, mode uint32) error {
	return unix.Faccessat(unix.AT_FDCWD, path, mode, unix.AT_EACCESS)
}

// writableComponent returns a component of path that the account can modify, or "". It must run
// inside impersonate; components that the account cannot stat are safe.
func (u *Account) writableComponent(path string) string {
	path, _ = filepath.Abs(path) // a relative path is unusable if this fails
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		info, err := os.Lstat(path)
		switch {
		case err != nil:
		case owner(info) == u.UID:
			return path
		case info.Mode()&fs.ModeSymlink != 0:
			if target, err := filepath.EvalSymlinks(path); err == nil && u.writableComponent(target) != "" {
				return u.writableComponent(target)
			}
		case info.IsDir() && info.Mode()&fs.ModeSticky != 0: // users can replace only their own entries
		case info.Mode()&0o022 != 0 && access(path, unix.W_OK) == nil:
			return path
		}
	}
	return ""
}

// MkdirTraversable creates dir and its missing parents with TraverseMode, regardless of the umask.
func MkdirTraversable(dir string) error {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := MkdirTraversable(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, TraverseMode); err != nil {
		return err
	}
	return os.Chmod(dir, TraverseMode)
}
