package endpoint

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/teststate"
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

func TestOtherQueues_ListsThoseOfADriversApplications(t *testing.T) {
	state := teststate.New(t)
	apps := []model.JobID{state.FinishedSparkApp()}
	queue := ownershipOf(state.View(), apps[0]).Queue
	got := otherQueues(state.View(), &web.Snapshot{
		Drivers: []api.DriverView{{ID: "same", Queue: queue, Apps: apps}, {ID: "active", Queue: "a", Apps: apps}},
		Ended:   []api.JobView{{ClusterDriver: &api.DriverView{ID: "evicted", Queue: "a", Apps: apps, Evicted: true}}},
	})
	if diff := cmp.Diff(map[model.JobID][]string{"active": {queue}, "evicted": {queue}}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
