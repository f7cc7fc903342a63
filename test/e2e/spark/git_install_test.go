//go:build e2e && spark

package spark

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// The installers clone this repository, so the test sees only what is committed.
func TestSparkTools_InstallFromGit(t *testing.T) {
	const publicURL = "git+https://github.com/hearthd/hearth#"
	s, readme := sparkInstalls(t)[0], e2e.RepoPath("README.md")
	countInMatrix(t, s.Version)
	quickStart := e2e.DocBlocks(t, readme, "## Quick start", "sh")
	if !strings.Contains(quickStart[2], publicURL) {
		t.Fatalf("the README installs with %q, want the URL %s", quickStart[2], publicURL)
	}
	install := strings.Replace(quickStart[2], publicURL, "git+file://"+e2e.RepoPath(".")+"#", 1)
	_, submit, _ := strings.Cut(quickStart[1], "\n") // the first line activates the environment of make dev
	commit := e2e.StartLogged(t, "git", nil, "git", "-C", e2e.RepoPath("."), "rev-parse", "HEAD").Succeed(t)

	for name, prefix := range map[string]string{"pip": "", "uv": e2e.UV(t) + " --no-cache "} {
		t.Run(name, func(t *testing.T) {
			u := e2e.NewDevUser(t, "PATH=/usr/bin:/bin")
			n := newcomer{u, ". " + u.Home + "/venv/bin/activate\n"}
			// The build needs Go, whose caches are in the real home directory. Nothing after it has either.
			setUp := "/usr/bin/python3 -m venv " + u.Home + "/venv\n" + n.activate + prefix + install
			e2e.StartLogged(t, name, []string{"HOME=" + os.Getenv("HOME")}, "bash", "-ec", setUp).Succeed(t)
			n.run(t, u.Home, linkPySpark(s.Home)+"cp -r "+e2e.RepoPath("examples")+" .", 0, "")
			n.run(t, u.Home, "hearth version", 0, "(revision "+strings.TrimSpace(commit)+",")
			n.run(t, u.Home, "hearth version -o json", 0, `"modified": false`)

			dev := e2e.StartLogged(t, "hearth dev", u.Env, "bash", "-ec", n.activate+"exec hearth dev --port 0")
			dev.AwaitLog(t, "The cluster is ready")
			n.run(t, u.Home, submit, 0, e2e.DocBlocks(t, readme, "## Quick start", "text")[0])
			n.run(t, u.Home, `python -c 'import hearth_spark; print(hearth_spark.get_job("sales.py").state())'`, 0, "FINISHED")
			u.Stop(t, dev, syscall.SIGINT)
		})
	}
}
