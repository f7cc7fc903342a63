//go:build linux

package cli

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testidp"
)

func TestSimSignOn_RefusalEndsGroupsAndTokens(t *testing.T) {
	runCompany(t, 3, nil, func(t *testing.T, x company) {
		member := testidp.Person("ann", "/staff", "/analysts", "/platform")
		operator := x.signInTerminal(member)
		x.want("group add manual ann", 0)
		open := x.browser(member)
		oldPage := open.Open(x.url() + "/signin")

		incomplete := testidp.Person("ann").With("_claim_names", map[string]string{"groups": "a"}).With("_claim_sources", map[string]any{"a": nil})
		x.browser(incomplete).Open(x.url()+"/signin").Want(http.StatusForbidden, "Entra ID")
		x.expect("user list", 0, `ann +operator +analysts,manual,oncall +1 `)

		// She does not confirm the page that offers her the lower role.
		x.browser(testidp.Person("ann", "/staff", "/analysts")).Open(x.url()+"/signin").Want(http.StatusOK, "Continue as submitter")
		wantPlain(t.Context(), t, operator, "job list", cmdutil.ExitRejected, "unknown token")
		open.Confirm(oldPage, "").Want(http.StatusBadRequest, "sign in again")
		submitter := x.signInTerminal(testidp.Person("ann", "/staff", "/analysts"))
		if status := x.run("status"); strings.Contains(status, "MEMBER_UNCONFIRMED") {
			t.Errorf("a confirmed member needs attention:\n%s", status)
		}

		// She holds back a code from before she has left.
		held := x.browser(member)
		held.Client.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
			if r.URL.Path == "/signin/callback" {
				return http.ErrUseLastResponse
			}
			return nil
		}
		callback := held.Open(x.url() + "/signin").Header.Get("Location")
		leaver := testidp.Person("ann", "/analysts")
		x.browser(leaver).Open(x.url()+"/signin").Want(http.StatusForbidden, "may enter")
		held.Open(callback).Want(http.StatusBadRequest, "sign in again")
		wantPlain(t.Context(), t, submitter, "job list", cmdutil.ExitRejected, "unknown token")
		x.expect("user list", 0, `ann +- +manual +0 `)
		x.want("operator audit --user ann", 0, "group.analysts.member.ann=false", "revoke submitter token of ann")

		time.Sleep(2 * time.Second) // for the checkpoint of the last write
		before := x.c.View().Index()
		x.browser(leaver).Open(x.url()+"/signin").Want(http.StatusForbidden, "may enter")
		if x.c.View().Index() != before {
			t.Error("a repeated refusal has reached the Raft log")
		}
		x.want("status", 0, "MEMBER_UNCONFIRMED", "hearth group remove", "manual ann")
		x.s.In = strings.NewReader("new password")
		x.want("secret set --group manual db", 0, "hearth group remove", "manual ann")
	})
}

func TestSimSignOn_TrickedOperatorLosesLittle(t *testing.T) {
	runCompany(t, 1, nil, func(t *testing.T, x company) {
		thief, victim := x.laptop(), x.browser(testidp.Person("ann", "/platform"))
		l := x.firstLogin(thief)
		page := victim.Open(l.link).Want(http.StatusOK, "The terminal that asks is at", "but this browser is at")
		victim.Confirm(page, l.code)
		l.want(0, "as ann (operator)")
		x.want("operator audit --user ann -o wide", 0, "sign in as operator for a terminal at 10.")
		for _, command := range []string{"operator token create --user eve --role operator --expires 0", "user add eve --role operator --out " + t.TempDir() + "/f"} {
			wantPlain(t.Context(), t, thief, command, cmdutil.ExitRejected, "would outlast the sign-in")
		}
		wantPlain(t.Context(), t, thief, "operator token create --user airflow --role submitter --expires 0", 0)

		// He could add a token to a snapshot.
		snapshot := t.TempDir() + "/snap"
		wantPlain(t.Context(), t, thief, "operator snapshot save "+snapshot, 0)
		wantPlain(t.Context(), t, thief, "operator snapshot restore --yes "+snapshot, cmdutil.ExitRejected, "not from single sign-on")
		x.want("operator snapshot restore --yes "+snapshot, 0)
	})
}

