//go:build linux

package account

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// TraverseMode lets the account traverse a root-owned directory but not list or modify it.
const TraverseMode fs.FileMode = 0o711

// Account is a user as which a root worker runs processes (docs/operators/users.md). A nil *Account
// means the worker's own user. It is immutable.
type Account struct {
	Name, Home string
	UID, GID   int
	Groups     []int
	allocated  bool // the worker chose the UID, because the name service has no such user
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
		err := setFSCredentials(u.UID, u.GID, u.Groups)
		if err == nil {
			if capErr := shim.WithoutCapabilities(func() { err = f() }); capErr != nil {
				done <- capErr // the thread stays locked, so the runtime discards it
				return
			}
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
	currentUID, _ := unix.SetfsuidRetUid(-1)
	currentGID, _ := unix.SetfsgidRetGid(-1)
	switched := currentUID == uid && currentGID == gid
	if err == nil && !switched {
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
	if u == nil {
		return os.OpenFile(path, jobfile.ReadFlags, 0)
	}
	top, err := os.Open("/")
	if err != nil {
		return nil, err
	}
	defer top.Close()
	// In /proc/self, this thread is still the worker, and magic links bypass directory permissions.
	// So the kernel must not follow any link, even one that appears after the path was resolved.
	err = u.impersonate(func() error {
		resolved, err := shim.ResolvePath(path, rejectProcLink)
		if err == nil {
			f, err = jobfile.OpenNoFollow(top, resolved, jobfile.ReadFlags)
		}
		return err
	})
	if errno, ok := errors.AsType[unix.Errno](err); ok { // err itself could reveal the target of a link
		return nil, &fs.PathError{Op: "open", Path: path, Err: errno}
	} else if err != nil {
		return nil, err
	}
	// Refuse all of /proc, which would show the worker's own process.
	var volume unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &volume) != nil || volume.Type == unix.PROC_SUPER_MAGIC {
		return nil, errors.Join(&fs.PathError{Op: "open", Path: path, Err: unix.EACCES}, f.Close())
	}
	return f, nil
}

// rejectProcLink fails for a symlink in /proc, which could reveal the files that the worker has open.
func rejectProcLink(path string, info fs.FileInfo) error {
	if info.Mode()&fs.ModeSymlink == 0 {
		return nil
	}
	var volume unix.Statfs_t
	if unix.Statfs(filepath.Dir(path), &volume) != nil || volume.Type == unix.PROC_SUPER_MAGIC {
		return unix.EACCES
	}
	return nil
}

// Dial opens a TCP connection to a submitter-supplied address. Its socket and those of the DNS queries
// belong to the account, so that firewall and routing rules by UID apply as they do to the account's jobs.
func (u *Account) Dial(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	if u != nil {
		d.Control = u.replaceSocket
		d.Resolver = &net.Resolver{PreferGo: true, Dial: (&net.Dialer{Control: u.replaceSocket}).DialContext}
	}
	return d.DialContext(ctx, "tcp", addr)
}

// replaceSocket replaces a new socket with one that the account has created. Netfilter matches the
// credentials of the creating thread, and package net dials on goroutines of its own.
func (u *Account) replaceSocket(network, _ string, conn syscall.RawConn) (err error) {
	family, kind := unix.AF_INET, unix.SOCK_STREAM
	if strings.HasSuffix(network, "6") {
		family = unix.AF_INET6
	}
	if strings.HasPrefix(network, "udp") {
		kind = unix.SOCK_DGRAM
	}
	controlErr := conn.Control(func(fd uintptr) {
		err = u.impersonate(func() error {
			own, err := unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				return err
			}
			return errors.Join(unix.Dup3(own, int(fd), unix.O_CLOEXEC), unix.Close(own))
		})
	})
	return errors.Join(controlErr, err)
}

// Environ returns env followed by the variables that name the account.
func (u *Account) Environ(env []string) []string {
	if u == nil {
		return env
	}
	return append(slices.Clip(env), "HOME="+u.Home, "USER="+u.Name, "LOGNAME="+u.Name)
}

// Do calls f with the account's file system permissions, unless it returns an error. f must not start goroutines.
func (u *Account) Do(f func()) error {
	return u.impersonate(func() error {
		f()
		return nil
	})
}

// CannotEnter reports whether the account lacks the permission to enter dir.
func (u *Account) CannotEnter(dir string) bool { return errors.Is(u.enter(dir), fs.ErrPermission) }

// CanEnter reports whether dir exists, and the account may enter it. It blocks for as long as the file system does.
func (u *Account) CanEnter(dir string) bool { return u.enter(dir) == nil }

func (u *Account) enter(dir string) error {
	return u.impersonate(func() error {
		_, err := os.Stat(dir + "/.")
		return err
	})
}

func (u *Account) credential() *syscall.Credential {
	c := &syscall.Credential{Uid: uint32(u.UID), Gid: uint32(u.GID)} //nolint:gosec // ids have 32 bits
	for _, g := range u.Groups {
		c.Groups = append(c.Groups, uint32(g)) //nolint:gosec // ids have 32 bits
	}
	return c
}

// Configure makes cmd run as the account.
func (u *Account) Configure(cmd *exec.Cmd) {
	if u != nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: u.credential()}
	}
}

// Give makes the account, if any, the owner of a tree. The top directory is last, to keep the account out until
// then.
func (u *Account) Give(dir string) error {
	if u == nil {
		return nil
	}
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		return os.Lchown(path, u.UID, u.GID)
	})
	if err != nil {
		return err
	}
	return os.Lchown(dir, u.UID, u.GID)
}
