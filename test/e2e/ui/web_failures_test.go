//go:build e2e

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/browser"
	"github.com/hearthd/hearth/test/support/testtier"
)

// This file tests what pages tell somebody who is on call.

// submitAs submits a small job with the flags and the command in args.
func submitAs(t *testing.T, c *e2e.Cluster, token string, args ...string) model.JobID {
	t.Helper()
	args = append([]string{"submit", "--detach", "--memory", "64m"}, args...)
	return model.JobID(strings.TrimSpace(c.As(t, token, args...).WantCode(t, 0).Stdout))
}

func TestWeb_OldFailuresStayInSight(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 8)
	ann := c.CreateToken(t, model.RoleSubmitter, "ann")
	failed := submitAs(t, c, ann, "--name", "Export-sales-1", "--executors", "2", "--retries", "0", "--", "sh", "-c",
		`[ "$HEARTH_EXECUTOR_ID" = 0 ] || exec sleep 1; printf '\033[31mno such table\033[0m\n' >&2; exit 2`)
	c.AwaitEnded(t, failed, time.Minute)
	array := submitAs(t, c, ann, "--name", "shards", "--completions", "4", "--executors", "1", "--retries", "0", "--", "sh", "-c",
		`[ "$HEARTH_JOB_INDEX" != 1 ] || { echo shard one is corrupt; exit 7; }; echo fine`)
	c.AwaitEnded(t, array, time.Minute)
	for range 3 {
		c.AwaitEnded(t, submitAs(t, c, ann, "--", "true"), time.Minute)
	}
	shows(t, b, ".failures", "Export-sales-1 (user ann)")
	shows(t, b, ".failures", "no such table")

	// The masters keep the full records of only a user's latest jobs.
	var last model.JobID
	for range model.MaxEndedApps + 20 {
		last = submitAs(t, c, ann, "--", "true")
	}
	c.AwaitEnded(t, last, 3*time.Minute)
	if !c.Describe(t, failed).Evicted {
		t.Fatal("the failed job still has its full record")
	}
	b.Open(t, site+"/", ".failures")
	shots(t, b, "failures")
	b.Follow(t, "#failed-"+string(array)+" a", `[data-live="unrecorded"] li`)
	shows(t, b, `[data-live="log"] h2`, "executor 1 (index 1)")
	shows(t, b, `[data-live="log"]`, "shard one is corrupt")
	shots(t, b, "evicted-array")
	b.Follow(t, `[data-live="blamed"] a`, "[data-log]")
	shows(t, b, "h1", "shards / executor 1")
	b.Open(t, site+"/", ".failures li")
	b.Follow(t, "#failed-"+string(failed)+" a", `[data-live="unrecorded"] li`)
	shots(t, b, "evicted")
	b.Follow(t, fmt.Sprintf(`a[href="/logs/%s/0/stderr"]`, failed), "[data-log]")
	wantTrue(t, b, "the log has no color codes", `document.querySelector("[data-log]").textContent.endsWith("no such table\n")`)
	wantQuiet(t, b, site)

	for user, seesCause := range map[string]bool{ann: true, c.CreateToken(t, model.RoleSubmitter, "bob"): false} {
		b.Press(t, "/logout", ".login")
		b.LogIn(t, e2e.ReadToken(t, user), ".failures")
		shows(t, b, ".failures", "Export-sales-1")
		if got := browser.Eval[bool](t, b, `document.body.innerHTML.includes("no such table")`); got != seesCause {
			t.Errorf("%s sees the cause: %t, want %t", user, got, seesCause)
		}
	}
}

func TestWeb_SilentJobHasNoOutput(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 4)
	job := c.AwaitEnded(t, submit(t, c, batchSpec("silent", "true")), time.Minute).ID
	// The worker does this when it needs the space. The archive has no empty logs.
	dirs, _ := filepath.Glob(filepath.Join(c.DataDir(c.Workers[0]), "*", string(job)))
	if len(dirs) == 0 {
		t.Fatal("the job has no directory on its worker")
	}
	for _, dir := range dirs {
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}
	b.Open(t, site+"/jobs/"+string(job), ".log")
	b.Until(t, "both logs are read", `document.querySelectorAll("[data-tail][data-done]").length === 2`)
	wantTrue(t, b, "the page has no error", `document.querySelector("[data-problem]").textContent === ""`)
	t.Log(browser.Eval[string](t, b, `document.querySelector(".log").innerText`))
	b.Follow(t, `td.links a[href$="/stdout"]`, ".log[data-still]")
	shows(t, b, ".log", "No output. The process wrote nothing")
	wantQuiet(t, b, site)
}

