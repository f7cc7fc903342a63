//go:build e2e

package ui

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/testtier"
)

// This file tests what a page shows without scrolling.

func laptop() chromedp.Action[chromedp.Void] { return chromedp.EmulateViewport(1280, 800) }

func wantOnScreen(t *testing.T, b *browser.Browser, selectors ...string) {
	t.Helper()
	for _, selector := range selectors {
		bottom := browser.Eval[float64](t, b, fmt.Sprintf(`document.querySelector(%q)?.getBoundingClientRect().bottom ?? 0`, selector))
		if bottom <= 0 || bottom > 800 {
			t.Errorf("%s ends at %.0f px, want it within the first 800", selector, bottom)
		}
	}
}

// wantNoRed checks the colors of all visible elements, in both themes.
func wantNoRed(t *testing.T, b *browser.Browser) {
	t.Helper()
	for _, scheme := range []string{"dark", "light"} {
		b.Do(t, colorScheme(scheme))
		red := browser.Eval[string](t, b, `[...document.querySelectorAll("body *")].filter((e) => e.getClientRects().length > 0 &&
			["color", "backgroundColor", "borderLeftColor", "fill"].some((name) => {
				const [r, g, b] = getComputedStyle(e)[name].match(/[\d.]+/g)?.map(Number) ?? [];
				return r > g + 60 && r > b + 60 && g - b < (r - b) / 2;
			})).map((e) => e.outerHTML.slice(0, 80)).join("\n")`)
		if red != "" {
			t.Errorf("%s is red in the %s theme, although nothing has failed:\n%s", browser.Eval[string](t, b, "location.pathname"), scheme, red)
		}
	}
}

func TestWeb_FirstScreenAndList(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 16)
	b.Do(t, laptop())
	ann, olga := c.CreateToken(t, model.RoleSubmitter, "ann"), c.CreateToken(t, model.RoleOperator, "olga")
	running := submitAs(t, c, ann, "--name", "clicks", "--", "sleep", "600")
	c.AwaitRunning(t, running, 1)
	own := submitAs(t, c, olga, "--name", "backup", "--", "sleep", "600")
	for _, path := range []string{"/", "/jobs", "/jobs/" + string(running), "/workers", "/workers/" + c.Workers[0].ID, "/queues", "/usage"} {
		b.Open(t, site+path, "main")
		wantNoRed(t, b)
	}

	submitAs(t, c, ann, "--name", "huge", "--memory", "1t", "--", "true")
	for i := range 15 {
		script := "echo ValueError: " + strings.Repeat("the input has a row that is not valid, ", 5) + " >&2; exit 1"
		c.AwaitEnded(t, submitAs(t, c, []string{ann, olga}[i%2], "--name", fmt.Sprint("export-", i), "--", "sh", "-c", script), time.Minute)
	}
	b.Open(t, site+"/", `[data-live="attention"] li`)
	shows(t, b, ".failures", "15 jobs")
	wantOnScreen(t, b, `[data-live="banner"] .health`, ".tiles", `[data-live="attention"]`, ".failures li", "#"+string(own), "#"+string(running))
	shots(t, b, "glance")

	b.Do(t, laptop())
	b.Open(t, site+"/jobs?state=failed", "tr.job")
	shows(t, b, "h1", "15 FAILED")
	wantOnScreen(t, b, "tbody tr:last-child")
	shots(t, b, "glance-list")
	b.Do(t, chromedp.EmulateViewport(400, 800))
	b.Follow(t, `th a[href*="sort=name"]`, "th[aria-sort]")
	wantOnScreen(t, b, "th[aria-sort]")

	for query, want := range map[string]string{
		"user=ANN": "10 matching", "user=lg": "8 matching", "name=EXPORT-14": "1 matching", "name=export&state=active": "0 matching",
		"name=" + strings.ToUpper(string(running)): "1 matching", "name=" + string(running) + "/0": "1 matching", "name=0001": "1 matching",
	} {
		b.Open(t, site+"/jobs?"+query, "table.rows")
		shows(t, b, "h1", want)
	}
	b.Open(t, site+"/jobs?user=A", "table.rows")
	shows(t, b, ".choice", "Choose one: ann olga")
	b.Open(t, site+"/jobs/nightly", ".center")
	wantTrue(t, b, "the error has no code", `!/[A-Z]_[A-Z]/.test(document.querySelector("main").innerText)`)
}
