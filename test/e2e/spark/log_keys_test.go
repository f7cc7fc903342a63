//go:build e2e && spark

package spark

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// keysJob sets keys in code, runs a query, and prints the keys that its workers know.
const keysJob = `
import os
from pyspark.sql import SparkSession
spark = SparkSession.builder.config("spark.hadoop.fs.azure.account.key.shop", "planted-in-builder").getOrCreate()
spark.conf.set("spark.sql.catalog.shop.password", "planted-in-session")
spark.conf.set("fs.azure.account.key.late", "planted-for-hadoop")
print("rows:", spark.range(3, numPartitions=1).count())
sc = spark.sparkContext
if sc.getConf().get("spark.submit.deployMode") == "cluster":
    print("known:", [value for name, value in sc.getConf().getAll() if "azure" not in name], os.environ["DB"])
    sc.parallelize([0], 1).foreach(lambda _: print("known:", dict(os.environ), flush=True))
spark.stop()
`

func TestSparkSecurity_LogsHoldNoKey(t *testing.T) {
	anyKey := regexp.MustCompile(`(planted-|hearth-spark:|hearthUI|\|00000000\||Process of event).{0,80}`)
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		t.Setenv(e2e.SecureVariable, "1")
		c, script, events := clusterOf(t, s, 3), writeScript(t, "keys.py", keysJob), t.TempDir()
		token := c.CreateToken(t, model.RoleSubmitter, ann)
		e2e.StartHearth(t, c.Env(c.MasterList), "planted-as-secret", "secret", "set", "db").Wait(t).WantCode(t, 0)
		conf := e2e.SparkConf{
			"spark.scheduler.listenerbus.logSlowEvent.threshold": "1ns", "spark.hadoop.fs.s3a.secret.key": "planted-with-conf",
			"spark.eventLog.enabled": "true", "spark.eventLog.dir": events, "spark.eventLog.compress": "false",
			"spark.eventLog.rolling.enabled": "false", "spark.cores.max": "1", "spark.ui.enabled": "false",
		}
		args := []string{e2e.Binary, "spark", "submit", "--wait", "--name", "keys", "--secret", "DB=db", "-e", "AWS_SECRET_ACCESS_KEY=planted-with-env"}
		for name, value := range conf {
			args = append(args, "-c", name+"="+value)
		}
		e2e.StartLogged(t, "cluster mode", c.Env(c.MasterList), append(args, script)...).Succeed(t)
		logs := map[string]string{"the job's logs": c.Run(t, "logs", "--grep", ".", "keys").WantCode(t, 0).Stdout}
		wantMatches(t, logs["the job's logs"], "rows: 3", `driver-.*known: .*\(redacted\)`, `app-.*known: .*'DB': '\*+\(redacted\)'`)

		conf["spark.log.level"] = "ALL"
		logs["the client-mode driver's log"] = s.Start(t, c.SparkConfOf(t, token, conf), "spark-submit", script).Succeed(t)
		wantMatches(t, logs["the client-mode driver's log"], "rows: 3", `NettyLogger.* \d+B \*+\(redacted\)`)

		files, _ := filepath.Glob(events + "/app-*")
		if len(files) != 2 {
			t.Fatalf("got event logs %q, want two", files)
		}
		for _, file := range files {
			logs[file] = e2e.ReadText(t, file)
			if !strings.Contains(logs[file], `"spark.sql.catalog.shop.password":`) {
				t.Errorf("%s lacks the session's settings", file)
			}
		}
		for name, text := range logs {
			if found := anyKey.FindString(text); found != "" {
				t.Errorf("%s: got a key in %q", name, found)
			}
		}
	})
}
