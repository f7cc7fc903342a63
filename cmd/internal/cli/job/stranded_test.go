package job

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// lateExecutor serves a finished driver whose executor reports stranded output at a later time.
type lateExecutor struct {
	waiter
	exit time.Time
}

func (l lateExecutor) Why(context.Context, string) (api.Why, error) {
	reason := api.WhyReason{Code: api.WhyStrandedOutput, Text: "executor 0 wrote output"}
	if time.Now().Before(l.exit) {
		reason.Code = api.WhyEnding
	}
	return api.Why{State: string(model.JobFinished), Reasons: []api.WhyReason{reason}}, nil
}

func TestWait_WarnsOfStrandedOutput(t *testing.T) {
	const warning = "hearth: warning: executor 0 wrote output\n"
	for _, tc := range []struct {
		kind           model.Kind
		exit, wantWait time.Duration
		want           string
	}{
		{model.KindSpark, 0, 0, warning},
		{model.KindSpark, time.Second, time.Second, warning},
		{model.KindSpark, time.Hour, executorExitWait, "hearth: not all executors were checked for stranded output; see `hearth why d`\n"},
		{model.KindBatch, time.Second, 0, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			began := time.Now()
			p := progressOf(api.JobView{Driver: &api.DriverProcess{}, ID: "d", Terminal: true, Kind: tc.kind})
			warnOfStrandedOutput(t.Context(), lateExecutor{exit: began.Add(tc.exit)}, &out, p)
			if waited := time.Since(began); out.String() != tc.want || waited != tc.wantWait {
				t.Errorf("got %q after %s, want %+v", out.String(), waited, tc)
			}
		})
	}
}