func TestWeb_FilterFindsJobs(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 4)
	export := submitShell(t, c, "Export-sales-1", 1, 64, "sleep 600")
	crashing := submitShell(t, c, "stream", 1, 64, "exit 1")
	ended := c.AwaitEnded(t, submit(t, c, batchSpec("report", "true")), time.Minute).ID
	only := func(id model.JobID) string {
		return fmt.Sprintf(`[...document.querySelectorAll("tr.job")].map((row) => row.id).join() === %q`, id)
	}
	b.Open(t, site+"/jobs", "table.rows")
	for text, want := range map[string]model.JobID{"export": export, " " + string(export): export, string(ended): ended} {
		browser.Eval[bool](t, b, `document.querySelector('[name="name"]').focus(); true`)
		b.Do(t, chromedp.KeyEvent(text))
		b.Enter(t, "table.rows")
		wantTrue(t, b, "the filter finds "+text, only(want))
		b.Back(t, "table.rows")
		wantTrue(t, b, "after Back the filter is empty", `document.querySelector('[name="name"]').value === ""`)
	}
	b.Open(t, site+"/jobs?state=crashing", "table.rows")
	b.Until(t, "the filter finds the job that crashes", only(crashing))
	b.Open(t, site+"/no-such-page", `main a[href="/"]`)
}

func TestWeb_AdvisesOnlyAKillThatHelps(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 6)
	ann, bob := c.CreateToken(t, model.RoleSubmitter, "ann"), c.CreateToken(t, model.RoleSubmitter, "bob")
	c.AwaitRunning(t, submitAs(t, c, bob, "--cores", "5", "--", "sleep", "600"), 1)
	own := submitAs(t, c, ann, "--", "sleep", "600")
	c.AwaitRunning(t, own, 1)
	large := submitAs(t, c, ann, "--cores", "2", "--", "true")
	b.Open(t, site+"/jobs/"+string(large), ".why")
	shows(t, b, ".why", "ask an operator for more workers")
	shows(t, b, `.holders a[href^="/jobs/app-"]`, "sleep")
	c.Run(t, "kill", string(large)).WantCode(t, 0)

	small := submitAs(t, c, ann, "--", "true")
	b.Open(t, site+"/jobs/"+string(small), ".why")
	shows(t, b, ".why", "hearth kill "+string(own))
	c.As(t, ann, "kill", string(own)).WantCode(t, 0)
	shows(t, b, "h1", "FINISHED")
}

func TestWeb_LongNamesFit(t *testing.T) {
	testtier.Long(t)
	b, c, _, site := operatorSite(t, 4)
	name, queue := strings.Repeat("export", 19), strings.Repeat("warehouse", 7)
	c.Run(t, "queue", "set", queue).WantCode(t, 0)
	ann := c.CreateToken(t, model.RoleSubmitter, strings.Repeat("annabelle", 6))
	job := submitAs(t, c, ann, "--name", name, "--queue", queue, "--", "sleep", "600")
	submitAs(t, c, ann, "--name", name, "--queue", queue, "--", "false")
	c.As(t, ann, "submit", "--name", name+"2", "--queue", queue, "--schedule", "0 2 29 2 *", "--", "true").WantCode(t, 0)
	c.AwaitRunning(t, job, 1)
	b.Open(t, site+"/queues", "table.rows")
	shows(t, b, ".legend", queue)
	for shot, path := range map[string]string{
		"worker": "/workers/" + c.Workers[0].ID, "queues": "/queues", "overview": "/", "jobs": "/jobs", "job": "/jobs/" + string(job),
		"schedules": "/schedules", "usage": "/usage?by=job",
	} {
		b.Open(t, site+path, "main")
		fits(t, b, "long-"+shot)
	}
}

func TestWeb_StalledStreamNeedsAttention(t *testing.T) {
	testtier.Long(t)
	b, c, _, _ := operatorSite(t, 4)
	submitStalledStream(t, c)
	shows(t, b, `[data-live="attention"]`, "clicks has not finished a batch for 12m")
	b.Follow(t, `[data-live="attention"] a`, `[data-live="streams"] tr`)
	shows(t, b, "h1", "stream stalled")
	shots(t, b, "stream")
}
