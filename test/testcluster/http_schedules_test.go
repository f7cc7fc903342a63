//go:build linux

package testcluster_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/test/testcluster"
)

func jobIDOf(t *testing.T, response string) string {
	t.Helper()
	var ref apiv1.JobRef
	if err := json.Unmarshal([]byte(response), &ref); err != nil {
		t.Fatal(err)
	}
	return ref.GetId()
}

// The cluster has no workers, so each run waits until it is killed.
func TestSimHTTP_SchedulesAndReruns(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		standbys := c.Masters(c.Settled(20 * time.Second))
		ann, bob := submitterToken(t, c.Client(), "ann"), submitterToken(t, c.Client(), "bob")
		calls := 0
		call := func(token, target, body string, status int, texts ...string) string {
			t.Helper()
			calls++
			got := callAPI(t, c, standbys[calls/2%2], token, target, body, status)
			for _, text := range texts {
				if !strings.Contains(got, text) {
					t.Errorf("%s: got %s, want %q in it", target, got, text)
				}
			}
			time.Sleep(time.Second) // for the other standby
			return got
		}
		const once = `{"request_id": "once"}`
		for _, tc := range []struct{ mode, token, user string }{{"client", ann, "ann"}, {"cluster", ann, "ann"}, {"client", "", "http"}} {
			name := "etl/" + tc.mode
			page, own := api.ScheduleRef{User: tc.user, Name: name}.Path(), "/v1"+api.ScheduleRef{Name: name}.Path()
			job := `"job": {"deploy_mode": "` + tc.mode + `", "name": "` + name + `", "command": ["load", "--private"]}}`
			call(tc.token, "POST /v1/schedules", `{"cron": "0 25 * * *", `+job, http.StatusBadRequest)
			call(tc.token, "POST /v1/schedules", `{"cron": "@yearly", `+job, http.StatusOK, `"updated": false`)
			call(tc.token, "POST /v1/schedules", `{"cron": "@monthly", `+job, http.StatusOK, `"updated": true`)
			call(tc.token, "GET "+own+"/submission", "", http.StatusOK, "--private")
			call(tc.token, "POST "+own+"/pause", "", http.StatusOK)
			call(tc.token, "GET "+own, "", http.StatusOK, `"paused": true`)
			call(tc.token, "POST "+own+"/resume", "", http.StatusOK)

			run := jobIDOf(t, call(tc.token, "POST "+own+"/run", once, http.StatusOK))
			call(tc.token, "POST "+own+"/run", once, http.StatusOK, run)
			call(tc.token, "POST "+own+"/run", "", http.StatusConflict)
			call(tc.token, "POST /v1/jobs/"+run+"/kill", "", http.StatusOK)
			call(tc.token, "GET /jobs/"+run, "", http.StatusOK, `href="`+page+`"`, "/rerun", "--private")
			call(tc.token, "GET "+page, "", http.StatusOK, `href="/jobs/`+run+`"`, "killed by", "--private")

			for _, target := range []string{
				"POST /v1" + page + "/run", "POST /v1" + page + "/delete", "POST /v1/jobs/" + run + "/rerun",
				"GET /v1" + page + "/submission", "GET /v1/jobs/" + run + "/submission",
			} {
				call(bob, target, "", http.StatusForbidden)
			}
			for _, path := range []string{"/schedules", page, "/jobs/" + run, "/v1/schedules", "/v1" + page} {
				if got := call(bob, "GET "+path, "", http.StatusOK, name); strings.Contains(got, "killed by") || strings.Contains(got, "--private") {
					t.Errorf("%s shows bob a reason or the submission: %s", path, got)
				}
			}

			byName := "POST /v1/jobs/etl%2F" + tc.mode + "/rerun"
			again := jobIDOf(t, call(tc.token, byName, once, http.StatusOK))
			call(tc.token, byName, once, http.StatusOK, again)
			call(tc.token, "GET /v1/jobs/"+again, "", http.StatusOK, `"user": "`+tc.user+`"`, `"terminal": false`)
			call(tc.token, "POST "+own+"/delete", "", http.StatusOK)
			call(tc.token, "GET "+own, "", http.StatusNotFound)
		}

		if err := c.Client().SetWebhook(t.Context(), "oncall", "https://chat.example.org/hooks/private"); err != nil {
			t.Fatal(err)
		}
		if got := call(bob, "GET /v1/webhooks", "", http.StatusOK, "oncall"); strings.Contains(got, "example.org") {
			t.Errorf("a submitter got a part of the URL: %s", got)
		}
	})
}

func TestSimHTTP_SecretsAndUsersNeedTheRolesOfTheirRPCs(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		standby := c.Masters(c.Settled(20 * time.Second))[0]
		bob := submitterToken(t, c.Client(), "bob")
		if page := callAPI(t, c, standby, bob, "GET /secrets", "", http.StatusOK); !strings.Contains(page, "Your secrets") {
			t.Errorf("bob got %s, want his own secrets", page)
		}
		callAPI(t, c, standby, bob, "GET /users", "", http.StatusForbidden)
		// Without a token, a client of this cluster is an operator.
		if page := callAPI(t, c, standby, "", "GET /users", "", http.StatusOK); !strings.Contains(page, "<strong>bob") {
			t.Errorf("an operator got %s, want a row for bob", page)
		}
	})
}
