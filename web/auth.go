package web

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/web/httpserver"
)

// post registers a handler for POST requests, and protects it against cross-site request forgery.
// Another port of the same host counts as another origin.
func (h *Handler) post(path string, next http.Handler) {
	h.mux.Handle("POST "+path, http.NewCrossOriginProtection().Handler(next))
}

func (h *Handler) authorize(r *http.Request) (api.Reader, error) {
	if h.cfg.Gate == nil {
		return api.Reader{Role: model.RoleOperator}, nil
	}
	return h.cfg.Gate.Admit(r, h.tokenOf(r))
}

type readerKey struct{}

// readerOf returns the user that admit authenticated, or the zero Reader.
func readerOf(r *http.Request) api.Reader {
	who, _ := r.Context().Value(readerKey{}).(api.Reader)
	return who
}

// identify authenticates r, admits its connection and paces its user. The returned request carries the user.
func (h *Handler) identify(r *http.Request) (*http.Request, error) {
	who, err := h.authorize(r)
	if err != nil {
		h.paceDenial(r)
		return r, err
	}
	user := limit.UserOf(who.Principal, who.Credential, who.Role)
	ctx := limit.WithUser(context.WithValue(r.Context(), readerKey{}, who), user)
	r = r.WithContext(ctx)
	if err := limit.AdmitHTTP(ctx, user); err != nil {
		return r, err
	}
	turn, err := h.awaitTurn(r, limit.RequestCost)
	turn.End()
	return r, err
}

// admit wraps next with authentication. Browsers get the login form on failure.
func (h *Handler) admit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, err := h.identify(r)
		if err == nil {
			next.ServeHTTP(w, r)
			return
		}
		code := statusOf(err)
		if errors.Is(err, model.ErrUnauthenticated) {
			w.Header().Set("WWW-Authenticate", `Bearer realm="hearth"`)
		}
		if wantsPage(r) && code != http.StatusTooManyRequests && h.cfg.Gate.Login() {
			body := loginBody{Next: r.URL.RequestURI(), Error: h.loginError(r, err)}
			h.render(w, r, code, "login", frame{Title: "Log in", Bare: true, Body: body})
			return
		}
		writeError(w, r, err)
	})
}

// auditRefusal records that this package has refused the user of r something. The Source audits its own refusals.
func (h *Handler) auditRefusal(r *http.Request, action, object string, refusal error) {
	if h.cfg.Audit == nil {
		return
	}
	who := readerOf(r)
	h.cfg.Audit(model.AuditLine{
		Principal: who.Principal, Credential: who.Credential, From: who.From,
		Action: action, Object: object, Outcome: model.AuditRefused, Reason: refusal.Error(), Count: 1,
	})
}

// loginError returns the message for the login form. It is empty if no credential was presented.
func (h *Handler) loginError(r *http.Request, err error) string {
	_, hasBearer := bearerOf(r)
	hasCookie := len(r.CookiesNamed(cookieName(r))) > 0
	switch {
	case hasCookie && !hasBearer && errors.Is(err, model.ErrUnauthenticated):
		return "your session has expired, its token has expired or was revoked, or your address has changed: " +
			"log in again"
	case h.tokenOf(r) != "":
		return sentenceOf(err)
	}
	return ""
}

// tokenOf returns the token from the Authorization header or the session.
func (h *Handler) tokenOf(r *http.Request) string {
	if token, ok := bearerOf(r); ok {
		return token
	}
	token, _ := h.session(r)
	return token
}

func bearerOf(r *http.Request) (token string, ok bool) {
	scheme, token, ok := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), ok && strings.EqualFold(scheme, "Bearer")
}

// wantsPage reports whether the client expects HTML.
func wantsPage(r *http.Request) bool {
	return acceptsHTML(r) && !strings.HasPrefix(r.URL.Path, "/v1/")
}