// The errors above recommend `hearth cluster login`, so it must not keep a token from a sign-in.
func TestSimClusterLogin_ReplacesATokenFromSignOn(t *testing.T) {
	dir, home := t.TempDir()+"/prod", t.TempDir()
	withEmptyMaster(t, dir, func(x *simCLI) {
		x.s.Env = []string{"HOME=" + home}
		x.run("cluster", "login", dir)
		token, _ := model.NewBearer(rand.Reader)
		hash := model.HashBearer(token)
		signIn := &replogv1.SignIn{Issuer: "https://id", Subject: "1", Name: "ann", Role: "operator", Hash: hash[:]}
		if _, err := x.c.AwaitLeader(time.Minute).Node.Propose(x.t.Context(), &replogv1.Command{Kind: &replogv1.Command_SignIn{SignIn: signIn}}); err != nil {
			x.t.Fatal(err)
		}
		if err := os.WriteFile(home+"/.config/hearth/login/token", []byte(token.Reveal()), 0o600); err != nil {
			x.t.Fatal(err)
		}
		x.want("operator token create --user pia --role operator", cmdutil.ExitRejected, "hearth cluster login")
		x.run("cluster", "login", dir)
		x.want("operator token create --user pia --role operator", 0)
	})
}

func TestSimSignOn_OldLinkRevivesNoToken(t *testing.T) {
	runCompany(t, 1, nil, func(t *testing.T, x company) {
		ann, laptop := testidp.Person("ann", "/staff"), x.laptop()
		l := x.firstLogin(laptop)
		x.complete(l, ann)
		l.want(0, "as ann")
		token, _ := config.ReadToken(config.FindLogins(laptop.Env).All()[0].TokenFile)
		x.want("operator token revoke "+string(model.HashBearer(token).ID()), 0)
		x.browser(ann).Open(l.link).Want(http.StatusForbidden, "since the terminal printed this link")
		x.signInTerminal(ann)
	})
}

func TestSimSignOn_OldPageUndoesNoRemovalUnderAnotherName(t *testing.T) {
	runCompany(t, 1, nil, func(t *testing.T, x company) {
		ann := testidp.Person("ann", "/platform")
		b := x.browser(ann.With("preferred_username", "spare"))
		oldPage := b.Open(x.url() + "/signin")
		x.signInBrowser(ann).Want(http.StatusOK, "ann")
		x.want("user remove ann --yes", 0)
		b.Confirm(oldPage, "").Want(http.StatusForbidden, "a user was removed since")
		x.signInBrowser(testidp.Person("bob", "/staff")).Want(http.StatusOK, "bob")
	})
}

// startBalancer returns the URL of an HTTP load balancer, which connects to the next master for each request.
func (x company) startBalancer() (address string, stop func()) {
	x.t.Helper()
	host, masters := x.c.Net.Host("balancer"), x.c.Masters()
	files := testca.Files(x.ca.Issue(x.t, tlsconf.RoleMaster, "balancer", time.Hour, x.c.Addr("balancer")))
	listener, err := host.Listen(":443")
	if err != nil {
		x.t.Fatal(err)
	}
	var turn atomic.Int32
	dial := func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
		for range masters {
			conn, err = host.Dial(ctx, masters[int(turn.Add(1))%len(masters)].HTTPAddr())
			if err == nil {
				break
			}
		}
		return conn, err
	}
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "https", r.In.Host
			r.SetXForwarded()
		},
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	}}
	go server.ServeTLS(listener, files.CertFile, files.KeyFile)
	return "https://" + listener.Addr().String(), func() { server.Close() }
}

// The leader dies just before each of the two steps that commit something.
func TestSimSignOn_ThroughALoadBalancerDuringFailovers(t *testing.T) {
	runCompany(t, 3, nil, func(t *testing.T, x company) {
		x.signInBrowser(testidp.Person("ann", "/staff")).Want(http.StatusOK, "ann")
		balancer, stop := x.startBalancer()
		defer stop()
		ann, b := x.laptop(), x.browser(testidp.Person("ann", "/staff", "/analysts"))
		l := x.startLogin(ann, balancer, "--tls-ca-file", x.caFile)

		leader := x.c.AwaitLeader(time.Minute)
		x.c.KillMaster(leader)
		page := b.Open(l.link).Want(http.StatusOK, "Sign in as ann", "(forwarding for "+x.c.Addr("laptop")+")")
		x.c.RestartMaster(leader)
		x.c.KillMaster(x.c.Settled(time.Minute))
		b.Confirm(page, l.code).Want(http.StatusOK, "Your terminal is logged in")
		l.want(0, "as ann (submitter)")
		wantPlain(t.Context(), t, ann, "group list", 0, "analysts")
	})
}
