//go:build linux

package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testidp"
	"github.com/hearthd/hearth/test/testcluster"
)

// recipe returns the configuration below a heading of the recipes for single sign-on.
func recipe(t *testing.T, heading string) config.OIDC {
	t.Helper()
	page, err := os.ReadFile("../../../examples/single-sign-on/README.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)\n## " + heading + "\n.*?```hcl\n(.*?)```").FindSubmatch(page)[1]
	path := filepath.Join(t.TempDir(), "master.hcl")
	if err := os.WriteFile(path, fmt.Appendf(block, "tls { dir = %q }\naccess { tokens = \"required\" }\n", "/tls"), 0o600); err != nil {
		t.Fatal(err)
	}
	conf, _, err := config.LoadMaster(path, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return conf.OIDC
}

// stopAtRedirects makes b return the first response to each request.
func stopAtRedirects(b *testidp.Browser) *testidp.Browser {
	b.Client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return b
}

func (x company) providerQuery(b *testidp.Browser) url.Values {
	atProvider, _ := url.Parse(stopAtRedirects(b).Open(x.url() + "/signin").Header.Get("Location"))
	return atProvider.Query()
}

func TestSimSignOn_Recipes(t *testing.T) {
	const guid, scopes = "0b9e6f52-7c1d-4a38-9f04-5d2e8a6c3b71", "openid email profile"
	type claims = testidp.Claims
	google := claims{"sub": "1047", "email": "ann@example.org", "email_verified": true, "hd": "example.org"}
	entra := claims{"sub": "AAb-x", "preferred_username": "Ann@Example.org", "email": "ann@example.org", "groups": []string{guid}}
	okta := claims{"sub": "00u1", "preferred_username": "ann@example.org", "email": "ann@example.org"}
	gitLab := claims{"sub": "17", "preferred_username": "ann", "groups_direct": []string{"example"}}
	for _, tc := range []struct {
		heading, scopes string
		tune            func(*config.OIDC)
		ann, refused    claims
		reason          string
	}{
		{heading: "Google", scopes: scopes, ann: google, refused: google.With("hd", nil), reason: "no groups"},
		{
			heading: "Google", scopes: scopes, ann: google, refused: google.With("email_verified", false), reason: "no groups",
			tune: func(o *config.OIDC) {
				o.GroupsClaim, o.Roles = "email", map[string]model.Role{"ann@example.org": model.RoleSubmitter}
			},
		},
		{heading: "Entra ID", scopes: scopes, ann: entra, refused: entra.With("groups", nil).With("hasgroups", true), reason: "above 200"},
		{
			heading: "Entra ID", scopes: scopes, tune: func(o *config.OIDC) { o.NameClaim = "email" },
			ann: entra.With(testidp.UserInfo, claims{"email": "ann@example.org", "email_verified": true}), refused: entra, reason: "to preferred_username",
		},
		{
			heading: "Okta", scopes: scopes + " groups", ann: okta.With(testidp.UserInfo, claims{"groups": []string{"Everyone", "Analysts"}}),
			refused: okta.With("groups", []string{"Everyone"}), reason: "may enter",
		},
		{
			heading: "GitLab", scopes: scopes, ann: gitLab.With(testidp.UserInfo, claims{"groups": []string{"example", "example/analysts"}}),
			refused: gitLab.With(testidp.UserInfo, claims{"groups": []string{"analysts"}}), reason: "may enter",
		},
	} {
		t.Run(tc.heading, func(t *testing.T) {
			conf := recipe(t, tc.heading)
			if tc.tune != nil {
				tc.tune(&conf)
			}
			tune := func(s *masterd.SignOnConfig) {
				conf.Issuer, conf.ClientID = s.Issuer, s.ClientID
				s.OIDC = conf
			}
			runCompany(t, 1, tune, func(t *testing.T, x company) {
				if got := x.providerQuery(x.browser(nil)).Get("scope"); got != tc.scopes {
					t.Errorf("got the scopes %q, want %q", got, tc.scopes)
				}
				x.browser(tc.refused).Open(x.url()+"/signin").Want(http.StatusForbidden, tc.reason)
				wantPlain(t.Context(), t, x.signInTerminal(tc.ann), "login --show", 0, "as ann (submitter)")
			})
		})
	}
}

func TestSimSignOn_LoginFindsThePort(t *testing.T) {
	runCompany(t, 1, nil, func(t *testing.T, x company) {
		host, _, _ := net.SplitHostPort(x.master.HTTPAddr())
		logIn := func(s cmdutil.Streams, wantLink string, args ...string) {
			t.Helper()
			l := x.startLogin(s, args...)
			if !strings.HasPrefix(l.link, wantLink+"/signin") {
				t.Errorf("%v: got the link %s, want one to %s", args, l.link, wantLink)
			}
			l.link = strings.Replace(l.link, wantLink, x.url(), 1)
			x.complete(l, testidp.Person("ann", "/staff"))
			l.want(0, "as ann")
		}
		ann := x.laptop()
		wantPlain(t.Context(), t, ann, "login "+host, cmdutil.ExitNoLeader, "neither a file", host+":8080", "--tls-ca-file ca.pem")
		wantPlain(t.Context(), t, ann, "login ann.login", cmdutil.ExitUsage, "no such file")
		logIn(ann, x.url(), host, "--tls-ca-file", x.caFile)
		logIn(ann, x.url(), "https://"+host) // with the stored CA
		logIn(ann, x.url(), host+":8080")

		balanced := x.laptop()
		balanced.Dialer = func(ctx context.Context, addr string) (net.Conn, error) {
			return ann.Dialer(ctx, strings.Replace(addr, ":443", ":8080", 1))
		}
		logIn(balanced, "https://"+host, host, "--tls-ca-file", x.caFile)
	})
}

func TestSimSignOn_NewcomerInAGroupIsToldTheFix(t *testing.T) {
	runCompany(t, 1, nil, func(_ *testing.T, x company) {
		ann := testidp.Person("ann", "/staff")
		x.want("group add team ann", 0)
		x.signInBrowser(ann).Want(http.StatusForbidden, "added you to a group", "hearth user link ann --subject 'id-ann'")
		x.want("user link ann --subject id-ann", 0)
		x.signInTerminal(ann)
		x.expect("user list", 0, `ann +submitter +team `)
	})
}

// masterLog keeps a master's log.
type masterLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *masterLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *masterLog) want(t *testing.T, pattern string, count int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := len(regexp.MustCompile(pattern).FindAllString(l.text.String(), -1)); got != count {
		t.Errorf("got %q %d times, want %d:\n%s", pattern, got, count, &l.text)
	}
}

