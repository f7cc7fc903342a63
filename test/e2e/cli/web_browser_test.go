//go:build e2e

package cli

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/internal/ca"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/testca"
)

// browserTimeout allows for a busy machine.
const browserTimeout = time.Minute

// browser is a headless Chromium that records console errors and network requests.
type browser struct {
	ctx context.Context

	mu       sync.Mutex
	errors   []string
	requests []string
	notes    sync.WaitGroup
}

// newBrowser starts Chromium, or skips the test if it is not installed. The browser has no client
// certificate and trusts no server certificate but the given one.
func newBrowser(t *testing.T, trusted *x509.Certificate) *browser {
	t.Helper()
	path := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "chrome"} {
		if p, err := exec.LookPath(name); err == nil {
			path = p
			break
		}
	}
	if path == "" {
		t.Skip("no Chromium on this machine: `make e2e` installs it as root on Debian")
	}
	opts := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.DisableGPU, chromedp.UserDataDir(t.TempDir()), chromedp.WSURLReadTimeout(browserTimeout))
	pin := sha256.Sum256(trusted.RawSubjectPublicKeyInfo)
	opts = append(opts, chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(pin[:])))
	alloc, endAlloc := chromedp.NewExecAllocator(context.Background(), opts...)
	ctx, end := chromedp.NewContext(alloc)
	b := &browser{ctx: ctx}
	t.Cleanup(func() {
		end()
		endAlloc()
		b.notes.Wait()
	})
	if err := chromedp.Do(ctx, chromedp.Func(b.listen)); err != nil {
		t.Fatalf("start %s: %v", path, err)
	}
	return b
}

// listen starts recording page events.
func (b *browser) listen(ctx context.Context, target *chromedp.Target) error {
	if _, err := cdp.Call(ctx, target, network.Enable, network.EnableParams{}); err != nil {
		return err
	}
	if _, err := cdp.Call(ctx, target, runtime.Enable, cdp.Empty{}); err != nil {
		return err
	}
	if _, err := cdp.Call(ctx, target, log.Enable, cdp.Empty{}); err != nil { // reports CSP violations
		return err
	}
	subscribe(b, target, log.EntryAdded, func(e log.EventEntryAdded) {
		if level := fmt.Sprint(e.Entry.Level); level == "error" || level == "warning" {
			b.errors = append(b.errors, e.Entry.Text+" "+e.Entry.URL)
		}
	})
	subscribe(b, target, network.RequestWillBeSent, func(e network.EventRequestWillBeSent) { b.requests = append(b.requests, e.Request.URL) })
	subscribe(b, target, runtime.ExceptionThrown, func(e runtime.EventExceptionThrown) { b.errors = append(b.errors, e.ExceptionDetails.Text) })
	subscribe(b, target, runtime.ConsoleAPICalled, func(e runtime.EventConsoleAPICalled) {
		if text := fmt.Sprint(e.Type); text == "error" || text == "warning" {
			b.errors = append(b.errors, text)
		}
	})
	return nil
}

// subscribe handles one kind of event until the browser exits.
func subscribe[E any](b *browser, target *chromedp.Target, kind cdp.Event[E], take func(E)) {
	events := cdp.Events(b.ctx, target, kind)
	b.notes.Go(func() {
		for e, err := range events {
			if err != nil {
				return
			}
			b.mu.Lock()
			take(e)
			b.mu.Unlock()
		}
	})
}

// do runs actions within browserTimeout.
func (b *browser) do(t *testing.T, actions ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, browserTimeout)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		t.Fatalf("in the browser: %v", err)
	}
}

// open loads a page and waits until element is visible.
func (b *browser) open(t *testing.T, address, element string) {
	t.Helper()
	b.do(t, chromedp.Navigate(address), chromedp.WaitVisible(chromedp.CSS(element)))
}

// eval evaluates JavaScript in the page.
func eval[T any](t *testing.T, b *browser, js string) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, browserTimeout)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](js))
	if err != nil {
		t.Fatalf("%s: %v", js, err)
	}
	return v
}

