package web

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/sparktest"
)

// proxyTo returns a handler that requires a token, and the spec of its application "a". The driver's
// UI echoes each request. It advertises a host name that does not resolve.
func proxyTo(t *testing.T, isolatedPort string) (*Handler, *model.JobSpec) {
	t.Helper()
	driver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, name := range []string{"Set-Cookie", "Clear-Site-Data", "Service-Worker-Allowed"} {
			w.Header().Set(name, "x")
		}
		w.WriteHeader(http.StatusEarlyHints) // would become the status if it were relayed
		if to := r.URL.Query().Get("to"); to != "" {
			w.Header().Set("Location", strings.Replace(to, "SELF", r.Host, 1))
			w.WriteHeader(http.StatusFound)
			return
		}
		_, _ = fmt.Fprint(w, r.Method, " ", r.RequestURI, " ", r.Header.Get("X-Forwarded-Context"), " ", slices.Sorted(maps.Keys(r.Header)))
	}))
	t.Cleanup(driver.Close)
	spec := &model.JobSpec{DriverAddr: "127.0.0.1:1", Spark: &model.SparkSpec{
		UIURL: strings.Replace(driver.URL, "127.0.0.1", "public.invalid", 1), PeerHost: "127.0.0.1",
	}}
	s := newFake()
	s.snap.Cluster.Jobs[0].ID = "a"
	return handlerOf(s, func(c *Config) {
		c.Gate = tokenGate{}
		c.Proxy = &ProxyConfig{Port: isolatedPort, Driver: func(_ api.Reader, id model.JobID) (model.JobSpec, model.Secret, error) {
			if id != "a" {
				return model.JobSpec{}, "", model.ErrNotFound
			}
			return *spec, "", nil
		}}
	}), spec
}

func TestProxy_PassesNoCredentials(t *testing.T) {
	h, _ := proxyTo(t, "")
	w := request(h, http.MethodGet, "/proxy/a/jobs/job/?id=1", bearer("right"), header("Cookie", "sso=1"), header("X-Auth-Token", "1"))
	if got, want := w.Body.String(), "GET /jobs/job/?id=1 /proxy/a [Accept Connection X-Forwarded-Context]"; got != want {
		t.Errorf("the driver received %q, want %q", got, want)
	}
	got := fmt.Sprint(slices.Sorted(maps.Keys(w.Header())))
	if want := "[Cache-Control Content-Length Content-Security-Policy Content-Type X-Content-Type-Options]"; got != want {
		t.Errorf("response headers %s, want %s", got, want)
	}
}

func TestProxy_RewritesRedirects(t *testing.T) {
	h, _ := proxyTo(t, "")
	for to, want := range map[string]string{
		"http://SELF/jobs/?id=1": "/proxy/a/jobs/?id=1", "/jobs/": "/proxy/a/jobs/", "job/": "/proxy/a/stages/job/",
		"http://SELF/proxy/a/jobs/": "/proxy/a/jobs/", "//evil.example/": "",
		"/%2e%2e/b/": "", "/proxy/a1/": "/proxy/a/proxy/a1/", "/proxy/a../b/": "/proxy/a/proxy/a../b/",
	} {
		w := request(h, http.MethodGet, "/proxy/a/stages/?to="+url.QueryEscape(to), bearer("right"))
		if got := w.Header().Get("Location"); got != want {
			t.Errorf("redirect to %s: got %q, want %q", to, got, want)
		}
	}
}

