package jobwatch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// lateExecutor serves a finished driver whose executor exits at a later time.
type lateExecutor struct {
	Waiter
	exit time.Time
}

func (l lateExecutor) Why(context.Context, string) (api.Why, error) {
	reason := api.WhyReason{Code: api.WhyTaskFailed}
	if time.Now().Before(l.exit) {
		reason.Code = api.WhyEnding
	}
	return api.Why{State: string(model.JobFinished), Reasons: []api.WhyReason{reason}}, nil
}

func TestWait_AwaitsExitsOfSparkExecutors(t *testing.T) {
	for _, tc := range []struct {
		kind       model.Kind
		exit, want time.Duration
	}{
		{model.KindSpark, 0, 0},
		{model.KindSpark, time.Second, time.Second},
		{model.KindSpark, time.Hour, executorExitWait},
		{model.KindBatch, time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			p := ProgressOf(api.JobView{Driver: &api.DriverProcess{}, ID: "d", Terminal: true, Kind: tc.kind})
			AwaitExecutorExits(t.Context(), lateExecutor{exit: began.Add(tc.exit)}, p)
			if waited := time.Since(began); waited != tc.want {
				t.Errorf("waited %s, want %+v", waited, tc)
			}
		})
	}
}
