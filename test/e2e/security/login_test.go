//go:build e2e

package security

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

func TestLogin_TokenAndCASufficeThroughStandby(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 1})
	leader, home := c.Leader(t), t.TempDir()
	standby := c.Masters[slices.IndexFunc(c.Masters, func(m *e2e.Node) bool { return m != leader })].GRPC
	ann := func(args ...string) e2e.Result {
		return e2e.StartHearth(t, []string{"XDG_CONFIG_HOME=" + home}, "", args...).Wait(t)
	}
	want := func(text string, args ...string) {
		t.Helper()
		if got := ann(args...).WantCode(t, 0).Stdout; !strings.Contains(got, text) {
			t.Errorf("hearth %q: got %q, want %q in it", args, got, text)
		}
	}
	caFile := filepath.Join(localcluster.TLSDir(c.Dir, "client"), "ca.pem")
	ann("job", "list", "--masters", standby, "--tls-ca-file", caFile).WantCode(t, e2e.RefusedCode).WantStderr(t, "requires an access token")
	want("logged in", "login", "--masters", standby, "--tls-ca-file", caFile, "--token-file", c.CreateToken(t, model.RoleSubmitter, "ann"))

	input := filepath.Join(home, "input")
	if err := os.WriteFile(input, make([]byte, 2<<20), 0o600); err != nil { // too large for a spec
		t.Fatal(err)
	}
	app := ann("submit", "--wait", "--private-dir", "--file", input, "--", "wc", "-c", "input").WantCode(t, 0).App(t)
	want("2097152 input", "logs", string(app))
	want(" ann ", "job", "list", "--all")
	want("task 1", "run", "--private-dir", "echo task {}", ":::", "1")

	want("logged out", "logout")
	ann("job", "list", "--masters", standby).WantCode(t, e2e.RefusedCode).WantStderr(t, "hearth login")
}
