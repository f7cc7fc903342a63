package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestTimeZone_IsFixedAtSubmission(t *testing.T) {
	w := newWorld(t).withWorkers(1, 8)
	if err := w.v().CheckLevel(setting(model.SettingTimeZone, "UTC")); err == nil {
		t.Error("feature level 1 accepts time_zone, which its masters do not know")
	}
	w.must(raiseLevel(FeatureLevel2))
	before := w.must(regApp(batchSpec(1, 1))).Job
	w.must(setting(model.SettingTimeZone, "Europe/Berlin"))
	w.rejected(setting(model.SettingTimeZone, "../etc"), model.RejectInvalid)
	own := batchSpec(1, 1)
	own.TimeZone = "Asia/Tokyo"
	driver, chosen := w.must(submitDriver(driverOf(false))).Job, w.must(regApp(own)).Job
	server := w.must(startUserServer("ann", driverOf(false))).Job
	w.launch(driver, "w1")
	w.must(setting(model.SettingTimeZone, "UTC"))
	executors, later := w.must(regApp(ofDriver(driver, 1))).Job, w.must(regApp(batchSpec(1, 1))).Job
	for id, want := range map[model.JobID]string{
		before: "", driver: "Europe/Berlin", executors: "Europe/Berlin", server: "Europe/Berlin", chosen: "Asia/Tokyo", later: "UTC",
	} {
		if got := w.job(id).Spec.TimeZone; got != want {
			t.Errorf("%s has the zone %q, want %q", id, got, want)
		}
	}
}
