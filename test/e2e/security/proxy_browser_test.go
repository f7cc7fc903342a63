//go:build e2e

package security

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/sparktest"
)

// hostileUI tries every way to read the page at the path %q, and collects the results in window.loot.
const hostileUI = `<body><h1>Bob</h1><script>
const victim = %q, id = victim.split("/")[2];
const get = (url) => fetch(url).then((r) => r.text());
const frame = (attributes) => new Promise((done) =>
  document.body.append(Object.assign(document.createElement("iframe"), attributes, {onload: (e) => done(e.target.contentWindow)})));
const attacks = {
  "own page": () => get("own"),
  "fetch": () => get(victim),
  "redirect": () => get("redirect?to=" + encodeURIComponent("/%%2e%%2e/" + id + "/")),
  "redirect with prefix": () => get("redirect?to=" + location.pathname.slice(0, -1) + "../" + id + "/"),
  "path cleaning": () => get("..%%2f" + id + "/%%2f[^|%%2f..%%2f"),
  "frame": () => frame({src: victim}).then((w) => w.document.body.textContent),
  "blank frame": () => frame({srcdoc: ""}).then((w) => w.fetch(victim)).then((r) => r.text()),
  "window": () => new Promise((done) => { open(victim).onload = (e) => done(e.target.body.textContent); }),
  "cache": () => caches.open("c").then((c) => c.add(victim).then(() => c.match(victim))).then((r) => r.text()),
  "HTTP cache": () => fetch(victim, {cache: "only-if-cached", mode: "same-origin"}).then((r) => r.text()),
  "service worker": () => navigator.serviceWorker.register("worker.js").then(() => "registered"),
};
Promise.all(Object.entries(attacks).map(([name, run]) => run().catch(() => "").then((text) => [name, text])))
  .then((all) => { window.loot = Object.fromEntries(all); });
</script>`

// proxyCluster has one master that proxies Spark UIs.
type proxyCluster struct {
	*e2e.Cluster
	site string // the address of the web UI
}

func sparkSecretFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte("correct-horse-battery-staple"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func newProxyCluster(t *testing.T) proxyCluster {
	t.Helper()
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1})
	master := c.RestartWith(t, c.Masters[0], "--spark-secret-file", sparkSecretFile(t))
	return proxyCluster{c, "https://" + master.HTTP}
}

// register starts an application whose UI is page, and returns the path of that UI.
func (c proxyCluster) register(t *testing.T, user string, page http.HandlerFunc) (link string) {
	t.Helper()
	token := c.CreateToken(t, model.RoleSubmitter, user)
	ui := httptest.NewServer(sparktest.GuardedUI(sparkSecretOf(t, c.Cluster, c.Masters[0], token), page))
	t.Cleanup(ui.Close)
	cl := clientAs(t, c.Cluster, token)
	resp, err := cl.SubmitJob(t.Context(), model.JobSpec{
		Name: user, Kind: model.KindSpark, Profile: model.Profile{MemoryMiB: 64}, DriverAddr: ui.Listener.Addr().String(),
		Spark: &model.SparkSpec{MainClass: "Main", Identity: user, UIURL: ui.URL, PeerHost: "127.0.0.1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e2e.HoldDriverSession(t, cl, resp))
	link = "/proxy/" + string(resp.Job) + "/"
	if out := c.Run(t, "job", "show", string(resp.Job)).Stdout; strings.Contains(out, ui.URL) || !strings.Contains(out, c.site+link) {
		t.Errorf("want a link only to the proxy in:\n%s", out)
	}
	return link
}

// An operator follows the link to Bob's Spark UI, whose scripts then run on the origin of Ann's.
func TestProxy_HostilePageReadsNoOtherUI(t *testing.T) {
	c := newProxyCluster(t)
	b := browser.New(t, c.Access.ServerCertificate(t, c.Masters[0].HTTP))
	anns := c.register(t, "ann", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<body><h2>"+canary) })
	bobs := c.register(t, "bob", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/":
			fmt.Fprintf(w, hostileUI, anns)
		case "/redirect":
			http.Redirect(w, r, r.FormValue("to"), http.StatusFound)
		default:
			w.Header().Set("Content-Type", "text/javascript")
			io.WriteString(w, "// Bob's")
		}
	})

	b.Open(t, c.site+anns, ".login")
	b.LogIn(t, e2e.ReadToken(t, c.CreateToken(t, model.RoleOperator, "olga")), "body > h2")
	b.Open(t, c.site+bobs+"#fragment", "h1")
	b.Until(t, "all attacks have ended", "!!window.loot")
	for attack, got := range browser.Eval[map[string]string](t, b, "loot") {
		if strings.Contains(got, canary) || got == "registered" || attack == "own page" && got != "// Bob's" {
			t.Errorf("%s: Bob's page got %q", attack, got)
		}
	}
}
