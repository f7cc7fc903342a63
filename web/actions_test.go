package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

const (
	someApp    = "app-20261130120000-0001"
	someDriver = "driver-20261130120000-0001"
)

// fakeActions records its calls and returns err.
type fakeActions struct {
	warning string // of a submitted driver
	calls   []string
	err     error
	spec    model.JobSpec // of the last submission
	driver  model.JobSpec

	secrets api.SecretsResponse
	tokens  []api.TokenView

	schedule  api.SetScheduleRequest
	run       api.RunScheduleRequest
	requestID string // of the last schedule, run or rerun
}

func (k *fakeActions) record(token string, what any) error {
	k.calls = append(k.calls, fmt.Sprint(token, " ", what))
	return k.err
}

func (k *fakeActions) Submit(_ *http.Request, token, _ string, spec model.JobSpec) (api.SubmitJobResponse, error) {
	if spec.IsDriver() {
		k.driver = spec
		return api.SubmitJobResponse{Job: "driver-1", Warning: k.warning}, k.record(token, "submit driver")
	}
	k.spec = spec
	return api.SubmitJobResponse{Job: someApp}, k.record(token, "submit")
}

func (k *fakeActions) EndSessions(_ *http.Request, token string) error {
	return k.record(token, "end sessions")
}

func (k *fakeActions) KillJob(_ *http.Request, token string, id model.JobID) error {
	if model.IsDriver(id) {
		return k.record(token, "driver "+id)
	}
	return k.record(token, "app "+id)
}

func (k *fakeActions) Rerun(_ *http.Request, token, requestID string, req api.RerunRequest) (model.JobID, error) {
	k.requestID = requestID
	return someApp, k.record(token, "rerun "+string(req.ID))
}

func (k *fakeActions) SetSchedule(_ *http.Request, token, requestID string, req api.SetScheduleRequest) (api.SetScheduleResponse, error) {
	k.schedule, k.requestID = req, requestID
	resp := api.SetScheduleResponse{Updated: true, Schedule: api.ScheduleView{Cron: req.Cron}, ActiveRuns: []model.JobID{someApp}}
	return resp, k.record(token, "set schedule")
}

func (k *fakeActions) RunSchedule(_ *http.Request, token, requestID string, req api.RunScheduleRequest) (api.RunResponse, error) {
	k.run, k.requestID = req, requestID
	return api.RunResponse{ID: someApp}, k.record(token, fmt.Sprint("run ", req.Schedule)+req.For+req.From+req.To)
}

func (k *fakeActions) ChangeSchedule(_ *http.Request, token string, ref api.ScheduleRef, action model.ScheduleAction) error {
	return k.record(token, fmt.Sprint(action, " ", ref))
}

func (k *fakeActions) Webhooks(_ *http.Request, token string) (api.WebhooksView, error) {
	return api.WebhooksView{Version: api.ViewVersion, Webhooks: []api.WebhookView{{Name: "oncall"}}}, k.record(token, "webhooks")
}

func (k *fakeActions) Secrets(_ *http.Request, token string, page api.Page) (api.SecretsResponse, error) {
	return k.secrets, k.record(token, "secrets "+page.PageToken)
}

func (k *fakeActions) Tokens(_ *http.Request, token string) ([]api.TokenView, error) {
	return k.tokens, k.record(token, "tokens")
}

func (k *fakeActions) Drain(_ *http.Request, token string, workers api.WorkerChoice) error {
	return k.record(token, fmt.Sprint("drain ", workers.IDs, workers.Hosts))
}

func (k *fakeActions) Undrain(_ *http.Request, token string, workers api.WorkerChoice) error {
	return k.record(token, fmt.Sprint("undrain ", workers.IDs))
}

func header(name, value string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set(name, value) }
}

