package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/web/httpserver"
)

// A job can read and set this host's cookies from another port, such as that of a Spark UI. It could therefore put the
// state cookie of its own sign-in into a visitor's browser, and send the browser to the provider, which may ask no
// questions. So the callback grants no token. It shows a form, which other origins can neither read nor post.

const (
	callbackPath = api.SignInPath + "/callback"
	stateCookie  = "__Host-hearth_signin"
	// maxNextBytes keeps the state cookie and the approval within the limits of browsers and of maxSignInBytes.
	maxNextBytes = 512
	// maxSignInBytes leaves room for an approval that names model.MaxGroups groups.
	maxSignInBytes = 32 << 10
)

// SignOn is single sign-on through an OpenID Connect provider. It must be safe for concurrent use. Its errors are
// shown to strangers.
type SignOn interface {
	// StartTerminal begins a sign-in for `hearth login URL`. from is the terminal's host.
	StartTerminal(ctx context.Context, from string) (api.TerminalSignIn, error)
	// Begin returns the provider's login page, and the value of a cookie for Verify. link is an
	// api.TerminalSignIn.Link, or empty if the browser signs in for itself, to reach the local path next.
	Begin(ctx context.Context, callbackURL, link, next string) (providerURL, cookie string, err error)
	// Verify takes the parameters with which the provider has sent the browser to callbackURL. It blocks until
	// the provider's answer about a known person has taken effect, even if that is a refusal.
	Verify(ctx context.Context, cookie string, response url.Values, from string) (api.SignInPrompt, error)
	// Confirm creates the token. from is the browser's host.
	Confirm(ctx context.Context, approval, code, from string) (api.SignInResult, error)
	// Poll reports whether a terminal's token has become valid. It returns model.ErrRejected if it never will.
	Poll(token model.Secret) (login api.Login, done bool, err error)
}

func (h *Handler) registerSignOn() {
	h.mux.Handle("GET /signin", h.signInStep(h.askingProvider(h.beginSignIn)))
	h.mux.Handle("GET /signin/callback", h.signInStep(h.askingProvider(h.verifySignIn)))
	h.post("/signin/confirm", h.signInStep(h.confirmSignIn))
	h.post("/signin/terminal", h.signInStep(h.askingProvider(h.startTerminalSignIn)))
	h.mux.Handle("GET /signin/terminal", h.signInStep(h.pollTerminalSignIn))
}

// signInStep paces a request that anybody may send.
func (h *Handler) signInStep(step handlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.paceDenial(r)
		err := errNoSignOn
		if h.cfg.SignOn != nil {
			err = step(w, r)
		}
		switch {
		case err == nil:
		case wantsPage(r) && statusOf(err) != http.StatusTooManyRequests:
			h.renderSignIn(w, r, statusOf(err), signInBody{Error: sentenceOf(err)})
		default:
			writeError(w, r, err)
		}
	})
}

var errNoSignOn = fmt.Errorf("%w: this master has no single sign-on: ask an operator for a login file",
	model.ErrNotFound)

// askingProvider bounds the steps that wait for the provider. They read no body, because behind a load balancer all
// clients share their slots, and one slow client could then hold them all.
func (h *Handler) askingProvider(step handlerFunc) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		stranger := limit.Stranger(limit.HostOf(r))
		release, err := h.signIns.WaitBriefly(r.Context(), stranger, 1)
		if err != nil {
			return err
		}
		defer release()
		return step(w, r.WithContext(limit.WithUser(r.Context(), stranger)))
	}
}

// signInBody shows a prompt, an error, both, or that a terminal has its token.
type signInBody struct {
	Prompt *api.SignInPrompt
	Error  string
}

func (h *Handler) renderSignIn(w http.ResponseWriter, r *http.Request, code int, body signInBody) {
	h.render(w, r, code, "signin", frame{Title: "Sign in", Bare: true, Body: body})
}

// callbackURL returns the browser to the host that has its state cookie. A forged Host gains nothing, because the
// provider accepts only the URLs that the operator has registered.
func (h *Handler) callbackURL(r *http.Request) string {
	if forwarded(r) && h.cfg.PublicURL != "" {
		return strings.TrimSuffix(h.cfg.PublicURL, "/") + callbackPath
	}
	return "https://" + r.Host + callbackPath
}

// describeClient returns the host of r for people to read. Behind a load balancer, it adds the address that the
// balancer has appended to X-Forwarded-For. Any client can send that header, so it never replaces the host.
func describeClient(r *http.Request) string {
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	client, err := netip.ParseAddr(strings.TrimSpace(hops[len(hops)-1]))
	if err != nil {
		return limit.HostOf(r)
	}
	return fmt.Sprintf("%s (forwarding for %s)", limit.HostOf(r), client.WithZone(""))
}

func setStateCookie(w http.ResponseWriter, value string, maxAge int) {
	http.SetCookie(w, &http.Cookie{
		Name: stateCookie, Value: value, Path: "/", MaxAge: maxAge, HttpOnly: true, Secure: true,
		SameSite: http.SameSiteLaxMode, // the browser returns from another site
	})
}

func (h *Handler) beginSignIn(w http.ResponseWriter, r *http.Request) error {
	next := localRedirect(r.URL.Query().Get("next"))
	if len(next) > maxNextBytes {
		next = "/"
	}
	providerURL, cookie, err := h.cfg.SignOn.Begin(r.Context(), h.callbackURL(r), r.URL.Query().Get("link"), next)
	if err != nil {
		return err
	}
	setStateCookie(w, cookie, int(api.SignInTimeout.Seconds()))
	http.Redirect(w, r, providerURL, http.StatusSeeOther)
	return nil
}

func (h *Handler) verifySignIn(w http.ResponseWriter, r *http.Request) error {
	var state string
	if cookie, err := r.Cookie(stateCookie); err == nil {
		state = cookie.Value
	}
	prompt, err := h.cfg.SignOn.Verify(r.Context(), state, r.URL.Query(), describeClient(r))
	if err != nil {
		return err
	}
	setStateCookie(w, "", -1)
	h.renderSignIn(w, r, http.StatusOK, signInBody{Prompt: &prompt})
	return nil
}

func (h *Handler) confirmSignIn(w http.ResponseWriter, r *http.Request) error {
	r.Body = http.MaxBytesReader(w, r.Body, maxSignInBytes)
	approval, code := r.PostFormValue("approval"), r.PostFormValue("code")
	result, err := h.cfg.SignOn.Confirm(r.Context(), approval, code, describeClient(r))
	switch {
	case result.Retry != nil:
		h.renderSignIn(w, r, statusOf(err), signInBody{Prompt: result.Retry, Error: sentenceOf(err)})
	case err != nil:
		return err
	case result.BrowserToken == "":
		h.renderSignIn(w, r, http.StatusOK, signInBody{})
	default:
		return h.openSession(w, r, result.BrowserToken.Reveal(), result.Next)
	}
	return nil
}

func (h *Handler) startTerminalSignIn(w http.ResponseWriter, r *http.Request) error {
	started, err := h.cfg.SignOn.StartTerminal(r.Context(), describeClient(r))
	if err == nil {
		sendToTerminal(w, started)
	}
	return err
}

func (h *Handler) pollTerminalSignIn(w http.ResponseWriter, r *http.Request) error {
	token, _ := bearerOf(r)
	login, done, err := h.cfg.SignOn.Poll(model.Secret(token))
	switch {
	case err != nil:
		return err
	case done:
		sendToTerminal(w, login)
	default:
		httpserver.Plain(w, http.StatusAccepted, "waiting for the sign-in")
	}
	return nil
}

func sendToTerminal(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) // the client has gone
}
