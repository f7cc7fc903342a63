//go:build e2e

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// quickstartHeading is the section of the TLS walkthrough that the test runs.
const quickstartHeading = "# Try a TLS cluster on one machine"

var (
	killedLine   = regexp.MustCompile(`Killed +hearth master --data-dir m(\d)`)
	leaderLine   = regexp.MustCompile(`(?m)^master-[0-9a-f]+ +\S+ +leader .* 127\.0\.0\.1:8(\d)80$`)
	executorLine = regexp.MustCompile(`(?m)^(\d+) +- +RUNNING +\S+ \S+(?: +\S+){3} +(\d+)`)
)

// Runs the walkthrough verbatim, with make stubbed out and, where permitted, in a private network
// namespace.
func TestDocs_TLSWalkthrough(t *testing.T) {
	testtier.Long(t)
	steps := e2e.DocBlocks(t, e2e.RepoPath("examples/tls-cluster/README.md"), quickstartHeading, "sh")
	if len(steps) != 4 {
		t.Fatalf("the quick start has %d blocks, want 4", len(steps))
	}
	r := runDocSteps(t, steps)
	outputs := strings.Split(r.Stdout, "=====\n")
	killed, leads := killedLine.FindStringSubmatch(r.Stderr), leaderLine.FindStringSubmatch(outputs[2])
	if killed == nil || leads == nil || killed[1][0] == leads[1][0]+1 {
		t.Errorf("master %q was killed, %q leads (ports 8080, 8180, 8280 are those of 1, 2 and 3)", killed, leads)
	}
	old, now := executors(outputs[1]), executors(outputs[2])
	if len(old) != 2 || !slices.Equal(old, now) {
		t.Errorf("the executors are %v after the kill, were %v", now, old)
	}
	for _, input := range []string{"a", "b", "c"} {
		if !strings.Contains(outputs[3], input+" on ") {
			t.Errorf("no output for input %q", input)
		}
	}
}

// executors extracts executor IDs and PIDs from the output of hearth job show -o wide.
func executors(outputs string) []string {
	var out []string
	for _, m := range executorLine.FindAllStringSubmatch(outputs, -1) {
		out = append(out, m[1]+" "+m[2])
	}
	slices.Sort(out)
	return out
}

func TestDocs_ReadmeKillsTheLeader(t *testing.T) {
	steps := e2e.DocBlocks(t, e2e.RepoPath("README.md"), "## Kill the leader yourself", "sh")
	status, killed, _ := strings.Cut(runDocSteps(t, append(steps, "printf %s $leader")).Stdout, "=====\n")
	leads := regexp.MustCompile(`(m\d) +leader `).FindStringSubmatch(status)
	if leads == nil || leads[1] == killed {
		t.Errorf("the leader is %q after %s was killed, want another master", leads, killed)
	}
	if !regexp.MustCompile(`sleep +\S+ +RUNNING`).MatchString(status) {
		t.Error("the job is not running after the failover")
	}
}

// The block's other command is make test, which is a step of make ci.
func TestDocs_ReadmeDemo(t *testing.T) {
	testtier.Long(t)
	demo, _, _ := strings.Cut(e2e.DocBlocks(t, e2e.RepoPath("README.md"), "## Demo and tests", "sh")[0], "\n")
	env := []string{"XDG_CONFIG_HOME=" + os.Getenv("XDG_CONFIG_HOME")} // Go reads its settings there, and creates the directory
	e2e.StartLogged(t, demo, env, "env", "-C", e2e.RepoPath("."), "bash", "-ec", demo).Succeed(t)
}

// runDocSteps runs shell blocks from the documentation in one shell and requires them to succeed.
func runDocSteps(t *testing.T, steps []string) e2e.Result {
	t.Helper()
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "stub"), 0o700); err != nil {
		t.Fatal(err)
	}
	stub := fmt.Sprintf("#!/bin/sh\nmkdir bin && ln -s %s bin/hearth\n", e2e.Binary)
	if err := os.WriteFile(filepath.Join(dir, "stub", "make"), []byte(stub), 0o700); err != nil {
		t.Fatal(err)
	}
	// The trap kills anything that a failed step leaves running.
	script := "set -euo pipefail\ntrap 'kill -9 $(jobs -p) 2> /dev/null || true' EXIT\nexport PATH=$PWD/stub:$PATH\n" +
		strings.Join(steps, "\necho =====\n")
	argv := []string{"bash", "-c", script}
	if exec.Command("unshare", "--net", "true").Run() == nil {
		argv = append([]string{"unshare", "--net", "sh", "-c", `ip link set lo up && exec "$@"`, "sh"}, argv...)
	}
	cmd := e2e.StartIn(t, dir, argv...)
	r := cmd.Wait(t)
	t.Logf("it took %s:\n%s%s", r.Took, r.Stdout, r.Stderr)
	if r.Code != 0 {
		for _, name := range []string{"m1", "m2", "m3", "w1", "w2"} {
			text, _ := os.ReadFile(filepath.Join(dir, "trial", name+".log")) // best effort
			t.Logf("=== %s\n%s", name, text[max(0, len(text)-3000):])
		}
		t.Fatalf("the quick start ended with code %d", r.Code)
	}
	return r
}

// Each step of the tutorial must print exactly its text block.
func TestDocs_BatchTutorial(t *testing.T) {
	page := e2e.RepoPath("examples/batch/README.md")
	var steps, want []string
	for _, heading := range []string{
		"## Start a trial cluster", "## Run a command", "## Run a job array", "## Run a command for each input",
		"## Resume after a failure", "## Fetch the results of tasks", "## Stop the trial cluster",
	} {
		steps = append(steps, e2e.DocBlocks(t, page, heading, "sh")...)
		want = append(want, strings.Join(e2e.DocBlocks(t, page, heading, "text"), ""))
	}
	got := strings.Split(runDocSteps(t, steps).Stdout, "=====\n")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("output of the steps (-want +got):\n%s", diff)
	}
}

// The cluster has four cores, so the guide's job can run only by preempting its service.
func TestDocs_SharingGuide(t *testing.T) {
	page, tutorial := e2e.RepoPath("docs/operators/sharing.md"), e2e.RepoPath("examples/batch/README.md")
	steps := e2e.DocBlocks(t, tutorial, "## Start a trial cluster", "sh")
	steps = append(steps, "hearth submit --wait -- true") // waits for the worker
	for _, heading := range regexp.MustCompile(`(?m)^## .*`).FindAllString(e2e.ReadText(t, page), -1) {
		steps = append(steps, e2e.DocBlocks(t, page, heading, "sh")...)
	}
	r := runDocSteps(t, append(steps, e2e.DocBlocks(t, tutorial, "## Stop the trial cluster", "sh")...))
	for _, want := range []string{"policy fair", "airflow", "deleted queue adhoc"} {
		if !strings.Contains(r.Stdout, want) {
			t.Errorf("the output does not contain %q", want)
		}
	}
}
