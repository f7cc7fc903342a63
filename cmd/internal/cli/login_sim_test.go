//go:build linux

package cli

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimLogin_FromFirstUseToExpiry(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		ca := testca.New(t)
		c.Tune = func(host string, cfg *masterd.Config, deps *masterd.Deps) {
			src := ca.Source(t, tlsconf.RoleMaster, host, c.Addr(host))
			deps.ServerTLS, deps.ClientTLS = src.Server(), src.Client()
			cfg.TokensRequired = true
		}
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		dir := ca.Issue(t, tlsconf.RoleMaster, "admin", time.Hour)
		operator, ann := newSimCLI(t, c, m), newSimCLI(t, c, m)
		operator.s.Env, ann.s.Env = []string{config.EnvTLSDir + "=" + dir}, []string{"HOME=" + t.TempDir()}
		token := operator.run("operator", "token", "create", "--role", "submitter", "--user", "ann", "--expires", "100s")
		login := func(input, flags string, code int, want string) {
			t.Helper()
			ann.s.In = strings.NewReader(input)
			ann.want("login --timeout 1s "+flags, code, want)
		}
		own := "--tls-ca-file " + testca.Files(dir).CAFile
		foreign := "--tls-ca-file " + testca.Files(testca.New(t).Issue(t, tlsconf.RoleClient, "x", time.Hour)).CAFile
		login(token, "", cmdutil.ExitUsage, "--tls-ca-file are required")
		login("", own, cmdutil.ExitUsage, "no token given")
		login("", own+" "+token, cmdutil.ExitUsage, "can see a token on the command line")
		login(token, foreign, cmdutil.ExitNoLeader, "unknown authority")
		ann.want("job list", cmdutil.ExitRejected, "the server uses TLS: run `hearth login")
		login(token, own, 0, "logged in")
		ann.want("operator token list", cmdutil.ExitRejected, "ann has the role submitter")

		transport := &http.Transport{
			DisableKeepAlives: true, TLSClientConfig: tlsconf.ForHost(testca.Load(t, dir).Client(), c.Addr(m.Host)),
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return ann.s.Dialer(ctx, addr) },
		}
		wantWarnings := func(want int) {
			t.Helper()
			var text strings.Builder
			streams := ann.s
			streams.Out, streams.Err = io.Discard, &text
			execute(t.Context(), []string{"job", "list"}, streams)
			text.WriteString(operator.run("operator", "token", "list"))
			jar, _ := cookiejar.New(nil)
			browser := http.Client{Transport: transport, Jar: jar}
			resp, err := browser.PostForm("https://"+m.HTTPAddr()+"/login", url.Values{"token": {token}})
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			io.Copy(&text, resp.Body)
			for _, warning := range []string{"token expires soon", "(soon)", "Your token expires in"} {
				if got := strings.Count(text.String(), warning); got != want {
					t.Errorf("got %q %d times, want %d", warning, got, want)
				}
			}
		}
		wantWarnings(0)
		time.Sleep(80 * time.Second)
		wantWarnings(1)
		time.Sleep(30 * time.Second)
		ann.want("job list", cmdutil.ExitRejected, "has expired")
		login(operator.run("operator", "token", "create", "--role", "viewer", "--user", "ann"), "", 0, "logged in")
		login(token, "", cmdutil.ExitRejected, "has expired")
		ann.want("job list", 0) // the failure kept the login
	})
}
