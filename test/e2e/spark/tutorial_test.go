//go:build e2e && spark

package spark

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// newcomer follows pages in a clone in which make dev is running.
type newcomer struct {
	e2e.DevUser
	activate string // the tutorial's command for a new terminal
}

// run runs a script in dir. Its output must contain want, apart from line breaks and indentation.
func (n newcomer) run(t *testing.T, dir, script string, wantCode int, want string) {
	t.Helper()
	p := e2e.StartLogged(t, script, n.Env, "env", "-C", e2e.RepoPath("."), "bash", "-ec", n.activate+"cd "+dir+"\n"+script)
	code := p.Wait(t)
	unwrap := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	if code != wantCode || !strings.Contains(unwrap(p.Log(t)), unwrap(want)) {
		t.Fatalf("%s exited with %d, want %d and this output:\n%s", script, code, wantCode, want)
	}
}

// follow runs each shell block of a section, and expects the text block with the same index, if there is one.
func (n newcomer) follow(t *testing.T, page, heading string, wantCode int) {
	t.Helper()
	outputs := append(e2e.DocBlocks(t, page, heading, "text"), "")
	for i, script := range e2e.DocBlocks(t, page, heading, "sh") {
		n.run(t, n.Home, script, wantCode, outputs[i])
	}
}

// save writes the first Python block of a section to a file.
func (n newcomer) save(t *testing.T, page, heading, name string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(n.Home, name), []byte(e2e.DocBlocks(t, page, heading, "python")[0]), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestSparkTools_ReadmeAndTutorial(t *testing.T) {
	countInMatrix(t, sparkInstalls(t)[0].Version)
	readme, tutorial := e2e.RepoPath("README.md"), e2e.RepoPath("docs/getting-started/tutorial.md")
	quickStart, start := e2e.DocBlocks(t, readme, "## Quick start", "sh"), e2e.DocBlocks(t, tutorial, "## 1. Start a cluster", "sh")
	if !strings.HasPrefix(quickStart[0], strings.TrimSpace(start[0])+" ") {
		t.Fatalf("the README starts the cluster with %q, and the tutorial with %q", quickStart[0], start[0])
	}
	// Only the cluster's files move. Without Go's caches and settings, make dev would compile everything again.
	goSettings, err := exec.Command("go", "env", "GOENV").Output()
	if err != nil {
		t.Fatal(err)
	}
	n := newcomer{e2e.NewDevUser(t, "HOME="+os.Getenv("HOME"), "GOENV="+strings.TrimSpace(string(goSettings)),
		"DEV_PORT=0", "MAKEFLAGS="), start[1]}
	n.Env = append(n.Env, "XDG_CONFIG_HOME="+n.Home+"/config", "XDG_STATE_HOME="+n.Home+"/state")
	dev := e2e.StartLogged(t, "make dev", n.Env, "env", "-C", e2e.RepoPath("."), "bash", "-ec", quickStart[0])
	dev.AwaitLog(t, e2e.DocBlocks(t, tutorial, "## 1. Start a cluster", "text")[0])

	n.run(t, ".", quickStart[1], 0, e2e.DocBlocks(t, readme, "## Quick start", "text")[0])

	jobs := e2e.RepoPath("docs/users/spark-jobs.md")
	n.save(t, jobs, "## Submit a PySpark job", "sales.py")
	n.follow(t, jobs, "## Submit a PySpark job", 0)

	n.save(t, tutorial, "## 2. Submit a job", "report.py")
	n.follow(t, tutorial, "## 2. Submit a job", 1)
	n.run(t, n.Home, "hearth why report.py", 0, e2e.DocBlocks(t, tutorial, "## 2. Submit a job", "text")[0])
	n.follow(t, tutorial, "## 3. Add the library", 0)
	n.run(t, n.Home, `hearth why report.py >why.txt; grep FINISHED why.txt; ! grep "lost about" why.txt`, 0, "") // no note on slowness
	n.run(t, n.Home, "mkdir shop", 0, "")
	n.save(t, tutorial, "## 4. Read and write a file", "shop/totals.py")
	n.follow(t, tutorial, "## 4. Read and write a file", 0)
	n.follow(t, tutorial, "## 5. Run it every night", 0)
	notebooks := e2e.RepoPath("docs/users/notebooks.md")
	for page, heading := range map[string]string{tutorial: "## 6. Use Spark from a notebook", notebooks: "# Use Spark from a notebook"} {
		n.save(t, page, heading, "cell.py")
		n.run(t, n.Home, "python cell.py", 0, e2e.DocBlocks(t, page, heading, "text")[0])
	}
	n.follow(t, tutorial, "## 7. Clean up", 0)

	if err := syscall.Kill(-dev.Cmd.Process.Pid, syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	n.AwaitNoProcess(t)
}
