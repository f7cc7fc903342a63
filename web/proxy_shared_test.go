package web

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestProxy_GroupGetsNoEnvironmentOrDumps(t *testing.T) {
	h, _ := proxyTo(t, "8090")
	h.cfg.Gate = readerGate{who: api.Reader{Principal: "gina", Role: model.RoleSubmitter}}
	for want, paths := range map[int]string{
		http.StatusOK: `/ /jobs/job/?id=1 /SQL/execution/?id=0 /static/sql/spark-sql-viz.js /executors/ /history/a/SQL/
			/api/v1/applications /api/v1/applications/a/allexecutors /api/v1/applications/a/stages/0/0/taskTable`,
		http.StatusForbidden: `/environment/ /environment/json /executors/threadDump/ /executors/heapHistogram/
			/stages/taskThreadDump/ /stages/stage/kill/ /plugin/ /history/a/environment/ /history/a/1/environment/
			/static/%2e%2e/environment/ /static/x%2f..%2f..%2fenvironment/ /api/v1/applications/a/environment
			/api/v1/applications/a/logs /api/v1/applications/a/1/logs /api/v1/applications/a/executors/driver/threads
			/api/v1/applications/a/threads /api/v1/applications/a/sql/environment /api/v1/applications/a/streaming/logs
			/connect/ /connect/session/?id=1 /history/a/connect/ /history/a/1/connect/session/ /logs/
			/sqlserver/ /sqlserver/session/?id=1 /history/a/sqlserver/ /api/v1/applications/a/connect/operations`,
	} {
		for path := range strings.FieldsSeq(paths) {
			if w := request(h, http.MethodGet, "/proxy/a"+path, bearer("right")); w.Code != want {
				t.Errorf("%s: status %d, want %d: %s", path, w.Code, want, w.Body)
			}
		}
	}
	h.cfg.Gate = tokenGate{}
	if w := request(h, http.MethodGet, "/proxy/a/environment/", bearer("right")); w.Code != http.StatusOK {
		t.Errorf("the owner's environment: status %d, want 200", w.Code)
	}
}

func TestProxy_DeniedPageIsAuditedAndStartsNoServer(t *testing.T) {
	h, _ := proxyTo(t, "8090")
	h.cfg.Gate = readerGate{who: api.Reader{Principal: "gina", Role: model.RoleSubmitter}}
	var got model.AuditLine
	h.cfg.Audit = func(line model.AuditLine) { got = line }
	h.cfg.History = func(context.Context, api.Reader, model.JobID) (http.RoundTripper, error) {
		return nil, WaitingError("started")
	}
	w := request(h, http.MethodGet, "/proxy/a/environment/", bearer("right"))
	if w.Code != http.StatusForbidden || got.Principal != "gina" || got.Object != "a" || got.Outcome != model.AuditRefused {
		t.Errorf("got status %d and the audit line %+v, want an audited refusal", w.Code, got)
	}
}
