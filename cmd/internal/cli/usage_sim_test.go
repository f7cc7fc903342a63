package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func TestSimUsage_SumsEndedAndRunningProcesses(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		c.StartWorkerOn("w1", workerd.Config{Cores: 8, MemoryMiB: 16384})
		c.AwaitWorkers(1, 10*time.Second)
		job, service := testcluster.Sleepers("job", 1), testcluster.Sleepers("service", 1)
		job.Kind, job.Completions, job.Command.Argv = model.KindBatch, 1, []string{"sleep", "36"}
		job.User, job.Profile = "ann", model.Profile{Cores: 2, MemoryMiB: 4096}
		service.User, service.Profile = "=1,2", model.Profile{Cores: 1, MemoryMiB: 1024}
		c.Submit(service)
		id := string(c.Submit(job))
		s.want("wait "+id, 0)

		date := func(daysAgo int) string { return time.Now().UTC().AddDate(0, 0, -daysAgo).Format(time.DateOnly) }
		s.want("usage", 0, "since "+date(30)+"T00:00:00Z", "ann    0.02        -         0.04       -            100%", "TOTAL  0.03")
		s.want("usage --by queue --since 1000d", 0, "since "+date(model.UsageRetentionDays-1), "default  0.03")
		s.want("usage --by job --user ann", 0, "Top 1 of 1 job by waste", "count as one core.\n\n", id)
		s.want("usage --by job -o csv", 0, "day,user,queue,job.id,job.name,job.state,", ",ann,default,"+id+",job,FINISHED,")
		s.want("usage --by job,day", cmdutil.ExitUsage, "group by job alone")
		s.want("usage --by user,day --since 1h -o csv", 0, ",core_hours.allocated,core_hours.unmeasured,", date(0)+`,"'=1,2",,,,,,,,,0.0`)
		for _, bad := range []string{"--by host", "--since 1/2/2027", "-o xml"} {
			s.want("usage "+bad, cmdutil.ExitUsage, "must be")
		}
		s.want("usage --since -1d", cmdutil.ExitUsage, "must not be in the future")
		s.want("usage --since "+date(2), 0, "since "+date(2)+"T00:00:00Z")
		if rows := runJSON[api.UsageView](s, "usage", "--by", "day,queue,user").Rows; len(rows) != 2 || rows[1].Queue != "default" {
			t.Errorf("got rows %+v, want two in the default queue", rows)
		}
		if body := s.httpGet(m, "/v1/usage?by=queue&since="+date(2)); !strings.Contains(body, `"default"`) || !strings.Contains(body, date(2)) {
			t.Errorf("/v1/usage lacks the queue or the date:\n%s", body)
		}
		if body := s.httpGet(m, "/v1/usage?by=job&user=ann"); !strings.Contains(body, id) || strings.Contains(body, "service") {
			t.Errorf("/v1/usage does not list just ann's job:\n%s", body)
		}

		s.want("job show -o wide "+id, 0, "peak size   1 executor, 2 cores, 4g")
		recs := runJSON[api.JobsResponse](s, "job", "list", "--state=finished", "--since=1d").Jobs
		if recs[0].Kind != model.KindBatch || recs[0].Footprint.PeakCores != 2 {
			t.Errorf("got history %+v, want a job with a peak of 2 cores", recs)
		}
	})
}
