package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

// Each limit has room for two processes of one core and 512 MiB.
func TestLimits_CountDriversAndExecutors(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{
		model.SettingUserCores:                                        "2",
		model.SettingUserMemory:                                       "1g",
		model.UserSetting("ann", model.OptionMaxMemory):               "1g",
		model.QueueSetting(model.QueueDefault, model.OptionMaxCores):  "2",
		model.QueueSetting(model.QueueDefault, model.OptionMaxMemory): "1g",
	} {
		w := newWorld(t)
		w.must(regWorker("w1", 1, 8))
		first, second := w.must(submitDriver(driverOf(false))).Job, w.must(submitDriver(driverOf(false))).Job
		w.launch(first, "w1")
		w.must(setting(name, value))

		spec := taskSpec()
		spec.User, spec.Profile.Cores, spec.Executors = "ann", 1, model.TargetUnlimited
		app := w.must(regApp(spec)).Job
		got := w.rejections(placement(app, "w1", 1, 1), placement(app, "w1", 1, 1))
		if got[0] != model.RejectNone || got[1] != model.RejectOverCores {
			t.Errorf("%s: rejections are %q, want only the second", name, got)
		}
		w.driverRejected(second, "w1", model.RejectOverCores)
		w.report1("w1", ended(first, 1, model.ExecutorExited, model.CauseClean, 0, 0))
		w.launch(second, "w1")
	}
}
