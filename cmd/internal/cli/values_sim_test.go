package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func TestSimValues_HaveTheSameSpellingsEverywhere(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		c.StartWorkerOn("w1", workerd.Config{Cores: 16, MemoryMiB: 16384})
		c.AwaitWorkers(1, 10*time.Second)

		s.run("settings", "set", "history_retention = 2 Weeks", "driver_share=50%", "spread_out_apps=No", "spark.executor.memory=1.5g")
		s.want("settings get -o CSV", 0, "history_retention,14d", "driver_share,0.5", "spread_out_apps,false", "spark.executor.memory,1536m")
		s.want("settings set history_retention=6M", cmdutil.ExitUsage, "could also mean minutes")
		s.want("settings set spark.network.timeout=long", cmdutil.ExitUsage, "must be a duration")
		s.want("queue set etl --weight 010 --max-memory 8Gi --preemptible=no", 0)
		s.want("operator audit", 0, "queue.etl.weight=10", "queue.etl.max_memory=8g", "queue.etl.preemptible=false")

		s.run("submit", "--masters", s.addr, "--name", "typed", "--cores", "08", "--memory", "1.5 GiB", "--max-runtime", "90min", "sleep", "60")
		s.want("job show typed --submission", 0, "8", "1536m", "1h30m")
		s.want("submit --private-dir --masters "+s.addr+" --name .. --schedule @daily true", cmdutil.ExitUsage, "would have no URL")
		today := time.Now().Format(time.DateOnly)
		s.want("job list --since "+today, 0, "typed")
		s.want("operator audit --since yesterday", 0, "history_retention=14d")
		if body := s.httpGet(m, "/v1/jobs?all=yes&since=90min"); !strings.Contains(body, "typed") {
			t.Errorf("/v1/jobs lacks the job:\n%s", body)
		}
		end := time.Now().AddDate(0, 0, 10).Format(time.DateOnly)
		s.want("operator token create --user ann --role Operator --expires "+today, cmdutil.ExitUsage, "must be in the future")
		s.want("operator token create --user ann --role Operator --expires "+end+"T12:00:00Z", 0)
		s.want("operator token list -o json", 0, end+"T12:00:0")

		s.run(slices.Concat([]string{"submit", "--masters", s.addr, "--", "gzip"}, slices.Repeat([]string{"events-2027-01-01-0001.csv"}, 5000))...)
	})
}
