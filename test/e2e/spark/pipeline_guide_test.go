//go:build e2e && spark

package spark

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
)

func TestSparkTools_PipelineGuide(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		page, dir, channel := e2e.RepoPath("docs/users/pipelines.md"), t.TempDir(), &nightlyChannel{}
		receiver := httptest.NewServer(channel)
		t.Cleanup(receiver.Close)
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 3, Workers: 1}, s)
		c.Run(t, "settings", "set", "spark.cores.max=1", "spark.executor.cores=1", "spark.sql.shuffle.partitions=1",
			"spark.ui.enabled=false", "spark.driver.defaultJavaOptions="+e2e.QuickJVM, "spark.executor.defaultJavaOptions="+e2e.QuickJVM).WantCode(t, 0)
		const steps = "## 1. Write the steps"
		python, shared := e2e.DocBlocks(t, page, steps, "python"), t.TempDir()
		for name, text := range map[string]string{"ingest.py": python[0], "transform.sql": e2e.DocBlocks(t, page, steps, "sql")[0], "check.py": python[1]} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "/shared", shared)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		run := func(name, script string) string {
			t.Helper()
			script = fmt.Sprintf("cd %s; hearth() { %s \"$@\"; }\n%s", dir, e2e.Binary, script)
			out := e2e.StartLogged(t, name, c.Env(c.MasterList, "PATH="+os.Getenv("PATH")), "bash", "-euc", script).Succeed(t)
			t.Logf("%s\n%s", name, e2e.Clip(out))
			return out
		}
		// The guide's hour could be due during the test, and start a run of its own.
		farHour, numbers := fmt.Sprintf("'0 %d ", (time.Now().UTC().Hour()+12)%24), regexp.MustCompile(`\d+`)
		follow := func(heading string) string {
			t.Helper()
			return run(heading, strings.Replace(e2e.DocBlocks(t, page, heading, "sh")[0], "'0 2 ", farHour, 1))
		}
		wantShown := func(heading string, patterns ...string) {
			t.Helper()
			got, want := follow(heading), e2e.DocBlocks(t, page, heading, "text")[0]
			if !strings.Contains(numbers.ReplaceAllString(got, ""), numbers.ReplaceAllString(want, "")) {
				t.Errorf("%s: want the form of %s", heading, want)
			}
			wantMatches(t, got, patterns...)
		}

		run("webhook", "echo "+receiver.URL+" | hearth webhook set data")
		follow("## 2. Chain them")
		wantShown("## 3. Fill in past days", "check failed: only 5 customers", "to continue, use", "exit code 1\n")
		channel.await(t, "^failed .*only 5 customers")
		wantShown("## 4. See what happened", `only\s+5\s+customers`)
		wantShown("## 5. Repair it", "has finished 2 due times")
		channel.await(t, "^recovered")
		wantMatches(t, run("grid", "hearth schedule show check"), `(2026-12-2[12] +SUCCEEDED +SUCCEEDED +SUCCEEDED\n){2}`)
		wantMatches(t, follow("## Let a colleague repair it"), "added run to the access of group oncall")
	})
}
