//go:build e2e && spark

package spark

import (
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// Three cores hold two servers and one executor.
func TestSparkConnect_IdleServersYield(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		conf := quickServers(t)
		conf["spark.executor.cores"] = "1"
		conf["spark.dynamicAllocation.maxExecutors"] = "1" // or a slow query would claim a second one
		c, url := newConnectClusterOf(t, 3, s, conf, e2e.Key("spark.connect_yield_after", "10s"))
		c.Run(t, "settings", "set", "queue.urgent.priority=10").WantCode(t, 0)
		servers := map[string]string{}
		wantServers := func(want string) {
			t.Helper()
			list, err := c.Client.ConnectServers(t.Context())
			var users []string
			for _, server := range list.Servers {
				users, servers[server.User] = append(users, server.User), string(server.Job)
			}
			if got := strings.Join(users, " "); err != nil || got != want {
				t.Fatalf("got servers of %q, error %v, want %q", got, err, want)
			}
		}

		// Bob needs the executor that has the local checkpoint of Ann's closed session.
		for _, user := range []string{"ann", "bob"} {
			client := s.StartConnectClient(t, url+"/;user_id="+user)
			client.Want(t, "spark.range(10).localCheckpoint().count()", "10")
			client.Eval(t, "spark.stop()")
		}
		wantServers("ann bob")

		cat := s.StartConnectClient(t, url+"/;user_id=cat")
		cat.Eval(t, `query = spark.readStream.format("rate").load().writeStream.format("noop").trigger(processingTime="1000 days").start()`)
		wantServers("bob cat")
		if out := whyText(t, c, servers["ann"]); !strings.Contains(out, "it was idle, and was stopped to make room for "+servers["cat"]) {
			t.Errorf("Ann's server does not say why it stopped:\n%s", out)
		}

		submit := func(queue, cores string) string {
			return strings.TrimSpace(c.Run(t, "submit", "--detach", "--queue", queue, "--cores", cores, "--", "true").WantCode(t, 0).Stdout)
		}
		c.AwaitEnded(t, model.JobID(submit("urgent", "1")), e2e.SparkWithin)
		wantServers("cat")

		job := submit("default", "3")
		<-time.After(15 * time.Second) // only the stream keeps the server
		wantServers("cat")
		cat.Eval(t, "query.stop()")
		e2e.Eventually(t, e2e.SparkWithin, "the job learns what will yield", func() string {
			if out := whyText(t, c, job); !strings.Contains(out, "will be stopped in") {
				return "got " + out
			}
			return ""
		})
		c.AwaitEnded(t, model.JobID(job), e2e.SparkWithin)
		wantServers("")
		wantTraceback(t, cat, smallQuery, "or getOrCreate() for a new one")
	})
}
