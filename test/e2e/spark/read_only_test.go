//go:build e2e && spark

package spark

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

func TestSparkDeployment_ReadOnlyDirectory(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{s}})
		r.client.shell(t, ann, "hearth login --tls-ca-file tls/ca.pem --token-file token --masters "+addrs(r.hosts, "7070"))
		r.prepareChdir(t)
		r.client.write(t, "/etc/read_only.py", e2e.ReadText(t, e2e.RepoPath("test/e2e/spark/testdata/read_only.py")))
		got := r.inProject(t, `exec 2>&1; cp /etc/read_only.py etl.py; mkdir ../sent; mkdir -m 777 `+r.shared+`/out
			(cd ../sent; printf sent >sent.txt; tar czf p.tgz sent.txt; echo 'def name(): return "library"' >library.py)
			hearth spark submit --name nightly --schedule @yearly --project . -c spark.task.maxFailures=1 \
				--files ../sent/sent.txt --py-files ../sent/library.py --archives ../sent/p.tgz#packed etl.py `+r.shared+`/out
			! hearth schedule run --follow nightly`).Succeed(t)
		wantMatches(t, got, "each run's directory is read-only",
			"driver: 3 sent sent sent project library\n", "udf: 3 sent sent sent project library\n", "spark: 3\n",
			"refused partition\n", "refused append\n", "refused rdd\n", "refused table\n", "stream: 3\n",
			`the job's directory is read-only.*--chdir.*--scratch.*from-udf`)
		if strings.Contains(got, " left ") {
			t.Errorf("want no files to download:\n%s", got)
		}
	})
}
