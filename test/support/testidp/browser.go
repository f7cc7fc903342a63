package testidp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

// Browser follows redirects and keeps cookies. The provider takes it for Person, or denies access if that is nil.
type Browser struct {
	Person Claims
	Client *http.Client

	t *testing.T
}

// NewBrowser returns a browser without cookies.
func NewBrowser(
	t *testing.T, person Claims, roots *x509.CertPool, dial func(context.Context, string) (net.Conn, error),
) *Browser {
	jar, _ := cookiejar.New(nil)
	transport := &http.Transport{
		DialContext:     func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true,
	}
	return &Browser{Person: person, Client: &http.Client{Transport: transport, Jar: jar}, t: t}
}

// Page is the last response of a navigation.
type Page struct {
	URL    *url.URL
	Status int
	Header http.Header
	Text   string // the HTML, without its character references

	t *testing.T
}

// Open navigates to address.
func (b *Browser) Open(address string) Page {
	b.t.Helper()
	return b.Send(http.MethodGet, address, nil, nil)
}

var approvalField = regexp.MustCompile(`name="approval" value="([^"]+)"`)

// Form returns the fields that the form of a page posts, with a code that the person has typed.
func (p Page) Form(code string) url.Values {
	p.t.Helper()
	match := approvalField.FindStringSubmatch(p.Text)
	if match == nil {
		p.t.Fatalf("%s (status %d) has no form:\n%s", p.URL, p.Status, p.Text)
	}
	return url.Values{"approval": {match[1]}, "code": {code}}
}

// Confirm submits the form of a page.
func (b *Browser) Confirm(p Page, code string) Page {
	b.t.Helper()
	return b.Send(http.MethodPost, "https://"+p.URL.Host+"/signin/confirm", p.Form(code), nil)
}

// Send makes any request. form and header may be nil.
func (b *Browser) Send(method, address string, form url.Values, header map[string]string) Page {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), method, address, strings.NewReader(form.Encode()))
	if err != nil {
		b.t.Fatal(err)
	}
	person, _ := json.Marshal(b.Person)
	req.Header.Set("X-Person", string(person))
	req.Header.Set("Accept", "text/html")
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for name, value := range header {
		req.Header.Set(name, value)
	}
	resp, err := b.Client.Do(req)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	text := html.UnescapeString(string(body))
	return Page{URL: resp.Request.URL, Status: resp.StatusCode, Header: resp.Header, Text: text, t: b.t}
}

// Want checks the status of a page, and that it has each text.
func (p Page) Want(status int, texts ...string) Page {
	p.t.Helper()
	_, main, _ := strings.Cut(p.Text, "<main")
	if p.Status != status {
		p.t.Errorf("%s: got status %d, want %d:\n%s", p.URL.Path, p.Status, status, main)
	}
	for _, text := range texts {
		if !strings.Contains(p.Text, text) {
			p.t.Errorf("%s lacks %q:\n%s", p.URL.Path, text, main)
		}
	}
	return p
}
