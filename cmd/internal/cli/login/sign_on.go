package login

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

const (
	signInPoll = time.Second
	// signInRequestTimeout exceeds the time that a master waits for the provider.
	signInRequestTimeout = 15 * time.Second
	// signInDialTimeout is short, because a firewall may drop the packets to the port that is tried first.
	signInDialTimeout = 6 * time.Second
)

func isURL(arg string) bool { return strings.Contains(arg, "://") }

var hostAndPort = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9.-]*|\[[0-9A-Fa-f:]+\])(:\d+)?$`)

// isAddress reports whether the argument of `hearth login` names a web UI rather than a file.
func isAddress(arg string) bool {
	if isURL(arg) {
		return true
	}
	_, err := os.Lstat(arg)
	return err != nil && hostAndPort.MatchString(arg) && !strings.HasSuffix(strings.ToLower(arg), ".login")
}

// startSignIn begins a sign-in at address. Without a port, it tries that of a load balancer and then that of a master.
func (f *loginFlags) startSignIn(
	ctx context.Context, s cmdutil.Streams, address string,
) (master *signOnClient, started api.TerminalSignIn, _ error) {
	var errs []error
	if !isURL(address) {
		errs = append(errs, fmt.Errorf("%s is neither a file nor a host at which you can sign in", address))
		address = "https://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" || u.Host == "" {
		return nil, started, cmdutil.Usagef("%s: must be the address of the web UI, such as https://hearth.example.org",
			address)
	}
	hosts := []string{u.Host} // people copy the address of any page
	if u.Port() == "" {
		hosts = append(hosts, net.JoinHostPort(u.Hostname(), strconv.Itoa(config.DefaultMasterHTTPPort)))
	}
	for _, host := range hosts {
		origin := "https://" + host
		master, err = newSignOnClient(s, origin, cmp.Or(f.caFile, storedCAFile(s, origin)))
		if err != nil {
			return nil, started, cmdutil.Usagef("--tls-ca-file %w", err)
		}
		started, err = master.start(ctx)
		if err == nil {
			return master, started, nil
		}
		errs = append(errs, err)
	}
	return nil, started, errors.Join(errs...)
}

// signIn logs in through the single sign-on of the master at address.
func (f *loginFlags) signIn(ctx context.Context, s cmdutil.Streams, address string) error {
	master, started, err := f.startSignIn(ctx, s, address)
	if err != nil {
		return fmt.Errorf("login: %w", err)
	}
	f.signOnURL = master.address
	link := f.signOnURL + api.SignInPath + "?link=" + url.QueryEscape(started.Link)
	_, _ = fmt.Fprintf(s.Err, "Open this link in a browser, on any machine:\n\n  %s\n\n"+
		"Sign in there, and then type the code %s.\n\n", link, safetext.Line(started.Code))
	file := loginfile.File{Token: model.Secret(started.Token)}
	file.Login, err = master.await(ctx, file.Token)
	if err != nil {
		return fmt.Errorf("login: %w", err)
	}
	f.caFile = "" // it may be the CA of only the web UI
	return f.logInWith(ctx, s, file)
}

// storedCAFile returns the cluster's CA if the user has signed in at this address before.
func storedCAFile(s cmdutil.Streams, address string) string {
	for _, login := range config.FindLogins(s.Env).All() {
		if loginfile.ReadProfile(login.LoginDir()).SignOn == address {
			return login.TLS.CAFile
		}
	}
	return ""
}

// signOnClient calls api.TerminalSignInPath.
type signOnClient struct {
	address string
	http    *http.Client
}

func newSignOnClient(s cmdutil.Streams, address, caFile string) (*signOnClient, error) {
	roots, err := config.SystemRootsWith(caFile)
	if err != nil {
		return nil, err
	}
	// Each request has a new connection, so that a name with several addresses can lead to another master. As for
	// the other commands, there is no HTTP proxy.
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true,
		DialContext: (&net.Dialer{Timeout: signInDialTimeout}).DialContext, // shares the time among the addresses
	}
	if s.Dialer != nil {
		transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
			return s.Dialer(ctx, addr)
		}
	}
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	client := &http.Client{Transport: transport, Timeout: signInRequestTimeout, CheckRedirect: noRedirects}
	return &signOnClient{address, client}, nil
}

func (c *signOnClient) start(ctx context.Context) (started api.TerminalSignIn, err error) {
	_, err = c.call(ctx, http.MethodPost, "", &started)
	if _, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err); isUntrusted {
		return started, fmt.Errorf("%w\nask an operator for the cluster's ca.pem, and add --tls-ca-file ca.pem", err)
	}
	return started, err
}

// await polls until the token is valid or the sign-in has failed. It outlasts a master's restart.
func (c *signOnClient) await(parent context.Context, token model.Secret) (login api.Login, _ error) {
	ctx, cancel := context.WithTimeout(parent, api.SignInTimeout)
	defer cancel()
	var lastErr error
	for retry.Sleep(ctx, signInPoll) == nil {
		status, err := c.call(ctx, http.MethodGet, token, &login)
		switch {
		case status == http.StatusOK, status == http.StatusForbidden:
			return login, err
		case ctx.Err() == nil:
			lastErr = err
		}
	}
	timeout := fmt.Errorf("the sign-in was not completed within %s: run the command again",
		model.FormatDuration(api.SignInTimeout))
	return login, cmp.Or(parent.Err(), errors.Join(timeout, lastErr))
}

// call decodes a 200 response into result. Any status but that and 202 comes with an error.
func (c *signOnClient) call(ctx context.Context, method string, token model.Secret, result any) (status int, _ error) {
	req, err := http.NewRequestWithContext(ctx, method, c.address+api.TerminalSignInPath, nil)
	if err != nil {
		return 0, err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token.Reveal())
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, fmt.Errorf("%s is %w: %w", c.address, model.ErrUnavailable, errors.Unwrap(err))
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, loginfile.MaxBytes))
	if err != nil {
		return 0, fmt.Errorf("%s is %w: %w", c.address, model.ErrUnavailable, err)
	}
	return resp.StatusCode, c.decode(resp, bytes.TrimSpace(body), result)
}

func (c *signOnClient) decode(resp *http.Response, body []byte, result any) error {
	isMessage := strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain")
	message := safetext.Line(model.TrimReason(string(body)))
	switch {
	case resp.StatusCode == http.StatusAccepted:
		return nil
	case resp.StatusCode == http.StatusOK && json.Unmarshal(body, result) == nil:
		return nil
	case resp.StatusCode == http.StatusForbidden && isMessage:
		return fmt.Errorf("%w: %s", model.ErrRejected, strings.TrimPrefix(message, model.ErrRejected.Error()+": "))
	case resp.StatusCode >= http.StatusBadRequest && isMessage:
		return fmt.Errorf("%s: %s", c.address, message)
	default:
		return fmt.Errorf("%s responded with %s, and is probably not the web UI of a Hearth master",
			c.address, safetext.Line(resp.Status))
	}
}
