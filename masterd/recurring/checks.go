package recurring

import (
	"context"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// maxChecks bounds the jobs that one scan checks.
	maxChecks       = 256
	checkRetryDelay = time.Second
)

// checkDue proposes CheckNamedJob for the jobs that are due to be checked for downtime or a recovery.
func (l *loop) checkDue(ctx context.Context, s *scan) {
	next, ok := s.view.NextCheckTick()
	if !ok {
		return
	}
	tick := l.Node.ClusterTick()
	if next > tick {
		s.wakeIn(time.Duration(next-tick) * time.Millisecond)
		return
	}
	var cmds []*replogv1.Command
	for _, key := range s.view.NamedJobsToCheck(tick, maxChecks) {
		check := &replogv1.CheckNamedJob{Key: codec.JobKeyToProto(key)}
		cmds = append(cmds, &replogv1.Command{Kind: &replogv1.Command_CheckNamedJob{CheckNamedJob: check}})
	}
	ctx, cancel := context.WithTimeout(ctx, command.Timeout)
	defer cancel()
	if _, err := l.Node.ProposeAll(ctx, cmds); err != nil {
		l.Log.Debug("failed to check named jobs; retrying", "err", err)
		s.wakeIn(checkRetryDelay)
	}
}
