//go:build e2e && spark

package spark

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

const namesJob = `import os, helper
from pyspark.sql import SparkSession
sc = SparkSession.builder.getOrCreate().sparkContext
def found(_):
    import helper
    return [open(name).read() for name in sorted(os.listdir(".")) if name.endswith(".csv")] + os.listdir("data")
print(os.path.basename(__file__), found(0), sc.parallelize([0], 1).map(found).first() == found(0))
sc.stop()
`

// spark-submit itself reads these names as lists, globs and URIs.
func TestSparkClusterMode_FileNamesAreLiteral(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
		dir := filepath.Join(t.TempDir(), "ticket #12, 5%")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		const script, query = "März#1,5%.py", "März#1:2.sql"
		texts := map[string]string{script: namesJob, query: "\xff\xfeS\x00E\x00L\x00E\x00C\x00T\x00 \x00'\x00\xfc\x00'\x00", "helper.py": ""}
		var files []string
		for _, name := range []string{"a#b.csv", "a,b.csv", "a:b.csv", "a[1].csv", "b %41.csv"} {
			texts[name] = name
			files = append(files, filepath.Join(dir, name))
		}
		for name, text := range texts {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		e2e.RunTool(t, "", "python3", "-m", "zipfile", "-c", dir+"/v1,2 #3.zip", dir+"/helper.py")

		id := strings.TrimSpace(c.Run(t, "spark", "submit", "--detach", "--files", strings.Join(files, ","),
			"--py-files", dir+"/v1,2 #3.zip", "--archives", dir+"/v1,2 #3.zip#data", filepath.Join(dir, script)).WantCode(t, 0).Stdout)
		wantDriverOutput(t, c, id, script+" ['a#b.csv', 'a,b.csv', 'a:b.csv', 'a[1].csv', 'b %41.csv', 'helper.py'] True\n")
		if got := c.Run(t, "logs", script).WantCode(t, 0).Stdout; !strings.Contains(got, "a,b.csv") {
			t.Errorf("got the logs %q for the file's name", got)
		}

		id = strings.TrimSpace(c.Run(t, "spark", "submit", "--detach", "-c", "spark.sql.catalogImplementation=in-memory",
			filepath.Join(dir, query)).WantCode(t, 0).Stdout)
		wantDriverOutput(t, c, id, "ü\n")
	})
}
