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
	calls  []string
	err    error
	spec   model.AppSpec // of the last submission
	driver model.DriverSpec
}

func (k *fakeActions) record(token string, what any) error {
	k.calls = append(k.calls, fmt.Sprint(token, " ", what))
	return k.err
}

func (k *fakeActions) Submit(_ *http.Request, token, _ string, spec model.AppSpec) (model.AppID, error) {
	k.spec = spec
	return someApp, k.record(token, "submit")
}

func (k *fakeActions) SubmitDriver(_ *http.Request, token, _ string, spec model.DriverSpec) (model.DriverID, error) {
	k.driver = spec
	return "driver-1", k.record(token, "submit driver")
}

func (k *fakeActions) KillApp(_ *http.Request, token string, id model.AppID) error {
	return k.record(token, "app "+id)
}

func (k *fakeActions) KillDriver(_ *http.Request, token string, id model.DriverID) error {
	return k.record(token, "driver "+id)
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
	wants(t, get(t, h, "/apps/"+someApp), `action="/app/kill/"`, `name="id" value="`+someApp)
	wants(t, get(t, h, "/apps/"+someDriver), `action="/driver/kill/"`, `name="id" value="`+someDriver)
	noButton := func(pages ...string) {
		for _, page := range pages {
			if strings.Contains(get(t, h, page), "/kill/") {
				t.Errorf("%s has a kill button", page)
			}
		}
	}
	noButton("/apps/app-20261130120000-0000", "/apps/driver-20261130120000-0000") // terminated
	k.err, h.cfg.Gate = model.ErrRejected, readerGate{who: api.Reader{Principal: "bob", Role: model.RoleSubmitter}}
	noButton("/apps/"+someApp, "/apps/"+someDriver)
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
