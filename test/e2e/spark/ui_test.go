//go:build e2e && spark

package spark

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// browse returns the body of a page that must load, after redirects.
func browse(t testing.TB, method, url string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: e2e.SparkWithin}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: status %d, %v: %s", method, url, resp.StatusCode, err, e2e.Clip(string(body)))
	}
	return string(body)
}

func browseJSON(t testing.TB, url string, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(browse(t, http.MethodGet, url)), into); err != nil {
		t.Fatalf("%s: %v", url, err)
	}
}

// detailLink returns the only link that Datadog's Spark check would follow.
func detailLink(t testing.TB, master *e2e.Node, app model.JobID) string {
	t.Helper()
	page := browse(t, http.MethodGet, fmt.Sprintf("http://%s/app/?appId=%s", master.HTTP, app))
	links := regexp.MustCompile(`<a href="([^"]+)">Application Detail UI</a>`).FindAllStringSubmatch(page, -1)
	if len(links) != 1 {
		t.Fatalf("got the links %q, want one", links)
	}
	return links[0][1]
}

func TestSparkUI_LinksProxyAndKill(t *testing.T) {
	forEachSpark(t, func(t *testing.T, s e2e.SparkInstall) {
		c := e2e.NewSparkCluster(t, e2e.Size{Workers: 1}, s)
		standby := c.RestartWith(t, c.Standbys(t)[0], e2e.Key("spark.reverse_proxy", "true"))
		base := "http://" + standby.HTTP
		d := s.StartDriver(t, e2e.SparkURL(c.Masters...), e2e.SparkConf{"spark.ui.enabled": "true", "spark.ui.port": "0"}, "--name", "watched")
		d.AwaitExecutors(t, 1)

		var master struct {
			URL        string
			ActiveApps []struct{ ID, Name string }
		}
		browseJSON(t, base+"/json/", &master)
		if got, want := fmt.Sprint(master), fmt.Sprintf("{%s [{%s watched}]}", e2e.SparkURL(standby), d.App); got != want {
			t.Errorf("/json/: got %s, want %s", got, want)
		}
		d.Want(t, "sc.uiWebUrl", fmt.Sprintf("%q", detailLink(t, c.Leader(t), d.App)))

		// The root redirects to /jobs/, whose links must stay below the proxy's path.
		proxy := detailLink(t, standby, d.App)
		if page := browse(t, http.MethodGet, base+proxy); !strings.Contains(page, `href="`+proxy+`executors/"`) {
			t.Errorf("the proxied page does not link to %sexecutors/:\n%s", proxy, e2e.Clip(page))
		}
		var logs map[string]string
		e2e.Eventually(t, e2e.SparkWithin, "Spark's REST API lists the executor's logs", func() string {
			var executors []struct{ ExecutorLogs map[string]string }
			browseJSON(t, fmt.Sprintf("%s%sapi/v1/applications/%s/executors", base, proxy, d.App), &executors)
			for _, e := range executors {
				if logs = e.ExecutorLogs; len(logs) > 0 {
					return ""
				}
			}
			return fmt.Sprint(executors)
		})
		if !strings.HasPrefix(logs["stdout"], base+"/logs/") {
			t.Errorf("the link %s would not outlive the worker", logs["stdout"])
		}
		browse(t, http.MethodGet, logs["stdout"])
		if page := browse(t, http.MethodGet, logs["stderr"]); !strings.Contains(page, "CoarseGrainedExecutorBackend") {
			t.Errorf("%s does not show the executor's log:\n%s", logs["stderr"], e2e.Clip(page))
		}

		browse(t, http.MethodPost, fmt.Sprintf("%s/app/kill/?id=%s&terminate=true", base, d.App))
		d.AwaitLog(t, "Master removed our application: .*KILLED")
		if v := c.AwaitEnded(t, d.App, e2e.SparkWithin); v.State != model.JobKilled {
			t.Errorf("%s is %s (%s), want KILLED", d.App, v.State, v.Reason)
		}
	})
}
