package fairshare

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestDemandOf_ClaimsOnlyOnePeerForADrain(t *testing.T) {
	for live, want := range []int{1, 0} {
		job := &model.Job{
			Spec: model.JobSpec{Kind: model.KindSpark}, State: model.JobRunning, Draining: 1,
			Profiles: map[int]model.Profile{model.ProfileDefault: {Cores: 4, MinCores: 1, MemoryMiB: 4096}},
			Targets:  map[int]int{model.ProfileDefault: 0},
			Live:     map[int]int{model.ProfileDefault: live}, LiveCores: live,
		}
		if got := DemandOf(job, model.ProfileDefault, model.DefaultSettings()).MaxProcesses; got != want {
			t.Errorf("with %d peers of one core, it may preempt for %d more, want %d", live, got, want)
		}
	}
}