func TestProxy_OnlyToTheDriver(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*model.JobSpec)
		code   int
	}{
		"no UI":                   {func(s *model.JobSpec) { s.Spark.UIURL = "" }, 404},
		"other scheme":            {func(s *model.JobSpec) { s.Spark.UIURL = "file://localhost:1/etc" }, 404},
		"the master's loopback":   {func(s *model.JobSpec) { s.Spark.PeerHost = "" }, 502},
		"metadata, then the peer": {func(s *model.JobSpec) { s.DriverAddr = "169.254.169.254:1" }, 200},
	} {
		h, spec := proxyTo(t, "")
		tc.change(spec)
		if w := request(h, http.MethodGet, "/proxy/a/", bearer("right")); w.Code != tc.code {
			t.Errorf("%s: status %d, want %d: %s", name, w.Code, tc.code, w.Body)
		}
	}
	for address, allowed := range map[string]bool{
		"10.0.0.5:80": true, "[fd00::5]:80": true, "127.0.0.1:80": false, "[::ffff:127.0.0.1]:80": false, "0.0.0.0:80": false, "169.254.169.254:80": false,
	} {
		if err := (proxyTarget{peer: "10.0.0.9"}).checkAddress("tcp", address, nil); (err == nil) != allowed {
			t.Errorf("remote driver at %s: got %v, want allowed=%t", address, err, allowed)
		}
	}
}

// An owner could otherwise read the UI of someone else's driver.
func TestProxy_IgnoresChosenHostWithAuthentication(t *testing.T) {
	h, spec := proxyTo(t, "8090")
	spec.Spark.PeerHost = "127.0.0.2" // the UI listens on the host of DriverAddr
	if w := request(h, http.MethodGet, "/proxy/a/", bearer("right")); w.Code != http.StatusBadGateway {
		t.Errorf("status %d, want 502: %s", w.Code, w.Body)
	}
}

// An owner could otherwise read any service on the driver's host, such as another user's UI.
func TestProxy_RelaysOnlyPortWithTheDriversKey(t *testing.T) {
	private := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, "canary") })
	forbiddenRoot := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			w.WriteHeader(http.StatusForbidden)
		}
		private(w, r)
	})
	for name, tc := range map[string]struct {
		port http.Handler
		want string
	}{
		"own UI":              {sparktest.GuardedUI("bob", private), "canary"},
		"another user's UI":   {sparktest.GuardedUI("ann", private), "rejects the application's key"},
		"open service":        {private, "does not check the application's key"},
		"partly open service": {forbiddenRoot, "rejects the application's key"},
	} {
		server := httptest.NewServer(tc.port)
		h, spec := proxyTo(t, "8090")
		spec.Spark.UIURL = server.URL
		h.cfg.Proxy.Driver = func(api.Reader, model.JobID) (model.JobSpec, model.Secret, error) { return *spec, "bob", nil }
		if got := request(h, http.MethodGet, "/proxy/a/connect/", bearer("right")).Body.String(); !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
		server.Close()
	}
}

func TestProxy_Access(t *testing.T) {
	open, _ := proxyTo(t, "")
	secured, _ := proxyTo(t, "8090")
	isolated := secured.IsolatedProxy()
	for _, tc := range []struct {
		h                     http.Handler
		method, target, token string
		code                  int
	}{
		{handlerOf(newFake()), "GET", "/proxy/a/", "", 404},
		{open, "GET", "/proxy/b/", "right", 404},
		{open, "POST", "/proxy/a/jobs/job/kill/?id=1", "right", 200},
		{isolated, "GET", "/proxy/a/", "right", 200},
		{isolated, "GET", "/proxy/a/", "", 401},
		{isolated, "GET", "/proxy/a/", "weak", 403},
		{isolated, "GET", "/proxy/a/..%2fb/|%2f..%2f", "right", 400},
		{isolated, "GET", "/", "right", 404},
		{isolated, "GET", "/login", "", 404},
		{isolated, "POST", "/app/kill/?id=a&terminate=true", "right", 404},
		{isolated, "POST", "/proxy/a/", "right", 405},
		{isolated, "GET", "/proxy/a/jobs/job/kill/?id=1", "right", 403},
		{isolated, "GET", "/proxy/a/stages/stage/%6bill;x/?id=1", "right", 403},
		{isolated, "GET", "/proxy/a/stages/stage/%256bill/?id=1", "right", 403},
		{secured, "POST", "/proxy/a/", "right", 403},
	} {
		w := request(tc.h, tc.method, tc.target, bearer(tc.token), fetchSite("same-origin"))
		if w.Code != tc.code || strings.Contains(w.Body.String(), `name="token"`) {
			t.Errorf("%s %s with token %q: status %d, want %d and no login form: %s", tc.method, tc.target, tc.token, w.Code, tc.code, w.Body)
		}
	}
}

