package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimHistoryServer_LinksTerminatedAppsWithEventLog(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		c.StartWorkers(1)
		c.AwaitWorkers(1, 10*time.Second)
		driver := string(s.submitDriver(false, 1, 64, "sleep", "forever"))
		time.Sleep(5 * time.Second)
		register := func(eventLog string) string {
			return string(c.Submit(model.JobSpec{
				Name: fmt.Sprint("etl-", eventLog), Kind: model.KindSpark, Profile: model.Profile{MemoryMiB: 64},
				Driver: model.JobID(driver), Attempt: 1, DriverAddr: "driver:1",
				Spark: &model.SparkSpec{MainClass: "Main", Identity: "in " + eventLog, EventLogDir: eventLog},
			}))
		}
		logged, unlogged := register("file:/events"), register("")
		wantNoLink := func(when string, paths ...string) {
			t.Helper()
			for _, path := range paths {
				if strings.Contains(s.httpGet(m, path), "/history/") {
					t.Errorf("%s has a link %s", path, when)
				}
			}
		}
		link := "https://example.org/spark/history/" + logged + "/"
		pages := []string{"/jobs/" + logged, "/jobs/" + driver, "/jobs?state=all&name=etl"}
		wantLinks := func() {
			t.Helper()
			for _, line := range []string{"job show " + logged, "job show " + driver} {
				s.want(line, 0, "history ui  "+link)
				s.want(line+" -o json", 0, link)
			}
			s.want("job list --all --limit 0 -o json", 0, link)
			for _, path := range pages {
				if !strings.Contains(s.httpGet(m, path), `<a href="`+link+`">`) {
					t.Errorf("%s does not link to %s", path, link)
				}
			}
			for _, path := range []string{"/v1/jobs/" + logged, "/v1/jobs/" + driver} {
				if body := s.httpGet(m, path); !strings.Contains(body, link) {
					t.Errorf("%s lacks %s: %s", path, link, body)
				}
			}
			// Both applications are on the page of their job.
			if strings.Contains(s.httpGet(m, "/jobs/"+unlogged), "/history/"+unlogged) {
				t.Errorf("%s has a link without an event log", unlogged)
			}
		}

		s.want("settings set history_server_url=example.org:18080", cmdutil.ExitUsage, "http[s]://HOST")
		s.want("settings set history_server_url=https://example.org/spark/", 0)
		wantNoLink("while the application is active", pages...)
		s.want("kill "+driver, 0)
		s.want("wait "+driver, 130)
		wantLinks()
		if !testing.Short() { // eviction takes 400 submissions
			s.evictTerminated("")
			s.want("job show "+logged, 0, "evicted")
			wantLinks()
		}
		s.want("settings set history_server_url=", 0)
		wantNoLink("without a server", pages...)
	})
}
