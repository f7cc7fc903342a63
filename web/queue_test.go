package web

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/hearthd/hearth/api"
)

func waitingFake() *fakeSource {
	s := newFake()
	s.waiting = []api.Why{
		fakeWhy("app-20261130120000-0002", "waiting for memory", true),
		fakeWhy("app-20261130120000-0003", "<b>hostile</b>", false),
	}
	s.waiting[1].Reasons[0].Code = api.WhyBusy
	return s
}

func TestAppPage_WaitReason(t *testing.T) {
	t.Parallel()
	wants(t, get(t, handlerOf(waitingFake()), "/jobs/app-20261130120000-0002"), "Waiting for 1 min 15 s", "cannot start", "waiting will not help", "NEVER_FITS")
}

func TestAPI_Why(t *testing.T) {
	t.Parallel()
	h := handlerOf(waitingFake())
	var one api.Why
	if err := json.Unmarshal([]byte(get(t, h, "/v1/jobs/app-20261130120000-0002/why")), &one); err != nil || one.Reasons[0].Missing != 8192 {
		t.Errorf("%+v, error %v: want the reason with its numbers", one, err)
	}
	if code := request(h, http.MethodGet, "/v1/jobs/app-1/why").Code; code != http.StatusNotFound {
		t.Errorf("unknown ID: status %d, want 404", code)
	}
}

func TestAppLists_WaitReason(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/", "/jobs"} {
		wants(t, get(t, handlerOf(waitingFake()), path), `class="note">needs 16 GiB per executor`)
	}
}
