package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestReader_Sees(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, owner string
		reader      Reader
		want        bool
	}{
		{"operator", "ann", Reader{Role: model.RoleOperator}, true},
		{"owner", "ann", Reader{Principal: "ann", Role: model.RoleSubmitter}, true},
		{"owner with a read-only token", "ann", Reader{Principal: "ann", Role: model.RoleViewer}, true},
		{"unverified name of the owner", "ann", Reader{Principal: "ann", Role: model.RoleSubmitter, Unverified: true}, false},
		{"its driver", "ann", Reader{Principal: "ann", Role: model.RoleSubmitter, OnlyDriver: "driver-1"}, true},
		{"another driver of the owner", "ann", Reader{Principal: "ann", Role: model.RoleSubmitter, OnlyDriver: "driver-2"}, false},
		{"another submitter", "ann", Reader{Principal: "bob", Role: model.RoleSubmitter}, false},
		{"worker with the owner's name", "ann", Reader{Principal: "ann"}, false},
		{"anonymous viewer, unnamed owner", "", Reader{Role: model.RoleViewer}, false},
	} {
		if got := tc.reader.Sees(Ownership{tc.owner, "driver-1", "prod"}); got != tc.want {
			t.Errorf("%s: got %t, want %t", tc.name, got, tc.want)
		}
	}
}

func TestReader_Groups(t *testing.T) {
	t.Parallel()
	groups := model.Settings{Groups: []model.Group{
		{Name: "a", Members: []string{"ann"}, Users: []model.Grant{{Name: "etl"}}},
		{Name: "b", Members: []string{"bob"}, Queues: []model.Grant{{Name: "prod", Kill: true}}},
		{Name: "c", Members: []string{"cy", "etl"}, Users: []model.Grant{{Name: "prod"}}, Queues: []model.Grant{{Name: "etl"}}},
	}}
	for name, tc := range map[string]struct {
		reader      Reader
		sees, kills bool
	}{
		"read":              {Reader{Principal: "ann", Role: model.RoleSubmitter}, true, false},
		"kill":              {Reader{Principal: "bob", Role: model.RoleSubmitter}, true, true},
		"read-only token":   {Reader{Principal: "bob", Role: model.RoleViewer}, true, false},
		"other grants":      {Reader{Principal: "cy", Role: model.RoleSubmitter}, false, false},
		"unverified name":   {Reader{Principal: "bob", Role: model.RoleSubmitter, Unverified: true}, false, false},
		"a member's driver": {Reader{Principal: "bob", Role: model.RoleSubmitter, OnlyDriver: "driver-2"}, false, false},
		"a worker":          {Reader{Principal: "bob"}, false, false},
	} {
		r, owner := tc.reader, Ownership{User: "etl", Queue: "prod"}
		r.Groups = groups
		if got, want := [...]bool{r.Sees(owner), r.MayKill(owner), r.Owns(owner)}, [...]bool{tc.sees, tc.kills, false}; got != want {
			t.Errorf("%s: sees, kills and owns: got %v, want %v", name, got, want)
		}
	}
}

func TestReader_JobHidesPrivateText(t *testing.T) {
	t.Parallel()
	const private = "hunter2"
	processes := []ExecutorView{{Reason: private, StdoutPath: private, StderrPath: private}}
	job := JobView{
		ID: "driver-1", User: "ann", Reason: private, HistoryURL: private, JobSpecView: JobSpecView{UIURL: private},
		Attempts: processes, Executors: processes, Driver: &DriverProcess{Command: []string{private}, MainClass: private},
	}
	for _, tc := range []struct {
		reader Reader
		want   int
	}{
		{Reader{Principal: "bob", Role: model.RoleSubmitter}, 0},
		{Reader{Principal: "ann", Role: model.RoleSubmitter, OnlyDriver: "driver-2"}, 0},
		{Reader{Principal: "ann", Role: model.RoleSubmitter, OnlyDriver: "driver-1"}, 11}, // the others have not modified job
	} {
		data, err := json.Marshal(tc.reader.Job(job))
		if err != nil || strings.Count(string(data), private) != tc.want {
			t.Errorf("%+v: got %s, %v; want %d private texts", tc.reader, data, err, tc.want)
		}
	}
}
