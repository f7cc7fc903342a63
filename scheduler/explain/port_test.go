package explain

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
)

func TestPortInUse_NamesPortAndCoresInEveryState(t *testing.T) {
	const want = "executor 1 on w1 and 1 more failed because port 9405 was in use; executors on a host share its ports, " +
		"so set spark.executor.cores=8 for one executor per host (or 5, to leave"
	for _, state := range []model.JobState{model.JobRunning, model.JobFinished, model.JobFailed} {
		s := newState()
		s.worker("w1", 8, 8192, 0)
		a, d := s.app("app-1", 1, 4, 512), s.driver("driver-1", 1, 512)
		d.State, d.Attempt = state, 1
		a.State, a.Spec.Kind, a.Spec.Driver, a.Spec.Attempt = state, model.KindSpark, d.ID, 1
		a.Spec.Spark = &model.SparkSpec{JavaOpts: []string{"-javaagent:/opt/exporter.jar=9405:jmx.yaml"}}
		for id := range model.ExecutorID(2) {
			a.Finished = append(a.Finished, &model.Executor{
				Job: a.ID, ID: id + 1, Worker: "w1", Cores: 4, Cause: model.CauseApp, Reason: "exit code 1: " + diagnose.PortInUse,
			})
		}
		for role, sees := range map[model.Role]bool{model.RoleOperator: true, model.RoleSubmitter: false} {
			x := New(s, Options{Reader: api.Reader{Principal: "stranger", Role: role}})
			for _, why := range []api.Why{x.Job(a), x.Job(d)} {
				if got := join(why.Reasons); strings.Contains(got, want) != sees {
					t.Errorf("%s, %s for the %s: got %q, want %q: %t", why.ID, state, role, got, want, sees)
				}
			}
		}
	}
}

func TestPortInUse_SaysThatOneSizeCannotSuitMixedWorkers(t *testing.T) {
	s := newState()
	s.worker("small", 8, 8192, 0)
	s.worker("large", 32, 8192, 0)
	got := New(s, Options{}).onePerHost(&model.Executor{Worker: "small", Cores: 4})
	if !strings.Contains(got, "so use port 0; spark.executor.cores=17 would") {
		t.Errorf("got %q, want port 0 first", got)
	}
}
