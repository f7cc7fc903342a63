package gateway

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestStoredProfile_ListsNoApplications(t *testing.T) {
	stored := &model.App{ID: "app-1", Spec: model.AppSpec{Profile: model.Profile{Cores: 4}}}
	g := &Gateway{cfg: Config{
		App: func(id model.AppID) (*model.App, bool) { return stored, id == stored.ID },
		Apps: func() []*model.App {
			t.Error("listed all applications")
			return nil
		},
	}}
	for id, want := range map[model.AppID]int{"app-1": 4, "app-2": 2} {
		l := &link{g: g, id: id, spec: model.AppSpec{Profile: model.Profile{Cores: 2}}}
		if got := l.storedProfile().Cores; got != want {
			t.Errorf("%s: got %d cores, want %d", id, got, want)
		}
	}
}
