//go:build e2e

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/testtier"
)

// This file tests the log viewer.

const (
	chosenRow  = `document.getElementById("line")`
	visibleLog = `document.querySelector("[data-log]").innerText`
)

func click(t *testing.T, b *browser.Browser, selector string) {
	t.Helper()
	browser.Eval[bool](t, b, fmt.Sprintf(`document.querySelector(%q).click(); true`, selector))
}

// typeSearch replaces the text in the viewer's search box, and presses Enter.
func typeSearch(t *testing.T, b *browser.Browser, text string) {
	t.Helper()
	browser.Eval[bool](t, b, `(box => (box.focus(), box.select()))(document.querySelector('.viewer [name="q"]')); true`)
	b.Do(t, chromedp.KeyEvent(text+"\r"))
}

// awaitLine waits until the chosen row is in view, contains text, and has a line number, which is "" if it is not known.
func awaitLine(t *testing.T, b *browser.Browser, number, text string) {
	t.Helper()
	b.Until(t, "line "+number+" is chosen and has "+text, fmt.Sprintf(`((row, pre) => !!row?.offsetParent && row.textContent.includes(%q) &&
		(row.querySelector("a").dataset.n ?? "") === %q && row.offsetTop >= pre.scrollTop && row.offsetTop < pre.scrollTop + pre.clientHeight
		)(%s, document.querySelector("[data-log]"))`, text, number, chosenRow))
}

func TestWeb_LogViewer(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 4)
	job := c.AwaitEnded(t, submit(t, c, batchSpec("report", `info() { seq -f '27/01/09 06:00:00 INFO Executor: Finished task %g' "$@"; }
		info 1 5000
		printf '\033[31mERROR\033[0m disk full\n'
		info 5002 9000
		printf '27/01/09 06:00:01 WARN TaskSetManager: Lost task 4.0\njava.io.IOException: error disk <img src=x>\n'
		seq -f '	at org.example.Writer.write(Writer.java:%g)' 30
		printf '\033[1;32mgreen <b>\nstill green\033[0m \033[38;5;208morange\033[m\nINFO:report:my own line\n'; seq -s ' ' 200`)), time.Minute).ID
	b.Open(t, fmt.Sprintf("%s/logs/%s/0/stdout", site, job), "#first-error")
	shows(t, b, "[data-range]", "to 9,036")
	wantTrue(t, b, "the text stays text", `!document.querySelector("[data-log] :is(img, b)") && `+visibleLog+`.includes("<img src=x>")`)
	wantTrue(t, b, "an ended job cannot be followed", `!document.querySelector('[name="follow"]').offsetParent`)
	wantTrue(t, b, "levels and codes have colors, also on the next line", `new Set(["my own", "Lost task", "IOException", "still green", "orange"].map(
		(text) => getComputedStyle([...document.querySelectorAll("[data-log] span")].findLast((e) => e.textContent.includes(text))).color)).size === 5`)
	wantTrue(t, b, "the trace is folded", visibleLog+`.includes("java:1)") && !`+visibleLog+`.includes("java:2)")`)
	shots(t, b, "viewer")
	tabTo(t, b, "[data-log] button")
	b.Do(t, chromedp.KeyEvent("\r"))
	wantTrue(t, b, "the trace unfolds", visibleLog+`.includes("java:30)")`)

	const scrollsSideways = `(pre => pre.scrollWidth > pre.clientWidth)(document.querySelector("[data-log]"))`
	click(t, b, `[name="wrap"]`)
	wantTrue(t, b, "long lines do not wrap", scrollsSideways)
	click(t, b, `[name="wrap"]`)
	wantTrue(t, b, "long lines wrap", "!"+scrollsSideways)

	click(t, b, "#first-error")
	awaitLine(t, b, "5001", "ERROR disk full")
	typeSearch(t, b, "error DISK")
	awaitLine(t, b, "9002", "IOException")
	b.Do(t, chromedp.KeyEvent("\r")) // wraps around
	awaitLine(t, b, "5001", "ERROR disk full")
	wantTrue(t, b, "the match spans the color code", `[...CSS.highlights.get("match")].some((range) => range.toString() === "ERROR disk")`)
	shots(t, b, "viewer-match")
	click(t, b, "#previous-match")
	awaitLine(t, b, "9002", "IOException")
	typeSearch(t, b, "31m")
	shows(t, b, ".viewer output", "No match")

	click(t, b, `[data-n="9001"]`)
	b.Open(t, site+"/", ".tiles")
	b.Back(t, "[data-log]")
	b.Do(t, chromedp.Navigate(browser.Eval[string](t, b, `location.href.replace("?", "?shared&")`)))
	awaitLine(t, b, "9001", "Lost task")

	click(t, b, `[name="hide-info"]`)
	b.Until(t, "only Spark's INFO lines are hidden, and earlier lines come into view",
		`(text => text.includes("disk full") && text.includes("my own line") && !text.includes("Finished task"))(`+visibleLog+`)`)
	wantQuiet(t, b, site)
}

func TestWeb_FollowKeepsCharactersWhole(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 4)
	gate := filepath.Join(t.TempDir(), "gate")
	job := submit(t, c, batchSpec("halves", `printf 'one\ncaf\303'; until [ -e `+gate+` ]; do sleep 0.1; done; printf '\251 ok\nERROR\n'`))
	c.AwaitRunning(t, job, 1)
	b.Open(t, fmt.Sprintf("%s/logs/%s/0/stdout", site, job), "#first-error")
	const text = `document.querySelector("[data-log]").textContent`
	b.Until(t, "the page has the start of the line", text+` === "one\ncaf"`)
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.Until(t, "the page has the whole line", text+` === "one\ncafé ok\nERROR\n"`)
	shows(t, b, "[data-range]", "Lines 1 to 3")
	b.Until(t, "following ends with the job", `!document.querySelector('[name="follow"]').offsetParent`)
	wantQuiet(t, b, site)
}

func TestWeb_LogViewerInALargeLog(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 4)
	job := c.AwaitEnded(t, submit(t, c, batchSpec("large", `fill() { yes '27/01/09 06:00:00 INFO Executor: Finished a task' | head -n $1; }
		echo needle one; fill 500000; echo ValueError: needle two; fill 500000; echo last`)), time.Minute).ID
	began := time.Now()
	b.Open(t, fmt.Sprintf("%s/logs/%s/0/stdout", site, job), "#first-error")
	t.Logf("the end of 49 MB opened in %s", time.Since(began))
	shows(t, b, "[data-range]", "numbered only")
	click(t, b, "#first-error")
	awaitLine(t, b, "", "needle two")
	typeSearch(t, b, "needle")
	awaitLine(t, b, "1", "needle one")
	click(t, b, "#previous-match")
	awaitLine(t, b, "", "needle two")
	click(t, b, "#previous-match")
	awaitLine(t, b, "1", "needle one")
	b.Until(t, "scrolling goes on, and drops the rows that are far above", `(pre => {
		pre.scrollTop = pre.scrollHeight;
		const first = Number(pre.firstElementChild.lastChild.dataset.n), last = Number(pre.lastElementChild.lastChild.dataset.n);
		return first > 2000 && pre.children.length === last - first + 1 && pre.children.length < 12000;
	})(document.querySelector("[data-log]"))`)
	wantQuiet(t, b, site)
}