// until waits for js to become true without reloading the page.
func (b *browser) until(t *testing.T, what, js string) {
	t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(b.ctx, browserTimeout)
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Poll[bool](js, chromedp.WithPollingTimeout(browserTimeout),
		chromedp.WithPollingInterval(50*time.Millisecond))); err != nil {
		t.Fatalf("waiting until %s: %v", what, err)
	}
	t.Logf("%s after %s", what, time.Since(began).Round(time.Millisecond))
}

// shot saves a screenshot in $HEARTH_WEB_SHOTS, if set.
func (b *browser) shot(t *testing.T, name string) {
	t.Helper()
	dir := os.Getenv("HEARTH_WEB_SHOTS")
	if dir == "" {
		return
	}
	ctx, cancel := context.WithTimeout(b.ctx, browserTimeout)
	defer cancel()
	png, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), png, 0o600)
	}
	if err != nil {
		t.Error(err)
	}
}

// shots checks that the page fits a phone, and saves it in light, dark and narrow variants.
func (b *browser) shots(t *testing.T, name string) {
	t.Helper()
	b.shot(t, name+"-light")
	b.do(t, colorScheme("dark"))
	b.shot(t, name+"-dark")
	b.do(t, colorScheme("light"), chromedp.EmulateViewport(390, 844))
	b.until(t, name+" fits a phone", `document.documentElement.scrollWidth <= innerWidth &&
		[...document.querySelectorAll("canvas")].every((c) => c.getBoundingClientRect().right <= innerWidth)`)
	b.shot(t, name+"-phone")
	b.do(t, desktop())
}

func desktop() chromedp.Action[chromedp.Void] { return chromedp.EmulateViewport(1360, 900) }

func colorScheme(name string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}},
		})
		return err
	})
}

// press clicks the button of the form that posts to a path ending in action, and waits until the
// next page shows element.
func (b *browser) press(t *testing.T, action, element string) {
	t.Helper()
	eval[bool](t, b, fmt.Sprintf(`window.confirm = () => true; document.querySelector('form[action$=%q] button').click(); true`, action))
	b.do(t, chromedp.WaitVisible(chromedp.CSS(element)))
}

// painted waits until a chart has an area in the color of a CSS variable.
func (b *browser) painted(t *testing.T, chart, color string) {
	t.Helper()
	b.until(t, fmt.Sprintf("the %s chart shows %s", chart, color), fmt.Sprintf(`(() => {
		const canvas = document.querySelector('[data-chart=%q] canvas');
		if (!canvas) return false;
		const want = parseInt(getComputedStyle(canvas).getPropertyValue("--%s").slice(1), 16);
		const copy = new OffscreenCanvas(canvas.width, canvas.height).getContext("2d"); // repeated reads of one canvas cause a warning
		copy.drawImage(canvas, 0, 0);
		const pixels = new DataView(copy.getImageData(0, 0, canvas.width, canvas.height).data.buffer);
		let count = 0;
		for (let i = 0; i < pixels.byteLength; i += 4) if (pixels.getUint32(i) >>> 8 === want) count++;
		return count > 10;
	})()`, chart, color))
}

