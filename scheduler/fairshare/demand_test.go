package fairshare

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestDemandOf_OmitsThePeerThatOnlyADrainWants(t *testing.T) {
	for target := range 2 {
		job := &model.Job{
			Spec: model.JobSpec{Kind: model.KindSpark}, State: model.JobRunning, Draining: 1,
			Profiles: map[int]model.Profile{model.ProfileDefault: {Cores: 1, MemoryMiB: 64}},
			Targets:  map[int]int{model.ProfileDefault: target},
		}
		if got := DemandOf(job, model.ProfileDefault, model.DefaultSettings()).MaxProcesses; got != target {
			t.Errorf("Spark asks for %d executors, and may preempt for %d", target, got)
		}
	}
}
