//go:build e2e

package ui

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/support/testtier"
)

// shots checks that the page fits a tablet and a phone, and saves it in light, dark and narrow variants.
func shots(t *testing.T, b *browser.Browser, name string) {
	t.Helper()
	b.Shot(t, name+"-light")
	b.Do(t, colorScheme("dark"))
	b.Shot(t, name+"-dark")
	b.Do(t, colorScheme("light"), chromedp.EmulateViewport(900, 1200))
	b.Until(t, name+" fits a tablet", `[...document.querySelectorAll(".card")].every((e) => e.scrollWidth <= e.clientWidth + 1)`)
	b.Do(t, chromedp.EmulateViewport(390, 844))
	b.Until(t, name+" fits a phone", `document.documentElement.scrollWidth <= innerWidth &&
		[...document.querySelectorAll("canvas")].every((c) => c.getBoundingClientRect().right <= innerWidth)`)
	b.Until(t, name+" has a header of one row, and no part that scrolls sideways", `document.querySelector(".top").offsetHeight < 60 &&
		[...document.querySelectorAll(".card, pre")].every((e) => e.scrollWidth <= e.clientWidth + 1)`)
	b.Shot(t, name+"-phone")
	b.Do(t, desktop())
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

// painted waits until a chart has an area in the color of a CSS variable.
func painted(t *testing.T, b *browser.Browser, chart, color string) {
	t.Helper()
	b.Until(t, fmt.Sprintf("the %s chart shows %s", chart, color), fmt.Sprintf(`(() => {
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

// openSite starts a browser and a cluster. site is the web UI of the master shown, which is a standby if there is one.
func openSite(t *testing.T, size e2e.Size) (b *browser.Browser, c *e2e.Cluster, shown *e2e.Node, site string) {
	t.Helper()
	browser.Path(t) // a skip should come before the cluster
	return openSiteOf(t, e2e.NewCluster(t, size))
}

func openSiteOf(t *testing.T, c *e2e.Cluster) (b *browser.Browser, _ *e2e.Cluster, shown *e2e.Node, site string) {
	t.Helper()
	publicCA := testca.Of(t, "public")
	public := filepath.Join(t.TempDir(), "ui")
	if _, err := publicCA.Authority.Issue(public, ca.Request{
		Role: tlsconf.RoleMaster, Name: "ui",
		SANs: []string{"ui.localhost"}, Lifetime: time.Hour,
	}); err != nil {
		t.Fatal(err)
	}
	b = browser.New(t, tlsconf.LocalCert(testca.Load(t, public).Server()))
	files := testca.Files(public)
	shown = c.Masters[0]
	if len(c.Masters) > 1 {
		shown = c.Standbys(t)[0]
	}
	shown = c.RestartWith(t, shown, append(shown.Flags, e2e.Key("http.cert_file", files.CertFile), e2e.Key("http.key_file", files.KeyFile))...)
	site = "https://" + strings.Replace(shown.HTTP, "127.0.0.1", "ui.localhost", 1)

	b.Do(t, desktop())
	return b, c, shown, site
}

func TestWeb_Browser(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	b, c, shown, site := openSite(t, e2e.Size{Masters: 3, Workers: 2, Cores: 4})
	b.Open(t, site+"/login", ".login")
	shots(t, b, "login")
	b.LogIn(t, e2e.ReadToken(t, c.CreateToken(t, model.RoleOperator, "olga")), ".tiles")
	for path, nodes := range map[string][]*e2e.Node{"masters": c.Masters, "workers": c.Workers} {
		for _, n := range nodes {
			b.Open(t, site+"/"+path, `[id="`+n.ID+`"]`)
		}
		shots(t, b, path)
	}
	b.Open(t, site+"/", ".tiles")
	browser.Eval[bool](t, b, `window.notReloaded = true`)
	app := submitShell(t, c, "seen <live>", 3, 2048, "while :; do date; sleep 1; done")
	huge := submitShell(t, c, "huge", 1, 1<<20, "true")
	b.Until(t, "the new application runs", fmt.Sprintf(`document.getElementById(%[1]q)?.dataset.v.startsWith("RUNNING 3") && `+
		`document.getElementById(%[1]q).textContent.includes("seen <live>")`, app))
	b.Until(t, "the waiting one has a reason", fmt.Sprintf(
		`!!document.getElementById(%q)?.nextElementSibling?.querySelector("p.note")?.textContent.includes("largest worker")`, huge))
	b.Until(t, "the charts have the allocation and the use", `(d => !!d.seconds && d.cores.allocated.at(-1) === 3 && d.cores.offered.at(-1) === 8 &&
		d.memory_mib.allocated.at(-1) === 6144 && d.memory_mib.used.at(-1) > 0)(JSON.parse(document.querySelector('[data-live="usage"]').dataset.json))`)
	for _, chart := range []string{"cores", "memory"} {
		painted(t, b, chart, "busy") // allocated
		painted(t, b, chart, "used") // used
	}
	shots(t, b, "overview")
	wantInPlace := func() {
		t.Helper()
		if !browser.Eval[bool](t, b, `window.notReloaded === true`) {
			t.Error("the page reloaded instead of updating in place")
		}
	}
	wantInPlace()
	b.Open(t, site+"/masters", "table.rows")
	browser.Eval[bool](t, b, `window.notReloaded = true`)
	if leader := c.Leader(t); leader != shown {
		leader.Proc.Kill9(t)
		b.Until(t, "another leader is shown", fmt.Sprintf(
			`[...document.querySelectorAll('tr[data-v^="leader"]')].length === 1 && `+
				`!document.querySelector('tr[data-v^="leader"]').id.includes(%q)`, leader.ID))
		c.Restart(t, leader)
	}
	wantInPlace()

	worker := string(c.AwaitRunning(t, app, 3).Executors[0].Worker)
	b.Open(t, fmt.Sprintf("%s/logs/%s/0/stdout", site, app), "[data-log]")
	length := browser.Eval[int](t, b, `document.querySelector("[data-log]").textContent.length`)
	b.Until(t, "the log grows", fmt.Sprintf(`document.querySelector("[data-log]").textContent.length > %d`, length))
	shots(t, b, "log")
	b.Open(t, site+"/workers/"+worker, ".tiles")
	b.Press(t, "/drain", `form[action$="/undrain"]`)
	b.Until(t, "the worker is drained", `document.querySelector("h1").textContent.includes("DRAINED")`)
	shots(t, b, "worker")
	b.Press(t, "/undrain", `form[action$="/drain"]`)
	if text := e2e.MissingAudit(c.AuditLog(t, shown), []string{"olga: drain worker " + worker + ": ok"}); text != "" {
		t.Error(text)
	}

	b.Open(t, site+"/jobs/"+string(app), "table.rows")
	painted(t, b, "timeline", "good")
	painted(t, b, "timeline", "calm") // the executors that the drain replaced
	checkJobChart(t, c, b, app)
	followLogEnd(t, b)
	shots(t, b, "app")

	b.Open(t, site+"/queues", "table.rows")
	painted(t, b, "cores", "band0")
	painted(t, b, "memory", "band0")
	shots(t, b, "queues")
	showFailedDriver(t, c, b, site)
	showProgress(t, c, b, site)
	for name, path := range map[string]string{"usage": "/usage", "usage-jobs": "/usage?by=job", "secrets": "/secrets", "users": "/users"} {
		b.Open(t, site+path, "table.rows")
		shots(t, b, name)
	}
	wantQuiet(t, b, site)

	b.Press(t, "/logout", ".login")
	b.Open(t, site+"/jobs", ".login")
}

func TestWeb_FirstPageIsTheViewers(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	b, c, _, site := openSite(t, e2e.Size{Masters: 1, Workers: 2, Cores: 12})
	ann := c.CreateToken(t, model.RoleSubmitter, "ann")
	b.Open(t, site+"/", ".login")
	b.LogIn(t, e2e.ReadToken(t, ann), ".own")
	shows(t, b, ".own", "no jobs yet")
	shots(t, b, "first-new")

	c.As(t, ann, "submit", "--deploy-mode", "cluster", "--name", "stream", "--supervise", "--memory", "64m",
		"--", "sh", "-c", "echo no such topic >&2; exit 3").WantCode(t, 0)
	c.As(t, ann, "submit", "--detach", "--name", "report", "--memory", "64m", "--", "sh", "-c", "echo no such table >&2; exit 2").WantCode(t, 0)
	for i := range 17 {
		c.As(t, ann, "submit", "--detach", "--name", fmt.Sprint("etl-", i), "--memory", "64m", "--", "sleep", "600").WantCode(t, 0)
	}
	c.As(t, ann, "submit", "--detach", "--name", "huge", "--memory", "1t", "--", "true").WantCode(t, 0)
	shows(t, b, ".own", "largest worker")
	c.Run(t, "settings", "set", "user.ann.max_cores=32").WantCode(t, 0)
	shows(t, b, `[data-live="attention"]`, "no such topic")
	shots(t, b, "first-user")
	b.Do(t, chromedp.EmulateViewport(390, 844))
	if height := browser.Eval[int](t, b, "document.documentElement.scrollHeight"); height > 3000 {
		t.Errorf("with 20 jobs the page is %d px high on a phone, want at most 3000", height)
	}
	b.Do(t, desktop())

	b.Press(t, "/logout", ".login")
	b.LogIn(t, e2e.ReadToken(t, c.CreateToken(t, model.RoleOperator, "olga")), `[data-live="attention"] li`)
	shows(t, b, `[data-live="attention"]`, "stream (user ann): it keeps crashing")
	shots(t, b, "first-operator")
	for _, path := range []string{"/workers", "/workers/" + c.Workers[0].ID, "/queues"} {
		b.Open(t, site+path, "table.rows")
		shots(t, b, "first"+strings.ReplaceAll(path[:min(len(path), 9)], "/", "-"))
	}

	// An error page is not fetched again, but its banner is.
	b.Open(t, site+"/jobs/none", "[data-still]")
	c.KillAll(t)
	for _, w := range c.Workers {
		c.Run(t, "worker", "drain", w.ID).WantCode(t, 0)
	}
	shows(t, b, `[data-live="banner"]`, "no worker is in service")
	shots(t, b, "first-error")
	b.Open(t, site+"/", ".tiles")
	shots(t, b, "first-drained")
	c.Run(t, "worker", "undrain", c.Workers[0].ID).WantCode(t, 0)
	b.Until(t, "the banner is gone", `!document.body.textContent.includes("no worker is in service")`)
}

func TestWeb_ScheduleAndRerun(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	b, c, _, site := openSite(t, e2e.Size{Masters: 3, Workers: 1})
	ann := c.CreateToken(t, model.RoleSubmitter, "ann")
	b.Open(t, site+"/login", ".login")
	b.LogIn(t, e2e.ReadToken(t, ann), ".tiles")
	b.Open(t, site+"/schedules", "pre.command")
	shots(t, b, "schedules-none")

	c.As(t, ann, "submit", "--name", "etl/../nächtlich 1", "--schedule", "0 2 29 2 *", "--memory", "64m", "--",
		"sh", "-c", "echo no such table >&2; exit 2").WantCode(t, 0)
	b.Until(t, "the list has the schedule", `!!document.querySelector("td.name a")`)
	b.Follow(t, "td.name a", `form[action$="/run"]`)
	schedule := browser.Eval[string](t, b, "location.href")
	b.Press(t, "/run", `form[action$="/rerun"]`) // the job's page gets the button when the job has failed
	first := browser.Eval[string](t, b, "location.pathname")
	b.Until(t, "the page has the submission", `document.querySelector(".submission").textContent.includes("exit 2")`)
	b.Press(t, "/rerun", fmt.Sprintf(`form[action$="/rerun"]:not([action^=%q])`, first+"/"))

	b.Follow(t, `.about a[href^="/schedules/"]`, ".bars")
	b.Until(t, "both runs have a bar", `document.querySelectorAll('.bars a.bad[href^="/jobs/"]').length === 2`)
	shots(t, b, "schedule")
	b.Press(t, "/pause", `form[action$="/resume"]`)
	b.Press(t, "/resume", `form[action$="/pause"]`)
	b.Open(t, site+"/schedules", "td.strip .bad")
	shots(t, b, "schedules")
	wantQuiet(t, b, site)

	b.Press(t, "/logout", ".login")
	b.LogIn(t, e2e.ReadToken(t, c.CreateToken(t, model.RoleSubmitter, "bob")), ".tiles")
	for _, page := range []string{site + "/schedules", schedule, site + first} {
		b.Open(t, page, "table.rows")
		html := browser.Eval[string](t, b, `document.querySelector("main").innerHTML`)
		if strings.Contains(html, "no such table") || strings.Contains(html, `method="post"`) {
			t.Errorf("%s shows another user a reason, a submission or a button:\n%s", page, html)
		}
	}

	b.Press(t, "/logout", ".login")
	b.LogIn(t, e2e.ReadToken(t, ann), ".tiles")
	b.Open(t, schedule, ".bars")
	b.Press(t, "/delete", "pre.command")
}

// checkJobChart kills an executor of the application whose page is open, and points at the mark that appears.
func checkJobChart(t *testing.T, c *e2e.Cluster, b *browser.Browser, app model.JobID) {
	t.Helper()
	painted(t, b, "memory", "busy")
	painted(t, b, "memory", "used")
	const text = `document.getElementById("jobchart-memory").textContent`
	b.Until(t, "the job's chart has a summary", `/^Used .* MiB on average.* Allocated up to/.test(`+text+`)`)

	executors := c.AwaitRunning(t, app, 3).Executors
	victim := executors[slices.IndexFunc(executors, func(e api.ExecutorView) bool { return e.State == model.ExecutorRunning })]
	if victim.PID <= 0 {
		t.Fatalf("executor %d has no PID", victim.ID)
	}
	if err := syscall.Kill(victim.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	painted(t, b, "memory", "bad")
	b.Until(t, "the mark gives the reason", fmt.Sprintf(`(() => {
		const { seconds, marks } = JSON.parse(document.querySelector('[data-live="jobchart"]').dataset.json);
		const plot = document.querySelector('[data-chart="memory"] .u-over'), box = plot.getBoundingClientRect();
		const part = Math.min(0.99, (marks.at(-1).at - seconds[0]) / (seconds.at(-1) - seconds[0]));
		plot.dispatchEvent(new MouseEvent("mousemove", { clientX: box.left + part * box.width, clientY: box.top + 5, movementX: 1 }));
		return /executor %d failed on .*SIGKILL/.test(%s);
	})()`, victim.ID, text))
}

// followLogEnd checks that the end of the log on a running job's page grows, except while its text is selected.
func followLogEnd(t *testing.T, b *browser.Browser) {
	t.Helper()
	const pre = `document.querySelector("[data-tail] pre")`
	b.Until(t, "the page shows the end of the log", pre+`?.textContent.length > 0`)
	browser.Eval[string](t, b, `getSelection().selectAllChildren(`+pre+`); window.selected = `+pre+`.textContent`)
	b.Until(t, "the log pauses", `!!document.querySelector(".log.paused") && `+pre+`.textContent === selected`)
	browser.Eval[bool](t, b, `getSelection().removeAllRanges(); true`)
	b.Until(t, "the log grows", `(p => p.textContent !== selected && p.scrollTop + p.clientHeight >= p.scrollHeight - 2)(`+pre+`)`)
}

// showFailedDriver checks the page of a driver that has failed, and searches its logs.
func showFailedDriver(t *testing.T, c *e2e.Cluster, b *browser.Browser, site string) {
	t.Helper()
	resp, err := c.Client.SubmitJob(t.Context(), model.JobSpec{
		Name: "nightly", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sh", "-c", "seq 5; echo no such table >&2; exit 3"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	b.Open(t, site+"/jobs?state=all", `[id="`+string(resp.Job)+`"]`)
	shots(t, b, "jobs")
	b.Open(t, site+"/jobs/"+string(resp.Job), ".log pre")
	b.Until(t, "the reason is shown once, with the logs", `document.querySelectorAll(".log pre:not(:empty)").length === 2 &&
		[...document.querySelectorAll(".reason, .note, .why")].filter((e) => e.textContent.includes("no such table")).length === 1`)
	shots(t, b, "driver")

	browser.Eval[string](t, b, `document.querySelector('form[action$="/search"] input').value = "No Such Table"`)
	b.Press(t, "/search", ".hits mark")
	shots(t, b, "search")
	b.Follow(t, ".hits a", "#line")
}

// showProgress checks that the page of a running driver shows its progress, as text.
func showProgress(t *testing.T, c *e2e.Cluster, b *browser.Browser, site string) {
	t.Helper()
	const text = `document.querySelector('[data-live="progress"]').textContent`
	id := strings.TrimSpace(c.Run(t, "submit", "--deploy-mode", "cluster", "--memory", "64m", "--",
		"sh", "-c", "echo '<b>stage 7' >.hearth-progress; sleep 600").WantCode(t, 0).Stdout)
	b.Open(t, site+"/jobs/"+id, "[data-source]")
	b.Until(t, "the page shows the progress", text+` === "Progress: <b>stage 7"`)
	c.Run(t, "kill", id).WantCode(t, 0)
	b.Until(t, "the progress ends with the job", text+` === ""`)
}

// submitShell starts a service whose executors run a shell script.
func submitShell(t *testing.T, c *e2e.Cluster, name string, executors int, memoryMiB int64, script string) model.JobID {
	t.Helper()
	resp, err := c.Client.SubmitJob(t.Context(), model.JobSpec{
		Name: name, Kind: model.KindService, Executors: executors,
		Profile:     model.Profile{Cores: 1, MemoryMiB: memoryMiB},
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sh", "-c", script}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return resp.Job
}

// wantQuiet fails if the console has errors or the browser has loaded anything from another site.
func wantQuiet(t *testing.T, b *browser.Browser, site string) {
	t.Helper()
	errors, requests := b.Recorded()
	if len(errors) > 0 {
		t.Errorf("the console has errors:\n%s", strings.Join(errors, "\n"))
	}
	for _, address := range requests {
		isIcon := strings.HasPrefix(address, "data:image/svg+xml") // Chromium's own, in a date field
		if !strings.HasPrefix(address, site+"/") && !isIcon {
			t.Errorf("unexpected request to %s", address)
		}
	}
}
