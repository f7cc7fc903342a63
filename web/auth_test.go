package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// tokenGate admits one token.
type tokenGate struct{}

func (tokenGate) Admit(_ *http.Request, token string) (api.Reader, error) {
	switch token {
	case "right":
		return api.Reader{Principal: "ada", Role: model.RoleViewer}, nil
	case "":
		return api.Reader{}, fmt.Errorf("%w: this cluster wants a token", model.ErrUnauthenticated)
	case "weak":
		return api.Reader{}, fmt.Errorf("%w: this needs the role viewer", model.ErrRejected)
	}
	return api.Reader{}, fmt.Errorf("%w: the token is not known", model.ErrUnauthenticated)
}

// readerGate admits every request as one user.
type readerGate struct {
	tokenGate
	who api.Reader
}

func (g readerGate) Admit(*http.Request, string) (api.Reader, error) { return g.who, nil }

func (tokenGate) Login() bool { return true }

func (tokenGate) SessionKey(model.TokenID) ([]byte, error) { return make([]byte, 32), nil }

// logIn posts the login form and returns the cookie's value.
func logIn(t *testing.T, change ...func(*http.Request)) string {
	t.Helper()
	w := request(guarded(), http.MethodPost, "/login", append(change, func(r *http.Request) { r.PostForm = url.Values{"token": {"right"}} })...)
	c, err := http.ParseSetCookie(w.Header().Get("Set-Cookie"))
	if err != nil {
		t.Fatalf("status %d: %v", w.Code, err)
	}
	return c.Value
}

func session(value string) func(*http.Request) { return header("Cookie", plainCookie+"="+value) }

func guarded() *Handler { return handlerOf(newFake(), func(c *Config) { c.Gate = tokenGate{} }) }

func bearer(token string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
}

func TestAuth_RequiresToken(t *testing.T) {
	h := guarded()
	h.cfg.Metrics = http.NotFoundHandler()
	program := func(r *http.Request) { r.Header.Set("Accept", "application/json") }
	for _, target := range []string{
		"/", "/workers", "/workers/worker-1111111111", "/jobs", "/jobs/app-20261130120000-0001", "/json", "/json/workers", "/v1/cluster", "/v1/masters",
		"/v1/workers", "/v1/jobs", "/v1/alarms", "/v1/openapi.json", someLog, "/v1" + someLog, "/app/?appId=" + someApp, "/metrics/master/json",
		"/queues", "/v1/queues",
		"/masters", "/usage", "/secrets", "/users", "/jobs/" + someApp + "/search?q=line", someLog + "/search?q=line",
	} {
		w := request(h, http.MethodGet, target, program)
		if w.Code != http.StatusUnauthorized || !strings.HasPrefix(w.Header().Get("WWW-Authenticate"), "Bearer") {
			t.Errorf("GET %s without a token: status %d, %q", target, w.Code, w.Header().Get("WWW-Authenticate"))
		}
		if body := w.Body.String(); strings.Contains(body, "alpha") || strings.Contains(body, "sorting") {
			t.Errorf("GET %s without a token shows the cluster", target)
		}
		if w := request(h, http.MethodGet, target, program, bearer("wrong")); w.Code != http.StatusUnauthorized {
			t.Errorf("GET %s with a wrong token: status %d", target, w.Code)
		}
		if w := request(h, http.MethodGet, target, program, bearer("weak")); w.Code != http.StatusForbidden {
			t.Errorf("GET %s with a weak token: status %d", target, w.Code)
		}
		if w := request(h, http.MethodGet, target, program, bearer("right")); w.Code != http.StatusOK {
			t.Errorf("GET %s with the token: status %d", target, w.Code)
		}
	}
	for _, target := range []string{"/healthz", "/readyz"} {
		if w := request(h, http.MethodGet, target, program); w.Code != http.StatusOK {
			t.Errorf("GET %s: status %d, want 200 without a token", target, w.Code)
		}
	}
}

func TestLogin_CookieAndRedirect(t *testing.T) {
	h := guarded()
	w := request(h, http.MethodGet, "/jobs?q=x")
	if w.Code != http.StatusUnauthorized {
		t.Fatalf("status %d", w.Code)
	}
	wants(t, w.Body.String(), `name="token"`, `value="/jobs?q=x"`, `method="post"`)
	send := func(token, next string, change ...func(*http.Request)) (status int, to string, cookies []*http.Cookie) {
		form := url.Values{"token": {token}, "next": {next}}.Encode()
		r := request(h, http.MethodPost, "/login", append(change, func(r *http.Request) {
			r.Body = readCloser{strings.NewReader(form)}
			r.ContentLength = int64(len(form))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		})...).Result()
		defer func() { _ = r.Body.Close() }()
		return r.StatusCode, r.Header.Get("Location"), r.Cookies()
	}
	for _, token := range []string{"", "wrong", "weak"} {
		if status, _, cookies := send(token, "/"); status != http.StatusForbidden || len(cookies) != 0 {
			t.Errorf("token %q: status %d with %d cookies", token, status, len(cookies))
		}
	}
	status, to, cookies := send("right", "/jobs?q=x")
	if status != http.StatusSeeOther || to != "/jobs?q=x" || len(cookies) != 1 {
		t.Fatalf("status %d to %q with %d cookies", status, to, len(cookies))
	}
	c := cookies[0]
	if !c.HttpOnly || c.SameSite != http.SameSiteStrictMode {
		t.Errorf("cookie %+v", c)
	}
	if c.MaxAge != 0 || !c.Expires.IsZero() || c.Domain != "" {
		t.Errorf("cookie %+v, want one for this host that ends with the browser session", c)
	}
	if w := request(h, http.MethodGet, "/", func(r *http.Request) { r.AddCookie(c) }); w.Code != http.StatusOK {
		t.Errorf("with the cookie: status %d", w.Code)
	}
	for _, next := range []string{"//evil.example", "https://evil.example", `/\evil.example`, "/\t/evil.example", "javascript:alert(1)"} {
		if _, to, _ := send("right", next); to != "/" {
			t.Errorf("login redirects to %q for %q", to, next)
		}
	}
	foreign := func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }
	if status, _, cookies := send("right", "/", foreign); status != http.StatusForbidden || len(cookies) != 0 {
		t.Errorf("from another site: status %d", status)
	}
}

