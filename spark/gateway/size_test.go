package gateway

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestStoredProfile_ListsNoApplications(t *testing.T) {
	stored := &model.Job{ID: "app-1", Spec: model.JobSpec{Profile: model.Profile{Cores: 4}}}
	g := &Gateway{cfg: Config{
		App: func(id model.JobID) (*model.Job, bool) { return stored, id == stored.ID },
		Apps: func() []*model.Job {
			t.Error("listed all applications")
			return nil
		},
	}}
	for id, want := range map[model.JobID]int{"app-1": 4, "app-2": 2} {
		l := &link{g: g, id: id, spec: model.JobSpec{Profile: model.Profile{Cores: 2}}}
		if got := l.storedProfile().Cores; got != want {
			t.Errorf("%s: got %d cores, want %d", id, got, want)
		}
	}
}
