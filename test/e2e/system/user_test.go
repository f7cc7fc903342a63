//go:build e2e

package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

func TestUser_WorksWithoutHomeUntilRemoved(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := newUnprivileged(t, "--shared-account=false", e2e.Key("worker.sandbox", "true"))
	home := filepath.Join(c.open, "home") // which her account on the worker cannot enter
	if err := os.Mkdir(home, 0o700); err != nil {
		t.Fatal(err)
	}
	ann := func(dir string, args ...string) e2e.Result {
		return e2e.StartWith(t, dir, c.Binary, []string{"XDG_CONFIG_HOME=" + home}, "", args...).Wait(t)
	}
	c.Run(t, "user", "add", "test-ann", "--out", home+"/file").WantCode(t, 0)
	ann(home, "login", "file").WantCode(t, 0)

	ann(home, "submit", "--follow", "--", "touch", "output").WantCode(t, 1).WantStderr(t, "permission denied", "--project .", "--private-dir")
	ann(home, "submit", "--wait", "--private-dir", "--", "touch", "output").WantCode(t, 0)
	if got := ann(home, "run", "touch", ":::", "a", "b"); got.Code == 0 || !strings.Contains(got.Stderr, "--private-dir") {
		t.Errorf("got %+v, want a failure with advice", got)
	}
	const where = "test -e hearth && printenv"
	for _, args := range [][]string{{"submit", "--follow", "--", "sh", "-c", where + " PWD"}, {"run", where, ":::", "PWD"}} {
		if got := ann(c.open, args...).WantCode(t, 0); got.Stdout != c.open+"\n" {
			t.Errorf("%q in a directory that the worker has: got %q and %q", args, got.Stdout, got.Stderr)
		}
	}

	driver := strings.TrimSpace(ann(home, "submit", "--deploy-mode", "cluster", "--supervise", "--", "sleep", "600").WantCode(t, 0).Stdout)
	c.Run(t, "user", "remove", "test-ann", "--yes", "--timeout", "2m").WantCode(t, 0).WantStderr(t, driver)
	if got := c.Driver(t, driver).State; got != model.JobKilled {
		t.Errorf("after the removal, her driver is %s", got)
	}
	for user, want := range map[string]bool{"test-ann": true, "test-bob": false} {
		if out := c.Run(t, "usage", "--by", "day", "--user", user).WantCode(t, 0).Stdout; strings.Contains(out, "test-ann") != want {
			t.Errorf("the usage of %s is:\n%s", user, out)
		}
	}
}