func TestWeb_Browser(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	publicCA := testca.Of(t, "public")
	public := filepath.Join(t.TempDir(), "ui")
	if _, err := publicCA.Authority.Issue(public, ca.Request{
		Role: tlsconf.RoleMaster, Name: "ui",
		SANs: []string{"ui.localhost"}, Lifetime: time.Hour,
	}); err != nil {
		t.Fatal(err)
	}
	b := newBrowser(t, tlsconf.LocalCert(testca.Load(t, public).Server()))
	c := e2e.NewCluster(t, e2e.Size{Masters: 3, Workers: 2, Cores: 4})
	files := testca.Files(public)
	shown := c.RestartWith(t, c.Standbys(t)[0], "--http-cert-file", files.CertFile, "--http-key-file", files.KeyFile)
	site := "https://" + strings.Replace(shown.HTTP, "127.0.0.1", "ui.localhost", 1)

	b.do(t, desktop())
	b.open(t, site+"/login", ".login")
	b.shot(t, "login")
	eval[string](t, b, fmt.Sprintf(`document.querySelector("[name=token]").value = %q`,
		e2e.ReadToken(t, c.CreateToken(t, model.RoleOperator, "olga")).Reveal()))
	b.press(t, "/login", ".tiles")
	for _, n := range c.Nodes() {
		b.do(t, chromedp.WaitVisible(chromedp.CSS(`[id="`+n.ID+`"]`)))
	}
	eval[bool](t, b, `window.notReloaded = true`)
	app := submitShell(t, c, "seen <live>", 3, 2048, "while :; do date; sleep 1; done")
	huge := submitShell(t, c, "huge", 1, 1<<20, "true")
	b.until(t, "the new application runs", fmt.Sprintf(`document.getElementById(%[1]q)?.dataset.v.startsWith("RUNNING 3") && `+
		`document.getElementById(%[1]q).textContent.includes("seen <live>")`, app))
	b.until(t, "the waiting one has a reason", fmt.Sprintf(
		`!!document.getElementById(%q)?.nextElementSibling?.querySelector("p.note")?.textContent.includes("largest worker")`, huge))
	b.until(t, "the charts have the allocation", `(d => d.cores_used.at(-1) === 3 && d.cores.at(-1) === 8 && d.memory_used_mib.at(-1) === 6144)(
		JSON.parse(document.querySelector('[data-live="usage"]').dataset.json))`)
	b.painted(t, "cores", "ember")
	b.painted(t, "memory", "ember")
	b.shots(t, "overview")
	if leader := c.Leader(t); leader != shown && !testing.Short() {
		leader.Proc.Kill9(t)
		b.until(t, "another leader is shown", fmt.Sprintf(
			`[...document.querySelectorAll('tr[data-v^="leader"]')].length === 1 && `+
				`!document.querySelector('tr[data-v^="leader"]').id.includes(%q)`, leader.ID))
		c.Restart(t, leader)
	}
	if !eval[bool](t, b, `window.notReloaded === true`) {
		t.Error("the page reloaded instead of updating in place")
	}

	worker := string(c.AwaitRunning(t, app, 3).Executors[0].Worker)
	b.open(t, fmt.Sprintf("%s/logs/%s/0/stdout", site, app), "[data-log]")
	length := eval[int](t, b, `document.querySelector("[data-log]").textContent.length`)
	b.until(t, "the log grows", fmt.Sprintf(`document.querySelector("[data-log]").textContent.length > %d`, length))
	b.open(t, site+"/workers/"+worker, ".tiles")
	b.press(t, "/drain", `form[action$="/undrain"]`)
	b.until(t, "the worker is drained", `document.querySelector("h1").textContent.includes("DRAINED")`)
	b.shots(t, "worker")
	b.press(t, "/undrain", `form[action$="/drain"]`)
	if text := e2e.MissingAudit(c.AuditLog(t, shown), []string{"olga: drain worker " + worker + ": ok"}); text != "" {
		t.Error(text)
	}

	b.open(t, site+"/apps/"+string(app), "table.rows")
	b.painted(t, "timeline", "good")
	b.painted(t, "timeline", "calm") // the executors that the drain replaced
	b.shots(t, "app")

	b.open(t, site+"/queues", "table.rows")
	b.painted(t, "cores", "band0")
	b.painted(t, "memory", "band0")
	b.shots(t, "queues")
	b.open(t, site+"/history", "table.rows")
	b.shots(t, "history")
	b.wantQuiet(t, site)

	b.press(t, "/logout", ".login")
	b.open(t, site+"/apps", ".login")
}

// submitShell starts a service whose executors run a shell script.
func submitShell(t *testing.T, c *e2e.Cluster, name string, executors int, memoryMiB int64, script string) model.AppID {
	t.Helper()
	resp, err := c.Client.RegisterApp(t.Context(), model.AppSpec{
		Name: name, Kind: model.KindService, Executors: executors,
		Profile: model.Profile{Cores: 1, MemoryMiB: memoryMiB}, Command: model.Command{Argv: []string{"sh", "-c", script}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return resp.App
}

// wantQuiet fails if the console has errors or the browser has loaded anything from another site.
func (b *browser) wantQuiet(t *testing.T, site string) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.errors) > 0 {
		t.Errorf("the console has errors:\n%s", strings.Join(b.errors, "\n"))
	}
	for _, address := range b.requests {
		if !strings.HasPrefix(address, site+"/") {
			t.Errorf("unexpected request to %s", address)
		}
	}
}
