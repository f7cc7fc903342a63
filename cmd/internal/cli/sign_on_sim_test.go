//go:build linux

package cli

import (
	"bufio"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testidp"
	"github.com/hearthd/hearth/test/testcluster"
)

// company is a team with single sign-on. The provider's groups /staff and /platform may enter.
type company struct {
	team
	provider *testidp.Provider
	caFile   string
}

func runCompany(t *testing.T, masters int, tune func(*masterd.SignOnConfig), test func(*testing.T, company)) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		listener, err := c.Net.Host("provider").Listen(":80")
		if err != nil {
			t.Fatal(err)
		}
		provider := testidp.Start(listener)
		defer provider.Stop()
		x := startTeam(t, c, masters, func(cfg *masterd.Config, _ *masterd.Deps) {
			s := &cfg.SignOn
			s.OIDC = config.DefaultOIDC()
			s.Issuer, s.ClientID, s.ClientSecret = provider.Issuer, testidp.ClientID, testidp.ClientSecret
			s.Roles = map[string]model.Role{"/staff": model.RoleSubmitter, "/platform": model.RoleOperator}
			s.Groups = map[string]string{"/analysts": "analysts", "/interns": "analysts", "/platform": "oncall"}
			if tune != nil {
				tune(s)
			}
		})
		test(t, company{x, provider, testca.Files(x.ca.Issue(t, tlsconf.RoleClient, "any", time.Hour)).CAFile})
	})
}

func (x company) url() string { return "https://" + x.master.HTTPAddr() }

func (x company) browser(person testidp.Claims) *testidp.Browser {
	roots, err := config.SystemRootsWith(x.caFile)
	if err != nil {
		x.t.Fatal(err)
	}
	return testidp.NewBrowser(x.t, person, roots, x.c.Net.Host("laptop").Dial)
}

// signInBrowser takes a new browser through the provider and the confirmation.
func (x company) signInBrowser(person testidp.Claims) testidp.Page {
	x.t.Helper()
	b := x.browser(person)
	return b.Confirm(b.Open(x.url()+"/signin"), "")
}

// waitingLogin is a `hearth login` that has printed its link and its code.
type waitingLogin struct {
	t          *testing.T
	link, code string
	exit       chan int
	rest       chan string
}

func (x company) laptop() cmdutil.Streams {
	s := x.s
	s.Env = []string{"HOME=" + x.t.TempDir()}
	return s
}

func (x company) startLogin(s cmdutil.Streams, args ...string) waitingLogin {
	x.t.Helper()
	reader, writer := io.Pipe()
	l := waitingLogin{t: x.t, exit: make(chan int, 1), rest: make(chan string, 1)}
	s.Out, s.Err = writer, writer
	go func() {
		l.exit <- execute(x.t.Context(), append([]string{"login"}, args...), s)
		writer.Close()
	}()
	output := bufio.NewReader(reader)
	prompt, printed := regexp.MustCompile(`(?s)(https://\S+).*type the code (\S+)\.`), ""
	for !prompt.MatchString(printed) {
		line, err := output.ReadString('\n')
		printed += line
		if err != nil {
			x.t.Fatalf("hearth login printed no link and code:\n%s", printed)
		}
	}
	l.link, l.code = prompt.FindStringSubmatch(printed)[1], prompt.FindStringSubmatch(printed)[2]
	go func() {
		rest, _ := io.ReadAll(output)
		l.rest <- string(rest)
	}()
	return l
}

func (x company) firstLogin(s cmdutil.Streams) waitingLogin {
	x.t.Helper()
	return x.startLogin(s, x.url()+"/jobs", "--tls-ca-file", x.caFile)
}

func (l waitingLogin) want(code int, texts ...string) {
	l.t.Helper()
	got, output := <-l.exit, <-l.rest
	if got != code {
		l.t.Errorf("hearth login: got exit code %d, want %d:\n%s", got, code, output)
	}
	for _, text := range texts {
		if !strings.Contains(output, text) {
			l.t.Errorf("hearth login: output lacks %q:\n%s", text, output)
		}
	}
}

// complete signs in and types the code.
func (x company) complete(l waitingLogin, person testidp.Claims) testidp.Page {
	x.t.Helper()
	b := x.browser(person)
	return b.Confirm(b.Open(l.link), l.code)
}

func (x company) signInTerminal(person testidp.Claims) cmdutil.Streams {
	x.t.Helper()
	s := x.laptop()
	l := x.firstLogin(s)
	x.complete(l, person).Want(http.StatusOK, "Your terminal is logged in")
	l.want(0, "logged in to")
	return s
}

