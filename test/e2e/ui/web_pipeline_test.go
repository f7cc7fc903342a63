//go:build e2e

package ui

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/testtier"
)

func timeZone(name string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: name})
		return err
	})
}

// cell selects a cell of the grid.
func cell(step, day string) string { return fmt.Sprintf(`.grid a[href*="due=%s&step=%s"]`, day, step) }

// awaitMarks waits until the grid has these marks for a step, from a day on.
func awaitMarks(t *testing.T, b *browser.Browser, step, day, marks string) {
	t.Helper()
	b.Until(t, step+" has "+marks, fmt.Sprintf(`(td => !!td && [...td.parentElement.cells].slice(td.cellIndex)
		.map((e) => e.textContent).join("").startsWith(%q))(document.querySelector(%q)?.parentElement)`, marks, cell(step, day)))
}

// askBackfill fills in the form, and waits for the dialog.
func askBackfill(t *testing.T, b *browser.Browser, from, to string) {
	t.Helper()
	browser.Eval[bool](t, b, fmt.Sprintf(`(form => { form.from.value = %q; form.to.value = %q; return true })(document.forms.backfill)`, from, to))
	b.Press(t, "/run", ".dialog")
}

// At 02:00 in Tokyo, it is still the day before in UTC, on the masters in Berlin, and in the browser in Los Angeles.
func TestWeb_PipelineInThreeZones(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	t.Setenv("TZ", "Europe/Berlin")
	b, c, _, site := openSite(t, e2e.Size{Masters: 1, Workers: 1, Cores: 4})
	b.Do(t, timeZone("America/Los_Angeles"))
	ann := c.CreateToken(t, model.RoleSubmitter, "ann")
	bob := c.CreateToken(t, model.RoleSubmitter, "bob")
	c.Run(t, "group", "add", "oncall", "bob").WantCode(t, 0)
	c.Run(t, "group", "grant", "oncall", "run", "--user", "ann").WantCode(t, 0)
	step := func(name, script string, when ...string) {
		t.Helper()
		args := append(append([]string{"submit", "--name", name, "--memory", "64m", "--retries", "0"}, when...), "--", "sh", "-c", script)
		c.As(t, ann, args...).WantCode(t, 0)
	}
	start := time.Now().AddDate(0, 0, -45) // before the grid's first page
	day := func(n int) string { return start.AddDate(0, 0, n).Format(time.DateOnly) }
	step("ingest", "true", "--schedule", "0 2 * * *", "--time-zone", "Asia/Tokyo")
	step("transform", `case $HEARTH_SCHEDULED_TIME in `+day(3)+`*) echo "<b>no such table" >&2; exit 1; esac`, "--after", "ingest")
	step("check", "true", "--after", "transform")

	// The colleague starts a backfill of a week, which fails on its fourth day.
	b.Open(t, site+"/login", ".login")
	b.LogIn(t, e2e.ReadToken(t, bob), ".tiles")
	wantTrue(t, b, "the browser is in Los Angeles", `new Date("2027-01-04T02:00+09:00").getHours() === 9`)
	b.Open(t, site+"/schedules?q=transform", "td.name a")
	b.Follow(t, "td.name a", "#backfill")
	askBackfill(t, b, day(1), day(7))
	shows(t, b, ".dialog", "21 runs of the current code, as ann")
	shows(t, b, ".plan", day(1)+" to "+day(7)+" (7 due times): ingest, transform, check")
	shots(t, b, "pipeline-dialog")
	b.Press(t, "/run", ".grid")
	awaitMarks(t, b, "transform", day(1), "✓✓✕––––")
	awaitMarks(t, b, "ingest", day(1), "✓✓✓––––")
	b.Open(t, site+"/schedules", "td.name a")
	shows(t, b, "table.rows", "The backfill of ingest has stopped")
	wantTrue(t, b, "the pipeline is one row", `document.querySelectorAll("tr.job").length === 1`)
	shots(t, b, "pipeline-list")
	b.Follow(t, "td.name a", ".grid")
	shows(t, b, "#failing", "transform has failed for "+day(3))
	b.Follow(t, "#earlier", cell("transform", day(3)))

	// The keyboard leads to the failed cell, which has the reason and the log.
	tabTo(t, b, ".grid td a")
	browser.Eval[bool](t, b, fmt.Sprintf(`document.querySelector(%q).focus(); true`, cell("ingest", day(4))))
	b.Do(t, chromedp.KeyEvent(kb.ArrowLeft), chromedp.KeyEvent(kb.ArrowDown))
	b.Enter(t, "#cell h2")
	b.Until(t, "the panel has the focus", `document.activeElement.id === "cell"`)
	shows(t, b, "#cell", day(3)+" failed")
	shows(t, b, "#cell", "Took")
	shows(t, b, ".log", "\n<b>no such table")
	shots(t, b, "pipeline-failed")
	b.Do(t, chromedp.EmulateViewport(400, 800))
	b.Until(t, "a phone shows the selected cell", `document.querySelector(".grid [aria-current]").getBoundingClientRect().right <= 400`)
	b.Do(t, desktop())
	b.Follow(t, `#cell a[href^="/jobs/"]`, "#repair")
	shows(t, b, ".about", day(3)+" 02:00 UTC+09:00")
	b.Follow(t, "#in-grid", "#run")

	// The owner submits a fix. The cell runs it for the same date, and the backfill continues from the next one.
	step("transform", `echo "NEW for $HEARTH_SCHEDULED_TIME"`, "--after", "ingest")
	b.Follow(t, "#run", ".dialog")
	shows(t, b, ".plan", day(3)+": transform, check")
	b.Press(t, "/run", ".grid")
	shows(t, b, ".log", "NEW for "+day(3)+"T02:00:00+09:00")
	awaitMarks(t, b, "check", day(1), "✓✓✓––––")
	shows(t, b, ".notice", "has been repaired since. It has not completed "+day(4))
	b.Follow(t, ".continue", ".dialog")
	shows(t, b, ".plan", day(4)+" to "+day(7))
	shows(t, b, ".dialog", "12 runs")
	b.Press(t, "/run", ".grid")
	awaitMarks(t, b, "check", day(1), "✓✓✓✓✓✓✓")
	b.Until(t, "no notice is left", `!document.querySelector(".notice")`)
	b.Follow(t, "#run", "#repeated")

	// A backfill that hangs is stopped and dismissed.
	step("transform", "sleep 600", "--after", "ingest")
	b.Open(t, site+"/pipelines/ann/check", "#backfill")
	askBackfill(t, b, day(20), day(24))
	b.Press(t, "/run", ".grid")
	awaitMarks(t, b, "transform", day(20), "▶")
	pipeline := browser.Eval[string](t, b, "location.href")
	b.Open(t, site+"/schedules/ann/ingest", "#pause")
	wantTrue(t, b, "Pause says what it cancels", `document.forms.pause.dataset.confirm.includes("stops its backfill and cancels 4 due times")`)
	shots(t, b, "pipeline-step")
	b.Open(t, pipeline, ".grid")
	b.Press(t, "/stop-backfill", ".continue")

	// A month of twenty steps fits a laptop's screen, also below a notice.
	for i := range 17 {
		step(fmt.Sprintf("sessionize_users_of_region_%d", i), "true", "--after", "check")
	}
	b.Open(t, site+"/pipelines/ann/ingest", ".grid")
	shots(t, b, "pipeline-large")
	b.Do(t, chromedp.EmulateViewport(1280, 800))
	b.Until(t, "620 cells and their names are in view", `(grid => grid.scrollWidth <= grid.clientWidth && grid.getBoundingClientRect().bottom <= 800 &&
		grid.querySelectorAll("td a").length === 620 && [...grid.querySelectorAll("th a")].every((a) => a.scrollWidth <= a.clientWidth)
		)(document.querySelector(".grid-scroll"))`)
	b.Shot(t, "pipeline-laptop")
	b.Press(t, "/dismiss-backfill", ".grid")
	wantTrue(t, b, "the backfill is dismissed", `!document.querySelector(".continue")`)
	wantQuiet(t, b, site)
}

