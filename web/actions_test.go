package web

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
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

func (k *fakeActions) Call(r *http.Request, token string, send SendFunc) error {
	m := fakeMaster{fakeActions: k, token: token}
	master := rpc.MasterClient{ClusterService: m, AccessService: m, ScheduleService: m, SubmissionService: m, WebhookService: m}
	return send(r.Context(), master, rpc.CallInfo{RequestID: newRequestID})
}

// newRequestID is the request ID that fakeActions offers to each call.
const newRequestID = "new"

// fakeMaster serves the RPCs of one token. Those that the web UI does not use panic.
type fakeMaster struct {
	rpc.MasterClient
	*fakeActions
	token string
}

func (m fakeMaster) record(what any) error {
	m.calls = append(m.calls, fmt.Sprint(m.token, " ", what))
	return m.err
}

func (m fakeMaster) SubmitJob(_ context.Context, _ rpc.CallInfo, spec model.JobSpec) (api.SubmitJobResponse, error) {
	if spec.IsDriver() {
		m.driver = spec
		return api.SubmitJobResponse{Job: "driver-1", Warning: m.warning}, m.record("submit driver")
	}
	m.spec = spec
	return api.SubmitJobResponse{Job: someApp}, m.record("submit")
}

func (m fakeMaster) EndSessions(context.Context, rpc.CallInfo) error { return m.record("end sessions") }

func (m fakeMaster) KillJob(_ context.Context, _ rpc.CallInfo, id model.JobID, _ string) error {
	if model.IsDriver(id) {
		return m.record("driver " + id)
	}
	return m.record("app " + id)
}

func (m fakeMaster) Rerun(_ context.Context, call rpc.CallInfo, req api.RerunRequest) (api.RunResponse, error) {
	m.requestID = call.RequestID
	return api.RunResponse{ID: someApp}, m.record("rerun " + string(req.ID))
}

func (m fakeMaster) SetSchedule(_ context.Context, call rpc.CallInfo, req api.SetScheduleRequest) (api.SetScheduleResponse, error) {
	m.schedule, m.requestID = req, call.RequestID
	resp := api.SetScheduleResponse{Updated: true, Schedule: api.ScheduleView{Cron: req.Cron}, ActiveRuns: []model.JobID{someApp}}
	return resp, m.record("set schedule")
}

func (m fakeMaster) RunSchedule(_ context.Context, call rpc.CallInfo, req api.RunScheduleRequest) (api.RunResponse, error) {
	m.run, m.requestID = req, call.RequestID
	return api.RunResponse{ID: someApp}, m.record(fmt.Sprint("run ", req.Schedule) + req.For + req.From + req.To)
}

func (m fakeMaster) ChangeSchedule(_ context.Context, _ rpc.CallInfo, ref api.ScheduleRef, action model.ScheduleAction) error {
	return m.record(fmt.Sprint(action, " ", ref))
}

func (m fakeMaster) Webhooks(context.Context) (api.WebhooksView, error) {
	return api.WebhooksView{Version: api.ViewVersion, Webhooks: []api.WebhookView{{Name: "oncall"}}}, m.record("webhooks")
}

func (m fakeMaster) Secrets(_ context.Context, page api.Page) (api.SecretsResponse, error) {
	return m.secrets, m.record("secrets " + page.PageToken)
}

func (m fakeMaster) Tokens(context.Context) ([]api.TokenView, error) {
	return m.tokens, m.record("tokens")
}

func (m fakeMaster) DrainWorkers(_ context.Context, _ rpc.CallInfo, req api.DrainRequest) (api.DrainResponse, error) {
	return api.DrainResponse{}, m.record(fmt.Sprint("drain ", req.Workers.IDs, req.Workers.Hosts, " ", req.Terms.DeadlineMs))
}

func (m fakeMaster) UndrainWorkers(_ context.Context, _ rpc.CallInfo, workers api.WorkerChoice) (api.DrainResponse, error) {
	return api.DrainResponse{}, m.record(fmt.Sprint("undrain ", workers.IDs))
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
		{"workers", "POST", "/workers/kill/?host=a&host=b", cookie, 200, []string{"right drain [] [a b] 3600000"}},
		{"drain", "POST", "/workers/w/drain", cookie, 303, []string{"right drain [w] [] 3600000"}},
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
