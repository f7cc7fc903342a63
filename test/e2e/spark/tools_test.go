//go:build e2e && spark

package spark

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// Executors fetch the classes of the shell's closures from the driver.
func TestSparkTools_Shell(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		shell := s.Start(t, nil, "spark-shell", "--master", e2e.SparkURL(c.Masters...))
		if _, err := io.WriteString(shell.Stdin,
			`println(sc.applicationId + " computed " + sc.range(0, 100).map(_ * 2).sum.toInt)`+"\n:quit\n"); err != nil {
			t.Fatal(err)
		}
		app := shell.AwaitLog(t, `(app-\S+) computed 9900`)[1]
		shell.Succeed(t)
		c.WantStopped(t, model.JobID(app))
	})
}

// The client is Spark's JDBC driver for Connect, which needs no Python packages.
func TestSparkTools_ConnectServer(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		if jars, _ := filepath.Glob(filepath.Join(s.Home, "jars", "connect-repl", "spark-connect-client-jdbc*")); len(jars) == 0 {
			t.Skip("this pyspark package has no Connect server with a JDBC client")
		}
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		server := s.Start(t, e2e.SparkConf{"spark.connect.grpc.binding.address": "127.0.0.1", "spark.connect.grpc.binding.port": "0"},
			"spark-submit", "--master", e2e.SparkURL(c.Masters...), "--class", "org.apache.spark.sql.connect.service.SparkConnectServer")
		app := model.JobID(server.AwaitLog(t, `Connected to Spark cluster with app ID (\S+)\n`)[1])
		port := server.AwaitLog(t, `Spark Connect server started at: \S+:(\d+)\n`)[1]

		s.Env = []string{"SPARK_CONNECT_BEELINE=1", "SPARK_BEELINE_OPTS=" + e2e.QuickJVM}
		beeline := s.Start(t, nil, "beeline", "-u", "jdbc:sc://127.0.0.1:"+port, "--outputformat=csv2",
			"-e", "SELECT concat('sum=', sum(id)) FROM range(1000);")
		beeline.Stdin.Close()
		if out := beeline.Succeed(t); !strings.Contains(out, "sum=499500") {
			t.Errorf("got no sum=499500 in:\n%s", out)
		}
		server.AwaitLog(t, `Finished task .*executor 0`)
		server.Kill()
		c.AwaitEnded(t, app, e2e.SparkWithin)
	})
}

// The query keeps its state in the executor while the leader, which has the driver's connection, dies.
func TestSparkTools_StreamingAcrossFailover(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{}, s)
		leader, input := c.Leader(t), t.TempDir()
		d := s.StartDriver(t, e2e.SparkURL(leader), nil)
		d.Eval(t, fmt.Sprintf(`counts = sql().readStream.text(%q).groupBy("value").count()
query = counts.writeStream.outputMode("complete").format("memory").queryName("counts").option("checkpointLocation", %q).start()`,
			input, t.TempDir()))
		feed := func(name, lines, want string) {
			t.Helper()
			// The source must not see a partly written file.
			partial := filepath.Join(t.TempDir(), name)
			if err := errors.Join(os.WriteFile(partial, []byte(lines), 0o600), os.Rename(partial, filepath.Join(input, name))); err != nil {
				t.Fatal(err)
			}
			e2e.Eventually(t, e2e.SparkWithin, "the counts are "+want, func() string {
				if got := d.Eval(t, `query.processAllAvailable(); dict(counts.sparkSession.table("counts").collect())`); got != want {
					return "they are " + got
				}
				return ""
			})
		}
		feed("before", "a\nb\n", `{"a":1,"b":1}`)
		leader.Proc.Kill9(t)
		feed("during", "a\n", `{"a":2,"b":1}`)
		d.AwaitLog(t, masterChanged)
		feed("after", "a\nc\n", `{"a":3,"b":1,"c":1}`)
		if line := e2e.LostWork.FindString(d.Log(t)); line != "" {
			t.Errorf("the driver logged: %s", line)
		}
		d.Eval(t, "query.stop()")
		d.Finish(t, c)
	})
}
