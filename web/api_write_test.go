package web

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/driverstate"
)

func body(text string) func(*http.Request) {
	return func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader(text)) }
}

func TestSubmit_AllFields(t *testing.T) {
	k := &fakeActions{}
	w := request(handlerOf(newFake(), func(c *Config) { c.Actions = k }), http.MethodPost, "/v1/jobs", body(`{
		"command": ["sh", "run.sh"], "name": "n", "completions": 9, "executors": 4, "retries": 0, "cores": 2, "memory": "1g",
		"resources": {"gpu": 1}, "max_cores": 6, "min_executors": 2, "env": {"B": "2", "A": "1"}, "chdir": "/data",
		"files": {"run.sh": "date"}, "queue": "q", "require": {"a": "b"}, "prefer": {"c": "d"}, "max_runtime": "1m",
		"kill_grace": "30s", "disconnect": "singleton", "enforce_memory": true, "replace": true, "notify": "oncall"}`))
	wants(t, w.Body.String(), `"id": "`+someApp)
	want := model.JobSpec{
		Name: "n", Named: true, User: "http", Kind: model.KindBatch, Completions: 9, Executors: 4, CoresMax: 6, MinExecutors: 2,
		Profile: model.Profile{Cores: 2, MemoryMiB: 1024, Resources: map[string]int{"gpu": 1}},
		Queue:   "q", Prefer: map[string]string{"c": "d"}, AtMostOnce: true,
		ProcessSpec: model.ProcessSpec{
			Command: model.Command{Argv: []string{"sh", "run.sh"}, Env: []string{"A=1", "B=2"}, Dir: "/data"},
			Files:   []model.File{{Name: "run.sh", Mode: 0o644, Data: []byte("date")}},
			Require: map[string]string{"a": "b"}, MaxRuntimeMs: 60_000, Disconnect: model.DisconnectSingleton,
			KillGraceMs: 30_000, EnforceMemory: true, Replace: true, Notify: "oncall",
		},
	}
	if diff := cmp.Diff(want, k.spec); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestWrites_RejectedRequests(t *testing.T) {
	with := func(fields string) func(*http.Request) { return body(`{"command": ["true"], ` + fields + `}`) }
	const kill = "/v1/jobs/" + someApp + "/kill"
	scheduled := func(job string) func(*http.Request) { return body(`{"cron": "@daily", ` + job + `}`) }
	for _, tc := range []struct {
		path   string
		change func(*http.Request)
		code   int
		text   string
	}{
		{"/v1/jobs", body(`{"command": "ls -l"}`), 400, "must be a JSON object such as"},
		{"/v1/jobs", body("\ufeff{\r\n\"command\": [\"ls\"], \"cores\": 0}"), 400, "cores 0: must be at least 1"},
		{"/v1/jobs", with("\n\"name\": \"M\xe4rz\""), 400, "line 2 is not valid UTF-8"},
		{"/v1/jobs", with(`"core": 2`), 400, `unknown field "core"`},
		{"/v1/jobs", with(`"cores": 0`), 400, "cores 0: must be at least 1"},
		{"/v1/jobs", with(`"cores": 2, "max_cores": 1`), 400, "max_cores 1: must be at least cores"},
		{"/v1/jobs", with(`"min_executors": 2`), 400, "must not exceed executors"},
		{"/v1/jobs", with(`"memory": "lots"`), 400, `memory "lots": unknown unit`},
		{"/v1/jobs", with(`"max_runtime": "5"`), 400, `max_runtime "5": must be a duration`},
		{"/v1/jobs", with(`"service": true, "completions": 1`), 400, "completions: does not apply to a service"},
		{"/v1/jobs", with(`"supervise": true`), 400, "supervise: requires deploy_mode cluster"},
		{"/v1/jobs", with(`"service": true, "retries": -1`), 400, "retries -1: must be between 0 and"},
		{"/v1/jobs", with(`"service": true, "retries": 64`), 400, "retries 64: must be between 0 and 63"},
		{"/v1/jobs", with(`"max_failures": 2`), 400, `unknown field "max_failures"`},
		{"/v1/jobs", with(`"deploy_mode": "local"`), 400, "must be client or cluster"},
		{"/v1/jobs", body(`{"spark": {"resource": "a"}, "deploy_mode": "client"}`), 400, "omit deploy_mode"},
		{"/v1/jobs", body(`{"spark": {"resource": "a"}, "executors": 2}`), 400, "executors: does not apply to a job in cluster mode"},
		{"/v1/jobs", with(`"env": {"A=B": ""}`), 400, "env: a name"},
		{"/v1/jobs", with(`"files": {"../x": ""}`), 400, "../x"},
		{"/v1/jobs", with(`"name": "` + strings.Repeat("x", maxSubmitBytes) + `"`), 413, "exceeds"},
		{"/v1/jobs?cores=2", with(`"name": "n"`), 400, "no query parameters"},
		{"/v1/jobs", bearer("wrong"), 401, "not known"},
		{"/v1/jobs", header("Origin", "http://example.com"), 403, "browsers"}, // same origin
		{kill, header("Sec-Fetch-Site", "cross-site"), 403, "browsers"},
		{kill, body(`{"force": true}`), 400, "no body"},
		{"/v1/jobs", with(`"kill_grace": "1h"`), 400, "kill_grace: "},
		{"/v1/jobs", with(`"env": {"HEARTH_APP_ID": ""}`), 400, "Hearth sets this variable"},
		{"/v1/jobs", body("{}"), 400, "either command or spark"},
		{"/v1/jobs", with(`"spark": {}`), 400, "either command or spark"},
		{"/v1/jobs", with(`"deploy_mode": "cluster", "service": true`), 400, "service: does not apply to a job in cluster mode"},
		{"/v1/jobs", with(`"deploy_mode": "cluster", "cores": 0`), 400, "cores 0: must be at least 1"},
		{"/v1/jobs", body(`{"spark": {"resource": "a"}, "env": {"HEARTH_MASTERS": ""}}`), 400, "Hearth sets this variable"},
		{"/v1/jobs", body(`{"spark": {"resource": "a", "conf": {"b": ""}}}`), 400, "must start with spark."},
		{"/v1/jobs", body(`{"spark": {"resource": "a"}}`), 400, "no master has an open Spark port"},
		{"/v1/jobs/none/kill", body("{}"), 400, "no body"},
		{"/v1/jobs/none/kill", body(""), 404, "none"},
		{"/v1/jobs", with(`"replace": true`), 400, "replace needs name"},
		{"/v1/jobs", with(`"deploy_mode": "cluster", "replace": true`), 400, "replace needs name"},
		{"/v1/jobs", body(`{"spark": {"resource": "a"}, "replace": true}`), 400, "replace needs name"},
		{"/v1/jobs/" + someApp + "/rerun", body(`{"env": {}}`), 400, `unknown field "env"`},
		{"/v1/jobs/" + someApp + "/rerun", body(`{"id": "other"}`), 400, "belongs in the path"},
		{"/v1/jobs/" + someApp + "/rerun", header("Origin", "http://example.com"), 403, "browsers"},
		{"/v1/schedules", body(`{"cron": "@daily"}`), 400, "job: must be set"},
		{"/v1/schedules", body(`{"job": {}}`), 400, "cron: must not be empty"},
		{"/v1/schedules", scheduled(`"command": ["true"]`), 400, `such as {"cron"`},
		{"/v1/schedules", scheduled(`"job": {"command": ["true"]}`), 400, "set name"},
		{"/v1/schedules", scheduled(`"job": {"deploy_mode": "cluster", "command": ["true"]}`), 400, "set name"},
		{"/v1/schedules", scheduled(`"job": {"name": "n", "command": ["true"], "cores": 0}`), 400, "cores 0"},
		{"/v1/schedules", scheduled(`"job": {"name": "n", "request_id": "r"}`), 400, "next to cron"},
		{"/v1/schedules", header("Origin", "http://example.com"), 403, "browsers"},
		{"/v1/schedules/ada/n/run", body(`{"user": "bob"}`), 400, "belong in the path"},
		{"/v1/schedules/ada/n/pause", body("{}"), 400, "a pause request takes no body"},
		{"/v1/schedules/ada/n/delete", header("Sec-Fetch-Site", "same-origin"), 403, "browsers"},
	} {
		k := &fakeActions{}
		h := handlerOf(newFake(), func(c *Config) { c.Gate, c.Actions = tokenGate{}, k })
		w := request(h, http.MethodPost, tc.path, bearer("right"), tc.change)
		var got api.ErrorView
		wantCode := map[int]api.ErrorCode{400: "invalid", 401: "unauthenticated", 403: "rejected", 404: "not_found", 413: "too_large"}[tc.code]
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || got.Error.Code != wantCode {
			t.Errorf("got %s (%v), want the code %s", w.Body, err, wantCode)
		}
		if w.Code != tc.code || !strings.Contains(got.Error.Message, tc.text) || k.calls != nil {
			t.Errorf("got %d %q and calls %v; want %d %q and none", w.Code, w.Body, k.calls, tc.code, tc.text)
		}
	}
}

func TestSubmit_DriverTakesChdirAsInTheCLI(t *testing.T) {
	spec, _, err := specOf(&apiv1.SubmitRequest{Command: []string{"true"}, DeployMode: "cluster", Chdir: "/srv"}, api.ClusterView{}, nil)
	if err != nil || spec.Command.Dir != "/srv" {
		t.Errorf("got %q, %v; want /srv", spec.Command.Dir, err)
	}
}

func TestSubmit_RetriesHaveOneMeaning(t *testing.T) {
	type limits struct {
		retries, maxFailures int
		supervise            bool
	}
	cluster, command := api.ClusterView{Masters: []api.MasterView{{SparkAddr: "m1:7077"}}}, []string{"true"}
	for in, want := range map[*apiv1.SubmitRequest]limits{
		{Command: command}:                                         {retries: 2},
		{Command: command, Service: true}:                          {maxFailures: 3},
		{Command: command, DeployMode: "cluster"}:                  {maxFailures: 3},
		{Spark: &apiv1.SparkApplication{Resource: "file:/etl.py"}}: {maxFailures: 3},
	} {
		in.Retries, in.MaxRuntime = new(int32(2)), "2d"
		spec, _, err := specOf(in, cluster, nil)
		if got := (limits{spec.Retries, spec.MaxFailures, spec.Supervise}); err != nil || got != want || spec.MaxRuntimeMs != 2*model.Day.Milliseconds() {
			t.Errorf("%v: got %+v for %d ms and %v, want %+v for two days", in, got, spec.MaxRuntimeMs, err, want)
		}
	}
}

func TestAPI_SlowBodyHoldsNoSlot(t *testing.T) {
	h := handlerOf(newFake())
	body, client := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		request(h, http.MethodPost, "/v1/jobs", func(r *http.Request) { r.Body = body })
	}()
	if _, err := client.Write([]byte("{")); err != nil { // returns once the handler is reading
		t.Fatal(err)
	}
	if n := h.actions.Held(limit.Operator); n != 0 {
		t.Errorf("%d slots are taken", n)
	}
	_ = client.Close()
	<-done
}

