package web

import (
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/test/support/openapitest"
)

// The handlers are written by hand, so this checks them against the generated document.
func TestOpenAPI_MatchesHandlers(t *testing.T) {
	views := map[string]any{
		"ListResponse": api.JobsResponse{}, "StatusResponse": JobDetail{}, "Explanation": api.Why{}, "Submission": api.SubmissionView{},
		"ListSchedulesResponse": api.SchedulesView{}, "ScheduleStatusResponse": ScheduleDetail{}, "SetScheduleResponse": api.SetScheduleResponse{},
		"ListWebhooksResponse": api.WebhooksView{}, "ListWorkersResponse": WorkersView{},
		"JobRef": apiv1.JobRef{}, "RunScheduleResponse": api.RunResponse{}, "ChangeScheduleResponse": apiv1.ChangeScheduleResponse{},
	}
	s := scheduleFake()
	s.waiting = []api.Why{fakeWhy(nightly, "nightly", true)}
	s.submission = &model.JobSpec{}
	h, doc := handlerOf(s), openapitest.Load(t)
	if get(t, h, "/v1/openapi.json") != apiv1.OpenAPI {
		t.Error("/v1/openapi.json is not the generated document")
	}
	doc.Check(t, "ErrorResponse", api.ErrorView{})
	arguments := strings.NewReplacer("{id}", nightly, "{user}", "ada", "{name}", "calm")
	for route, message := range doc.Responses() {
		method, path, _ := strings.Cut(route, " ")
		r, _ := http.NewRequest(method, path, nil)
		if _, pattern := h.mux.Handler(r); pattern != route {
			t.Errorf("%s is served by %q", route, pattern)
		}
		if message == "" { // a log
			continue
		}
		// A response omits empty fields, so check its type, and then that the handler writes that type.
		doc.Check(t, message, views[message])
		if method != http.MethodGet {
			continue
		}
		decoder := json.NewDecoder(strings.NewReader(get(t, h, arguments.Replace(path))))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(reflect.New(reflect.TypeOf(views[message])).Interface()); err != nil {
			t.Errorf("%s does not return a %T: %v", route, views[message], err)
		}
	}
}