type readCloser struct{ *strings.Reader }

func (readCloser) Close() error { return nil }

func TestSearch_CannotProbeHiddenReasons(t *testing.T) {
	for owner, want := range map[string]string{"ada": "1–1 of 1, 2 total", "bob": "No executors match the filter"} {
		s := newFake()
		s.snap.Ended[0].User = owner
		h := handlerOf(s, func(c *Config) { c.Gate = tokenGate{} })
		wants(t, request(h, http.MethodGet, endedApp+"?q=exit+3", bearer("right")).Body.String(), want)
	}
}

func TestLogout_DeletesCookie(t *testing.T) {
	h, cookie := guarded(), session(logIn(t))
	wants(t, request(h, http.MethodGet, "/jobs", cookie).Body.String(), `action="/logout"`, ">ada<")
	k := &fakeActions{}
	h.cfg.Actions = k
	for _, k.err = range []error{nil, model.ErrNoLeader} {
		w := request(h, http.MethodPost, "/logout", cookie)
		wants(t, w.Header().Get("Set-Cookie"), plainCookie+"=;", "Max-Age=0")
		if got := strings.Contains(w.Body.String(), "a copy of its cookie may work"); got != (k.err != nil) {
			t.Errorf("after the error %v, the page warns: %t", k.err, got)
		}
	}
	request(h, http.MethodPost, "/logout", session("forged"))
	if got, want := strings.Join(k.calls, ","), "right end sessions,right end sessions"; got != want {
		t.Errorf("got the calls %q, want %q", got, want)
	}
	if w := request(h, http.MethodPost, "/logout", cookie, header("Sec-Fetch-Site", "cross-site")); w.Code != http.StatusForbidden {
		t.Errorf("from another site: status %d, want 403", w.Code)
	}
}

func TestSession_StolenCookieIsNoCredential(t *testing.T) {
	h, stolen := guarded(), logIn(t)
	if strings.Contains(stolen, "right") {
		t.Errorf("the cookie %q contains the token", stolen)
	}
	elsewhere := func(r *http.Request) { r.RemoteAddr = "192.0.2.99:1" }
	balanced := header("X-Forwarded-For", "192.0.2.1")
	for name, tc := range map[string]struct {
		got  *httptest.ResponseRecorder
		want int
	}{
		"its browser":            {request(h, "GET", "/", session(stolen)), 200},
		"as a token":             {request(h, "GET", "/", bearer(stolen)), 401},
		"a token as a cookie":    {request(h, "GET", "/", session("right")), 401},
		"truncated":              {request(h, "GET", "/", session(stolen[:len(stolen)-2])), 401},
		"another address":        {request(h, "GET", "/", session(stolen), elsewhere), 401},
		"a forged address":       {request(h, "GET", "/", session(stolen), elsewhere, balanced), 401},
		"to submit a job":        {request(h, "POST", "/v1/jobs", session(stolen)), 401},
		"behind a load balancer": {request(h, "GET", "/", session(logIn(t, balanced)), elsewhere, balanced), 200},
	} {
		if tc.got.Code != tc.want {
			t.Errorf("%s: status %d, want %d", name, tc.got.Code, tc.want)
		}
	}
}

func TestSession_Expires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, cookie := guarded(), session(logIn(t))
		time.Sleep(12*time.Hour - time.Second)
		wants(t, request(h, http.MethodGet, "/jobs", cookie).Body.String(), ">ada<")
		time.Sleep(time.Second)
		wants(t, request(h, http.MethodGet, "/jobs", cookie).Body.String(), `name="token"`, "your session has expired")
	})
}

// expiredGate still has the session key of its token, as a master has until the leader removes an expired token.
type expiredGate struct{ tokenGate }

func (g expiredGate) Admit(r *http.Request, _ string) (api.Reader, error) {
	return g.tokenGate.Admit(r, "expired")
}

func TestSession_ExpiredTokenGetsAPlainSentence(t *testing.T) {
	h := handlerOf(newFake(), func(c *Config) { c.Gate = expiredGate{} })
	page := request(h, http.MethodGet, "/jobs", session(logIn(t))).Body.String()
	wants(t, page, "its token has expired")
	lacks(t, page, "unauthenticated")
}
