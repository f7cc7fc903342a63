package httpserver

import (
	"fmt"
	"net/http"

	"github.com/hearthd/hearth/internal/safetext"
)

// ContentPolicy forbids inline scripts and styles, external resources and framing.
const ContentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; " + FramePolicy

// FramePolicy is the directive of a Content-Security-Policy that forbids other pages to frame this one.
const FramePolicy = "frame-ancestors 'none'"

// Harden sets the security headers of every response.
func Harden(h http.Header) {
	h.Set("Content-Security-Policy", ContentPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	// With no-referrer, browsers post forms with "Origin: null", which fails the CSRF check over HTTP.
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// Plain responds with text as plain text. It escapes control characters, because the text may quote a user.
func Plain(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = fmt.Fprintln(w, safetext.Lines(text))
}
