package recurring

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
)

const (
	// maxRetryAfter bounds how long a receiver can ask the leader to wait.
	maxRetryAfter  = 10 * time.Minute
	maxHeaderBytes = 64 << 10
)

// quotedResponse matches the part of an error in which net/http quotes a malformed response.
var quotedResponse = regexp.MustCompile(`(?s):? ".*`)

// NewTransport returns a transport for Webhooks that trusts the system's CAs. proxy may be nil.
func NewTransport(
	dial func(ctx context.Context, addr string) (net.Conn, error), proxy func(*http.Request) (*url.URL, error),
) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		Proxy:       proxy, DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeaderBytes,
	}
}

// statusError is a response other than 2xx, or a 200 whose body reports an error.
type statusError struct {
	status     int
	said       string // see quoteBody; may be empty
	retryAfter time.Duration
}

func (e *statusError) Error() string {
	text := strings.TrimSpace(fmt.Sprintf("the receiver responded %d %s", e.status, http.StatusText(e.status)))
	if e.status/100 == 2 {
		text += " with an error"
	}
	if e.said != "" {
		text += " (" + e.said + ")"
	}
	if e.status/100 == 3 {
		text += "; redirects are not followed, so set the final URL"
	}
	return text
}

// isRejection reports whether the receiver objects to this message, and may accept another. A firewall that
// dislikes a stack trace responds 403.
func isRejection(err error) bool {
	response, ok := errors.AsType[*statusError](err)
	return ok && slices.Contains([]int{
		http.StatusOK, // with an error in the body
		http.StatusBadRequest, http.StatusForbidden, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity,
	}, response.status)
}

// post sends one message, and returns nil if the receiver accepts it. An error can quote the receiver, so it is only
// for operators. It omits the secret parts of the URL.
func (w *Webhooks) post(ctx context.Context, webhook string, m message, timeout time.Duration) error {
	target, err := w.URL(webhook)
	if err != nil {
		return err
	}
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%w: the URL is malformed; set it again", model.ErrInvalid) // err quotes it
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "hearth")
	if target.User != nil {
		password, _ := target.User.Password()
		req.SetBasicAuth(target.User.Username(), password)
	}
	// An http.Client would quote the URL in errors, and would follow a redirect with a GET that loses the message.
	defer w.Transport.CloseIdleConnections() // cancels a dial or a TLS handshake that hangs
	resp, err := w.Transport.RoundTrip(req)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("no response within %s", timeout)
	}
	if err != nil {
		return errors.New(model.TrimReason(quotedResponse.ReplaceAllString(err.Error(), "")))
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxBodyBytes))
	refused := resp.StatusCode == http.StatusOK && reportsError(answer)
	if resp.StatusCode/100 == 2 && !refused {
		return nil
	}
	if err != nil || len(answer) == maxBodyBytes { // the last word may be the start of a secret
		answer = bytes.TrimRightFunc(answer, isTokenRune)
	}
	return &statusError{
		status: resp.StatusCode, said: quoteBody(answer, secretsOf(req)), retryAfter: retryAfter(resp.Header, w.Wall()),
	}
}

// retryAfter parses the header Retry-After, which has seconds or a date (RFC 9110, section 10.2.3).
func retryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if date, err := http.ParseTime(value); err == nil {
		return min(date.Sub(now), maxRetryAfter)
	}
	return 0
}
