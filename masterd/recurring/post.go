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
	maxBodyBytes   = 64
)

var (
	// errorCode matches a response body such as Slack's channel_is_archived. A longer one may repeat the URL.
	errorCode = regexp.MustCompile(`^[a-z_]{1,40}$`)
	// quotedResponse matches the part of an error in which net/http quotes a malformed response.
	quotedResponse = regexp.MustCompile(`(?s):? ".*`)
)

// NewTransport returns a transport for Webhooks that trusts the system's CAs. proxy may be nil.
func NewTransport(
	dial func(ctx context.Context, addr string) (net.Conn, error), proxy func(*http.Request) (*url.URL, error),
) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		Proxy:       proxy, DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeaderBytes,
	}
}

// statusError is a response other than 2xx.
type statusError struct {
	status     int
	code       string // see errorCode; may be empty
	retryAfter time.Duration
}

func (e *statusError) Error() string {
	text := strings.TrimSpace(fmt.Sprintf("the receiver responded %d %s", e.status, http.StatusText(e.status)))
	if e.code != "" {
		text += " (" + e.code + ")"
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
		http.StatusBadRequest, http.StatusForbidden, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity,
	}, response.status)
}

// post sends one message, and returns nil after a 2xx. An error has no part of the URL but its host and port.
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
	if resp.StatusCode/100 == 2 {
		return nil
	}
	failure := &statusError{status: resp.StatusCode, retryAfter: retryAfter(resp.Header, w.Wall())}
	start, _ := io.ReadAll(io.LimitReader(resp.Body, maxBodyBytes)) // the status is enough
	if code := string(bytes.TrimSpace(start)); errorCode.MatchString(code) && !strings.Contains(target.String(), code) {
		failure.code = code
	}
	return failure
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
