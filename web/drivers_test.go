package web

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

const (
	nightly = "driver-20261130120000-0001"
	patient = "driver-20261130120000-0002"
)

// fakeWithDrivers has a queued driver, and a running one with an active and a terminated
// application.
func fakeWithDrivers() *fakeSource {
	s := newFake()
	s.mergeLists = true
	s.snap.Cluster.Apps[0].Driver, s.snap.Cluster.Apps[0].Kind = nightly, model.KindTasks
	s.snap.Ended[0].Driver, s.snap.Ended[0].Kind = nightly, model.KindTasks
	why := fakeWhy(patient, "patient", true)
	why.Kind, why.State = api.WhyDriver, string(driverstate.Submitted)
	s.waiting = []api.Why{why}
	return s
}

func TestAPI_Drivers(t *testing.T) {
	t.Parallel()
	h := handlerOf(fakeWithDrivers())
	for target, want := range map[string][]string{
		"/v1/drivers":         {"nightly", "patient"},
		"/v1/drivers?ended=1": {"nightly", "patient", "yesterday"},
	} {
		var v DriversView
		if err := json.Unmarshal([]byte(get(t, h, target)), &v); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, d := range v.Drivers {
			names = append(names, d.Name)
		}
		if strings.Join(names, " ") != strings.Join(want, " ") || v.Version != api.ViewVersion || v.Staleness.AppliedIndex != 4711 {
			t.Errorf("%s: %v of version %d at %d, want %v", target, names, v.Version, v.Staleness.AppliedIndex, want)
		}
	}
	for _, query := range []string{"page=2", "sort=name", "page_size=many"} {
		if code := request(h, http.MethodGet, "/v1/drivers?"+query).Code; code != http.StatusBadRequest {
			t.Errorf("%s: status %d, want 400", query, code)
		}
	}
	var one DriverDetail
	if err := json.Unmarshal([]byte(get(t, h, "/v1/drivers/"+nightly)), &one); err != nil || one.Driver.Attempt != 2 || len(one.Driver.Attempts) != 2 {
		t.Errorf("%+v, error %v: want attempt 2 of 2", one, err)
	}
	if code := request(h, http.MethodGet, "/v1/drivers/driver-none").Code; code != http.StatusNotFound {
		t.Errorf("unknown driver: status %d, want 404", code)
	}
}