// runLoggedCompany is like runCompany with one master. If private is set, the provider has a CA that nobody trusts.
func runLoggedCompany(t *testing.T, private bool, test func(*testing.T, company, *masterLog)) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		listener, err := c.Net.Host("provider").Listen(":80")
		if err != nil {
			t.Fatal(err)
		}
		issuer := "http://" + listener.Addr().String()
		if private {
			issuer = "https://" + listener.Addr().String()
			host, _, _ := net.SplitHostPort(listener.Addr().String())
			listener = tls.NewListener(listener, testca.New(t).Source(t, tlsconf.RoleWorker, "provider", host).Server())
		}
		provider, log := testidp.Start(listener), &masterLog{}
		defer provider.Stop()
		x := startTeam(t, c, 1, func(cfg *masterd.Config, deps *masterd.Deps) {
			s := &cfg.SignOn
			s.OIDC = config.DefaultOIDC()
			s.Issuer, s.ClientID, s.ClientSecret = issuer, testidp.ClientID, testidp.ClientSecret
			s.Roles = map[string]model.Role{"/staff": model.RoleSubmitter}
			deps.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
		})
		test(t, company{x, provider, testca.Files(x.ca.Issue(t, tlsconf.RoleClient, "any", time.Hour)).CAFile}, log)
	})
}

func TestSimSignOn_MasterChecksItsProvider(t *testing.T) {
	runLoggedCompany(t, false, func(t *testing.T, _ company, log *masterLog) {
		time.Sleep(time.Second)
		log.want(t, "reached the provider", 1)
	})
	runLoggedCompany(t, true, func(t *testing.T, x company, log *masterLog) {
		time.Sleep(time.Second)
		log.want(t, `WARN.*sign-ins will fail.*unknown authority.*oidc\.ca_file`, 1)
		x.browser(nil).Open(x.url()+"/signin").Want(http.StatusServiceUnavailable, "oidc.ca_file")
	})
}

func TestSimSignOn_StrangersCannotFloodTheProvider(t *testing.T) {
	const seconds = 15
	for name, tc := range map[string]struct {
		addresses, perAttempt, slots int
		hasAccount                   bool
	}{
		"false codes":    {addresses: 1, perAttempt: 1, slots: 28},
		"many addresses": {addresses: 8, perAttempt: 1, slots: 56},
		"real codes":     {addresses: 1, perAttempt: 2, slots: 28, hasAccount: true}, // which also cause a request for UserInfo
	} {
		t.Run(name, func(t *testing.T) {
			runLoggedCompany(t, false, func(t *testing.T, x company, log *masterLog) {
				roots, _ := config.SystemRootsWith(x.caFile)
				x.signInBrowser(testidp.Person("bob", "/staff")) // fills the caches
				before, end := x.provider.Requests.Load(), time.Now().Add(seconds*time.Second)
				var flood sync.WaitGroup
				for i := range tc.addresses {
					eve := testidp.NewBrowser(t, testidp.Person("eve"), roots, x.c.Net.Host(fmt.Sprint("eve", i)).Dial)
					address := x.url() + "/signin"
					if !tc.hasAccount {
						address += "/callback?code=guess&state=" + x.providerQuery(eve).Get("state")
					}
					flood.Go(func() {
						for time.Now().Before(end) {
							eve.Open(address)
							time.Sleep(20 * time.Millisecond)
						}
					})
				}
				time.Sleep(5 * time.Second)
				x.signInBrowser(testidp.Person("ann", "/staff")).Want(http.StatusOK, "ann")
				flood.Wait()
				if got, most := x.provider.Requests.Load()-before, int64(2*tc.slots*tc.perAttempt+1); got > most {
					t.Errorf("got %d requests to the provider in %d seconds, want at most %d", got, seconds, most)
				}
				log.want(t, "cannot exchange the code", 1)
			})
		})
	}
}

// Behind a load balancer, Ann has the stranger's address.
func TestSimSignOn_FloodFromTheSameAddressSpoilsNoCode(t *testing.T) {
	runCompany(t, 1, nil, func(_ *testing.T, x company) {
		ann, eve := x.browser(testidp.Person("ann", "/staff")), x.browser(nil)
		for range 30 { // people who may enter use up nothing
			ann.Open(x.url() + "/signin").Want(http.StatusOK)
		}
		guess := x.url() + "/signin/callback?code=guess&state=" + x.providerQuery(eve).Get("state")
		for range 28 {
			eve.Open(guess).Want(http.StatusForbidden)
		}
		l := x.firstLogin(x.laptop())
		page := ann.Open(l.link).Want(http.StatusTooManyRequests, "reload this page in 10s")
		time.Sleep(10 * time.Second)
		ann.Confirm(ann.Open(page.URL.String()), l.code)
		l.want(0, "as ann")
	})
}
