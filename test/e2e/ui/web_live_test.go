//go:build e2e

package ui

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/testtier"
)

// This file tests pages that stay open while the cluster changes.

// operatorSite is openSite for one master, with an operator logged in.
func operatorSite(t *testing.T, cores int) (b *browser.Browser, c *e2e.Cluster, master *e2e.Node, site string) {
	t.Helper()
	t.Setenv(e2e.SecureVariable, "1")
	b, c, master, site = openSite(t, e2e.Size{Masters: 1, Workers: 1, Cores: cores})
	b.Open(t, site+"/login", ".login")
	b.LogIn(t, e2e.ReadToken(t, c.CreateToken(t, model.RoleOperator, "olga")), ".tiles")
	return b, c, master, site
}

func shows(t *testing.T, b *browser.Browser, selector, text string) {
	t.Helper()
	b.Until(t, selector+" shows "+text, fmt.Sprintf(`!!document.querySelector(%q)?.textContent.includes(%q)`, selector, text))
}

func wantTrue(t *testing.T, b *browser.Browser, what, js string) {
	t.Helper()
	if !browser.Eval[bool](t, b, js) {
		t.Errorf("not true: %s (%s)", what, js)
	}
}

// awaitUpdates waits until the page has refreshed itself n more times.
func awaitUpdates(t *testing.T, b *browser.Browser, n int) {
	t.Helper()
	browser.Eval[bool](t, b, `if (window.updates === undefined) document.addEventListener("hearth:updated", () => window.updates++);
		window.updates = 0; true`)
	b.Until(t, "the page has refreshed", fmt.Sprint("window.updates >= ", n))
}

func batchSpec(name, script string) model.JobSpec {
	return model.JobSpec{
		Name: name, Kind: model.KindBatch, Executors: 1, Completions: 1, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sh", "-c", script}}},
	}
}

func submit(t *testing.T, c *e2e.Cluster, spec model.JobSpec) model.JobID {
	t.Helper()
	resp, err := c.Client.SubmitJob(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Job
}

// keepBusy runs one short job after another until the test ends.
func keepBusy(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(500 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			if _, err := c.Client.SubmitJob(ctx, batchSpec("short", "sleep 1")); err != nil && ctx.Err() == nil {
				t.Error(err)
			}
			<-tick.C
		}
	})
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

// tabTo presses Tab until an element has the focus, and checks that it still has it after a refresh.
func tabTo(t *testing.T, b *browser.Browser, selector string) {
	t.Helper()
	hasFocus := fmt.Sprintf(`document.activeElement.matches(%q)`, selector)
	for presses := 0; !browser.Eval[bool](t, b, hasFocus); presses++ {
		if presses == 150 {
			t.Fatalf("%d presses of Tab have not reached %s", presses, selector)
		}
		if presses%25 == 24 {
			awaitUpdates(t, b, 1)
		}
		b.Do(t, chromedp.KeyEvent("\t"))
	}
	awaitUpdates(t, b, 1)
	wantTrue(t, b, selector+" keeps the focus", hasFocus)
}

func TestWeb_VisitByKeyboardOnABusyCluster(t *testing.T) {
	testtier.Long(t)
	b, c, _, _ := operatorSite(t, 8)
	for range 55 {
		submitShell(t, c, "filler", 1, 1<<20, "true") // it waits, and fills the first page of the list
	}
	clock := submitShell(t, c, "Clock-1", 1, 64, "while :; do date; sleep 0.2; done")
	keepBusy(t, c)

	tabTo(t, b, `nav a[href="/jobs"]`)
	b.Enter(t, "table.rows")
	tabTo(t, b, `a[rel="next"]`)
	b.Enter(t, `[id="`+string(clock)+`"]`)
	shows(t, b, ".position", "page 2")
	tabTo(t, b, `a[rel="prev"]`)
	b.Enter(t, "table.rows")
	shows(t, b, ".position", "page 1")

	tabTo(t, b, `input[name="name"]`)
	b.Do(t, chromedp.KeyEvent("clock"))
	awaitUpdates(t, b, 1)
	b.Enter(t, `tbody tr:first-child[id="`+string(clock)+`"]`)
	tabTo(t, b, "td.name a")
	b.Enter(t, "[data-tail]:not([hidden])")
	tabTo(t, b, "[data-tail] pre")
	tabTo(t, b, ".fields:not(.submission) summary")
	b.Do(t, chromedp.KeyEvent("\r"))
	awaitUpdates(t, b, 1)
	wantTrue(t, b, "the fields stay unfolded", `document.activeElement.parentElement.open`)
	tabTo(t, b, "#kill button")
	b.Enter(t, "main")
	if got := c.AwaitEnded(t, clock, time.Minute).State; got != model.JobKilled {
		t.Errorf("the job is %s, want KILLED", got)
	}
}

