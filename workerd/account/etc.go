//go:build linux

package account

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// Hadoop's login, and so Spark, fails for a UID without a name. An allocated UID therefore gets its own /etc,
// with a passwd file and symlinks to the host's other entries. A mount on /etc/passwd alone would vanish when
// useradd replaces that file. An overlay would not follow changes to the host's files, such as resolv.conf.

func (u *Account) etc() string    { return filepath.Join(filepath.Dir(u.Home), "etc") }
func (u *Account) passwd() string { return filepath.Join(u.etc(), "passwd") }

// Provision creates or updates the home directory and the /etc of an allocated UID.
func (a *Accounts) Provision(u *Account) error {
	if u == nil || !u.allocated {
		return nil
	}
	a.homesMu.Lock()
	defer a.homesMu.Unlock()
	host, err := os.Stat("/etc")
	if err != nil {
		return err
	}
	system, err := os.ReadFile("/etc/passwd")
	if err != nil {
		return err
	}
	want := fmt.Appendf(nil, "%s\n%s:x:%d:%d::%s:/bin/sh\n", bytes.TrimSpace(system), u.Name, u.UID, u.GID, u.Home)
	if u.provisioned(want, host.ModTime()) {
		return nil
	}
	hostEtc := filepath.Join(u.etc(), shim.HostEtc)
	if err := a.MkdirTrusted(hostEtc); err != nil {
		return err
	}
	err = errors.Join(
		u.MkdirPrivate(u.Home, nil), atomicfile.Write(u.passwd(), want, 0o644),
		os.Chmod(u.etc(), host.Mode().Perm()&^0o022),
		linkEntries("/etc", u.etc(), shim.HostEtc, "passwd", filepath.Dir(shim.HostEtc)),
		linkEntries("/", filepath.Dir(hostEtc), "/", "etc"), // for relative symlinks that leave /etc
	)
	if err != nil {
		return err
	}
	return os.Chtimes(u.etc(), time.Time{}, host.ModTime()) // marks it as complete; see provisioned
}

// provisioned reports whether Provision has completed since the entries of the host's /etc last changed.
func (u *Account) provisioned(passwd []byte, changed time.Time) bool {
	has, readErr := os.ReadFile(u.passwd())
	home, homeErr := os.Lstat(u.Home)
	etc, etcErr := os.Lstat(u.etc())
	if errors.Join(readErr, homeErr, etcErr) != nil {
		return false
	}
	return bytes.Equal(has, passwd) && jobfile.UID(home) == u.UID && etc.ModTime().Equal(changed)
}

// linkEntries gives dir a symlink to via/NAME for each entry of source. It copies those that are symlinks,
// because programs take the time zone's name from the target of /etc/localtime.
func linkEntries(source, dir, via string, except ...string) error {
	entries, err := os.ReadDir(source)
	if err != nil {
		return err
	}
	for _, e := range entries {
		link := filepath.Join(dir, e.Name())
		want, err := os.Readlink(filepath.Join(source, e.Name()))
		if err != nil {
			want = filepath.Join(via, e.Name())
		}
		if has, _ := os.Readlink(link); has == want || slices.Contains(except, e.Name()) {
			continue
		}
		if err := os.Remove(link); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Symlink(want, link); err != nil {
			return err
		}
	}
	return nil
}

// WithPasswd calls f so that the commands which it starts see the passwd entry of u.
func (a *Accounts) WithPasswd(u *Account, f func() error) error {
	if err := a.Provision(u); err != nil {
		return err
	}
	if user := a.Credentials(u); user != nil {
		return supervisor.WithMounts(user.Mounts, f)
	}
	return f()
}
