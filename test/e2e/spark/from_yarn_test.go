//go:build e2e && spark

package spark

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// Follows docs/getting-started/migrate.md. The submitter and each host have their own disk.
func TestSparkDeployment_FromYARN(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		block := func(language string) string {
			return e2e.DocBlocks(t, e2e.RepoPath("docs/getting-started/migrate.md"), "## Submit a job", language)[0]
		}
		r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
		r.client.write(t, "/tmp/convert.py", block("python"))
		r.client.shell(t, rigSubmitter, "cp /tmp/convert.py .; echo 'raise ValueError(\"no rows\")' >broken.py")

		out := r.start(t, "bash", "-ec", block("sh")).Succeed(t)
		for line := range strings.Lines(block("text")) {
			wantMatches(t, out, regexp.QuoteMeta(line))
		}

		broken := r.start(t, "hearth", "spark", "submit", "broken.py")
		if code := broken.Wait(t); code != 1 {
			t.Errorf("got exit code %d for a job that throws, want 1", code)
		}
		wantMatches(t, broken.Log(t), `FAILED: .*ValueError: no rows`)
	})
}
