package web

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// listRecorder notes the latest request for a list of jobs.
type listRecorder struct {
	*fakeSource
	asked *api.JobsRequest
}

func (s listRecorder) Jobs(who api.Reader, req api.JobsRequest) (api.JobsResponse, error) {
	*s.asked = req
	if err := req.Validate(); err != nil {
		return api.JobsResponse{}, err
	}
	return s.fakeSource.Jobs(who, req)
}

func TestAPI_JobsPassesItsFilters(t *testing.T) {
	s := listRecorder{newFake(), new(api.JobsRequest)}
	h := handlerOf(s.fakeSource, func(c *Config) { c.Source = s })
	for query, want := range map[string]api.JobsRequest{
		"":                          {},
		"all":                       {All: true},
		"all=false&state=Failed":    {State: model.JobFailed},
		"since=2d":                  {SinceMs: s.snap.Taken.Add(-48 * time.Hour).UnixMilli()},
		"user=ada&queue=q&name=etl": {User: "ada", Queue: "q", Name: "etl"},
		"page_size=2":               {Page: api.Page{PageSize: 2}},
	} {
		if get(t, h, "/v1/jobs?"+query); *s.asked != want {
			t.Errorf("%s: got %+v, want %+v", query, *s.asked, want)
		}
	}
	for _, query := range []string{"page=2", "sort=name", "page_size=many", "all=maybe", "since=2", "state=done"} {
		if code := request(h, http.MethodGet, "/v1/jobs?"+query).Code; code != http.StatusBadRequest {
			t.Errorf("%s: status %d, want 400", query, code)
		}
	}
}

func TestAPI_JobInClusterModeHasItsAttempts(t *testing.T) {
	var one JobDetail
	if err := json.Unmarshal([]byte(get(t, handlerOf(fakeWithDrivers()), "/v1/jobs/"+nightly)), &one); err != nil {
		t.Fatal(err)
	}
	if d := one.Job; d.Driver == nil || d.Attempt != 2 || len(d.Attempts) != 2 {
		t.Errorf("got %+v, want attempt 2 of 2", d)
	}
}
