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

func TestQueuePage_Reasons(t *testing.T) {
	t.Parallel()
	h := handlerOf(waitingFake())
	page := get(t, h, "/queue")
	wants(t, page, "waiting for memory", "/apps/app-20261130120000-0002", "NEVER_FITS", ">never<", "1 min 15 s", "batch",
		"needs 16 GiB per executor; the largest worker offers 8 GiB", "&lt;b&gt;hostile", "1 of these can", "0 <span class=\"dim\">of 4</span>")
	wants(t, get(t, h, "/queue?state=BUSY"), "1–1 of 1, 2 total")
	wants(t, get(t, handlerOf(newFake()), "/queue"), "No waiting jobs.")
}

func TestAppPage_WaitReason(t *testing.T) {
	t.Parallel()
	wants(t, get(t, handlerOf(waitingFake()), "/apps/app-20261130120000-0002"), "Waiting for 1 min 15 s", "never fits", "NEVER_FITS")
}

func TestAPI_Why(t *testing.T) {
	t.Parallel()
	h := handlerOf(waitingFake())
	var list api.WaitingView
	if err := json.Unmarshal([]byte(get(t, h, "/v1/queue")), &list); err != nil || len(list.Waiting) != 2 || list.Version != api.ViewVersion {
		t.Errorf("%+v, error %v: want two entries", list, err)
	}
	var one api.Why
	if err := json.Unmarshal([]byte(get(t, h, "/v1/why/app-20261130120000-0002")), &one); err != nil || one.Reasons[0].Missing != 8192 {
		t.Errorf("%+v, error %v: want the reason with its numbers", one, err)
	}
	if code := request(h, http.MethodGet, "/v1/why/app-1").Code; code != http.StatusNotFound {
		t.Errorf("unknown ID: status %d, want 404", code)
	}
}

func TestAppLists_WaitReason(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/", "/apps"} {
		wants(t, get(t, handlerOf(waitingFake()), path), `class="note">needs 16 GiB per executor`)
	}
}
