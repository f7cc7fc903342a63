//go:build linux

package workdir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// testAccount returns the user "nobody" and a root-owned directory that it can traverse.
func testAccount(t *testing.T) (u *Account, dir string) {
	t.Helper()
	u, err := LookupAccount("nobody", os.Geteuid())
	if err != nil {
		t.Skip(err)
	}
	dir = t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(dir), TraverseMode), os.Chmod(dir, TraverseMode), os.Mkdir(dir+"/closed", 0o700)); err != nil {
		t.Fatal(err)
	}
	return u, dir
}

func TestAccount_RequiresRoot(t *testing.T) {
	if _, err := LookupAccount("nobody", 1000); err == nil || !strings.Contains(err.Error(), "only root") {
		t.Errorf("got %v", err)
	}
}

func TestAccount_RejectsUnsafeSetup(t *testing.T) {
	u, dir := testAccount(t)
	if err := errors.Join(os.MkdirAll(dir+"/its/sub", 0o700), os.Chown(dir+"/its", u.UID, u.gid), os.Symlink("its/sub", dir+"/link"),
		os.Mkdir(dir+"/open", 0o700), os.Chmod(dir+"/open", 0o777), os.WriteFile(dir+"/off", []byte("0\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	good := RunAs{User: u.Name, DataDir: dir + "/closed/data", WorkDir: dir + "/new/work"}
	if _, err := good.Resolve("/bin/sh"); err != nil {
		t.Fatal(err)
	}
	if _, err := good.Resolve(dir + "/closed/hearth"); err == nil || !strings.Contains(err.Error(), "cannot run") {
		t.Errorf("inaccessible binary: got %v", err)
	}
	for want, change := range map[string]func(*RunAs){
		"unknown user":                    func(c *RunAs) { c.User = "no-such-user" },
		"that user is root":               func(c *RunAs) { c.User = "root" },
		"cannot reach the work directory": func(c *RunAs) { c.WorkDir = dir + "/closed/work" },
		"/its must be neither":            func(c *RunAs) { c.DataDir = dir + "/link/data" },
		"/open must be neither":           func(c *RunAs) { c.WorkDir = dir + "/open/work" },
		"/its is not owned by root":       func(c *RunAs) { c.WorkDir = dir },
		"fs.protected_hardlinks=1":        func(c *RunAs) { c.hardLinksSysctl = dir + "/off" },
		"can read /etc/passwd":            func(c *RunAs) { c.PrivateFiles = []string{"/etc/passwd"} },
	} {
		c := good
		change(&c)
		if _, err := c.Resolve("/bin/sh"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestAccount_Environ(t *testing.T) {
	u, dir := testAccount(t)
	got := u.Environ([]string{"HOME=/root", "XDG_CONFIG_HOME=/root/.config", "LANG=C", "PATH=" + dir + "/closed:/bin"})
	if d := cmp.Diff([]string{"LANG=C", "PATH=/bin", "HOME=" + u.home, "USER=nobody", "LOGNAME=nobody"}, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}
