//go:build e2e

package security

import (
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/support/testtier"
)

// The accounts of the test's browser, and of another user of the machine.
const ownerUID, neighborUID = 0, 65534

// wantCurl checks the status of a request from an account.
func wantCurl(t *testing.T, uid uint32, want int, args ...string) {
	t.Helper()
	if os.Geteuid() != ownerUID {
		t.Skip("needs root, to connect as another user")
	}
	cmd := exec.Command("curl", append([]string{"-sSk", "--noproxy", "*", "-w", "%{http_code}"}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid}}
	if out, err := cmd.CombinedOutput(); !strings.HasSuffix(string(out), strconv.Itoa(want)) {
		t.Errorf("curl %q as UID %d: got %.200q (%v), want status %d", args, uid, out, err, want)
	}
}

// visitNeighbor opens another port of host, and returns the cookies that the browser has sent there.
func visitNeighbor(t *testing.T, b *browser.Browser, host, page string) string {
	t.Helper()
	var cookies atomic.Value
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cookies.Store(r.Header.Get("Cookie"))
		io.WriteString(w, "<body><h3>Eve</h3>"+page)
	}))
	t.Cleanup(site.Close)
	b.Open(t, strings.Replace(site.URL, "127.0.0.1", host, 1), "h3")
	return cookies.Load().(string)
}

func TestWebSession_ANeighborCannotUseTheCookie(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 1})
	job := "https://" + c.Masters[0].HTTP + "/jobs/" + string(c.Run(t, "submit", "--wait", "--", "true").WantCode(t, 0).App(t))
	b := browser.New(t, c.Access.ServerCertificate(t, c.Masters[0].HTTP))
	b.Open(t, job, ".login")
	b.LogIn(t, c.Access.Token, "nav")
	stolen := "Cookie: " + visitNeighbor(t, b, "127.0.0.1", "")
	wantCurl(t, neighborUID, http.StatusUnauthorized, "-H", stolen, job)
	// Through the victim's SSH tunnel, a request comes from her account.
	wantCurl(t, ownerUID, http.StatusOK, "-H", stolen, job)
	wantCurl(t, ownerUID, http.StatusUnauthorized, "-H", stolen, "-d", "form_key=", job+"/rerun")
	b.Open(t, job, "nav")
	b.Press(t, "/rerun", "[data-live=log]")
}

// registerInDev starts an application whose UI is page, and returns the path of that UI.
func registerInDev(t *testing.T, u e2e.DevUser, name, page string) string {
	t.Helper()
	login, err := config.FindLogins(u.Env).Read(config.DevCluster)
	if err != nil {
		t.Fatal(err)
	}
	cl, err := client.Open(login, nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	secret, err := cl.SparkSecret(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ui := httptest.NewServer(sparktest.GuardedUI(secret.Secret, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, page) })))
	t.Cleanup(ui.Close)
	resp, err := cl.SubmitJob(t.Context(), model.JobSpec{
		Name: name, Kind: model.KindSpark, Profile: model.Profile{MemoryMiB: 64}, DriverAddr: ui.Listener.Addr().String(),
		Spark: &model.SparkSpec{MainClass: "Main", Identity: name, UIURL: ui.URL, PeerHost: "127.0.0.1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e2e.HoldDriverSession(t, cl, resp))
	return "/proxy/" + string(resp.Job) + "/"
}

// The neighbor knows the link, which he can see in the browser's command line.
func TestDevWeb_OnlyItsOwnerGetsIn(t *testing.T) {
	testtier.Long(t)
	const printed = `Web UI: (http://(\S+):(\d+))\n`
	u := e2e.NewDevUser(t, "PYSPARK_PYTHON=/bin/false")
	dev := u.Start(t)
	link := dev.AwaitLog(t, printed)
	site, host, port := link[1], link[2], link[3]
	id := string(u.Run(t, "", "submit", "--wait", "--", "echo", canary).WantCode(t, 0).App(t))
	job := site + "/jobs/" + id
	if out := u.Run(t, "", "job", "show", "--url", id).Stdout; !strings.Contains(out, job) {
		t.Errorf("want the link %s in:\n%s", job, out)
	}
	b := browser.New(t, &x509.Certificate{})
	b.Open(t, job, "nav")
	b.Press(t, "/rerun", "[data-live=log]")
	b.Until(t, "the page shows the log", fmt.Sprintf(`document.querySelector("[data-live=log]").innerText.includes(%q)`, canary))

	for _, name := range []string{"127.0.0.1", host} {
		if got := visitNeighbor(t, b, name, `<form method=post action="`+job+`/rerun"><button>`); got != "" {
			t.Errorf("a neighbor on %s got the cookie %q", name, got)
		}
		b.Press(t, "/rerun", "body > pre") // the refusal
	}
	for _, address := range []string{job, "http://spark." + host + ":" + port + "/proxy/a/"} {
		wantCurl(t, neighborUID, http.StatusForbidden, address)
		wantCurl(t, ownerUID, http.StatusForbidden, "-H", "Sec-Fetch-Site: same-site", "-H", "Sec-Fetch-Dest: script", address)
	}
	wantCurl(t, neighborUID, http.StatusForbidden, "-d", "", job+"/rerun")
	wantCurl(t, ownerUID, http.StatusForbidden, "http://127.0.0.1:"+port)
	if lis, err := net.Listen("tcp", "[::1]:"+port); err == nil {
		lis.Close()
		t.Error("a neighbor can take the web UI's port on ::1")
	}

	t.Run("Spark UIs", func(t *testing.T) {
		victim := registerInDev(t, u, "victim", "<body><h2>"+canary)
		b.Open(t, site+victim, "body > h2")
		b.Open(t, site+registerInDev(t, u, "hostile", fmt.Sprintf(hostileUI, victim)), "h1")
		b.Until(t, "all attacks have ended", "!!window.loot")
		if got := browser.Eval[string](t, b, "location.origin + JSON.stringify(loot)"); strings.HasPrefix(got, site) || strings.Contains(got, canary) {
			t.Errorf("a Spark UI got the origin and results %s", got)
		}
	})

	u.Stop(t, dev, syscall.SIGINT)
	dev = u.Start(t)
	wantCurl(t, ownerUID, http.StatusForbidden, "-H", "Host: "+host, dev.AwaitLog(t, printed)[1])
	u.Stop(t, dev, syscall.SIGINT)
}