func TestWeb_SelectionAndScrollSurviveUpdates(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 8)
	first := submitShell(t, c, "first", 1, 64, "sleep 600")
	clock := submitShell(t, c, "clock", 1, 64, "while :; do date; sleep 0.2; done")
	c.AwaitRunning(t, clock, 1)
	keepBusy(t, c)
	selectText := func(selector string) {
		t.Helper()
		browser.Eval[bool](t, b, fmt.Sprintf(`(text => getSelection().setBaseAndExtent(text, 0, text, text.length))(
			document.querySelector(%q).firstChild); window.selected = getSelection().getRangeAt(0).toString(); true`, selector))
	}
	const stillSelected = `selected !== "" && getSelection().getRangeAt(0).toString() === selected`
	for path, selector := range map[string]string{
		"/": `[data-live="tiles"] h2`, "/jobs": `[id="` + string(clock) + `"] time`, "/workers": "tr.worker code",
		"/jobs/" + string(clock): ".actions code",
	} {
		b.Open(t, site+path, selector)
		selectText(selector)
		awaitUpdates(t, b, 2)
		wantTrue(t, b, "the selection stays on "+path, stillSelected)
	}

	// A job that ends moves down in the list. The narrow card scrolls sideways.
	row := `[id="` + string(first) + `"]`
	b.Open(t, site+"/jobs?state=all&rows=500", row)
	browser.Eval[bool](t, b, fmt.Sprintf(`window.card = document.querySelector("main .card"); document.querySelector("main").style.width = "400px";
		document.querySelector('%s a').focus(); card.scrollLeft = 50; true`, row))
	selectText(row + " code")
	c.Run(t, "kill", string(first)).WantCode(t, 0)
	shows(t, b, row, "KILLED")
	awaitUpdates(t, b, 1)
	wantTrue(t, b, "the job's ID stays selected", stillSelected)
	wantTrue(t, b, "the row keeps the focus", fmt.Sprintf(`document.activeElement.matches('%s a')`, row))
	wantTrue(t, b, "the list stays scrolled", `card.isConnected && card.scrollLeft === 50`)

	b.Open(t, fmt.Sprintf("%s/logs/%s/0/stdout", site, clock), "[data-log] > span")
	selectText("[data-log] > span")
	b.Until(t, "the log grows", `document.querySelector("[data-log]").textContent.length > selected.length + 200`)
	wantTrue(t, b, "the selection stays in the log", stillSelected)
	wantQuiet(t, b, site)
}

func TestWeb_TenTabs(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 4)
	tabs := []*browser.Browser{b}
	for range 9 {
		tabs = append(tabs, b.NewTab(t))
	}
	toFront := chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, page.BringToFront, cdp.Empty{})
		return err
	})
	for _, tab := range tabs {
		tab.Do(t, toFront)
		tab.Open(t, site+"/jobs", "table.rows")
	}
	wantTrue(t, b, "the browser has only six connections", `performance.getEntriesByType("navigation")[0].nextHopProtocol === "http/1.1"`)
	submitShell(t, c, "news", 1, 64, "sleep 600")
	for _, tab := range tabs {
		tab.Do(t, toFront)
		shows(t, tab, "table.rows", "news")
		wantQuiet(t, tab, site)
	}
}

func TestWeb_StalePageSaysSo(t *testing.T) {
	testtier.Long(t)
	b, c, master, site := operatorSite(t, 4)
	wantStale := func(cause string) {
		t.Helper()
		shows(t, b, "[data-offline]", cause)
		wantTrue(t, b, "the page says since when", `/since \d{4}-.* UTC/.test(document.querySelector("[data-offline]").textContent)`)
		wantTrue(t, b, "the buttons do nothing", `(forms => forms.length > 0 && forms.every((form) => (window.confirm = () => true) &&
			!form.dispatchEvent(new Event("submit", { bubbles: true, cancelable: true }))))([...document.querySelectorAll("main .actions form")])`)
	}
	c.Run(t, "submit", "--name", "nightly", "--schedule", "0 2 29 2 *", "--", "true").WantCode(t, 0)
	b.Open(t, site+"/schedules", "td.name a")
	b.Follow(t, "td.name a", "#pause")

	master.Proc.Signal(t, syscall.SIGSTOP)
	wantStale("the master does not respond")
	b.Shot(t, "stale")
	master.Proc.Signal(t, syscall.SIGCONT)
	b.Until(t, "the page is current again", `!document.querySelector(".stale, [aria-disabled]")`)

	c.Run(t, "schedule", "delete", "nightly").WantCode(t, 0)
	wantStale("no longer exists")

	master.Proc.Kill9(t)
	wantStale("the master is unreachable")
	c.Restart(t, master)
}

// fits checks that nothing on the page is wider than its place, on a desktop and on a phone.
func fits(t *testing.T, b *browser.Browser, name string) {
	t.Helper()
	for _, width := range []int64{400, 1360} {
		b.Do(t, chromedp.EmulateViewport(width, 900))
		awaitUpdates(t, b, 1)
		b.Shot(t, fmt.Sprint(strings.ReplaceAll(name, "/", "-"), "-", width))
		wantTrue(t, b, fmt.Sprint(name, " fits ", width, " px"), `document.documentElement.scrollWidth <= innerWidth &&
			[...document.querySelectorAll(".card")].every((e) => e.scrollWidth <= e.clientWidth + 1)`)
	}
}
