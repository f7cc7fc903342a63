package endpoint

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/teststate"
)

func TestSubmission_OnlyTheSubmittingOwnerReadsItUnmasked(t *testing.T) {
	state, spec := teststate.New(t), teststate.DriverSpec()
	spec.Command = model.Command{Argv: []string{"load", "--password", "hunter2"}, Env: []string{"PASSWORD=hunter2"}}
	spec.Files = []model.File{{Name: "key", Mode: 0o600, Data: []byte("hunter2")}}
	spec.Artifacts = []model.Artifact{{Name: "a", URL: "https://s3/a?id=hunter2", SHA256: strings.Repeat("0", 64)}}
	req := api.SubmissionRequest{Job: string(state.Submit(spec))}
	audited := 0
	views := &Views{View: state.View, Audit: func(model.AuditLine) { audited++ }}
	for _, tc := range []struct {
		who                api.Reader
		passwords, audited int
	}{
		{api.Reader{Principal: "olga", Role: model.RoleOperator}, 0, 1},
		{api.Reader{Principal: "olga", Role: model.RoleOperator}, 0, 0},
		{api.Reader{Principal: teststate.Owner, Role: model.RoleOperator, Unverified: true}, 0, 1},
		{api.Reader{Principal: teststate.Owner, Role: model.RoleViewer}, 0, 0},
		{api.Reader{Principal: teststate.Owner, Role: model.RoleSubmitter}, 4, 0},
	} {
		audited = 0
		s, err := views.Submission(tc.who, req)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(string(codec.EncodeSubmission(s)), "hunter2"); got != tc.passwords || audited != tc.audited {
			t.Errorf("%+v: got %d passwords and %d audit events, want %d and %d", tc.who, got, audited, tc.passwords, tc.audited)
		}
	}
}

type queueGrant string

func (q queueGrant) Granted(_ string, _ model.Access, work model.Tenant) bool {
	return work.Queue == string(q)
}

func TestScheduleView_ReasonBelongsToTheQueueOfItsRun(t *testing.T) {
	j := &model.NamedJob{
		Key: model.JobKey{Owner: "ann"}, Queue: "new", Schedule: &model.Schedule{},
		Runs: []model.Run{{ID: "evicted", Queue: "old", Reason: "stderr"}, {Queue: "new", Reason: "quota"}},
	}
	views := &Views{View: teststate.New(t).View, Wall: time.Now}
	runs := views.scheduleView(api.Reader{Principal: "vera", Role: model.RoleViewer, Groups: queueGrant("new")}, j, 2).Runs
	if got, want := fmt.Sprint(runs[0].Reason, runs[1].Reason), "quota"+api.Hidden; got != want {
		t.Errorf("got the reasons %q, want %q", got, want)
	}
}