// acceptsHTML is true for every navigation of a browser.
func acceptsHTML(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

type loginBody struct{ Next, Error string }

func (h *Handler) loginForm(w http.ResponseWriter, r *http.Request) {
	if h.cfg.Gate == nil || !h.cfg.Gate.Login() {
		http.Redirect(w, r, "/", http.StatusSeeOther)
		return
	}
	body := loginBody{Next: localRedirect(r.URL.Query().Get("next"))}
	h.render(w, r, http.StatusOK, "login", frame{Title: "Log in", Bare: true, Body: body})
}

// login validates a token and opens a session.
func (h *Handler) login(w http.ResponseWriter, r *http.Request) {
	if h.cfg.Gate == nil || !h.cfg.Gate.Login() {
		httpserver.Plain(w, http.StatusForbidden, "login is not enabled")
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	token, next := strings.TrimSpace(r.PostFormValue("token")), localRedirect(r.PostFormValue("next"))
	if _, err := h.cfg.Gate.Admit(r, token); token == "" || err != nil {
		h.paceDenial(r)
		text := "enter a token"
		if err != nil {
			text = sentenceOf(err)
		}
		body := loginBody{Next: next, Error: text}
		h.render(w, r, http.StatusForbidden, "login", frame{Title: "Log in", Bare: true, Body: body})
		return
	}
	if err := h.openSession(w, r, token, next); err != nil {
		h.fail(w, r, err)
	}
}

// openSession responds to a form that has yielded a valid token. next is a local path.
func (h *Handler) openSession(w http.ResponseWriter, r *http.Request, token, next string) error {
	session, err := h.newSession(r, token)
	if err != nil {
		return err
	}
	http.SetCookie(w, h.cookie(r, session))
	if strings.HasPrefix(next, "/proxy/") { // the content policy stops a form's redirects at the proxy's origin
		w.Header().Set("Refresh", "0; url="+next)
		httpserver.Plain(w, http.StatusOK, "logged in")
		return nil
	}
	http.Redirect(w, r, next, http.StatusSeeOther)
	return nil
}

// logoutTimeout bounds the wait for a leader, because the browser keeps its cookie until it has the response.
const logoutTimeout = 5 * time.Second

// logout deletes the session cookie, and invalidates any copies of it. That also ends the token's sessions in other
// browsers. The token stays valid.
func (h *Handler) logout(w http.ResponseWriter, r *http.Request) {
	c := h.cookie(r, "")
	c.MaxAge = -1
	http.SetCookie(w, c)
	err := h.endSessions(r)
	if err == nil || errors.Is(err, model.ErrUnauthenticated) { // a token that is not valid has no sessions
		http.Redirect(w, r, "/login", http.StatusSeeOther)
		return
	}
	body := loginBody{Next: "/", Error: "this browser is logged out, but the cluster has not confirmed it, " +
		"so a copy of its cookie may work until it expires: " + err.Error()}
	h.render(w, r, http.StatusOK, "login", frame{Title: "Log in", Bare: true, Body: body})
}

func (h *Handler) endSessions(r *http.Request) error {
	token, _ := h.session(r)
	if token == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), logoutTimeout)
	defer cancel()
	r, err := h.identify(r.WithContext(ctx))
	if err != nil {
		return err
	}
	user := limit.UserFrom(r.Context()) //nolint:contextcheck // identify derives it from ctx
	release, err := h.actions.WaitBriefly(ctx, user, 1)
	if err != nil {
		return err
	}
	defer release()
	return h.cfg.Actions.Call(r, token, func(ctx context.Context, master rpc.MasterClient, call rpc.CallInfo) error {
		return master.EndSessions(ctx, call) // which changes the token's Gate.SessionKey
	})
}

// localRedirect returns next if it is a local path, and "/" otherwise, to prevent open redirects.
// Browsers treat a backslash as a slash and ignore tabs and newlines.
func localRedirect(next string) string {
	if !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") || strings.ContainsAny(next, "\\\t\r\n") {
		return "/"
	}
	return next
}
