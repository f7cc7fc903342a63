package web

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/model"
)

// Browsers send a cookie to every port of its host, including those of other users and their jobs. The session cookie
// is therefore worth little to a thief: only masters can decrypt it, it expires, and it is valid only from the address
// that logged in, and on loopback only from the same Unix account. Masters store no sessions, so each accepts the
// others' cookies. A logout changes the key of the token's cookies on all masters.
//
// A thief may share even the account, if he can use his victim's SSH tunnel. So forms also need the form key, a random
// value that the browser has sent with the login. forms.js keeps it in localStorage, which browsers separate by port.
// A browser without scripts has the empty key.

const plainCookie = "hearth_session"

// cookieName returns the name of the session cookie. The prefix __Host- needs TLS. It keeps a page on
// another port, such as a Spark UI, from overriding the cookie with one that has a longer path.
func cookieName(r *http.Request) string {
	if r.TLS != nil {
		return "__Host-" + plainCookie
	}
	return plainCookie
}

func (h *Handler) cookie(r *http.Request, value string) *http.Cookie {
	return &http.Cookie{ //nolint:gosec // Secure follows the listener: on loopback there may be no TLS
		Name: cookieName(r), Value: value, Path: "/",
		HttpOnly: true, Secure: h.cfg.Secure, SameSite: http.SameSiteStrictMode,
	}
}

// newSession returns the cookie's value for a valid token: TOKEN_ID.CIPHERTEXT.
func (h *Handler) newSession(r *http.Request, token string) (string, error) {
	id := model.HashBearer(model.Secret(token)).ID()
	aead, err := h.sessionCipher(id)
	if err != nil {
		return "", err
	}
	content := fmt.Appendf(nil, "%d %s %s", time.Now().Add(api.SessionLifetime).Unix(), formKeyHash(r), token)
	return string(id) + "." + base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, content, clientAddress(r))), nil
}

func formKeyHash(r *http.Request) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(r.PostFormValue("form_key"))))
}

// checkFormKey fails if a form that relies on a session comes from another browser than the login did. It removes an
// invalid cookie from r, which could become valid later, when the client closes its socket and so has no account.
func (h *Handler) checkFormKey(r *http.Request) error {
	_, hasBearer := bearerOf(r)
	token, want := h.session(r)
	if hasBearer || token == "" {
		r.Header.Del("Cookie")
	} else if formKeyHash(r) != want {
		return fmt.Errorf("%w: this session was opened in another browser or on another port: log in again",
			model.ErrUnauthenticated)
	}
	return nil
}

// session returns the token and the formKeyHash of r's login. Both are empty if r has no valid session.
func (h *Handler) session(r *http.Request) (token, keyHash string) {
	c, err := r.Cookie(cookieName(r))
	if err != nil || h.cfg.Gate == nil {
		return "", ""
	}
	id, encoded, _ := strings.Cut(c.Value, ".")
	aead, err := h.sessionCipher(model.TokenID(id))
	if err != nil {
		return "", ""
	}
	sealed, _ := base64.RawURLEncoding.DecodeString(encoded) // Open rejects a partial result
	content, err := aead.Open(nil, nil, sealed, clientAddress(r))
	if err != nil {
		return "", ""
	}
	expiry, rest, _ := strings.Cut(string(content), " ")
	if seconds, err := strconv.ParseInt(expiry, 10, 64); err != nil || time.Now().Unix() >= seconds {
		return "", ""
	}
	keyHash, token, _ = strings.Cut(rest, " ")
	return token, keyHash
}

func (h *Handler) sessionCipher(id model.TokenID) (cipher.AEAD, error) {
	key, err := h.cfg.Gate.SessionKey(id)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// clientAddress returns the address to which a session is bound. There is none behind an HTTP load
// balancer, which may connect from several. The cookie then belongs to its host, where no jobs run.
func clientAddress(r *http.Request) []byte {
	if forwarded(r) {
		return nil
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	if uid, known := loopback.PeerUID(r); known {
		return fmt.Appendf(nil, "%s %d", host, uid)
	}
	return []byte(host)
}

// forwarded reports whether r came through an HTTP load balancer.
func forwarded(r *http.Request) bool {
	return r.Header.Get("X-Forwarded-For") != "" || r.Header.Get("Forwarded") != ""
}
