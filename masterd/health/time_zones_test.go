package health

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestDifferentZones_OnlyIfDatesDependOnTheWorker(t *testing.T) {
	for _, tc := range []struct{ setting, zones, want string }{
		{"", "Europe/Berlin,America/New_York,Europe/Berlin", "(America/New_York on b; Europe/Berlin on a, c)"},
		{"", "UTC,Europe/Berln", "Europe/Berln on b"},
		{"", "UTC,Etc/UTC,", ""},
		{"", "", ""},
		{"UTC", "Europe/Berlin,America/New_York", ""},
	} {
		m := &Monitor{TimeZone: func() string { return tc.setting }, Workers: func(visit func(*model.Worker) bool) {
			for i, zone := range strings.Split(tc.zones, ",") {
				offer := model.Offer{Name: string(rune('a' + i)), Labels: map[string]string{model.TimeZoneLabel: zone}}
				visit(&model.Worker{State: model.WorkerAlive, Offer: offer})
			}
			visit(&model.Worker{State: model.WorkerDead, Offer: model.Offer{Labels: map[string]string{model.TimeZoneLabel: "Asia/Tokyo"}}})
		}}
		if got := m.differentZones()[api.SubjectWorkers]; !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
