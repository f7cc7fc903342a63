package recurring

import (
	"context"
	"slices"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/panics"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const streamCheckInterval = 10 * time.Second

// watchStreams tells webhooks when a streaming query stalls and when it recovers, until ctx is canceled.
func (l *loop) watchStreams(ctx context.Context) {
	for retry.Sleep(ctx, streamCheckInterval) == nil {
		_ = panics.Guard(l.Log, "check of streams", func() error { // it logs the panic
			l.checkStreams(ctx)
			return nil
		})
	}
}

func (l *loop) checkStreams(ctx context.Context) {
	view := l.View()
	if view.FeatureLevel() < fsm.FeatureLevel4 {
		return
	}
	var cmds []*replogv1.Command
	for driver, streams := range l.Streams() {
		if check := streamNews(view, driver, streams); check != nil && len(cmds) < maxChecks {
			cmds = append(cmds, &replogv1.Command{Kind: &replogv1.Command_CheckNamedJob{CheckNamedJob: check}})
		}
	}
	if len(cmds) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	if _, err := l.Node.ProposeAll(ctx, cmds); err != nil {
		l.Log.Debug("failed to report streams; retrying", "err", err)
	}
}

// streamNews returns what the FSM does not know yet about the streaming queries of a driver, or nil.
func streamNews(view *fsm.View, driver model.JobID, streams []model.Stream) *replogv1.CheckNamedJob {
	run, ok := view.Job(driver)
	if !ok {
		return nil
	}
	j, ok := view.StreamReportGoesTo(run)
	if !ok {
		return nil
	}
	report := &replogv1.StreamReport{Run: string(driver)}
	if stalled, ok := model.StalledStream(streams); ok {
		if run.Spec.Notify == "" || j.StalledRun == driver {
			return nil
		}
		report.Stalled = stalled.DescribeStall()
	} else if j.StalledRun == "" || !showRecovery(streams) {
		return nil
	}
	return &replogv1.CheckNamedJob{Key: codec.JobKeyToProto(j.Key), Streams: report}
}

// showRecovery reports whether queries of which none has stalled are known to work. A query that has been started
// again must first finish a trigger, because it may hang on the same input. A failed query may never be started
// again, so it does not hold up the recovery of the others.
func showRecovery(streams []model.Stream) bool {
	has := func(state model.StreamState) bool {
		return slices.ContainsFunc(streams, func(s model.Stream) bool { return s.State == state })
	}
	works := has(model.StreamActive) || has(model.StreamIdle)
	return works && !has(model.StreamStarting)
}
