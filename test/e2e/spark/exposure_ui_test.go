//go:build e2e && spark

package spark

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
)

// tunnel returns the URL of an HTTPS proxy that connects from the client host to one host.
func (r *rig) tunnel(t *testing.T, to *rigHost) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method != http.MethodConnect || req.URL.Hostname() != to.public {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		far, err := r.client.Dial(req.Context(), req.Host)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer far.Close()
		near, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			io.Copy(near, far)
			near.Close()
		}()
		io.Copy(far, near)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// browseSparkUIs follows Ann's links, and checks the last UI's pages that Spark builds with scripts.
func (x *exposure) browseSparkUIs(t *testing.T) {
	master, access := x.hosts[1], x.access(t, ann)
	site := "https://" + master.public + ":8080"
	b := browser.New(t, access.ServerCertificate(t, master.public+":8080"), chromedp.ProxyServer(x.tunnel(t, master)))
	b.Open(t, site+"/login", ".login")
	b.LogIn(t, access.Token, ".tiles")
	for _, app := range x.sparkApps {
		b.Open(t, site+"/jobs/"+string(app), `a[href^="/proxy/"]`)
		b.Follow(t, `a[href^="/proxy/"]`, `a[href*="/jobs/job"]`)
	}
	b.Follow(t, `a[href*="/jobs/job"]`, `a[href*="/stages/stage"]`)
	b.Follow(t, `a[href*="/stages/stage"]`, `#active-tasks-table a[href*="/stderr"]`)
	b.Follow(t, `a[href$="/SQL/"]`, `a[href*="/SQL/execution"]`)
	b.Follow(t, `a[href*="/SQL/execution"]`, `#plan-viz-graph svg`)
	b.Shot(t, "spark-sql-"+x.version)
	b.Follow(t, `a[href$="/executors/"]`, `#active-executors-table a[href*="/stderr"]`)
	errors, _ := b.Recorded()
	for _, text := range errors {
		if strings.Contains(text, "Content Security Policy") || strings.Contains(text, "Blocked ") {
			t.Errorf("the proxy's policy breaks Spark's pages: %s", text)
		}
	}
}

// borrowUIPort registers an application of Bob's from the host of Ann's drivers, with the port of her UI.
func (x *exposure) borrowUIPort(t *testing.T) {
	h, access := x.hosts[0], x.access(t, bob)
	access.Dialer = h.Dial
	c, err := access.Client(bob, addrs(x.hosts[1:2], "7070"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	his, err := c.SubmitJob(t.Context(), model.JobSpec{
		Name: "borrowed", Kind: model.KindSpark, Profile: model.Profile{MemoryMiB: 64}, DriverAddr: h.Addr + ":8080",
		Spark: &model.SparkSpec{MainClass: "Main", Identity: "a", UIURL: "http://" + h.Addr + ":4040"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer e2e.HoldDriverSession(t, c, his)()
	leader := x.leader(t)
	for app, want := range map[model.JobID]string{his.Job: "rejects the application's key", x.sparkApps[0]: "only the owner"} {
		got := x.client.shell(t, bob, fmt.Sprintf(`curl -s --noproxy '*' --cacert ca.pem -H "Authorization: Bearer $(cat token)" `+
			"https://%s:8080/proxy/%s/environment/", leader.public, app))
		if !strings.Contains(got, want) {
			t.Errorf("Bob gets this for %s, want %q:\n%s", app, want, e2e.Clip(got))
		}
	}
}