func TestProxy_ScriptsNeverRunOnTheMainOrigin(t *testing.T) {
	h, _ := proxyTo(t, "8090")
	w := request(h, http.MethodGet, "http://m1:8080/proxy/a/jobs/?id=1", session(logIn(t)), fetchSite("same-origin"))
	if got, want := w.Header().Get("Location"), "http://m1:8090/proxy/a/jobs/?id=1"; got != want {
		t.Errorf("a browser is sent to %q, want %q", got, want)
	}
	wants(t, request(h, http.MethodGet, "/proxy/a/").Body.String(), `name="token"`, `value="/proxy/a/"`)
	w = request(h, http.MethodGet, "/proxy/a/", bearer("right"))
	if policy := w.Header().Get("Content-Security-Policy"); w.Code != http.StatusOK || !strings.HasPrefix(policy, "sandbox;") {
		t.Errorf("an API client gets status %d with policy %q, want 200 in a sandbox", w.Code, policy)
	}
}

func TestSparkAppPage_LinksToDriverUI(t *testing.T) {
	for _, tc := range []struct {
		ui    string
		proxy *ProxyConfig
		want  string
	}{
		{"http://driver:4040", nil, "http://driver:4040"},
		{"http://driver:4040", &ProxyConfig{}, "/proxy/" + someApp + "/"},
		{"javascript://driver/%0aalert(1)", nil, ""},
		{"", &ProxyConfig{}, ""},
	} {
		s := newFake()
		s.snap.Cluster.Jobs[0].UIURL, s.snap.Ended[0].UIURL = tc.ui, tc.ui
		h := handlerOf(s, func(c *Config) { c.Proxy = tc.proxy })
		page := get(t, h, "/app/?appId="+someApp)
		if n := strings.Count(page, "Application Detail UI"); n != min(1, len(tc.want)) {
			t.Errorf("UI %q: %d links", tc.ui, n)
		}
		if tc.want != "" {
			wants(t, page, `<a href="`+tc.want+`">Application Detail UI</a>`)
			wants(t, get(t, h, "/"), `<a href="`+tc.want+`">`)
		}
		if strings.Contains(get(t, h, "/app/?appId="+string(s.snap.Ended[0].ID)), "Application Detail UI") {
			t.Errorf("UI %q: a terminated application links to it", tc.ui)
		}
	}
}

func TestProxy_RedirectsTerminatedAppToHistoryServer(t *testing.T) {
	for link, want := range map[string]string{"": "", "http://h/history/a/": "http://h/history/a/jobs/job/?id=1"} {
		s := newFake()
		s.snap.Ended[0].HistoryURL = link
		h := handlerOf(s, func(c *Config) {
			c.Gate = tokenGate{}
			c.Proxy = &ProxyConfig{Port: "8090", Driver: func(api.Reader, model.JobID) (model.JobSpec, model.Secret, error) {
				return model.JobSpec{}, "", model.ErrNotFound
			}}
		})
		path := ProxyPath(s.snap.Ended[0].ID) + "/jobs/job/?id=1"
		for token, want := range map[string]string{"right": want, "wrong": ""} {
			if got := request(h, http.MethodGet, path, bearer(token)).Header().Get("Location"); got != want {
				t.Errorf("link %q and the %s token: got a redirect to %q, want %q", link, token, got, want)
			}
		}
	}
}
