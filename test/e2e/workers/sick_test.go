//go:build e2e

package workers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// One worker of three lacks a mount that two users' jobs need.
func TestSickWorker_IsSetAside(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 3, Cores: 4})
	sick := max(c.Workers[0].ID, c.Workers[1].ID, c.Workers[2].ID) // wins ties
	users := []*client.Client{c.NewUser(t, "ann"), c.NewUser(t, "bob")}
	spec := e2e.CommandSpec("job", 1, "sh", "-c", `[ "$HEARTH_WORKER_ID" != "$0" ] || cat /private/input`, sick)
	spec.Kind, spec.Completions = model.KindBatch, 1
	for _, together := range []int{1, testtier.Size(30, 300)} {
		c.Run(t, "worker", "undrain", sick).WantCode(t, 0)
		failed := 0
		for n := 0; n < 30; {
			var apps []model.JobID
			for ; len(apps) < together; n++ {
				r, err := users[n%2].SubmitJob(t.Context(), spec)
				if err != nil {
					t.Fatal(err)
				}
				apps = append(apps, r.Job)
			}
			for _, app := range apps {
				if c.AwaitEnded(t, app, e2e.SettleWithin).State != model.JobFinished {
					failed++
				}
			}
		}
		if t.Logf("%d at a time: %d failed", together, failed); failed == 0 || failed > 10 {
			t.Errorf("%d jobs failed, want 1 to 10", failed)
		}
		if together == 1 {
			wantShownAsSetAside(t, c, sick)
		}
	}
}

func wantShownAsSetAside(t *testing.T, c *e2e.Cluster, sick string) {
	t.Helper()
	waiting := c.Run(t, "submit", "--detach", "--service", "--executors", "3", "--cores", "4", "--", "sleep", "600").App(t)
	e2e.Eventually(t, e2e.SettleWithin, "the evidence is shown", func() string {
		for where, text := range map[string]string{
			"alarms": fmt.Sprint(c.Status(t).Alarms), "web UI": c.Masters[0].Page(t, "/workers/"+sick),
			"workers": c.Run(t, "worker", "list", "-o", "wide").Stdout, "why": c.Run(t, "why", "-o", "wide", string(waiting)).Stdout,
		} {
			if !strings.Contains(text, "set aside after quick failures of 2 users") || where != "web UI" && strings.Contains(text, "/private") {
				return where + ": " + text
			}
		}
		if !strings.Contains(c.Masters[0].Page(t, "/metrics"), `hearth_alarms{kind="WORKER_UNHEALTHY"} 1`) {
			return "no metric"
		}
		return ""
	})
	c.KillAll(t)
	c.AwaitIdle(t)
}
