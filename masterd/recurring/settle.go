package recurring

import (
	"context"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// maxSettled bounds the jobs that one scan settles.
	maxSettled       = 256
	settleRetryDelay = time.Second
)

// settleDue proposes SettleNamedJob for the jobs that are due to be checked for downtime or a recovery.
func (l *loop) settleDue(ctx context.Context, s *scan) {
	next, ok := s.view.NextSettleTick()
	if !ok {
		return
	}
	tick := l.Node.ClusterTick()
	if next > tick {
		s.wakeIn(time.Duration(next-tick) * time.Millisecond)
		return
	}
	var cmds []*replogv1.Command
	for _, key := range s.view.NamedJobsToSettle(tick, maxSettled) {
		settle := &replogv1.SettleNamedJob{Key: codec.JobKeyToProto(key)}
		cmds = append(cmds, &replogv1.Command{Kind: &replogv1.Command_SettleNamedJob{SettleNamedJob: settle}})
	}
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	if _, err := l.Node.ProposeAll(ctx, cmds); err != nil {
		l.Log.Debug("failed to settle named jobs; retrying", "err", err)
		s.wakeIn(settleRetryDelay)
	}
}
