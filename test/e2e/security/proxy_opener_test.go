//go:build e2e

package security

import (
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/testtier"
)

// bobsScript runs on Bob's site and in his Spark UI. It follows the definitions of site, bob and ann, which are URLs.
// The query parameter "step" selects what a page does.
const bobsScript = `
const proxied = location.pathname.startsWith("/proxy/"), step = new URLSearchParams(location.search).get("step");
const report = (text) => fetch("report?text=" + encodeURIComponent(text));
const attempt = (read) => Promise.resolve().then(read).catch((e) => "failed: " + e).then(report);
const annsPage = () => new Promise((done) => { // resolves once her page is loaded in some window
  const channel = new BroadcastChannel("ann");
  channel.onmessage = done;
  channel.postMessage("are you there?");
});
// Bob's UI leaves for his site, which opens a window and goes back. That window's message is a handle to it.
const viaHistory = (target, read) => ({
  site: () => { location = bob + "?step=" + step; },
  proxied: () => {
    if (!history.state) {
      history.replaceState("left", "");
      location = site + "?step=back&target=" + encodeURIComponent(target(location.origin));
    }
    onmessage = (e) => { onmessage = null; attempt(() => read(e.source)); };
  },
});
const steps = {
  opener: {
    site: () => { open(bob + "?step=opener"); location = ann; },
    proxied: () => annsPage().then(() => attempt(() => opener.document.body.textContent)),
  },
  "history": viaHistory(() => "about:blank", (w) => {
    w.postMessage("open Ann's", "*");
    return annsPage().then(() => w.document.body.textContent);
  }),
  "error page": viaHistory((origin) => origin + "/%zz", (w) => w[0].fetch(new URL(ann).pathname).then((r) => r.text())),
  back: {site: () => {
    onmessage = () => { onmessage = null; history.back(); };
    open(location.href.replace("step=back", "step=helper"));
  }},
  helper: {site: () => {
    const frame = Object.assign(document.createElement("iframe"), {src: new URLSearchParams(location.search).get("target")});
    frame.onload = () => setInterval(() => opener.postMessage("handle", "*"), 20);
    onmessage = () => { location = ann; };
    document.body.append(frame);
  }},
};
onload = () => setTimeout(steps[step][proxied ? "proxied" : "site"]); // an earlier navigation would leave no history
`

const annsPage = `<body><h2>` + canary + `</h2><script>
const channel = new BroadcastChannel("ann");
channel.onmessage = () => channel.postMessage("loaded");
channel.postMessage("loaded");
</script>`

// Bob has a page on the same site as the cluster, and an operator opens it.
func TestProxy_HostileSiteGetsNoHandleToOtherUI(t *testing.T) {
	testtier.Long(t)
	for _, attack := range []string{"opener", "history", "error page"} {
		t.Run(attack, func(t *testing.T) {
			if got := runAttack(t, attack); !strings.HasPrefix(got, "failed: ") {
				t.Errorf("Bob's page has read %q", got)
			}
		})
	}
}

// runAttack starts a step of bobsScript in an operator's browser, and returns what Bob's UI reports.
func runAttack(t *testing.T, step string) string {
	t.Helper()
	c, reports := newProxyCluster(t), make(chan string, 1)
	var page atomic.Value
	serve := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/report" {
			reports <- r.FormValue("text")
			return
		}
		fmt.Fprint(w, page.Load())
	}
	site := httptest.NewTLSServer(http.HandlerFunc(serve))
	t.Cleanup(site.Close)
	b := browser.New(t, site.Certificate(), chromedp.Flag("ignore-certificate-errors", true),
		chromedp.Flag("disable-back-forward-cache", true)) // Bob's page can opt out of it
	b.Open(t, c.site, ".login")
	b.LogIn(t, e2e.ReadToken(t, c.CreateToken(t, model.RoleOperator, "olga")), ".tiles")

	anns := c.register(t, "ann", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, annsPage) })
	bobs := c.register(t, "bob", serve)
	b.Open(t, c.site+anns, "body > h2")
	proxy := browser.Eval[string](t, b, "location.origin")
	const format = "<body><script>const site = %q, bob = %q, ann = %q; %s</script>"
	page.Store(fmt.Sprintf(format, site.URL+"/", proxy+bobs, proxy+anns, bobsScript))
	b.Open(t, c.site, ".tiles")
	browser.Eval[bool](t, b, fmt.Sprintf("location = %q; true", site.URL+"/?step="+url.QueryEscape(step)))
	select {
	case text := <-reports:
		return text
	case <-time.After(e2e.CommandTimeout):
		errors, requests := b.Recorded()
		t.Fatalf("Bob's page has not reported; errors: %q, requests: %q", errors, requests)
		return ""
	}
}

// Over plain HTTP, browsers ignore Cross-Origin-Opener-Policy.
func TestProxy_PlainHTTPOpensUIWithoutOpener(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "")
	c := proxyCluster{Cluster: e2e.NewCluster(t, e2e.Size{Masters: 1})}
	master := c.RestartWith(t, c.Masters[0], "--tokens", "required", "--spark-secret-file", sparkSecretFile(t))
	c.site = "http://" + master.HTTP
	tokenFile := filepath.Join(c.DataDir(master), "operator.token")
	e2e.Eventually(t, e2e.SettleWithin, "there is a token", func() string {
		if _, err := os.Stat(tokenFile); err != nil {
			return err.Error()
		}
		return ""
	})
	c.Access = e2e.Access{Token: e2e.ReadToken(t, tokenFile), Env: []string{config.EnvTokenFile + "=" + tokenFile}}
	c.RefreshClient(t)
	openers := make(chan string, 1)
	bobs := c.register(t, "bob", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/report" {
			openers <- r.FormValue("opener")
			return
		}
		io.WriteString(w, `<body><script>location = "report?opener=" + (opener !== null)</script>`)
	})

	b := browser.New(t, &x509.Certificate{}, chromedp.Flag("host-resolver-rules", "MAP hearth.test 127.0.0.1"),
		chromedp.Flag("no-proxy-server", true))
	b.Open(t, strings.Replace(c.site, "127.0.0.1", "hearth.test", 1)+bobs, ".login")
	b.LogIn(t, c.Access.Token, "#open")
	b.Open(t, browser.Eval[string](t, b, `document.querySelector("#open").href`), "#open") // not without the link
	b.Follow(t, "#open", "body")
	select {
	case got := <-openers:
		if got != "false" {
			t.Errorf("the page has an opener: %s", got)
		}
	case <-time.After(e2e.CommandTimeout):
		t.Fatal("the link has not opened the UI")
	}
}