// A browser sends the cookie of one master to the other masters on the same host.
func TestWeb_AnotherMaster(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	b, c, shown, site := openSite(t, e2e.Size{Masters: 3, Workers: 1})
	c.Run(t, "submit", "--name", "nightly", "--schedule", "0 2 29 2 *", "--", "true").WantCode(t, 0)
	token := e2e.ReadToken(t, c.CreateToken(t, model.RoleOperator, "olga"))
	b.Open(t, site+"/login", ".login")
	b.LogIn(t, token, ".tiles")
	b.Open(t, site+"/schedules", "td.name a")
	browser.Eval[bool](t, b, `delete localStorage.formKey`) // as on another port
	b.Follow(t, "td.name a", "[data-form-key]:not([hidden])")
	wantTrue(t, b, "Pause is disabled", `!!document.querySelector("#pause [aria-disabled]")`)
	b.Follow(t, "[data-form-key] a", ".login")
	b.LogIn(t, token, "#pause")
	b.Press(t, "/pause", "#resume")
	wantTrue(t, b, "the notices are hidden", `[...document.querySelectorAll("[data-form-key], .others")].every((e) => !e.checkVisibility())`)

	shown.Proc.Kill9(t)
	b.Until(t, "the page names the other masters", `document.querySelector(".others").checkVisibility()`)
	links := browser.Eval[string](t, b, `[...document.querySelectorAll(".others a")].map((a) => a.href).join(" ")`)
	for _, m := range c.Masters {
		if got := strings.Contains(links, m.HTTP+"/schedules/"); got != (m != shown) {
			t.Errorf("the links %s lead to this page on %s: %t", links, m.HTTP, got)
		}
	}
	c.Restart(t, shown)
}
