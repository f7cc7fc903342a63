//go:build e2e

package browser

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
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/model"
)

// timeout allows for a busy machine.
const timeout = time.Minute

const pollInterval = 50 * time.Millisecond

// Browser is a headless Chromium that records console errors and network requests.
type Browser struct {
	ctx context.Context

	mu       sync.Mutex
	errors   []string
	requests []string
	notes    sync.WaitGroup
}

// Path returns where Chromium is, or skips the test if it is not installed.
func Path(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("no Chromium on this machine: `make -C test/e2e all` installs it as root on Debian")
	return ""
}

// New starts Chromium, or skips the test if it is not installed. The browser has no client
// certificate and trusts no server certificate but the given one.
func New(t *testing.T, trusted *x509.Certificate, more ...chromedp.ExecAllocatorOption) *Browser {
	t.Helper()
	path := Path(t)
	opts := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(path), chromedp.NoSandbox,
		chromedp.DisableGPU, chromedp.UserDataDir(t.TempDir()), chromedp.WSURLReadTimeout(timeout))
	pin := sha256.Sum256(trusted.RawSubjectPublicKeyInfo)
	opts = append(opts, chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(pin[:])))
	alloc, endAlloc := chromedp.NewExecAllocator(context.Background(), append(opts, more...)...)
	ctx, end := chromedp.NewContext(alloc)
	b := &Browser{ctx: ctx}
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

// NewTab opens another tab of the same browser, which shares its cookies and connections.
func (b *Browser) NewTab(t *testing.T) *Browser {
	t.Helper()
	ctx, end := chromedp.NewContext(b.ctx)
	tab := &Browser{ctx: ctx}
	t.Cleanup(func() {
		end()
		tab.notes.Wait()
	})
	if err := chromedp.Do(ctx, chromedp.Func(tab.listen)); err != nil {
		t.Fatalf("open a tab: %v", err)
	}
	return tab
}

// listen starts recording page events.
func (b *Browser) listen(ctx context.Context, target *chromedp.Target) error {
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
func subscribe[E any](b *Browser, target *chromedp.Target, kind cdp.Event[E], take func(E)) {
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

// Do runs actions within timeout.
func (b *Browser) Do(t *testing.T, actions ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	if err := chromedp.Do(ctx, actions...); err != nil {
		t.Fatalf("in the browser: %v", err)
	}
}

// Open loads a page and waits until element is visible.
func (b *Browser) Open(t *testing.T, address, element string) {
	t.Helper()
	b.Do(t, chromedp.Navigate(address))
	b.await(t, element, "e.getClientRects().length > 0")
}

// await waits until the page has an element e that meets a condition. It asks the page itself, and not chromedp's
// copy of the document, because a page may immediately be replaced by another.
func (b *Browser) await(t *testing.T, element, condition string) {
	t.Helper()
	js := fmt.Sprintf(`document.readyState !== "loading" && [...document.querySelectorAll(%q)].some((e) => %s)`,
		element, condition)
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	for {
		found, err := chromedp.Run(ctx, chromedp.Evaluate[bool](js)) // fails during a navigation
		if found {
			return
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			errors, requests := b.Recorded()
			t.Fatalf("the page has no %s (%v); errors: %q, requests: %q", element, err, errors, requests)
		}
	}
}

// Eval evaluates JavaScript in the page.
func Eval[T any](t *testing.T, b *Browser, js string) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](js))
	if err != nil {
		t.Fatalf("%s: %v", js, err)
	}
	return v
}

// Until waits for js to become true without reloading the page.
func (b *Browser) Until(t *testing.T, what, js string) {
	t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	if _, err := chromedp.Run(ctx, chromedp.Poll[bool](js, chromedp.WithPollingTimeout(timeout),
		chromedp.WithPollingInterval(pollInterval))); err != nil {
		t.Fatalf("waiting until %s: %v", what, err)
	}
	t.Logf("%s after %s", what, time.Since(began).Round(time.Millisecond))
}

// Shot saves a screenshot of the whole page in $HEARTH_WEB_SHOTS, if set.
func (b *Browser) Shot(t *testing.T, name string) {
	t.Helper()
	if dir := os.Getenv("HEARTH_WEB_SHOTS"); dir != "" {
		b.save(t, chromedp.FullScreenshot(100), filepath.Join(dir, name+".png"))
	}
}

// Picture saves what the window shows as a PNG file.
func (b *Browser) Picture(t *testing.T, path string) {
	t.Helper()
	b.save(t, chromedp.CaptureScreenshot(), path)
}

func (b *Browser) save(t *testing.T, capture chromedp.Action[[]byte], path string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	png, err := chromedp.Run(ctx, capture)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = os.WriteFile(path, png, 0o600)
	}
	if err != nil {
		t.Error(err)
	}
}

// Follow clicks a link, and waits until the next page has element.
func (b *Browser) Follow(t *testing.T, link, element string) {
	t.Helper()
	Eval[bool](t, b, fmt.Sprintf(`document.querySelector(%q).click(); true`, link))
	b.await(t, element, "true")
}

// Press clicks the button of the form that posts to a path ending in action, and waits until the
// next page shows element.
func (b *Browser) Press(t *testing.T, action, element string) {
	t.Helper()
	// The old page refreshes itself, so it can show element before the browser has left it. Only it has the mark.
	Eval[bool](t, b, fmt.Sprintf(`window.pressed = true; window.confirm = () => true;
		document.querySelector('form[action$=%q] button').click(); true`, action))
	b.await(t, element, "!window.pressed && e.getClientRects().length > 0")
}

// Enter presses that key on a link or in a form, and waits until the next page has element.
func (b *Browser) Enter(t *testing.T, element string) {
	t.Helper()
	Eval[bool](t, b, `window.pressed = true; window.confirm = () => true; true`)
	b.Do(t, chromedp.KeyEvent("\r"))
	b.await(t, element, `!window.pressed && document.readyState === "complete"`)
}

// Back goes to the previous page, and waits until that has element.
func (b *Browser) Back(t *testing.T, element string) {
	t.Helper()
	from := Eval[string](t, b, `location.href`)
	_, _ = chromedp.Run(b.ctx, chromedp.Evaluate[bool](`history.back(); true`)) // the navigation may cut off the result
	b.await(t, element, fmt.Sprintf(`location.href !== %q && document.readyState === "complete"`, from))
}

// LogIn submits a token on the login form, and waits until the next page shows element.
func (b *Browser) LogIn(t *testing.T, token model.Secret, element string) {
	t.Helper()
	Eval[string](t, b, fmt.Sprintf(`document.querySelector("[name=token]").value = %q`, token.Reveal()))
	b.Press(t, "/login", element)
}

// Recorded returns the console's errors and warnings, and the URLs of all requests so far.
func (b *Browser) Recorded() (errors, requests []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.errors), slices.Clone(b.requests)
}