func TestSimSignOn_TerminalGetsAWeekThroughAStandby(t *testing.T) {
	runCompany(t, 3, nil, func(t *testing.T, x company) {
		ann, b := x.laptop(), x.browser(testidp.Person("Ann", "/staff", "/analysts", "/other"))
		wantPlain(t.Context(), t, ann, "login "+x.url(), cmdutil.ExitNoLeader, "--tls-ca-file ca.pem")
		l := x.firstLogin(ann)
		page := b.Open(l.link).Want(http.StatusOK, "Sign in as ann", "only a code from your own terminal")
		page = b.Confirm(page, "AAAA-AAAA").Want(http.StatusBadRequest, "not the code")
		x.want("user list", 0, "first-operator")
		if _, exists := x.c.View().Settings().Identity("ann"); exists {
			t.Error("a wrong code has created the user")
		}
		b.Confirm(page, strings.ToLower(l.code)).Want(http.StatusOK, "Your terminal is logged in")
		l.want(0, "as ann (submitter)", "Spark Connect: sc://")
		b.Open(x.url() + "/jobs").Want(http.StatusUnauthorized) // the browser has logged in only the terminal
		wantPlain(t.Context(), t, ann, "submit --detach -- true", 0)
		wantPlain(t.Context(), t, ann, "user list", cmdutil.ExitRejected, "ann has the role submitter")
		x.expect("user list -o wide", 0, `ann +submitter +analysts +1 +in (6d23h|7d)\S* +yes +id-Ann`)
		x.want("operator audit --user ann", 0, "add user", "subject id-Ann", "sign in as submitter", "group.analysts.member.ann=true")

		// The next week she needs no arguments. She has another name and other groups at the provider.
		x.want("group add manual ann", 0)
		l = x.startLogin(ann)
		x.complete(l, testidp.Person("Ann", "/staff", "/platform").With("preferred_username", "mrs.smith"))
		l.want(0, "as ann (operator)")
		x.expect("user list", 0, `ann +operator,submitter +manual,oncall +2 `)
	})
}

func TestSimSignOn_BrowserReturnsToItsPage(t *testing.T) {
	runCompany(t, 1, nil, func(t *testing.T, x company) {
		b := x.browser(testidp.Person("ann", "/staff"))
		b.Open(x.url()+"/queues").Want(http.StatusUnauthorized, `href="/signin?next=%2fqueues"`)
		prompt := b.Open(x.url()+"/signin?next=%2fqueues").Want(http.StatusOK, "Continue as submitter")
		b.Open(x.url() + "/queues").Want(http.StatusUnauthorized) // the callback alone grants nothing
		confirm := x.url() + "/signin/confirm"
		b.Send(http.MethodPost, confirm, prompt.Form(""), map[string]string{"Sec-Fetch-Site": "same-site"}).Want(http.StatusForbidden)
		if page := b.Confirm(prompt, "").Want(http.StatusOK, "ann"); page.URL.Path != "/queues" {
			t.Errorf("got the page %s, want /queues", page.URL)
		}
		time.Sleep(2 * time.Second) // for the checkpoint of the last write
		before := x.c.View().Index()
		b.Confirm(prompt, "").Want(http.StatusOK, "ann")
		if x.c.View().Index() != before {
			t.Error("a repeated confirmation has reached the Raft log")
		}
		x.expect("user list", 0, `ann +submitter +- +1 +in 1[12]h`)
		if page := b.Confirm(b.Open(x.url()+"/signin?next=//example.org"), ""); page.URL.String() != x.url()+"/" {
			t.Errorf("got the page %s, want the overview", page.URL)
		}

		// Her session is no approval for a terminal, because a job can steal its cookie.
		b.Person = nil
		l := x.firstLogin(x.laptop())
		b.Open(l.link).Want(http.StatusForbidden, "access_denied")
		x.complete(l, testidp.Person("ann", "/staff")) // the link is still valid
		l.want(0, "as ann")
	})
}

