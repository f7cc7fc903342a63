package web

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
)

// Browsers send a cookie to every port of its host, including those of users' jobs. The session cookie is
// therefore worth little to a thief: only masters can decrypt it, it expires, it is valid only from the
// address that logged in, and it cannot submit work. Masters store nothing, so each accepts the others' cookies.

const (
	plainCookie     = "hearth_session"
	sessionLifetime = 12 * time.Hour
)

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
	content := fmt.Appendf(nil, "%d %s", time.Now().Add(sessionLifetime).Unix(), token)
	return string(id) + "." + base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, content, clientAddress(r))), nil
}

// sessionToken returns the token with which r's session was opened, or "" if r has no valid session.
func (h *Handler) sessionToken(r *http.Request) string {
	c, err := r.Cookie(cookieName(r))
	if err != nil || h.cfg.Gate == nil {
		return ""
	}
	id, encoded, _ := strings.Cut(c.Value, ".")
	aead, err := h.sessionCipher(model.TokenID(id))
	if err != nil {
		return ""
	}
	sealed, _ := base64.RawURLEncoding.DecodeString(encoded) // Open rejects a partial result
	content, err := aead.Open(nil, nil, sealed, clientAddress(r))
	if err != nil {
		return ""
	}
	expiry, token, _ := strings.Cut(string(content), " ")
	if seconds, err := strconv.ParseInt(expiry, 10, 64); err != nil || time.Now().Unix() >= seconds {
		return ""
	}
	return token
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
	return []byte(host)
}

// forwarded reports whether r came through an HTTP load balancer.
func forwarded(r *http.Request) bool {
	return r.Header.Get("X-Forwarded-For") != "" || r.Header.Get("Forwarded") != ""
}
