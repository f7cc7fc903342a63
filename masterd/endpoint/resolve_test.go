package endpoint

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/teststate"
	"github.com/hearthd/hearth/web"
)

func TestFindJob_ScansOnlyForWhatCanBeginAnID(t *testing.T) {
	for text, want := range map[string]bool{
		"app-2": true, "driver-20261130061500": true, "app-20261130061500-": true, "app-20261130061500-000": true,
		"etl-2": false, "app-v2": false, "app-": false, "d": false, "app-20261130061500-0003": false,
	} {
		if got := idPrefix.MatchString(text) && !fullID.MatchString(text); got != want {
			t.Errorf("%q is searched as a prefix: got %t, want %t", text, got, want)
		}
	}
}

func TestFindJob_NameMeansTheLatestSubmission(t *testing.T) {
	r := newListRig(t)
	ann := api.Reader{Principal: teststate.Owner}
	want := func(find func(*fsm.View, api.Reader, string) (*model.Job, error), id model.JobID, when string) {
		t.Helper()
		if j, err := find(r.View(), ann, "etl"); err != nil || j.ID != id {
			t.Errorf("%s: got %+v, %v; want %s", when, j, err, id)
		}
	}
	r.SkewMs = time.Hour.Milliseconds() // a wrong clock must not make a job the latest
	first := r.register(batchJob("etl", 1, 64))
	r.SkewMs = 0
	second := r.register(batchJob("etl", 1, 64))
	bobs := batchJob("etl", 1, 64)
	r.Sender, bobs.User = "bob", "bob"
	r.register(bobs)
	r.Sender = ""

	want(findJob, second, "both are active")
	_, err := findUniqueJob(r.View(), ann, "etl")
	if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), string(first)) || !strings.Contains(err.Error(), string(second)) {
		t.Errorf("got %v, want a refusal that names %s and %s", err, first, second)
	}

	r.kill(second)
	want(findJob, second, "the older one is active")
	want(findUniqueJob, first, "the older one is active")

	r.evict(second)
	want(findJob, second, "the latest is only in the history")
	want(findUniqueJob, first, "the latest is only in the history")

	r.kill(first)
	want(findJob, second, "the older one has terminated last")
	want(findUniqueJob, second, "none is active")
}

func TestOtherQueues_ListsThoseOfADriversApplications(t *testing.T) {
	state := teststate.New(t)
	apps := []model.JobID{state.FinishedSparkApp()}
	queue := ownershipOf(state.View(), apps[0]).Queue
	got := otherQueues(state.View(), &web.Snapshot{
		Drivers: []api.JobView{
			{ID: "same", JobSpecView: api.JobSpecView{Queue: queue}, Apps: apps},
			{ID: "active", JobSpecView: api.JobSpecView{Queue: "a"}, Apps: apps},
		},
		Ended: []api.JobView{{Driver: &api.DriverProcess{}, ID: "evicted", JobSpecView: api.JobSpecView{Queue: "a"}, Apps: apps, Evicted: true}},
	})
	if diff := cmp.Diff(map[model.JobID][]string{"active": {queue}, "evicted": {queue}}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