func TestSimSignOn_RefusalsNameTheirCauseAndWriteNothing(t *testing.T) {
	runCompany(t, 1, nil, func(t *testing.T, x company) {
		time.Sleep(time.Minute)
		before, ann := x.c.View().Index(), testidp.Person("ann", "/staff")
		for _, tc := range []struct {
			person testidp.Claims
			want   string
		}{
			{testidp.Person("eve"), "lists no groups"},
			{testidp.Person("eve", "/analysts", "staff"), "none of your groups at the provider (/analysts, staff)"},
			{testidp.Person("eve").With("_claim_names", map[string]string{"groups": "a"}).With("_claim_sources", map[string]any{"a": nil}), "Entra ID"},
			{testidp.Person("eve").With("groups", 1), "oidc.groups_claim"},
			{testidp.Person("eve").With(testidp.UserInfo, ann), "another subject"},
			{ann.With("iss", "https://other.example.org"), `issued by a different provider`},
			{ann.With("aud", "grafana"), `expected audience "hearth" got ["grafana"]`},
			{ann.With("exp", time.Now().Add(-time.Hour).Unix()), "synchronize both clocks"},
			{ann.With("iat", time.Now().Add(time.Hour).Unix()), "synchronize both clocks"},
			{ann.With("nonce", "old"), "nonce"},
			{ann.With("sub", ""), "no subject"},
			{ann.With("preferred_username", nil), "hearth user link NAME --subject 'id-ann'"},
		} {
			l := x.firstLogin(x.laptop())
			x.browser(tc.person).Open(l.link).Want(http.StatusForbidden, tc.want)
			l.want(cmdutil.ExitRejected, tc.want)
			x.browser(ann).Open(l.link).Want(http.StatusForbidden, "run <code>hearth login</code> again")
		}

		b := x.browser(ann)
		used := b.Open(x.url() + "/signin")
		b.Open(used.URL.String()).Want(http.StatusBadRequest, "no state cookie")
		b.Client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		atProvider, _ := url.Parse(b.Open(x.url() + "/signin").Header.Get("Location"))
		b.Open(used.URL.String()).Want(http.StatusBadRequest, "state of another sign-in")
		b.Open(x.url()+"/signin/callback?code=guess&state="+atProvider.Query().Get("state")).Want(http.StatusForbidden, "code has expired")
		b.Open(x.url()+"/signin?link=guess").Want(http.StatusBadRequest, "link is incomplete")

		abandoned := x.firstLogin(x.laptop())
		_, link, _ := strings.Cut(abandoned.link, "=")
		b.Send(http.MethodPost, x.url()+"/signin/confirm", url.Values{"approval": {link}}, nil).Want(http.StatusBadRequest, "page is incomplete")
		if after := x.c.View().Index(); after != before {
			t.Errorf("the Raft index has grown from %d to %d", before, after)
		}
		abandoned.want(cmdutil.ExitFailed, "not completed within 10m")
		b.Open(abandoned.link).Want(http.StatusBadRequest, "link has expired")
		b.Confirm(used, "").Want(http.StatusBadRequest, "page has expired")
	})
}

func TestSimSignOn_OtherProviders(t *testing.T) {
	byEmail := func(s *masterd.SignOnConfig) { s.NameClaim, s.GroupsClaim = "email", "hd" }
	runCompany(t, 1, byEmail, func(_ *testing.T, x company) {
		ann := testidp.Claims{"sub": "auth|1", "email": "ann@example.org", "hd": "/staff"}
		x.browser(ann).Open(x.url()+"/signin").Want(http.StatusForbidden, "has not verified your email", "--subject 'auth|1'")
		x.signInBrowser(testidp.Claims{"sub": "auth|1", testidp.UserInfo: ann.With("email_verified", true)}).Want(http.StatusOK, "ann@example.org")
	})
	runCompany(t, 1, func(s *masterd.SignOnConfig) { s.ClientSecret = "old" }, func(_ *testing.T, x company) {
		x.browser(testidp.Person("ann", "/staff")).Open(x.url()+"/signin").Want(http.StatusForbidden, "invalid_client", "oidc.client_secret_file")
	})
	runCompany(t, 1, func(s *masterd.SignOnConfig) { s.Issuer += "/" }, func(t *testing.T, x company) {
		wantPlain(t.Context(), t, x.laptop(), "login "+x.url()+" --tls-ca-file "+x.caFile, cmdutil.ExitFailed, "oidc.issuer", "did not match")
	})
	runCompany(t, 1, func(s *masterd.SignOnConfig) { s.Roles = nil }, func(_ *testing.T, x company) {
		x.browser(testidp.Person("ann", "/staff")).Open(x.url()+"/signin").Want(http.StatusForbidden, "may enter")
	})
	runCompany(t, 1, func(s *masterd.SignOnConfig) { s.Issuer = "" }, func(t *testing.T, x company) {
		wantPlain(t.Context(), t, x.laptop(), "login "+x.url()+" --tls-ca-file "+x.caFile, cmdutil.ExitFailed, "ask an operator for a login file")
		wantPlain(t.Context(), t, x.laptop(), "login http://example.org", cmdutil.ExitUsage, "https://")
		x.want("user link ann --subject 1", cmdutil.ExitRejected, "oidc.issuer")
	})
}

