//go:build e2e && spark

package spark

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// Follows docs/dev.md. The job runs while the notebook's server is still there.
func TestSparkConnect_DevRunsThePrintedCellAndAJob(t *testing.T) {
	const job = `import os
from pyspark.sql import SparkSession
sc = SparkSession.builder.getOrCreate().sparkContext
print("length", sc.parallelize([0], 1).map(lambda _: len(os.environ["DB_PASSWORD"])).sum())
`
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		u := e2e.NewDevUser(t, "PYTHONPATH="+filepath.Dir(s.Home))
		dev := u.Start(t)
		cell := dev.AwaitLog(t, `(?s)import os, pathlib.*show\(\)`)[0]
		notebook := e2e.StartLogged(t, "notebook", []string{"HOME=" + u.Home}, e2e.ConnectPython(t), "-c", cell)
		if out := notebook.Succeed(t); !strings.Contains(out, "|  4|") {
			t.Errorf("the cell has printed %q, want five rows", out)
		}

		if err := os.WriteFile(filepath.Join(u.Home, "etl.py"), []byte(job), 0o600); err != nil {
			t.Fatal(err)
		}
		u.Run(t, "swordfish", "secret", "set", "shop-db").WantCode(t, 0)
		submit := e2e.StartLogged(t, "job", u.Env, e2e.Binary, "spark", "submit", "--follow", "--secret", "DB_PASSWORD=shop-db", u.Home+"/etl.py")
		if out := submit.Succeed(t); !strings.Contains(out, "length 9") {
			t.Errorf("the job has printed %q, want the secret's length", out)
		}
		u.Stop(t, dev, syscall.SIGINT)
	})
}