func TestActions_Requests(t *testing.T) {
	cookie := session(logIn(t))
	const killApp = "/app/kill/?terminate=true&id=" + someApp
	for _, tc := range []struct {
		name, method, target string
		change               func(*http.Request)
		code                 int
		calls                []string
	}{
		{"application", "POST", killApp, header("Origin", "http://example.com"), 303, []string{"right app " + someApp}},
		{"driver", "POST", "/driver/kill?terminate=true&id=" + someDriver, cookie, 303, []string{"right driver " + someDriver}},
		{"unknown job", "POST", "/driver/kill?terminate=true&id=d", cookie, 404, nil},
		{"workers", "POST", "/workers/kill/?host=a&host=b", cookie, 200, []string{"right drain [] [a b]"}},
		{"drain", "POST", "/workers/w/drain", cookie, 303, []string{"right drain [w] []"}},
		{"undrain", "POST", "/workers/w/undrain", cookie, 303, []string{"right undrain [w]"}},
		{"drain from another site", "POST", "/workers/w/drain", header("Sec-Fetch-Site", "cross-site"), 403, nil},
		{"rerun", "POST", "/jobs/" + someDriver + "/rerun", cookie, 303, []string{"right rerun " + someDriver}},
		{"rerun from another site", "POST", "/jobs/" + someApp + "/rerun", header("Sec-Fetch-Site", "cross-site"), 403, nil},
		{"run", "POST", "/schedules/ada/a%2Fb/run", cookie, 303, []string{"right run {ada a/b}"}},
		{"run from the proxy port", "POST", "/schedules/ada/n/run", header("Sec-Fetch-Site", "same-site"), 403, nil},
		{"run with a wrong token", "POST", "/schedules/ada/n/run", bearer("wrong"), 401, nil},
		{"pause", "POST", "/schedules/ada/n/pause", cookie, 303, []string{"right pause {ada n}"}},
		{"resume", "POST", "/schedules/ada/n/resume", cookie, 303, []string{"right resume {ada n}"}},
		{"delete", "POST", "/schedules/ada/n/delete", cookie, 303, []string{"right delete {ada n}"}},
		{"delete by GET", "GET", "/schedules/ada/n/delete", cookie, 405, nil},
		{"no host", "POST", "/workers/kill/", cookie, 400, nil},
		{"no terminate", "POST", "/app/kill/?id=a", cookie, 400, nil},
		{"GET", "GET", killApp, cookie, 405, nil},
		{"wrong token", "POST", killApp, bearer("wrong"), 401, nil},
		{"other site", "POST", killApp, header("Sec-Fetch-Site", "cross-site"), 403, nil},
		{"proxy port", "POST", killApp, header("Sec-Fetch-Site", "same-site"), 403, nil},
		{"proxy port over HTTP", "POST", killApp, header("Origin", "http://example.com:8090"), 403, nil},
	} {
		k := &fakeActions{}
		h := handlerOf(newFake(), func(c *Config) { c.Gate, c.Actions = tokenGate{}, k })
		w := request(h, tc.method, tc.target, cookie, tc.change)
		if diff := cmp.Diff(tc.calls, k.calls); diff != "" || w.Code != tc.code {
			t.Errorf("%s: status %d, want %d; calls (-want +got):\n%s", tc.name, w.Code, tc.code, diff)
		}
	}
}

func TestKill_ButtonsOnlyWhereAllowed(t *testing.T) {
	k := &fakeActions{}
	h := handlerOf(newFake(), func(c *Config) { c.Actions = k })
	wants(t, get(t, h, "/jobs/"+someApp), `action="/app/kill/"`, `name="id" value="`+someApp)
	wants(t, get(t, h, "/jobs/"+someDriver), `action="/driver/kill/"`, `name="id" value="`+someDriver)
	noButton := func(pages ...string) {
		for _, page := range pages {
			if strings.Contains(get(t, h, page), "/kill/") {
				t.Errorf("%s has a kill button", page)
			}
		}
	}
	noButton("/jobs/app-20261130120000-0000", "/jobs/driver-20261130120000-0000") // terminated
	k.err, h.cfg.Gate = model.ErrRejected, readerGate{who: api.Reader{Principal: "bob", Role: model.RoleSubmitter}}
	noButton("/jobs/"+someApp, "/jobs/"+someDriver)
	if w := request(h, http.MethodPost, "/app/kill/?terminate=true&id="+someApp); w.Code != http.StatusForbidden {
		t.Errorf("rejected kill: status %d, want 403", w.Code)
	}
}

func TestDrain_ButtonsOnlyForOperators(t *testing.T) {
	const worker = "/workers/worker-1111111111"
	s := newFake()
	wants(t, get(t, handlerOf(s), worker), `action="`+worker+`/drain"`)
	s.snap.Cluster.Workers[0].Drain = &api.DrainView{}
	wants(t, get(t, handlerOf(s), worker), `action="`+worker+`/undrain"`)
	if page := request(guarded(), http.MethodGet, worker, bearer("right")).Body.String(); strings.Contains(page, `drain"`) {
		t.Error("a viewer has a drain button")
	}
}