func TestSimSignOn_OnlyAnOperatorGivesAnExistingName(t *testing.T) {
	runCompany(t, 1, nil, func(t *testing.T, x company) {
		x.acquireEverything("ann")
		ann := testidp.Person("ann", "/staff")
		l := x.firstLogin(x.laptop())
		x.complete(l, ann).Want(http.StatusForbidden, "has or had a user named ann", "hearth user link ann --subject 'id-ann'")
		x.signInBrowser(ann.With("preferred_username", "Ann@acme.com")).Want(http.StatusForbidden, "hearth user link ann --subject 'id-ann'")
		l.want(cmdutil.ExitRejected, "has or had a user named ann")
		x.want("user link ann", cmdutil.ExitUsage, "--subject")
		x.want("user link root --subject id-ann", cmdutil.ExitUsage, "system account")
		x.want("user link ann --subject id-ann", 0, "linked ann")
		laptop := x.signInTerminal(ann)
		wantPlain(t.Context(), t, laptop, "secret list", 0, "db")
		wantPlain(t.Context(), t, laptop, "user link ann", cmdutil.ExitRejected, "requires the role operator")
		x.signInBrowser(ann.With("sub", "a new account")).Want(http.StatusForbidden, "has or had a user named ann")

		x.signInTerminal(testidp.Person("bob", "/staff"))
		x.want("user add bob", cmdutil.ExitRejected, "uses single sign-on")
		x.want("user link bob --subject real-bob", cmdutil.ExitRejected, `"id-bob" already signs in as bob`, "--reuse-name")
		x.want("user link bob --subject real-bob --reuse-name", 0)
		x.want("user renew bob", cmdutil.ExitUsage, "pass --role")
		x.invite("renew bob --role viewer", "as bob (viewer)")
		x.signInTerminal(testidp.Person("airflow", "/staff"))
		x.want("operator token create --role viewer --user airflow", cmdutil.ExitFailed, "came from single sign-on", "--same-person")
		x.want("operator token create --role viewer --user airflow --same-person", 0)
		x.want("user remove ann --yes", 0, "end their single sign-on")
		x.wantNoTrace("ann")
		wantPlain(t.Context(), t, laptop, "job list", cmdutil.ExitRejected, "unknown token")
		x.signInBrowser(ann).Want(http.StatusForbidden, "has or had a user named ann")
	})
}

func TestSimSignOn_SurvivesFailoverAndOutageOfTheProvider(t *testing.T) {
	runCompany(t, 3, nil, func(t *testing.T, x company) {
		ann, b := x.laptop(), x.browser(testidp.Person("ann", "/staff"))
		l := x.firstLogin(ann)
		page := b.Open(l.link)

		// The master that has begun the sign-in restarts, the leader dies, and a third master gets the code.
		leader := x.c.AwaitLeader(time.Minute)
		x.c.KillMaster(x.master)
		time.Sleep(5 * time.Second)
		x.c.RestartMaster(x.master)
		x.c.Settled(time.Minute)
		x.c.KillMaster(leader)
		page.URL.Host = x.c.Masters(leader, x.master)[0].HTTPAddr()
		b.Confirm(page, l.code).Want(http.StatusOK, "Your terminal is logged in")
		l.want(0, "as ann")
		x.c.RestartMaster(leader)

		x.provider.Stop()
		time.Sleep(api.SignInTimeout)
		wantPlain(t.Context(), t, ann, "login", cmdutil.ExitFailed, "single sign-on is unavailable", x.provider.Issuer)
		b.Open(x.url()+"/signin").Want(http.StatusServiceUnavailable, x.provider.Issuer)
		x.c.KillMaster(x.master)
		x.c.RestartMaster(x.master)
		x.c.Settled(time.Minute)
		wantPlain(t.Context(), t, ann, "submit --detach -- true", 0)
		x.invite("add bob", "as bob")
		x.invite("renew ann", "as ann")
	})
}

func TestSimSignOn_NewLoginKeepsTheTokenFile(t *testing.T) {
	runCompany(t, 1, func(s *masterd.SignOnConfig) { s.TokenLifetime = time.Minute }, func(t *testing.T, x company) {
		person := testidp.Person("ann", "/staff")
		ann := x.signInTerminal(person)
		file := config.FindLogins(ann.Env).All()[0].TokenFile
		old, _ := os.ReadFile(file)
		time.Sleep(time.Minute)
		wantPlain(t.Context(), t, ann, "job list", cmdutil.ExitRejected, "run `hearth login` again")
		l := x.startLogin(ann)
		x.complete(l, person)
		l.want(0)
		// An open notebook reads this file for each request.
		if renewed, err := os.ReadFile(file); err != nil || string(renewed) == string(old) {
			t.Errorf("%s has no new token (%v)", filepath.Base(file), err)
		}
		x.expect("user list", 0, `ann +submitter +- +1 `)
	})
}
