package explain

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestDriverObstacles(t *testing.T) {
	type spec = model.JobSpec
	for want, change := range map[string]func(*state, *spec){
		"":                                         func(*state, *spec) {},
		"needs 16 GiB for its driver":              func(_ *state, d *spec) { d.Profile.MemoryMiB = 16384 },
		"lower spark.executor.cores":               func(_ *state, d *spec) { d.ExecutorProfile.Cores = 8 },
		"needs 1 gpu per executor":                 func(_ *state, d *spec) { d.ExecutorProfile.Resources = map[string]int{"gpu": 1} },
		"needs Spark 4.1, but":                     func(_ *state, d *spec) { d.Require = labelsOf("4.1") },
		"the required labels: zone=b":              func(_ *state, d *spec) { d.ExecutorRequire = map[string]string{"zone": "b"} },
		"default_cores is 1":                       func(s *state, _ *spec) { s.settings.DefaultCores = 1 },
		"3 cores for its driver with one executor": func(s *state, _ *spec) { s.settings.UserCores = 2 },
		"no workers are registered":                func(s *state, _ *spec) { s.workers = nil },
		"unavailable: 1 DRAINING (big)": func(s *state, d *spec) {
			s.worker("big", 4, 65536, 0).State, d.Profile.MemoryMiB = model.WorkerDraining, 16384
			d.Require = nil
		},
	} {
		s, busy := sparkState()
		s.run(busy, "w1", 4, model.ExecutorRunning) // a full cluster is no obstacle
		s.run(busy, "w2", 4, model.ExecutorRunning)
		d := spec{Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 1024}, SparkSubmit: true}
		d.ExecutorProfile = model.Profile{Cores: 2, MemoryMiB: 1024}
		d.Require = labelsOf("3.5")
		change(s, &d)
		got := strings.Join(New(s, Options{}).DriverObstacles("ann", d, 0, 0), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