func TestRequestID_CoversUserAndRequest(t *testing.T) {
	id := func(user, key, program string) string {
		return requestID(api.Reader{Principal: user}, "token", &apiv1.SubmitRequest{RequestId: key, Command: []string{program}})
	}
	first := id("ann", "k", "a")
	for other, same := range map[string]bool{id("ann", "k", "a"): true, id("bob", "k", "a"): false, id("ann", "l", "a"): false, id("ann", "k", "b"): false} {
		if (other == first) != same {
			t.Errorf("%s and %s: want equal = %t", first, other, same)
		}
	}
	if requestID(api.Reader{Principal: "ann"}, "guess", &apiv1.SubmitRequest{RequestId: "k", Command: []string{"a"}}) == first {
		t.Error("the ID can be computed without the token")
	}
	if got := id("ann", "", "a"); got != "" {
		t.Errorf("without request_id: got %q, want none", got)
	}
}

func TestAPI_StandbyCatchesUpBeforeNotFound(t *testing.T) {
	const fresh, driver = "app-20261130120000-0009", "driver-20261130120000-0009"
	for _, target := range []string{
		"GET /v1/jobs/" + fresh, "POST /v1/jobs/" + fresh + "/kill", "GET /v1/jobs/" + driver, "POST /v1/jobs/" + driver + "/kill",
	} {
		s := newFake()
		s.behindDrivers = []api.JobView{fakeDriver(9, "fresh", driverstate.Submitted, 0, "", "")}
		s.behind = []api.JobView{fakeApp(9, "fresh", model.JobWaiting, "", "")}
		method, path, _ := strings.Cut(target, " ")
		if w := request(handlerOf(s), method, path); w.Code != http.StatusOK {
			t.Errorf("%s: status %d, want 200", target, w.Code)
		}
	}
}
